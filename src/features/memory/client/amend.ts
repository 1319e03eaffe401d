/**
 * Corrects or erases a memory for a person. A recall shows equal texts only once, so the owner's
 * duplicates are changed too: otherwise one of them would bring the old text back.
 */
import { randomUUID } from 'node:crypto';
import type { memory } from '../../../core/contracts/index.ts';
import { isScopeOfUser, isUserScope } from '../core/sharing/access.ts';
import { MemoryRefused } from '../errors.ts';
import { type Erasure, normalizeText, textMatcher } from './forget.ts';
import type { MemoryCaller } from './requests.ts';

const VALUE_CHARS_MAX = 200;

type Correction = memory.Revision & { readonly text: string };

export interface Amendment {
  readonly id: string;
  /** The corrected text and further fields, or null to erase the memory. */
  readonly revision: Correction | null;
  /** With the hash of an end user, only their memories are found. */
  readonly user?: string;
  /** Who asks for it, for the ledger. */
  readonly person: string;
}

export interface Amended {
  /** The memory and its duplicates. */
  readonly changed: readonly string[];
  /** One sentence for each place that still has the old text. */
  readonly remaining: readonly string[];
}

/** The part of `Memory` that this file uses. */
interface Client {
  get(id: string): memory.EngramRecord | null;
  revise(id: string, content: memory.Revision, caller: MemoryCaller): Promise<void>;
  forget(ids: readonly string[], reason: string, caller: MemoryCaller): Promise<Erasure>;
  settled(): Promise<void>;
  syncStore(): Promise<void>;
  flushStore(): Promise<void>;
}

/** Returns null if there is no such memory. `all` reads every stored record. */
export async function amendMemory(
  client: Client,
  all: () => Iterable<memory.EngramRecord>,
  { id, revision, user, person }: Amendment,
): Promise<Amended | null> {
  await client.syncStore();
  await client.settled();
  const old = client.get(id);
  if (old === null || (user !== undefined && !isScopeOfUser(old.scope, user))) return null;
  const hasOldText = textMatcher([old.text]);
  const others: memory.EngramRecord[] = [];
  for (const one of all()) {
    if (
      one.id !== id &&
      hasOldText(one.text) &&
      (!isUserScope(one.scope) || !isUserScope(old.scope) || owner(one) === owner(old))
    ) {
      others.push(one);
    }
  }
  const duplicates = others.filter(
    (one) => owner(one) === owner(old) && normalizeText(one.text) === normalizeText(old.text),
  );
  const targets = [old, ...duplicates];
  const { changed, remaining } = await (revision === null
    ? erase(client, targets, person)
    : revise(client, targets, revision, person));
  await client.settled();
  await client.flushStore(); // so that no other node of a cluster recalls the old text afterwards
  const left = others.filter((one) => !duplicates.includes(one) && client.get(one.id) !== null);
  const notes = left.map((one) => `The separate memory ${one.id} has the old text too.`);
  if (revision !== null && old.events.length > 0) {
    notes.push('The events of this episode are unchanged: erase it to remove them.');
  }
  return { changed, remaining: [...remaining, ...notes] };
}

async function erase(
  client: Client,
  targets: readonly memory.EngramRecord[],
  person: string,
): Promise<Amended> {
  const { erased, kept } = await client.forget(
    targets.map(({ id }) => id),
    'forgotten by a person',
    { person },
  );
  if (erased.length === 0) {
    throw new MemoryRefused(
      'denied',
      kept[0]?.message ?? `the memory ${targets[0]!.id} was not erased`,
    );
  }
  return {
    changed: erased,
    remaining: kept.map(({ id, message }) => `The memory ${id} was not erased: ${message}.`),
  };
}

async function revise(
  client: Client,
  targets: readonly memory.EngramRecord[],
  revision: Correction,
  person: string,
): Promise<Amended> {
  const { text } = revision;
  const changed: string[] = [];
  const remaining: string[] = [];
  for (const { id, object, text: before } of targets) {
    // An extracted fact has its value beside its text, where searches would still find it.
    const value =
      object === null || text === before
        ? {}
        : { object: text.slice(0, VALUE_CHARS_MAX).toWellFormed() };
    try {
      await client.revise(id, { ...value, ...revision }, { person, idempotencyKey: randomUUID() });
      changed.push(id);
    } catch (error) {
      if (changed.length === 0 || !(error instanceof MemoryRefused)) throw error;
      remaining.push(`The memory ${id} was not corrected: ${error.message}.`);
    }
  }
  return { changed, remaining };
}

/** All scopes of an end user have the same owner. */
function owner({ scope }: memory.EngramRecord): string {
  return isUserScope(scope) ? scope.split('/', 3).join('/') : scope;
}
