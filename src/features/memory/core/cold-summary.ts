/** The table `summary`: what a host must know of a scope without loading its logs. It is committed with the scope's operations. */
import { hex } from '../../../core/kernel/index.ts';
import { compareStamps, type HybridStamp } from '../../../core/structures/index.ts';
import type { Log } from './log.ts';

/** Of the actor's records. Version 2 added summaries, the table `watched` and the compact encoding of memories. */
export const RECORD_VERSION = 2;
export const SUMMARY_TABLE = 'summary';
const AUTHORS_MAX = 256; // hosts of one agent; a scope with more is always loaded

export interface ScopeSummary {
  readonly scope: string;
  /** What this host's key has used of its quota. */
  readonly operations: number;
  readonly bytes: number;
  /** The newest stamp that counts. */
  readonly stamp: HybridStamp;
  /** For an agent's scope, the keys that wrote to it. */
  readonly authors: readonly string[];
  /** The scope is loaded at every opening, because only its logs tell the whole truth: it has a fork, for example. */
  readonly isEager: boolean;
}

export function emptySummary(scope: string): ScopeSummary {
  return { scope, operations: 0, bytes: 0, stamp: { ms: 0, count: 0 }, authors: [], isEager: false };
}

/** Adds logs that are new or have changed. `before`: this host's usage in logs that are not in RAM. */
export function withLogs(
  summary: ScopeSummary,
  logs: Iterable<Log>,
  own: string,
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
    if (author !== own) continue;
    next.operations = before.operations + log.usage.operations;
    next.bytes = before.bytes + log.usage.bytes;
  }
  return next;
}
