/**
 * Prunes the store of a running host: on request from `skein prune`, and periodically if the host
 * has a `retention` option. A pruning is started by appending its plan to the ledger as an
 * `erasure` entry. The store then applies it in the background.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { is, type Json, type OptionRule, type OptionRules } from '../../../../core/kernel/index.ts';
import type { PrunePlan } from '../../../../core/ports/history.ts';
import type { AuditEntry } from '../../../../core/ports/index.ts';
import { StoreError } from '../../../../core/ports/store.ts';
import type { ControlAnswer, ControlRequest } from '../../control/server.ts';
import { prunedBefore } from '../history/history-blocks.ts';
import { onPruneThread } from '../history/history.ts';
import { isPruneRecord } from './prune-record.ts';
import { readStoreStatus, withSnapshot } from '../reading.ts';

/**
 * Blobs younger than this are never deleted, because a running activity may have stored one that no
 * record refers to yet.
 */
export const LIVE_BLOB_AGE_MS_MIN: number = 3_600_000;
/** The bounds of the time between periodic prunings, and the delay before the first. */
const INTERVAL_MS = { min: 1000, max: 3_600_000, first: 5000 } as const;
const ROUNDS_MAX = 100;
const POLL_MS = 50;
const STALL_MS_MAX = 60_000;

/** How long a host keeps its history. */
export interface Retention {
  /**
   * Journaled inputs, ledger entries and unreferenced blobs older than this are deleted, except
   * those of unfinished messages.
   */
  readonly maxAgeMs: number;
  /**
   * Keeps the 32-byte hash of every pruned ledger entry, so that any checkpoint can be verified
   * later, however it was obtained. Default: only those that Skein has printed or served can, and
   * the ledger stays bounded.
   */
  readonly keepHashes?: boolean;
}

export const RETENTION_RULES: OptionRules<Retention> = {
  maxAgeMs: is.required(is.number(1000, Number.MAX_SAFE_INTEGER)),
  keepHashes: is.boolean,
};
/** The validation rule for a `retention` option. */
export const retentionRule: OptionRule = is.shape(RETENTION_RULES);

export interface HostPruner {
  /** Command handlers for the host's control socket. */
  readonly commands: { readonly prune: (request: ControlRequest) => Promise<ControlAnswer> };
  close(): Promise<void>;
}

/**
 * Creates the pruner for the store at `path`. `audit` appends an entry to the host's ledger. A
 * periodic pruning that fails emits a process warning and is retried.
 */
export function hostPruner(
  path: string,
  audit: (entry: AuditEntry) => void,
  retention: Retention | undefined,
): HostPruner {
  const stop = new AbortController();
  const record = (body: unknown): void => audit({ kind: 'erasure', body: body as Json });
  const running =
    retention === undefined ? null : keepRetention(path, record, retention, stop.signal);
  return {
    commands: {
      async prune({ record: given }) {
        if (!isPruneRecord(given) || given.before > Date.now()) {
          return { ok: false, detail: 'the request is not a plan of skein prune' };
        }
        record({
          before: given.before,
          pruned: given.pruned,
          ...(given.collapse && { collapse: true }),
        });
        return { ok: true };
      },
    },
    async close() {
      stop.abort();
      await running;
    },
  };
}

/**
 * Returns the current number of ledger entries. A pruning requested afterwards is recorded at this
 * index or later.
 */
export function readLedgerLength(path: string): number {
  return withSnapshot(path, (database) =>
    Number(database.prepare('SELECT ledger_length FROM host').get()?.['ledger_length'] ?? 0),
  );
}

/**
 * Waits for a pruning that was recorded at ledger index `entry` or later. Resolves once it is done,
 * and has also been applied to the search index of messages. Rejects with `StoreError` if the host
 * stops or stalls.
 */
