/**
 * Replays one incarnation of a host from its journal through the actors of this build, with the
 * original times, ids and random numbers. It compares their records, activities, durable messages
 * and ledger entries with what was committed. Nothing is sent: messages between actors come from
 * the journal like any other input. Ephemeral messages cannot be compared.
 */
import {
  canonicalJson,
  fromUtf8,
  type Id,
  type Json,
  type Random,
  seededRandom,
} from '../kernel/index.ts';
import { truncateAfter } from '../kernel/truncate.ts';
import type {
  JournaledCommit,
  JournaledIncarnation,
  JournalInput,
  LedgerEntry,
  RecordWrite,
  Actor,
  ActorInput,
  StoredRecord,
} from '../ports/index.ts';
import { decodeLedgerHeader, type Envelope, type LedgerHeader } from '../protocol/index.ts';
import { Batch } from './batch.ts';
import { Collector } from './collector.ts';

/** Creates an actor's random stream. A replay gets the same numbers as the original incarnation. */
export function actorRandom(
  seed: string,
  host: string,
  actor: string,
  incarnation: number,
): Random {
  return seededRandom(`${seed}/${host}/${actor}/${incarnation}`);
}

export interface ReplayOptions {
  readonly actors: readonly (() => Actor)[];
  readonly seed: string;
  readonly host: string;
  /** The journal of the incarnation to replay. */
  readonly life: JournaledIncarnation;
  /** The whole ledger, or at least the entries of this incarnation. */
  readonly entries: readonly LedgerEntry[];
}

export interface Divergence {
  /**
   * The ledger index at which the replay diverged. If the difference is not in a ledger entry, it
   * is the index of the commit's first entry.
   */
  readonly entry: number;
  readonly commit: number;
  /** What was being compared, such as `record work/task/3`. */
  readonly what: string;
  readonly expected: string;
  readonly actual: string;
}

export type Replayed =
  | {
      readonly kind: 'same';
      readonly commits: number;
      readonly inputs: number;
      readonly entries: number;
    }
  | { readonly kind: 'diverged'; readonly divergence: Divergence }
  /** The journal does not cover this incarnation. */
  | { readonly kind: 'refused'; readonly gaps: readonly string[] };

const HOST = 'host';
// Returned if the actor generates more ids than it did originally, so that the comparison fails.
const UNRECORDED_ID = 'f'.repeat(32) as Id;

interface Slot {
  readonly actor: Actor;
  readonly random: Random;
}

interface DecodedEntry {
  readonly header: LedgerHeader;
  readonly body: Uint8Array | null;
}

export function replay({ actors, seed, host, life, entries }: ReplayOptions): Replayed {
  const { incarnation, records, commits, gaps } = life;
  if (gaps.length > 0 || records === null) return { kind: 'refused', gaps };

  const slots = new Map<string, Slot>();
  for (const make of actors) {
    const actor = make();
    slots.set(actor.name, { actor, random: actorRandom(seed, host, actor.name, incarnation) });
  }

  const ledger = new Map<number, DecodedEntry[]>();
  for (const one of incarnationEntries(entries, incarnation)) {
    const { commit } = one.header;
    ledger.set(commit, [...(ledger.get(commit) ?? []), one]);
  }

  let compared = { inputs: 0, entries: 0 };
  let entry =
    entries.find((one) => decodeLedgerHeader(one.header)?.incarnation === incarnation)?.index ?? 0;
  for (const commit of commits) {
    const written = ledger.get(commit.sequence) ?? [];
    entry = written[0]?.header.index ?? entry;
    // A commit without inputs has nothing to replay. The host wrote it itself, or it has the
    // initial records of a forked history.
    if (commit.inputs.length === 0) continue;

    const batch = new Batch();
    const found =
      feedAll(commit, slots, { host, incarnation, records }, batch) ?? compareWrites(commit, batch);
    if (found !== null) return diverged({ entry, commit: commit.sequence, ...found });

    // Compare only the ledger entries that actors wrote, and not the host's own. They are
    // recognized by their ids, which the journal lists for each input.
    const generatedIds = new Set(commit.inputs.flatMap(({ ids }) => ids as readonly string[]));
    const actorEntries = written.filter(({ header }) => generatedIds.has(header.id));
    const differing = compareEntries(actorEntries, batch, entry);
    if (differing !== null) return diverged({ commit: commit.sequence, ...differing });

    compared = {
      inputs: compared.inputs + commit.inputs.length,
      entries: compared.entries + actorEntries.length,
    };
    entry = (written.at(-1)?.header.index ?? entry - 1) + 1;
  }

  return { kind: 'same', commits: commits.length, ...compared };
}

function diverged(divergence: Divergence): Replayed {
  return { kind: 'diverged', divergence };
}

type Difference = Pick<Divergence, 'what' | 'expected' | 'actual'>;

/**
 * Passes the inputs of a commit to their actors. An actor that throws or is missing is a
 * difference.
 */
