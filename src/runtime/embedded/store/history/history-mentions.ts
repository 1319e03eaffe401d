/**
 * Finds the journaled inputs and ledger entries that mention a key, such as a message id. Older
 * history is stored in compressed archive blocks, so only the blocks that the index lists for the
 * key are searched. The recent rows that are not archived yet are all searched.
 */
import type { DatabaseSync } from 'node:sqlite';
import { isId } from '../../../../core/kernel/index.ts';
import type { MentionsPage, PlacedInput } from '../../../../core/ports/history.ts';
import type { LedgerEntry, RecordWrite } from '../../../../core/ports/index.ts';
import type { StoreCipher } from '../../crypto/store-cipher.ts';
import { hasArchive } from '../../../../migrations/runtime/embedded/store-layouts.ts';
import { asBuffer, LEDGER_BLOCK } from './history-blocks.ts';
import { addEntryKeys, addInputKeys, blocksWith } from './history-index.ts';
import {
  type JournalRow,
  parseInputs,
  readJournalBlock,
  recentRows,
  START,
} from './journal-rows.ts';
import { withValues } from './journal-values.ts';
import { unpackWrites } from '../packing.ts';
import { readSegments, type SegmentRow } from '../ledger/segment-blocks.ts';
import { segmentEntries, copyEntry } from '../ledger/segment.ts';

const BLOCKS_PER_PAGE = 8;
/**
 * A placeholder for the realm and host that `segmentEntries` requires. The results here do not
 * include them.
 */
const NO_OWNER = { realm: '', host: '' };
const TEXT_SEARCH_KEYS_MAX = 16;

export interface MentionsOptions {
  /** Lets `commitWrites` read the writes of each input's commit. */
  readonly withWrites?: boolean;
}

/**
 * Returns one page of mentions. `after` is the id of the last block that the previous page
 * searched. The last page also searches the recent rows.
 */
export function findMentions(
  database: DatabaseSync,
  keys: ReadonlySet<string>,
  after: number,
  options: MentionsOptions = {},
): MentionsPage {
  const blocks = hasArchive(database) ? blocksWith(database, keys).filter((id) => id > after) : [];
  const inputs: PlacedInput[][] = [];
  const entries: LedgerEntry[][] = [];
  for (const id of blocks.slice(0, BLOCKS_PER_PAGE)) {
    if (isLedgerBlock(database, id)) entries.push(entriesIn(readSegments(database, id), keys));
    else inputs.push(inputsIn(readJournalBlock(database, id), keys, options));
  }
  const isLast = blocks.length <= BLOCKS_PER_PAGE;
  if (isLast) {
    inputs.push(inputsIn(recentRows(database, START), keys, options));
    entries.push(entriesIn(recentSegments(database), keys));
  }
  return {
    inputs: inputs.flat(),
    entries: entries.flat(),
    cursor: isLast ? null : String(blocks[BLOCKS_PER_PAGE - 1]),
  };
}

/**
 * Returns the ledger entries that contain `text`, oldest first, from every block that mentions
 * `key` and from the recent rows.
 */
export function entriesNear(
  database: DatabaseSync,
  key: string,
  text: string,
): readonly LedgerEntry[] {
  const blocks = hasArchive(database)
    ? blocksWith(database, new Set([key])).filter((id) => isLedgerBlock(database, id))
    : [];
  const found: LedgerEntry[] = [];
  for (const rows of [
    ...blocks.map((id) => readSegments(database, id)),
    recentSegments(database),
  ]) {
    for (const row of rows) {
      for (const entry of row.pruned ? [] : segmentEntries(row, NO_OWNER)) {
        if (entry.body !== null && asBuffer(entry.body).includes(text)) {
          found.push(copyEntry(entry));
        }
      }
    }
  }
  return found;
}

function isLedgerBlock(database: DatabaseSync, id: number): boolean {
  return (
    database.prepare('SELECT kind FROM archive WHERE id = ?').get(id)?.['kind'] === LEDGER_BLOCK
  );
}