export async function awaitPruning(
  path: string,
  entry: number,
  signal?: AbortSignal,
): Promise<void> {
  let progress = { state: '', at: Date.now() };
  for (;;) {
    const isAlive = readStoreStatus(path)?.opened?.alive === true;
    const row = withSnapshot(path, (database) => database.prepare(PROGRESS).get(entry)!);
    if (row['done'] === 1) return pruneSearch(path);
    const state = JSON.stringify(row);
    if (state !== progress.state) progress = { state, at: Date.now() };
    if (!isAlive || Date.now() - progress.at > STALL_MS_MAX) {
      const why = isAlive
        ? 'makes no progress, which a full disk can cause'
        : 'was interrupted because its host stopped';
      throw new StoreError('failed', `the pruning of ${path} ${why}; the store is intact`);
    }
    await sleep(POLL_MS, undefined, signal === undefined ? {} : { signal, ref: false });
  }
}

async function pruneSearch(path: string): Promise<void> {
  const { changeSearchFile } = await import('../search/search-file.ts');
  await changeSearchFile(path, (tables) => tables.prune(withSnapshot(path, prunedBefore)));
}

/**
 * Selects whether the pruning is `done`. The other three values only show progress: at least one of
 * them changes while the pruning advances.
 */
const PROGRESS = `
  SELECT (SELECT done FROM pruning WHERE entry >= ?) AS done, (SELECT block FROM pruning) AS block,
    (SELECT max(id) FROM archive) AS last, (SELECT page_count FROM pragma_page_count) AS pages
`;

/**
 * Periodically calls `expire` with the start of the retention period, to remove older data that is
 * kept outside the store. `what` names that data in warnings. Returns a function that stops the
 * calls.
 */
export function keepExpiring(
  what: string,
  { maxAgeMs }: Retention,
  expire: (before: number) => void,
): () => void {
  const runOnce = (): void => {
    try {
      expire(Date.now() - maxAgeMs);
    } catch (error) {
      process.emitWarning(
        `the retention of ${what} was not applied: ${(error as Error).message}`,
        'SkeinWarning',
      );
    }
  };
  const timers = [
    setTimeout(runOnce, INTERVAL_MS.first).unref(),
    setInterval(runOnce, pruneIntervalMs(maxAgeMs)).unref(),
  ];
  return () => timers.forEach(clearTimeout);
}

/** The time between two prunings of what is kept for `maxAgeMs`. */
export function pruneIntervalMs(maxAgeMs: number): number {
  return Math.min(Math.max(maxAgeMs / 10, INTERVAL_MS.min), INTERVAL_MS.max);
}

/**
 * Calls `prune` again while its plan has as many ranges as fit, so that a retention keeps up with
 * any number of gaps.
 */
export async function pruneInRounds(prune: () => Promise<PrunePlan>): Promise<void> {
  const { RANGES_MAX } = await import('./prune-ledger.ts');
  for (let round = 0; round < ROUNDS_MAX; round++) {
    const { entries, record } = await prune();
    if (entries < RANGES_MAX || record.pruned.length < RANGES_MAX) return;
  }
}

/** Periodically prunes history and deletes unreferenced blobs, until `signal` aborts. */
async function keepRetention(
  path: string,
  record: (body: unknown) => void,
  { maxAgeMs, keepHashes = false }: Retention,
  signal: AbortSignal,
): Promise<void> {
  const interval = pruneIntervalMs(maxAgeMs);
  const runOnce = async (delay: number): Promise<void> => {
    await sleep(delay, undefined, { signal, ref: false });
    const before = Math.max(0, Math.floor(Date.now() - maxAgeMs));
    await pruneInRounds(async () => {
      const entry = readLedgerLength(path);
      const plan = await onPruneThread<PrunePlan>(
        { kind: 'plan', path, before, collapse: !keepHashes },
        signal,
      );
      if (plan.entries + plan.commits > 0) {
        record(plan.record);
        await awaitPruning(path, entry, signal);
      }
      return plan;
    });
    await onPruneThread(
      {
        kind: 'blobs',
        path,
        before: Math.min(before, Date.now() - LIVE_BLOB_AGE_MS_MIN),
        assume: null,
      },
      signal,
    );
  };
  for (let delay = Math.min(interval, INTERVAL_MS.first); !signal.aborted; delay = interval) {
    await runOnce(delay).catch((error: Error) => {
      if (!signal.aborted) {
        process.emitWarning(
          `the retention of ${path} was not applied: ${error.message}`,
          'SkeinWarning',
        );
      }
    });
  }
}
