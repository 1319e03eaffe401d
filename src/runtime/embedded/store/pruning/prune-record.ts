/**
 * The ledger entry that records a pruning, and the rules for what a pruning keeps. The entry's body
 * is a `PruneRecord`: a cutoff time (`before`) and the ranges of ledger entries that are removed
 * (`pruned`).
 *
 * The history of "open" work is kept, which means unfinished messages and dead letters. It is
 * recognized by the keys that it mentions, mostly message ids.
 */
import type { DatabaseSync } from 'node:sqlite';
import type { PruneRecord } from '../../../../core/ports/history.ts';
import { asBuffer } from '../history/history-blocks.ts';
import { addIds, letterKey } from '../history/history-index.ts';
import { digestId } from '../history/journal-parts.ts';
import { type JournalRow, parseInputs } from '../history/journal-rows.ts';

export type Range = PruneRecord['pruned'][number];

/** The tables whose records represent unfinished work. */
export const OPEN_TABLES: readonly (readonly [actor: string, table: string])[] = [
  ['flow', 'item'],
  ['flow', 'outbound'],
  ['host', 'activity'],
  ['host', 'outbox'],
  ['host', 'peer-outbox'],
  ['host', 'dead'],
];
/**
 * Matches the message ids in a record's JSON. A dead letter contains its message as a JSON string,
 * so the quotes may be escaped.
 */
const ID_FIELD = /"(?:id|correlation|causation)\\?":\\?"([0-9a-f]{32})/g;

export function isPruneRecord(value: unknown): value is PruneRecord {
  const {
    before,
    pruned,
    collapse = true,
  } = (value ?? {}) as Partial<Record<keyof PruneRecord, unknown>>;
  const isCount = (one: unknown): one is number =>
    Number.isSafeInteger(one) && (one as number) >= 0;
  const isRange = (one: unknown): boolean =>
    Array.isArray(one) && one.length === 2 && one.every(isCount) && one[0]! < one[1]!;
  return isCount(before) && Array.isArray(pruned) && pruned.every(isRange) && collapse === true;
}

/**
 * Parses the body of the entry at the given index. Returns null unless it is a prune record whose
 * ranges all precede that entry.
 */
export function parsePruneRecord(body: Uint8Array, entryIndex: number): PruneRecord | null {
  try {
    const value: unknown = JSON.parse(asBuffer(body).toString());
    return isPruneRecord(value) && value.pruned.every(([, to]) => to <= entryIndex) ? value : null;
  } catch {
    return null;
  }
}

/** A set of entry indexes, stored as sorted half-open ranges. */
export class Ranges {
  readonly #ranges: [from: number, to: number][] = [];

  constructor(ranges: readonly Range[]) {
    for (const [from, to] of ranges.toSorted((a, b) => a[0] - b[0])) {
      const last = this.#ranges.at(-1);
      if (last !== undefined && from <= last[1]) last[1] = Math.max(last[1], to);
      else this.#ranges.push([from, to]);
    }
  }

  /** The disjoint ranges, in ascending order. */
  get all(): readonly Range[] {
    return this.#ranges;
  }

  /** Returns the lowest index at or after `index` that is not in the set. */
  firstOutside(index: number): number {
    return this.around(index)?.[1] ?? index;
  }

  /** Returns the range that contains `index`. */
  around(index: number): Range | undefined {
    let low = 0;
    let high = this.#ranges.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#ranges[middle]![0] <= index) low = middle + 1;
      else high = middle;
    }
    const range = this.#ranges[low - 1];
    return range !== undefined && index < range[1] ? range : undefined;
  }

  has(index: number): boolean {
    return this.firstOutside(index) > index;
  }
}

/** Returns the keys of all open work. */
export function openKeys(
  database: DatabaseSync,
  { realm, host }: { readonly realm: string; readonly host: string },
): ReadonlySet<string> {
  const keys = new Set<string>();
  const select = database.prepare(
    'SELECT key, value FROM record WHERE realm = ? AND host = ? AND room = ? AND "table" = ?',
  );
  for (const [actor, table] of OPEN_TABLES) {
    for (const { key, value } of select.iterate(realm, host, actor, table) as unknown as Iterable<{
      key: string;
      value: string;
    }>) {
      addOpenKeys(table, key, value, keys);
    }
  }
  return keys;
}

/**
 * Adds the keys that one record from `OPEN_TABLES` mentions. The table `dead` contains the dead
 * letters.
 */
export function addOpenKeys(table: string, key: string, value: string, keys: Set<string>): void {
  addIds(key, keys);
  for (const [, id] of value.matchAll(ID_FIELD)) keys.add(id!);
  if (table === 'dead') keys.add(letterKey(key));
}

/**
 * Selects the journal rows to keep: those from the time `before` onwards, and those that mention a
 * key in `open`. A row without a time inherits that of the previous row, or `since` if it is the
 * first.
 */
export function keptRows(
  rows: Iterable<JournalRow>,
  since: number,
  before: number,
  open: ReadonlySet<string>,
): {
  readonly kept: readonly JournalRow[];
  readonly removed: number;
  readonly removedBytes: number;
} {
  const kept: JournalRow[] = [];
  let time = since;
  let removed = 0;
  let removedBytes = 0;
  for (const row of rows) {
    time = journalRowTime(row) ?? time;
    if (time >= before || mentionsOpenWork(row, open)) {
      kept.push(row);
    } else {
      removed = removed + 1;
      removedBytes = removedBytes + row.inputs.length + row.writes.length;
    }
  }
  return { kept, removed, removedBytes };
}

/**
 * For each commit, the ledger has an entry with the digest of its journal rows. If an old row is
 * kept, that entry must be kept too. This adds the entry's id to `ids`, for each row in `kept` that
 * is older than `before`.
 */
export function addKeptCommits(
  kept: readonly JournalRow[],
  host: string,
  before: number,
  ids: Set<string>,
): void {
  for (const row of kept) {
    if ((journalRowTime(row) ?? before) < before) {
      ids.add(digestId(host, row.incarnation, row.sequence));
    }
  }
}

/**
 * Returns the time stored with a row's digest, or else the time of its last input. Undefined if it
 * has neither or is damaged.
 */
export function journalRowTime(row: JournalRow): number | undefined {
  try {
    const { at, inputs } = parseInputs(row);
    return at ?? inputs.at(-1)?.at;
  } catch {
    return undefined;
  }
}

/**
 * Whether a row mentions a key in `open`. Its writes are searched too, because the commit that
 * queues a message may have been caused by a different message.
 */
function mentionsOpenWork({ inputs, writes }: JournalRow, open: ReadonlySet<string>): boolean {
  if (open.size === 0) return false;
  const ids = new Set<string>();
  for (const bytes of [inputs, writes]) addIds(asBuffer(bytes).toString('latin1'), ids);
  return [...ids].some((id) => open.has(id));
}
