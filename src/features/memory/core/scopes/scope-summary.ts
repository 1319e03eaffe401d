/**
 * The `summary` table: what a host needs to know about a memory scope without loading its operation
 * logs. A summary is committed in the same transaction as the scope's operations.
 */
import { hex } from '../../../../core/kernel/index.ts';
import { compareStamps, type HybridStamp } from '../../../../core/structures/hybrid-clock.ts';
import type { TableOf } from '../../../../core/ports/index.ts';
import type { Log } from '../log/log.ts';

/**
 * The format version of the memory actor's records. Version 2 added summaries, the `watched` table
 * (the memories that are read at startup) and the compact encoding of entries.
 */
export const RECORD_VERSION = 2;
export const SUMMARY_TABLE: TableOf<'summary', ScopeSummary> = 'summary';
// The most keys that a summary lists in `authors`; a scope with more is always loaded.
const AUTHORS_MAX = 256;

export type ScopeSummary = {
  readonly scope: string;
  /** How much of its quota this host's key has used. */
  readonly operations: number;
  readonly bytes: number;
  /** The timestamp of the newest applied operation. */
  readonly stamp: Readonly<HybridStamp>;
  /** For an agent's scope, the public keys that wrote to it. */
  readonly authors: readonly string[];
  /**
   * Whether the scope must be loaded on every start because the summary is not enough, for example
   * when an author has signed two histories of a log.
   */
  readonly isEager: boolean;
  /**
   * True once the stored entries are known to have their periods and metadata. See
   * `correctEntries`.
   */
  readonly hasPeriods?: boolean;
};

export function emptySummary(scope: string): ScopeSummary {
  return {
    scope,
    operations: 0,
    bytes: 0,
    stamp: { ms: 0, count: 0 },
    authors: [],
    isEager: false,
    hasPeriods: true,
  };
}

/**
 * Returns the summary updated for new or changed logs. `ownKey` is this host's public key. `before`
 * is how much quota that key has used in the logs that are not loaded.
 */
export function summaryWithLogs(
  summary: ScopeSummary,
  logs: Iterable<Log>,
  ownKey: string,
  before: Pick<ScopeSummary, 'operations' | 'bytes'> = { operations: 0, bytes: 0 },
): ScopeSummary {
  const next = { ...summary };
  for (const log of logs) {
    const author = hex(log.name.author);
    const stamp = log.stamp(log.folded - 1);
    if (compareStamps(stamp, next.stamp) > 0) next.stamp = stamp;
    if (next.scope.startsWith('agent/') && !next.authors.includes(author)) {
      if (next.authors.length < AUTHORS_MAX) next.authors = [...next.authors, author];
      else next.isEager = true;
    }
    if (author !== ownKey) continue;
    next.operations = before.operations + log.usage.operations;
    next.bytes = before.bytes + log.usage.bytes;
  }
  return next;
}
