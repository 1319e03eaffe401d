/**
 * A cluster node's background work on the partitions' ledgers and journals, outside the commit
 * path. It signs checkpoints of the ledgers and witnesses (countersigns) them, and it indexes and
 * prunes the history of the partitions that it owns.
 *
 * A *head* (`LedgerHead`) describes one partition's ledger: the partition's name, the ledger's
 * length and the database that holds it.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { errorMessage } from '../../../core/kernel/index.ts';
import { StoreError } from '../../../core/ports/index.ts';
import {
  pruneInRounds,
  pruneIntervalMs,
  type Retention,
} from '../../../runtime/embedded/store/pruning/retention.ts';
import { readWitness } from '../../../runtime/embedded/store/ledger/witness.ts';
import {
  type FleetStores,
  type LocatedHead,
  locatedHeads,
} from '../../../runtime/postgres/fleet-stores.ts';
import { indexHistory } from '../../../runtime/postgres/history-index.ts';
import {
  inSnapshot,
  type LedgerHead,
  readLedgerHead,
} from '../../../runtime/postgres/history-rows.ts';
import { migrateHistory } from '../../../runtime/postgres/history-tables.ts';
import { applyPrunings, planPrune } from '../../../runtime/postgres/prune.ts';
import { sweepBlobs } from '../../../runtime/postgres/prune-blobs.ts';
import { pruneThroughOwner } from '../../../runtime/postgres/prune-request.ts';
import {
  changeWitness,
  nodeWitnessPath,
  witnessLedgers,
} from '../../../runtime/postgres/witness.ts';
import { clusterPartition } from '../inspect/cluster-source.ts';
import { indexInBackground } from '../search/indexer.ts';
import { expireClaims } from './memory/memory-claims.ts';
import { encryptStoredRows } from './security/encrypt-stored.ts';
import type { ClusterNode, NodePlugin } from './types.ts';

const CLOSING_MS = 5000;
const QUIET_LEASE_PERIODS = 30;

/**
 * Starts the background work. Call it before starting the partitions, so that it closes after them
 * and signs their last entries. `stores` returns the fleet's databases: the main one and those of
 * its regions.
 */