function feedAll(
  commit: JournaledCommit,
  slots: ReadonlyMap<string, Slot>,
  life: {
    readonly host: string;
    readonly incarnation: number;
    readonly records: NonNullable<JournaledIncarnation['records']>;
  },
  batch: Batch,
): Difference | null {
  for (const input of commit.inputs) {
    const slot = slots.get(input.room);
    const what = `input ${describeInput(input)}`;
    if (slot === undefined) {
      return {
        what,
        expected: `an actor named ${input.room}`,
        actual: 'no such actor in this build',
      };
    }
    try {
      feed(slot, input, life, batch);
    } catch (error) {
      return {
        what,
        expected: 'handled',
        actual: `the actor threw: ${error instanceof Error ? error.message : String(error)}`,
      };
    }
  }
  return null;
}

function feed(
  { actor, random }: Slot,
  { input, at, causation, ids }: JournalInput,
  {
    host,
    incarnation,
    records,
  }: { host: string; incarnation: number; records: NonNullable<JournaledIncarnation['records']> },
  batch: Batch,
): void {
  let idsUsed = 0;
  const nextId = (): Id => ids[idsUsed++] ?? UNRECORDED_ID;
  const collector = new Collector(actor.name, actor.recordVersion, nextId);
  const effects = collector.begin(batch, causation, at, input.kind === 'load');
  if (input.kind === 'load') {
    actor.load(actorRecords(records, actor), at, effects, incarnation);
  } else {
    actor.handle(
      input as ActorInput,
      { now: at, random, nextId, host, incarnation, causation },
      effects,
    );
  }
}

function* actorRecords(
  records: NonNullable<JournaledIncarnation['records']>,
  { name, coldTables }: Actor,
): Iterable<StoredRecord> {
  for (const { actor, table, key, version, value } of records) {
    if (actor === name && coldTables?.includes(table) !== true) {
      yield { table, key, version, value: JSON.parse(value) as Json };
    }
  }
}

/**
 * The journal is not signed and may have been modified, so a malformed record is a difference too.
 */
function compareWrites(commit: JournaledCommit, batch: Batch): Difference | null {
  try {
    return (
      compareRecords(commit, batch) ??
      compareIntents(commit, batch) ??
      compareMessages(commit, batch)
    );
  } catch (error) {
    const actual = `the journal was modified: ${error instanceof Error ? error.message : String(error)}`;
    return {
      what: `the records of commit ${commit.sequence}`,
      expected: 'well-formed records',
      actual,
    };
  }
}

function compareRecords(commit: JournaledCommit, batch: Batch): Difference | null {
  const actorRecordValues = (writes: Iterable<RecordWrite>): Map<string, string> => {
    const found = new Map<string, string>();
    for (const { actor, table, key, value } of writes) {
      if (actor !== HOST) found.set(`${actor}/${table}/${key}`, value ?? 'deleted');
    }
    return found;
  };

  const expected = actorRecordValues(commit.writes);
  const actual = actorRecordValues(batch.writes.list);
  for (const at of new Set([...expected.keys(), ...actual.keys()])) {
    const original = expected.get(at) ?? 'not written';
    const replayed = actual.get(at) ?? 'not written';
    if (original !== replayed) {
      return { what: `record ${at}`, ...aroundDifference(original, replayed) };
    }
  }
  return null;
}

/**
 * Compares the activities that the actors requested with the stored requests (intents). A commit
 * keeps only the last request for each key. Cancellations and outcomes are written by the host, and
 * are not compared.
 */
function compareIntents(commit: JournaledCommit, batch: Batch): Difference | null {
  const intents = new Map<string, string>();
  for (const { actor, table, key, value } of commit.writes) {
    if (actor !== HOST || table !== 'activity' || value === null) continue;
    const { name, kind, fence, payload, cancelled } = JSON.parse(value) as Record<string, Json>;
    if (cancelled !== true) intents.set(key, canonicalJson({ name, kind, fence, payload }));
  }

  const last = new Map(batch.orders.map((order) => [`${order.actor}/${order.key}`, order]));
  for (const [at, order] of last) {
    if (order.kind === 'cancel') continue;
    const { name, kind, fence, payload } = order.activity;
    const original = intents.get(at) ?? 'not intended';
    const replayed = canonicalJson({ name, kind, fence, payload });
    if (original !== replayed) {
      return { what: `activity ${at}`, ...aroundDifference(original, replayed) };
    }
    intents.delete(at);
  }

  // Any remaining intent was stored originally but not requested in the replay. That is expected
  // only after a load, when the host itself restarts the activities that were in flight.
  const [at] = commit.inputs.some(({ input }) => input.kind === 'load') ? [] : intents.keys();
  return at === undefined
    ? null
    : {
        what: `activity ${at}`,
        expected: truncateAfter(intents.get(at)!, TEXT_MAX),
        actual: 'not intended',
      };
}

/**
 * Compares the durable messages that the actors sent in the replay with those that the commit
 * stored. There are three exceptions:
 * - A stored message with a `history` is the host's retry of a dead letter, and is ignored.
 * - The policy gate may have changed or denied a `gated` message. Only its type and sender are
 *   compared, and it may be missing.
 * - A message that the same batch revoked may be missing.
 */
