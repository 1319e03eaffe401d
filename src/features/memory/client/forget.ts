/**
 * Implements `Memory.forget`: erases several memories, and reports what was erased and where their
 * text remains. A memory's *copies*, which are erased with it, are the memories that were made from
 * it by promotion to a wider scope, by sharing with another agent, or by consolidation.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { memory } from '../../../core/contracts/index.ts';
import { checkArgument, is } from '../../../core/kernel/index.ts';
import { getRecord } from '../../../core/ports/record-source.ts';
import { ERASURE_TABLE, type ErasureReport, type KeptMemory } from '../core/entries/erasures.ts';
import type { MemoryRecords } from '../records.ts';
import { removeProposals, type PendingLearnRequest } from '../pending-learns.ts';

const ID = /^[0-9a-f]{16}\.[0-9a-z]{1,7}$/;
const QUOTE_CHARS_MIN = 20; // a shorter text occurs in other memories by chance
// How often, and how many times, to check for pending `ctx.learn` requests. A fleet keeps such a
// request until it has stored or abandoned the memory, and deletes it shortly afterwards.
const PENDING_MS = 100;
const PENDING_POLLS = 20;

/**
 * The result of `Memory.forget`. Everything that was asked for is erased on this replica if
 * `missing` and `kept` are empty.
 */
export interface Erasure {
  /** The given ids that were erased. */
  readonly erased: readonly string[];
  /**
   * How many copies were erased with them. A copy is a memory that was promoted, accepted from a
   * share, or consolidated from one of them.
   */
  readonly copies: number;
  /** The given ids that this replica does not have, or had already erased. */
  readonly missing: readonly string[];
  /**
   * The memories that could not be erased, each with the reason. These can be given ids, and up to
   * 400 copies of each given id.
   */
  readonly kept: readonly KeptMemory[];
  /**
   * The agents with which a copy was shared. Each agent erases its copy when it next syncs with
   * this replica.
   */
  readonly recipients: readonly string[];
  /**
   * Memories that contain the same text but are not copies, such as the original of an erased copy.
   * They are not erased.
   */
  readonly sameText: readonly string[];
}

/** What `forgetMemories` needs from an open memory. */
interface Eraser {
  readonly home: string;
  readonly records: MemoryRecords;
  /** Asks the memory actor to erase one memory. */
  readonly say: (request: { id: string; reason?: string }) => Promise<memory.MemoryAnswer>;
  /** Resolves when the copies are erased and the files are scrubbed. */
  readonly finished: () => Promise<void>;
  /** Lists the fleet's `ctx.learn` requests that have not been stored as memories. */
  readonly unlearned: () => Promise<readonly PendingLearnRequest[]>;
}

export async function forgetMemories(
  eraser: Eraser,
  requestedIds: readonly string[],
  reason: string | undefined,
): Promise<Erasure> {
  const anId = is.rule('a memory id', (value) => typeof value === 'string' && ID.test(value));
  checkArgument('forget', 'ids', requestedIds, is.listOf(anId));
  const { records, say, finished } = eraser;
  const ids = [...new Set(requestedIds)];
  const texts = new Map(ids.map((id) => [id, records.engram(id)?.text ?? null]));
  const erased: string[] = [];
  const missing: string[] = [];
  const refused: KeptMemory[] = [];
  for (const id of ids) {
    const answer = await say({ id, ...(reason === undefined ? {} : { reason }) });
    if (answer.ok) {
      erased.push(id);
    } else if (answer.reason !== 'not-found') {
      refused.push({ id, reason: 'refused', message: answer.message });
    }
    // The memory was not found. If it existed at the start and is gone now, it was erased as a copy
    // of an earlier id.
    else {
      (texts.get(id) !== null && records.engram(id) === null ? erased : missing).push(id);
    }
  }
  await finished();
  const reports = erased.map((id) => erasureReport(records, id));
  const stillExists = ({ id, reason: why }: KeptMemory): boolean =>
    why === 'refused' || records.engram(id) !== null;
  const kept = new Map(
    [...reports.flatMap((each) => each.kept), ...refused]
      .filter(stillExists)
      .map((each) => [each.id, each]),
  );
  const erasedTexts = new Map(
    erased.flatMap((id) => (texts.get(id) == null ? [] : [[id, texts.get(id)!] as const])),
  );
  // Also delete the memories with this text that coding agents have proposed during a run. They
  // would be learned again when the change lands.
  await removeProposals(eraser.home, textMatcher([...erasedTexts.values()]));
  const pending = await pendingWithText(eraser, erasedTexts);
  const sameTextIds = idsWithText(records, [...erasedTexts.values()]);
  return {
    erased,
    copies: reports.reduce((sum, { copies }) => sum + copies, 0),
    missing,
    kept: [...kept.values(), ...pending],
    recipients: [...new Set(reports.flatMap(({ recipients }) => recipients))],
    sameText: sameTextIds.filter((id) => !kept.has(id)),
  };
}

/** Reads the report of an erasure. It is complete once `Memory.settled` has resolved. */
export function erasureReport(records: MemoryRecords, id: string): ErasureReport {
  return getRecord(records, ERASURE_TABLE, id) ?? { copies: 0, kept: [], recipients: [] };
}

/**
 * Returns a `pending` entry for each erased memory whose text is also in a pending `ctx.learn`
 * request. It first waits briefly for the fleet to delete those requests. `texts` is keyed by
 * memory id.
 */
async function pendingWithText(
  { unlearned }: Eraser,
  texts: ReadonlyMap<string, string>,
): Promise<readonly KeptMemory[]> {
  for (let polls = 0; texts.size > 0; polls++) {
    const requests = await unlearned();
    const kept = [...texts].flatMap(([id, text]): KeptMemory[] => {
      const matches = textMatcher([text]);
      const places = [
        ...new Set(requests.flatMap((one) => (matches(one.text) ? [one.place] : []))),
      ].join(', ');
      const message = `its text is also in a ctx.learn that is not stored (${places}); the running fleet stores or deletes that, unless it is a dead letter`;
      return places === '' ? [] : [{ id, reason: 'pending', message }];
    });
    if (kept.length === 0 || polls === PENDING_POLLS) return kept;
    await sleep(PENDING_MS);
  }
  return [];
}

function idsWithText(records: MemoryRecords, texts: readonly string[]): readonly string[] {
  if (texts.length === 0) return [];
  const matches = textMatcher(texts);
  const ids: string[] = [];
  for (const { id, text } of records.engrams()) if (matches(text)) ids.push(id);
  return ids;
}

/**
 * Returns a predicate for whether a text equals or quotes one of these, ignoring case and spacing.
 */
export function textMatcher(texts: readonly string[]): (text: string) => boolean {
  const normalizedTexts = new Set(texts.map(normalizeText));
  const quotes = [...normalizedTexts].filter(({ length }) => length >= QUOTE_CHARS_MIN);
  return (text) => {
    const normalized = normalizeText(text);
    return normalizedTexts.has(normalized) || quotes.some((quote) => normalized.includes(quote));
  };
}

export function normalizeText(text: string): string {
  return text.normalize('NFKC').toLowerCase().replaceAll(/\s+/g, ' ').trim();
}
