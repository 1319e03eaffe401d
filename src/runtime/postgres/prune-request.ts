/**
 * Records a pruning (deletion of old history) in a host's ledger, and then applies it. The record
 * is written by the node that owns the host or, if there is none, by opening the host here.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Json } from '../../core/kernel/index.ts';
import type { PruneRecord } from '../../core/ports/history.ts';
import { StoreError } from '../../core/ports/index.ts';
import type { ControlAnswer, ControlRequest } from '../embedded/index.ts';
import type { Database, Queryable } from './database.ts';
import type { LedgerHead } from './history-rows.ts';
import { applyPrunings } from './prune.ts';
import { withUnownedStore } from './unowned-store.ts';

const POLL_MS = 50;
const RECORDING_TIMEOUT_MS = 60_000;

/**
 * Asks the node that owns the host to record the pruning, then polls until the entry appears in the
 * ledger and has been applied. `sendToOwner` sends a command to that node. `head` must have been
 * read before the pruning was planned: an entry at or after `head.length` counts as the new one.
 */
export async function pruneThroughOwner(
  database: Database,
  head: LedgerHead,
  record: PruneRecord,
  sendToOwner: (request: ControlRequest) => Promise<ControlAnswer>,
  signal?: AbortSignal,
): Promise<void> {
  const answer = await sendToOwner({ verb: 'prune', record });
  if (!answer.ok) {
    throw new StoreError('busy', `its node did not take the request (${answer.detail})`);
  }
  const deadline = performance.now() + RECORDING_TIMEOUT_MS;
  while ((await applyPrunings(database, head, signal)) < head.length) {
    if (performance.now() > deadline) {
      throw new StoreError('busy', 'its node has not recorded the pruning: try again');
    }
    await sleep(POLL_MS, undefined, signal === undefined ? {} : { signal });
  }
}

/**
 * Opens the host in this process, records the pruning and applies it. `mayOpen` must return false
 * while a node has the host's lease. If a node gets the lease later, this process's writes are
 * rejected.
 */
export async function pruneWithoutOwner(
  database: Database,
  head: LedgerHead,
  record: PruneRecord,
  mayOpen: (transaction: Queryable) => Promise<boolean>,
): Promise<void> {
  const entry = { kind: 'erasure', body: record as unknown as Json } as const;
  await withUnownedStore({ ...head, database, cipher: null }, mayOpen, ({ commit }) =>
    commit([], [entry]),
  );
  await applyPrunings(database, head);
}
