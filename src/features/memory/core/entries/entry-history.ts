/**
 * Reads from a scope's operations what its entries do not show: the order in which they were added,
 * and their earlier versions.
 */
import type { memoryMetadata } from '../../../../core/contracts/index.ts';
import { ENTRY_FIELDS, parseEntryId, parseMetadata } from './entry-derivation.ts';
import type { EntryScope } from './entry-scope.ts';
import { DOTS_PER_LOG } from '../log/live-record.ts';
import { liveItems } from '../log/record-view.ts';

const EVERY_ITEM = 0xffff_ffff;
const STAMP_DIGITS = 11; // in base 36, enough for any safe integer

/** The text and metadata of a memory after one write. */
export interface EntryVersion {
  readonly at: number;
  readonly text: string;
  readonly metadata: memoryMetadata.Metadata;
}

/**
 * Returns a position for each memory that was added before the position `before`, including deleted
 * ones. A position is the timestamp of the memory's first operation, a space and its id. It never
 * changes, and sorts as text. Takes O(memories) time.
 */
export function entryPositions(entries: EntryScope, before: string | null): string[] {
  const digits = (value: number | undefined): string =>
    (value ?? 0).toString(36).padStart(STAMP_DIGITS, '0');
  const positions: string[] = [];
  for (const record of entries.scope.fold.records()) {
    // A compacted operation may have no timestamp, and then counts as the oldest.
    const stamp = entries.scope.logs[Math.floor(record / DOTS_PER_LOG)]!.stamp(
      record % DOTS_PER_LOG,
    );
    const position = `${digits(stamp.ms)}${digits(stamp.count)} ${entries.entryId(record)}`;
    if (before === null || position < before) positions.push(position);
  }
  return positions;
}

/** Returns the versions of a memory, oldest first. */
export function entryVersions({ scope }: EntryScope, id: string): EntryVersion[] {
  const record = parseEntryId(scope, id);
  const operations = record === null ? [] : scope.fold.recordOperations(record);
  const versions = new Map<string, EntryVersion>();
  let current: EntryVersion = { at: 0, text: '', metadata: {} };
  for (const { log, sequence, field, value } of liveItems(
    { live: operations.flatMap((dot) => [dot, EVERY_ITEM]) },
    scope.logs,
  )) {
    const name = ENTRY_FIELDS[field]?.name;
    if (typeof value !== 'string' || (name !== 'text' && name !== 'metadata')) continue;
    const change = name === 'text' ? { text: value } : { metadata: parseMetadata(value) ?? {} };
    current = { ...current, ...change, at: log.stamp(sequence).ms };
    versions.set(`${log.tag}.${sequence}`, current);
  }
  return [...versions.values()].filter(({ text }) => text !== '');
}
