/**
 * Searches a fleet's messages with the indexes of its partitions. Results list the unfinished
 * messages and then the finished ones, each newest first.
 *
 * That order is the descending order of the index rows' `position`: the time in milliseconds times
 * `POSITIONS_PER_MS`, plus `OPEN_POSITION` while the message is unfinished. A partition is
 * identified by the name of its `ledger`.
 *
 * If one partition forwards a message to another, both have a row for it, but only the first knows
 * its idempotency key. `forwardedKeys` finds the forwarded messages whose keys the filter asks for,
 * and returns those keys by message id.
 */
import type { DeadLetter } from '../../../core/contracts/host.ts';
import { isId } from '../../../core/kernel/index.ts';
import { StoreError } from '../../../core/ports/store.ts';
import {
  OPEN_POSITION,
  POSITIONS_PER_MS,
} from '../../../runtime/embedded/store/search/search-tables.ts';
import type { Attributes } from '../engine/core/index.ts';
import { isFinal, isListed, type MessageRow } from '../inspect/rows.ts';
import { type FleetSource, readOutline } from '../inspect/source.ts';
import { type IndexedRow, parseRow } from './batch.ts';
import { type Entry, normalizeTerm, letterEntry } from './entry.ts';
import { maskEncrypted, matches, type MessageFilter, termLists } from './filter.ts';
import { isOwnLetter } from './indexer.ts';
import { forwardedKeys, type OpenIndex, rowsWith, withIndexes } from './open-index.ts';

const READ_MIN = 50;
const READ_MAX = 1000;

export interface FoundMessage extends MessageRow {
  readonly correlation: string;
  readonly name: string | null;
  readonly key: string | null;
  readonly idempotencyKey: string | null;
  readonly user: string | null;
  readonly attributes: Attributes;
  readonly errorClass: string | null;
  readonly step: string | null;
  /** The message's dead letter. Null if it has none, or it was retried or dropped. */
  readonly deadLetter: { readonly host: string; readonly key: string } | null;
}

/** A message's sort key across all partitions and fleets, used for paging. */
export interface MessagePosition {
  readonly position: number;
  readonly ledger: string;
}

export interface SearchOptions {
  readonly limit: number;
  /** The position of the last message of the previous page. */
  readonly position?: MessagePosition | undefined;
  /** How long to wait for an index that is behind. Default: until it is current. */
  readonly waitMs?: number;
}

export interface Hits {
  /** Unsorted. They include the first `limit` matches, and may include more. */
  readonly hits: readonly (MessagePosition & { readonly message: FoundMessage })[];
  /** Notes on what the results may be missing. */
  readonly notes: readonly string[];
  /** False if a region could not be read, or an index is behind. */
  readonly isComplete: boolean;
}

/**
 * Finds one page of matches. The index yields candidates for each alternative list of search terms
 * (`termLists`), and each candidate is then checked against the filter. `encrypted` names the
 * fields whose values must stay hidden.
 */
export function findMessages(
  source: FleetSource,
  encrypted: readonly string[],
  filter: MessageFilter,
  { limit, position: after, waitMs = Infinity }: SearchOptions,
): Promise<Hits> {
  return withIndexes(source.partitions, waitMs, async (indexes) => {
    const keys = await forwardedKeys(indexes, filter);
    const ids = [...[filter.id ?? '', normalizeTerm(filter.q ?? '')].filter(isId), ...keys.keys()];
    const search = async (index: OpenIndex): Promise<Hits['hits']> => {
      const { ledger, tables } = index;
      // The exclusive upper bound of this page. Equal positions in different partitions are ordered
      // by ledger name.
      const end = after === undefined ? Infinity : after.position + Number(ledger > after.ledger);
      const hits = new Map<string, Hits['hits'][number]>();
      const addIfMatch = (row: IndexedRow): boolean => {
        const { id, position } = row;
        const entry = shownEntry(row, keys, encrypted);
        const at = Math.floor((position % OPEN_POSITION) / POSITIONS_PER_MS);
        // Skip the forwarding partition's row of a message, and the internal work of system agents
        // (not `isListed`).
        const isHit =
          position < end &&
          entry.isForwarded !== true &&
          isListed(entry) &&
          matches(filter, id, at, entry);
        if (isHit) {
          hits.set(`${entry.agent}/${id}`, {
            position,
            ledger,
            message: foundMessage({ ...row, entry }, at, ledger),
          });
        }
        return isHit;
      };
      const scan = async (terms: readonly string[]): Promise<void> => {
        let count = 0;
        for (const [from, below] of positionRanges(filter)) {
          const range = {
            from,
            below: Math.min(below, end),
            limit: Math.min(READ_MAX, Math.max(READ_MIN, limit)),
          };
          for await (const row of rowsWith(index, terms, range)) {
            if (addIfMatch(row) && (count += 1) === limit) return;
          }
        }
      };
      if (ids.length > 0) {
        for (const row of await tables.lookUp('id', ids)) addIfMatch(parseRow(row));
      }
      await Promise.all(termLists(filter).map(scan));
      return [...hits.values()];
    };
    return {
      hits: (await Promise.all(indexes.map(search))).flat(),
      notes: [...source.unread, ...describeIndexGaps(indexes)],
      isComplete: source.unread.length === 0 && indexes.every(({ isCurrent }) => isCurrent),
    };
  });
}