export async function startHistory(
  node: ClusterNode,
  retention: Retention | undefined,
  stores: () => Promise<FleetStores> = async () => ({ databases: [node.database], unreached: [] }),
): Promise<NodePlugin> {
  const { fleet } = node;
  await migrateHistory(node.database);
  const path = nodeWitnessPath(node.home, fleet.name);
  const stop = new AbortController();
  const { signal } = stop;
  const heads = async (): Promise<LocatedHead[]> =>
    locatedHeads((await stores()).databases, fleet.name, node);
  const isHeld = ({ name }: LedgerHead): boolean => node.holds(name);

  let reported: readonly string[] = [];
  const signLedgers = async (maySign: (head: LedgerHead) => boolean): Promise<void> => {
    const problems = await witnessLedgers(await stores(), fleet.name, path, maySign);
    for (const problem of problems) {
      if (!reported.includes(problem)) node.report('error', `${problem}: run skein verify`);
    }
    reported = problems;
  };
  // A ledger that has not grown is rarely looked at, because its partition's journal then grows
  // little or not at all.
  const lastPasses = new Map<string, { readonly length: number; readonly at: number }>();
  const indexLedgers = async (): Promise<void> => {
    for (const head of (await heads()).filter(isHeld)) {
      const last = lastPasses.get(head.name);
      const at = performance.now();
      if (last?.length === head.length && at - last.at < QUIET_LEASE_PERIODS * fleet.leaseMs) {
        continue;
      }
      await indexHistory(head.database, head, { signal });
      await applyPrunings(head.database, head, signal); // completes a pruning that was interrupted
      lastPasses.set(head.name, { length: head.length, at });
    }
  };
  const indexedLengths = new Map<string, number>();
  const indexMessages = async (): Promise<void> => {
    for (const head of (await heads()).filter(isHeld)) {
      if (indexedLengths.get(head.name) === head.length) continue;
      await indexInBackground(clusterPartition(fleet.name, head), signal);
      indexedLengths.set(head.name, head.length);
    }
  };
  // Prunes the history older than `maxAgeMs`. In each database, the owner of the first partition
  // also deletes the blobs and claims that are no longer needed.
  const applyRetention = async ({ maxAgeMs, keepHashes = false }: Retention): Promise<void> => {
    const before = Math.max(0, Math.floor(Date.now() - maxAgeMs));
    const all = await heads();
    for (const held of all.filter(isHeld)) {
      await pruneInRounds(async () => {
        const { database } = held;
        // Each round needs the ledger's current length.
        const head = { ...held, length: (await readLedgerHead(database, held))!.length };
        const plan = await inSnapshot(database, (snapshot) =>
          planPrune(snapshot, head, before, !keepHashes),
        );
        if (plan.entries + plan.commits > 0) {
          await pruneThroughOwner(
            database,
            head,
            plan.record,
            (request) => node.ask({ host: head.name }, request, { signal }),
            signal,
          );
        }
        return plan;
      });
    }
    for (const [database, [first]] of Map.groupBy(all, (head) => head.database)) {
      if (isHeld(first!)) {
        await sweepBlobs(database, { fleet: fleet.name, before, keys: node, signal });
        await expireClaims(database, fleet.name, maxAgeMs);
      }
    }
  };
  // In each database, the owner of the first partition encrypts the rows from before the fleet's
  // key.
  const cipher = await node.cipher();
  const encrypted = new Set<string>();
  const encryptRows = async (): Promise<void> => {
    for (const [database, [first]] of Map.groupBy(await heads(), (head) => head.database)) {
      if (!isHeld(first!) || encrypted.has(first!.name)) continue;
      await encryptStoredRows(database, fleet, cipher!, signal);
      encrypted.add(first!.name);
    }
  };
  // Runs `work` periodically until the node stops. A failure is reported once, not at each repeat.
  const repeat = async (
    what: string,
    intervalMs: number,
    work: () => Promise<void>,
  ): Promise<void> => {
    let failure = '';
    for (let delay = Math.min(intervalMs, fleet.leaseMs); ; delay = intervalMs) {
      if (!(await sleep(delay, true, { signal, ref: false }).catch(() => false))) return;
      try {
        await work();
        failure = '';
      } catch (error) {
        // The node reports database outages itself.
        const isOutage = error instanceof StoreError && error.code === 'busy';
        if (!signal.aborted && !isOutage && failure !== errorMessage(error)) {
          node.report('warn', `${what} failed: ${errorMessage(error)}`);
        }
        failure = errorMessage(error);
      }
    }
  };

  const signing = repeat('signing the ledgers', fleet.leaseMs, () => signLedgers(isHeld));
  const others = [
    repeat('indexing the history', fleet.leaseMs, indexLedgers),
    repeat('indexing the messages', fleet.leaseMs, indexMessages),
  ];
  if (cipher !== null) {
    others.push(repeat('encrypting the stored rows', fleet.leaseMs, encryptRows));
  }
  if (retention !== undefined) {
    others.push(
      repeat('applying the retention', pruneIntervalMs(retention.maxAgeMs), () =>
        applyRetention(retention),
      ),
    );
  }
  const stopServing = node.serve({
    witness: async () => ({ ok: true, reading: readWitness(path) }),
    // This is a request and not a row, so that a change to the database alone cannot make a witness
    // forget.
    async 'dismiss-losses'() {
      changeWitness(path, (file) => file.dismissLosses());
      return { ok: true };
    },
  });
  return {
    async close() {
      stop.abort();
      stopServing();
      // Sign the ledgers of the closed partitions one last time. If that fails, their next owner
      // signs them.
      const last = signing.then(() => signLedgers(({ isOpen }) => !isOpen)).catch(() => {});
      await Promise.race([
        Promise.all([last, ...others]),
        sleep(CLOSING_MS, undefined, { ref: false }),
      ]);
    },
  };
}