function compareMessages(commit: JournaledCommit, batch: Batch): Difference | null {
  const stored = commit.writes.flatMap(
    ({ actor, table, value }): { readonly what: string; readonly text: string }[] => {
      const isOutbox = table === 'outbox' || table === 'peer-outbox';
      if (actor !== HOST || value === null || !isOutbox) return [];
      const record = JSON.parse(value) as {
        readonly envelope?: Envelope;
        readonly history?: readonly unknown[];
      };
      if ((record.history?.length ?? 0) > 0) return [];
      const envelope = record.envelope ?? (record as unknown as Envelope);
      const sender = envelope.source.slice(envelope.source.lastIndexOf('/') + 1);
      return [messageText(sender, envelope.type, envelope, canonicalJson(envelope.data))];
    },
  );

  const revoked = new Set(batch.sends.flatMap(({ draft }) => draft.revokes ?? []));
  for (const { actor, draft, causation, data } of batch.sends) {
    const { durability, risk, type } = draft.contract;
    if (durability !== 'durable') continue;
    const replayed = messageText(
      actor,
      type,
      { ...draft, causation: draft.causation === undefined ? causation : draft.causation },
      data ?? canonicalJson(draft.data),
    );

    const same = stored.findIndex(({ what, text }) =>
      risk === 'gated' ? what === replayed.what : text === replayed.text,
    );
    if (same >= 0) {
      stored.splice(same, 1);
    } else if (risk !== 'gated' && !revoked.has(draft.idempotencyKey ?? '')) {
      const original = stored.find(({ what }) => what === replayed.what)?.text ?? 'not sent';
      return { what: replayed.what, ...aroundDifference(original, replayed.text) };
    }
  }

  const [unmatched] = stored;
  return unmatched === undefined
    ? null
    : {
        what: unmatched.what,
        expected: truncateAfter(unmatched.text, TEXT_MAX),
        actual: 'not sent',
      };
}

function messageText(
  actor: string,
  type: string,
  { audience, subject, causation }: Pick<Envelope, 'audience' | 'subject' | 'causation'>,
  data: string,
): { readonly what: string; readonly text: string } {
  const text = `to ${audience} with subject ${subject}, caused by ${causation ?? 'nothing'}: ${data}`;
  return { what: `message ${type} of ${actor}`, text };
}

function compareEntries(
  written: readonly DecodedEntry[],
  batch: Batch,
  first: number,
): (Difference & { readonly entry: number }) | null {
  for (let i = 0; i < Math.max(written.length, batch.entries.length); i++) {
    const original = written[i];
    const replayed = batch.entries[i];
    const entry = original?.header.index ?? first;
    const expected =
      original === undefined
        ? 'no entry'
        : entryText(original.header, original.body && fromUtf8(original.body));
    const actual =
      replayed === undefined
        ? 'no entry'
        : entryText(replayed, original?.body === null ? null : replayed.body);
    if (expected !== actual) {
      return { entry, what: `ledger entry ${entry}`, ...aroundDifference(expected, actual) };
    }
  }
  return null;
}

function entryText(
  { kind, id, causation, time }: Pick<LedgerHeader, 'kind' | 'id' | 'causation' | 'time'>,
  body: string | null,
): string {
  return `${kind} ${id} caused by ${causation ?? 'nothing'} at ${time}: ${body ?? 'erased'}`;
}

function incarnationEntries(
  entries: readonly LedgerEntry[],
  incarnation: number,
): readonly DecodedEntry[] {
  return entries.flatMap(({ header, body }) => {
    const decoded = decodeLedgerHeader(header);
    return decoded?.incarnation === incarnation ? { header: decoded, body } : [];
  });
}

function describeInput({ input, room: actor }: JournalInput): string {
  if (input.kind === 'message') {
    return `message ${input.envelope.type} ${input.envelope.id} to ${actor}`;
  }
  if (input.kind === 'activity') return `outcome of ${input.key} for ${actor}`;
  if (input.kind === 'local') return `requests of ${input.requests[0]?.key} to ${actor}`;
  if (input.kind === 'records') return `records ${input.key} for ${actor}`;
  return input.kind === 'timer' ? `timer ${input.key} of ${actor}` : `load of ${actor}`;
}

const TEXT_MAX = 400; // about one screen; the full records are in the store

/** Excerpts of two long texts, starting shortly before their first difference. */
export function aroundDifference(
  expected: string,
  actual: string,
): { readonly expected: string; readonly actual: string } {
  let same = 0;
  while (same < expected.length && expected[same] === actual[same]) same += 1;
  const from = Math.max(0, same - TEXT_MAX / 4);
  const lead = from > 0 ? '…' : '';
  return {
    expected: lead + truncateAfter(expected.slice(from), TEXT_MAX),
    actual: lead + truncateAfter(actual.slice(from), TEXT_MAX),
  };
}