/**
 * Calls `visit` for the dead letters that match the filter, each with a description of its message.
 * `source` is null for a host that is not a fleet or flow.
 */
export async function matchLetters<
  T extends { readonly host: string; readonly letter: DeadLetter },
>(
  source: FleetSource | null,
  pages: AsyncIterable<readonly T[]>,
  filter: MessageFilter,
  visit: (found: T & { readonly message: FoundMessage }) => void | Promise<void>,
): Promise<void> {
  const encrypted = (source && (await readOutline(source)))?.encrypted ?? [];
  let hasStarted = false as boolean;
  const match = async (indexes: readonly OpenIndex[]): Promise<void> => {
    const keys = await forwardedKeys(indexes, filter);
    hasStarted = true;
    for await (const letters of pages) {
      const reads = indexes.map(({ ledger, tables }) => {
        const own = letters.filter(({ host }) => host === ledger).map(({ letter }) => letter.key);
        return tables.lookUp('letter', own.filter(isOwnLetter));
      });
      const rows = new Map(
        (await Promise.all(reads)).flat().map((row) => [row.letter, parseRow(row)]),
      );
      for (const one of letters) {
        const { key, at } = one.letter;
        const row = rows.get(key) ?? { ...letterEntry(one.letter), letter: key, position: 0 };
        const entry = shownEntry(row, keys, encrypted);
        if (matches(filter, row.id, at, entry)) {
          await visit({ ...one, message: foundMessage({ ...row, entry }, at, one.host) });
        }
      }
    }
  };
  return withIndexes(source?.partitions ?? [], Infinity, match).catch((error: unknown) => {
    // If the journal is damaged, dead letters can still be listed and retried, unless the filter
    // needs fields that only the index has.
    const needsIndex = (filter.q ?? filter.id ?? filter.key ?? filter.attributes) !== undefined;
    if (hasStarted || needsIndex || !(error instanceof StoreError)) throw error;
    return match([]);
  });
}

function shownEntry(
  { id, entry }: IndexedRow,
  keys: ReadonlyMap<string, string>,
  encrypted: readonly string[],
): Entry {
  return maskEncrypted(
    { ...entry, idempotencyKey: entry.idempotencyKey ?? keys.get(id) },
    encrypted,
  );
}

function foundMessage({ id, letter, entry }: IndexedRow, at: number, host: string): FoundMessage {
  const {
    agent,
    type,
    state,
    correlation = id,
    name = null,
    key = null,
    idempotencyKey = null,
    user = null,
  } = entry;
  const { attributes = {}, error = null, errorClass = null, step = null } = entry;
  const deadLetter = letter === null ? null : { host, key: letter };
  return {
    id,
    agent,
    type,
    state,
    at,
    correlation,
    name,
    key,
    idempotencyKey,
    user,
    attributes,
    error,
    errorClass,
    step,
    deadLetter,
  };
}

/**
 * The ranges of positions that can match the filter's state and times, with the unfinished messages
 * first.
 */
function positionRanges({
  state,
  since = 0,
  until = Infinity,
}: MessageFilter): (readonly [from: number, below: number])[] {
  const offset = (time: number): number =>
    Math.max(0, Math.min(OPEN_POSITION - 1, Math.ceil(time) * POSITIONS_PER_MS));
  if (state === undefined && since === 0 && until === Infinity) {
    return [[0, OPEN_POSITION + offset(until)]];
  }
  const bases = state === undefined ? [OPEN_POSITION, 0] : [isFinal(state) ? 0 : OPEN_POSITION];
  return bases.map((base) => [base + offset(since), base + offset(until)]);
}

function describeIndexGaps(indexes: readonly OpenIndex[]): string[] {
  const notes: string[] = [];
  const behind = indexes.filter(({ isCurrent }) => !isCurrent).map(({ at }) => at);
  const { problem } = indexes.find((index) => index.problem !== undefined) ?? {};
  if (behind.length > 0) {
    notes.push(
      `The search index is catching up: changes since ${new Date(Math.min(...behind)).toISOString()} may be missing.`,
    );
  }
  if (problem !== undefined) {
    notes.push(`The search index could not be used, so the history was read instead: ${problem}`);
  }
  if (indexes.some(({ prunedBefore }) => prunedBefore > 0)) {
    notes.push('Older messages were pruned.');
  }
  return notes;
}