/**
 * Returns the ledger rows that are not archived yet. Each row (segment) contains several
 * consecutive entries.
 */
function recentSegments(database: DatabaseSync): Iterable<SegmentRow> {
  return database
    .prepare('SELECT * FROM segment ORDER BY realm, host, first')
    .iterate() as unknown as Iterable<SegmentRow>;
}

/**
 * Returns the inputs in these rows that mention one of the keys. Each result also names the commit
 * that the input led to.
 */
export function inputsIn(
  rows: Iterable<JournalRow>,
  keys: ReadonlySet<string>,
  options: MentionsOptions = {},
  cipher?: StoreCipher | null,
): PlacedInput[] {
  // Ids appear verbatim in the JSON. If there are only a few, a text search can skip most rows much
  // more cheaply than parsing them.
  const ids = keys.size <= TEXT_SEARCH_KEYS_MAX && [...keys].every(isId) ? [...keys] : null;
  const found: PlacedInput[] = [];
  for (const row of rows) {
    if (ids?.some((id) => asBuffer(row.inputs).includes(id)) === false) continue;
    const source = options.withWrites === true ? { row } : {};
    let unpacked: readonly RecordWrite[] | undefined;
    // An input may refer to one of its commit's writes instead of repeating the value. `withValues`
    // uses this to restore it.
    const valueOfWrite = (index: number): string | null | undefined => {
      const value = (unpacked ??= unpackWrites(row.writes))[index]?.value;
      return value == null || cipher == null ? value : cipher.decrypt(value);
    };
    // `n` is the input's position in its commit. It identifies a `local` input (an activity's
    // report), which has no id.
    for (const { n, ...input } of parseInputs(row).inputs) {
      if (mentionsAnyKey(keys, (mentioned) => addInputKeys(input, mentioned))) {
        found.push({
          ...withValues(input, valueOfWrite),
          incarnation: row.incarnation,
          commit: row.sequence,
          ...(input.input.kind === 'local' ? { place: n } : {}),
          ...source,
        });
      }
    }
  }
  return found;
}

/**
 * Returns the writes of the input's commit, if it was found with `withWrites`. In a cluster the
 * values may be encrypted.
 */
export function commitWrites(input: PlacedInput): readonly RecordWrite[] {
  return 'row' in input ? unpackWrites(sourceJournalRow(input).writes) : [];
}

/** Returns the journal row of an input that was found with `withWrites`. */
export function sourceJournalRow(input: PlacedInput): JournalRow {
  return (input as PlacedInput & { readonly row: JournalRow }).row;
}

function entriesIn(rows: Iterable<SegmentRow>, keys: ReadonlySet<string>): LedgerEntry[] {
  const found: LedgerEntry[] = [];
  for (const row of rows) {
    if (
      !row.pruned &&
      mentionsAnyKey(keys, (mentioned) => addEntryKeys(row.headers, row.bodies, mentioned))
    ) {
      found.push(...matchingEntries(segmentEntries(row, NO_OWNER), keys));
    }
  }
  return found;
}

export function matchingEntries(
  entries: Iterable<LedgerEntry>,
  keys: ReadonlySet<string>,
): LedgerEntry[] {
  const found: LedgerEntry[] = [];
  for (const entry of entries) {
    if (mentionsAnyKey(keys, (mentioned) => addEntryKeys(entry.header, entry.body, mentioned))) {
      found.push(copyEntry(entry));
    }
  }
  return found;
}

/**
 * Whether something mentions one of `keys`. `collect` adds all keys that it mentions to the given
 * set.
 */
function mentionsAnyKey(
  keys: ReadonlySet<string>,
  collect: (mentioned: Set<string>) => void,
): boolean {
  const own = new Set<string>();
  collect(own);
  for (const key of own) if (keys.has(key)) return true;
  return false;
}
