/**
 * Reads and writes the tombstones of memories. A withdrawal is one delete operation, and leaves the text in the log. An erasure
 * that also applies to copies adds a second delete, which supersedes only the first. That tombstone survives compaction, and
 * earlier releases accept it.
 */
import type { Millis } from '../../../core/kernel/index.ts';
import { parseEntryId } from './entry-derivation.ts';
import type { EntryScope } from './entry-scope.ts';
import { DOTS_PER_LOG, type LocalDot } from './live-record.ts';
import type { Log } from './log.ts';
import { KINDS, OperationReader } from './operation.ts';
import type { Scope } from './scope.ts';
import type { WriteResult } from './writer.ts';

const operation = new OperationReader();

/** Returns how a memory was deleted, or null if it is live or unknown. */
export function tombstoneKind({ scope }: EntryScope, id: string): 'withdrawn' | 'erased' | null {
  const record = parseEntryId(scope, id);
  if (record === null || scope.fold.isUnchanged(record)) return null;
  const live = scope.fold.record(record)?.live ?? [];
  let found: 'withdrawn' | null = null;
  for (let i = 0; i < live.length; i += 2) {
    readHeader(scope, live[i]!);
    if (KINDS[operation.kind] !== 'delete') continue;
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

/** Whether an operation of the record has a payload that no known erasure covers. */
export function hasUnerasedText({ scope }: EntryScope, id: string): boolean {
  const record = parseEntryId(scope, id);
  if (record === null) return false;
  return scope.fold.recordOperations(record).some((dot) => {
    const log = readHeader(scope, dot);
    return operation.payloadLength > 0 && !log.stripped.has(dot % DOTS_PER_LOG) && !log.erasing.has(dot % DOTS_PER_LOG);
  });
}

/** Erases the memory's text and leaves the two-delete tombstone, which tells every replica to erase its copies too. */
export function eraseWithCopies(scope: EntryScope, id: string, now: Millis): WriteResult {
  if (tombstoneKind(scope, id) === null) scope.retract(id, now);
  return scope.erase(id, now);
}

function readHeader(scope: Scope, dot: LocalDot): Log {
  const log = scope.logs[Math.floor(dot / DOTS_PER_LOG)]!;
  log.read(dot % DOTS_PER_LOG, operation);
  return log;
}
