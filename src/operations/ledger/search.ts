/**
 * Searches ledgers from their newest entry backwards. Each call scans a bounded number of entries,
 * and returns the position at which the next call continues.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { parseJsonObject } from '../../core/kernel/parse-json.ts';
import type { LedgerEntry } from '../../core/ports/index.ts';
import { decodeLedgerHeader, type LedgerKind } from '../../core/protocol/ledger.ts';
import type { LedgerSource } from './sources.ts';

export const SCANNED_MAX = 5_000;
const CHARS_MAX = 16 << 20;
const BATCH = 250;

export interface ReadEntry {
  readonly ledger: string;
  readonly index: number;
  readonly kind: LedgerKind;
  readonly at: number;
  /** The id of the message that caused the entry. In a flow, this is the correlation id. */
  readonly cause: string | null;
  /** The body as it is stored; null if it was erased. */
  readonly text: string | null;
}

/** By ledger: the number of its entries that have not been searched yet. */
export type SearchPosition = Readonly<Record<string, number>>;

export interface SearchPage<T> {
  readonly items: T[];
  readonly scanned: number;
  /** Null once every entry was searched. */
  readonly next: SearchPosition | null;
}

/**
 * Goes through the entries of all ledgers, newest first, and calls `select` on each. Returns up to
 * `limit` of its results, without the nulls. `position` is the `next` of the previous page.
 *
 * Each ledger has a reader: `buffer` holds the entries that were read ahead, and `left` counts the
 * entries that are not searched yet.
 */
export async function searchLedgers<T>(
  sources: readonly LedgerSource[],
  position: SearchPosition | undefined,
  limit: number,
  select: (entry: ReadEntry) => T | null,
): Promise<SearchPage<T>> {
  const batch = Math.max(10, Math.ceil(BATCH / sources.length));
  const readers = sources.map((source) => {
    const remaining = Math.min(
      source.length(),
      position === undefined ? Infinity : (position[source.name] ?? 0),
    );
    return { source, left: remaining, buffer: [] as ReadEntry[] };
  });
  const items: T[] = [];
  let scanned = 0;
  let chars = 0;
  while (items.length < limit && scanned < SCANNED_MAX && chars < CHARS_MAX) {
    const emptyReader = readers.find(
      ({ left: remaining, buffer }) => remaining > 0 && buffer.length === 0,
    );
    if (emptyReader !== undefined) {
      const { source, left: remaining } = emptyReader;
      const from = Math.max(0, remaining - batch);
      const entries = await nextTurn().then(() => source.read(from, remaining - from));
      emptyReader.buffer = entries.flatMap((entry) => readEntry(source.name, entry) ?? []);
      if (emptyReader.buffer.length === 0) {
        emptyReader.left = from;
        scanned = scanned + remaining - from;
      } // the whole batch was pruned
      continue;
    }
    const readersWithEntries = readers.filter(({ buffer }) => buffer.length > 0);
    if (readersWithEntries.length === 0) break;
    const newest = readersWithEntries.reduce((a, b) =>
      b.buffer.at(-1)!.at > a.buffer.at(-1)!.at ? b : a,
    );
    const entry = newest.buffer.pop()!;
    scanned += newest.left - entry.index;
    chars += entry.text?.length ?? 0;
    newest.left = entry.index;
    const item = select(entry);
    if (item !== null) items.push(item);
  }
  const rest = readers.flatMap(({ source, left: remaining }) =>
    remaining > 0 ? [[source.name, remaining] as const] : [],
  );
  return { items, scanned, next: rest.length === 0 ? null : Object.fromEntries(rest) };
}

/**
 * Decodes an entry. Returns null if it was pruned, or if its header is damaged, which verification
 * reports.
 */
export function readEntry(ledger: string, { index, header, body }: LedgerEntry): ReadEntry | null {
  const decoded = decodeLedgerHeader(header);
  const text = body && Buffer.from(body).toString();
  return (
    decoded && {
      ledger,
      index,
      kind: decoded.kind,
      at: decoded.time,
      cause: decoded.causation,
      text,
    }
  );
}

/**
 * Parses an entry's body. Returns null unless it is a JSON object, so the result is null for an
 * encrypted body.
 */
export function parseEntryBody({ text }: ReadEntry): Readonly<Record<string, unknown>> | null {
  return parseJsonObject(text ?? '');
}
