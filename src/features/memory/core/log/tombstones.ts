/**
 * Reads and writes tombstones: the delete operations that mark a memory as removed. There are two
 * kinds.
 *
 * - A *withdrawn* memory has one delete operation, and its text stays in the log.
 * - An *erased* memory has a second delete, which supersedes only the first delete. It tells every
 *   replica to also erase the memory's copies, which are the memories made from it by sharing,
 *   promotion or consolidation. This tombstone survives compaction.
 */
import type { Millis } from '../../../../core/kernel/index.ts';
import { formatEntryId, parseEntryId } from '../entries/entry-derivation.ts';
import type { EntryScope } from '../entries/entry-scope.ts';
import { DOTS_PER_LOG, type LocalDot } from './live-record.ts';
import type { Log } from './log.ts';
import { KINDS, OperationReader } from './operation.ts';
import type { Scope } from '../scopes/scope.ts';
import type { WriteResult } from './writer.ts';

const operation = new OperationReader();

/** Returns how a memory was deleted, or null if it is live or unknown. */
export function tombstoneKind(
  { scope }: Pick<EntryScope, 'scope'>,
  id: string,
): 'withdrawn' | 'erased' | null {
  const record = parseEntryId(scope, id);
  if (record === null || scope.fold.isUnchanged(record)) return null;
  // `live` holds pairs of a dot and a bit mask, for the record's operations that are not
  // superseded.
  const live = scope.fold.record(record)?.live ?? [];
  let found: 'withdrawn' | null = null;
  for (let i = 0; i < live.length; i += 2) {
    readHeader(scope, live[i]!);
    if (KINDS[operation.kind] !== 'delete') continue;
    // A delete that supersedes nothing in the operation that created the record is the second
    // delete.
    if (operation.creationMask === 0) return 'erased';
    found = 'withdrawn';
  }
  return found;
}

/** Returns the ids of the records that are live or only withdrawn. */
export function unerasedIds(scope: EntryScope): string[] {
  const ids = Array.from(scope.scope.fold.records(), (record) => scope.entryId(record));
  return ids.filter((id) => tombstoneKind(scope, id) !== 'erased');
}

/** Returns the ids of the erased records. */
export function erasedIds(scope: Scope): string[] {
  const ids = Array.from(scope.fold.records(), (record) => formatEntryId(scope, record));
  return ids.filter((id) => tombstoneKind({ scope }, id) === 'erased');
}

/**
 * Whether any operation of the memory still has its payload. A payload is gone if it is `stripped`
 * from the log, or if an erase operation targets it (`erasing`).
 */
export function hasUnerasedText({ scope }: EntryScope, id: string): boolean {
  const record = parseEntryId(scope, id);
  if (record === null) return false;
  return scope.fold.recordOperations(record).some((dot) => {
    const log = readHeader(scope, dot);
    return (
      operation.payloadLength > 0 &&
      !log.stripped.has(dot % DOTS_PER_LOG) &&
      !log.erasing.has(dot % DOTS_PER_LOG)
    );
  });
}

/**
 * Erases the memory's text and leaves the two-delete tombstone, which tells every replica to erase
 * its copies too.
 */
export function eraseWithCopies(scope: EntryScope, id: string, now: Millis): WriteResult {
  if (tombstoneKind(scope, id) === null) scope.retract(id, now);
  return scope.erase(id, now);
}

/**
 * Reads the header of the operation at `dot` into the shared reader `operation`, and returns its
 * log.
 */
function readHeader(scope: Scope, dot: LocalDot): Log {
  const log = scope.logs[Math.floor(dot / DOTS_PER_LOG)]!;
  log.read(dot % DOTS_PER_LOG, operation);
  return log;
}
