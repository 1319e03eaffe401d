/**
 * Runs the control plane on a cluster node: it mirrors the cluster's halts and policy into the
 * node's state directory, renews the halt lease, and enforces fleet-wide budgets.
 *
 * A node has two leases. Its *node lease* keeps it in the cluster, and is renewed elsewhere. Its
 * *halt lease* (`lease` below) is the time until which its copy of the halts counts as current.
 * Without a halt lease, the policy gate denies all work.
 */
import { join } from 'node:path';
import { rmSync } from 'node:fs';
import { errorMessage } from '../../../../core/kernel/index.ts';
import { hostId } from '../../../../platform/host-address.ts';
import type { HostCommands } from '../../../../platform/host-commands.ts';
import { policyVersion } from '../../../../platform/policy/ledger.ts';
import { PolicyFiles } from '../../../../platform/policy/state.ts';
import { StoreError } from '../../../../core/ports/index.ts';
import { holdClusterLease } from '../../../../runtime/embedded/halt/cluster-lease.ts';
import { pollHaltRecord } from '../../../../runtime/embedded/halt/poll.ts';
import { retryDuringOutage, migrateStore } from '../../../../runtime/postgres/index.ts';
import { type Account, type SharedBudgets, totalBudget } from '../../engine/core/limits/budgets.ts';
import { WHOLE } from '../../engine/core/plan.ts';
import type { RunningFleet } from '../../types.ts';
import { findEarlierNode } from '../format.ts';
import { isLive } from '../roster.ts';
import type { ClusterNode, LeasedHost, NodePlugin } from '../types.ts';
import { createHaltAcknowledger } from './acknowledgements.ts';
import { withBlobCache } from './blob-cache.ts';
import { ClusterHaltLog } from './halt-log.ts';
import { HaltMirror, localHalts } from './halt-mirror.ts';
import { mirrorPolicy } from './policy-mirror.ts';
import { NodeBudgets, READ_MS } from './shared-budgets.ts';
import { readAccounts } from './stored.ts';
import {
  CONTROL_CHANNEL,
  migrateControl,
  migrateControlTriggers,
  readControlVersion,
} from './tables.ts';
import { BLOB_CACHE } from '../../../../runtime/embedded/blobs.ts';

const RENEW_MS_MAX = 200;
const START_MS = 30_000;

type Health = Pick<RunningFleet, 'metrics' | 'readiness'>;

export interface NodeControl extends NodePlugin {
  /**
   * Publishes the fleet's metrics and readiness, so that the node can answer `skein status` and
   * `skein metrics`. Returns its argument.
   */
  readonly expose: (health: Health) => Health;
  /** Creates the fleet-wide budget view for a partition that is being opened. */
  readonly budgets: (
    host: string,
    closed: AbortSignal,
  ) => SharedBudgets & Pick<NodeBudgets, 'confirm'>;
  /**
   * Wraps a partition before it is opened. Its policy gate can then read large payloads from a
   * local cache, and its approvals are checked against the cluster's current operators.
   */
  readonly govern: (host: LeasedHost) => LeasedHost;
}

/**
 * Starts the control plane. Resolves once the state directory has the cluster's halts and policy,
 * so call it before any partition is opened.
 */
export async function startControl(node: ClusterNode): Promise<NodeControl> {
  const { database, heartbeatDatabase, home, fleet } = node;
  await migrateControl(database);
  await migrateControlTriggers(database);
  await migrateStore(database);
  const mirror = new HaltMirror(home, await ClusterHaltLog.open(heartbeatDatabase));
  const lease = holdClusterLease(mirror.register.path);
  const acknowledge = createHaltAcknowledger(
    heartbeatDatabase,
    mirror.register,
    fleet.name,
    node.name,
  );
  let mirroredHalts = '';
  let mirroredRevision = '';
  let localEpoch = -1;
  let isAcknowledged = false;
  const renew = async (): Promise<void> => {
    const askedAt = performance.now();
    // While nothing changes in the database or in the state directory, a renewal costs this one
    // query.
    const version = await readControlVersion(heartbeatDatabase);
    localEpoch = mirror.register.read().epoch;
    const halts = `${localEpoch} ${version.halts}`;
    if (halts !== mirroredHalts) {
      await mirror.pull();
      await mirror.publish();
      mirroredHalts = halts;
    }
    isAcknowledged = await acknowledge();
    const revision = `${version.policy} ${policyVersion(home)}`;
    if (revision !== mirroredRevision) await mirrorPolicy(database, new PolicyFiles(home));
    mirroredRevision = revision;
    // The halt lease lasts the full `leaseMs`, which is longer than the node relies on its node
    // lease. In a database outage, the partitions therefore close before the gate would start to
    // deny their messages.
    lease.until = askedAt + fleet.leaseMs;
  };
  try {
    await retryDuringOutage(renew, AbortSignal.timeout(START_MS));
  } catch (error) {
    lease.release();
    mirror.close();
    throw error;
  }

  const stopping = new AbortController();
  let failure: string | null = null;
  // A quiet node does not poll: it is notified of changes, and renews the halt lease right after
  // the node lease. The notifications use the connection of those renewals, so a lost connection is
  // noticed.
  const isQuiet = (): boolean =>
    failure === null && isAcknowledged && heartbeatDatabase.isListening;
  const pauseMs = (): number =>
    isQuiet() ? fleet.leaseMs / 4 : Math.min(RENEW_MS_MAX, fleet.leaseMs / 10);
  const renewing = repeat(pauseMs, stopping.signal, async () => {
    try {
      await renew();
      failure = null;
    } catch (error) {
      // The node reports database outages itself.
      const isOutage = error instanceof StoreError && error.retryable;
      if (!isOutage && failure !== errorMessage(error)) {
        node.report('error', `the halt lease cannot be renewed: ${errorMessage(error)}`);
      }
      failure = errorMessage(error);
    }
  });
  // A failed query ends its connection, so waking after each loss would retry without a pause.
  const onLost = (): void => void (failure === null && renewing.wake());
  heartbeatDatabase.listen({ channel: CONTROL_CHANNEL, onNotified: renewing.wake, onLost });
  // A halt that is written to the state directory is published at once.
  const stopWatching = pollHaltRecord(mirror.register.path, {
    register: () => mirror.register,
    polled: (_hasNews, _at, epoch) => void (epoch !== localEpoch && isQuiet() && renewing.wake()),
  });
  const hasFreshHaltLease = (): boolean => lease.until - performance.now() > fleet.leaseMs / 4;
  const stopListening = node.onRenewed(renewing.wake);
  const budgets = shareBudgets(node, stopping.signal);
  node.monitor({
    notReady: () =>
      performance.now() < lease.until
        ? []
        : [`the node has no halt lease: ${failure ?? 'it was not renewed in time'}`],
    metrics: () => [
      {
        metric: 'skein_cluster_halt_lease_held',
        labels: '',
        value: Number(performance.now() < lease.until),
      },
    ],
  });
  let health: Health | null = null;
  const starting = { ok: false, detail: 'it is starting' } as const;
  const stopServing = node.serve({
    metrics: async () => (health === null ? starting : { ok: true, text: await health.metrics() }),
    health: async () =>
      health === null
        ? starting
        : {
            ok: true,
            reasons: (await health.readiness()).reasons,
            halts: localHalts(mirror.register.read()),
          },
  });
  return {
    expose: (given) => (health = given),
    budgets: budgets.of,
    govern(host) {
      const directory = join(home, 'hosts', hostId('flow', host.name), BLOB_CACHE);
      // Delete any blob cache that a crash left behind. The partition may never be opened on this
      // node again, so nothing else would delete it.
      rmSync(directory, { recursive: true, force: true });
      return {
        ...host,
        async open(hostLease) {
          // After an outage the node lease may be renewed before the halt lease. If the partition
          // opened then, the gate would deny its messages and they would become dead letters.
          if (!hasFreshHaltLease()) throw new StoreError('busy', 'the node has no halt lease');
          const backend = withBlobCache(hostLease.backend, directory, hostLease.lost);
          const serve = (commands: HostCommands): (() => void) =>
            hostLease.backend.serve!({
              ...commands,
              // Pull the halt log first, because it lists the operators who may approve, and the
              // list may have changed since the last renewal.
              approval: (request) => mirror.pull().then(() => commands['approval']!(request)),
            });
          return host.open({ ...hostLease, backend: { ...backend, serve } });
        },
      };
    },
    async close() {
      stopping.abort();
      stopServing();
      stopListening();
      stopWatching();
      await Promise.all([renewing.ended, budgets.ended()]);
      lease.release();
      mirror.close();
    },
  };
}

/**
 * Polls the spending accounts of all partitions, so that budgets apply across the fleet. Polling
 * starts only once a partition has asked about a budget. `of` creates a partition's view of the
 * budgets, and `ended` resolves when polling has stopped.
 */
function shareBudgets(
  node: ClusterNode,
  stopping: AbortSignal,
): { readonly of: NodeControl['budgets']; readonly ended: () => Promise<void> } {
  const budgets = new NodeBudgets();
  let reading: ReturnType<typeof repeat> | undefined;
  let exhausted: readonly string[] = [];
  const read = async (): Promise<void> => {
    const readAt = performance.now();
    // A failed read leaves the last reading to grow stale, which pauses the agents that have a
    // budget.
    const accounts = await readAccounts(node).catch(() => null);
    if (accounts === null) return;
    budgets.recordReading(accounts, readAt, node.view.nodes.filter(isLive).length);
    exhausted = [...accounts].flatMap(([budgetName, all]) => {
      const [{ limit }] = [...all.values()] as [Account];
      return totalBudget(all.values(), limit, Date.now()).exhausted ? [budgetName] : [];
    });
  };
  const startReading = (): ReturnType<typeof repeat> => {
    const loop = repeat(() => READ_MS, stopping, read);
    loop.wake();
    return loop;
  };
  node.monitor({
    degraded: () =>
      exhausted.map(
        (budgetName) =>
          `budget-exhausted: the budget of ${budgetName === WHOLE ? 'the fleet' : budgetName} is used up`,
      ),
    metrics: () => [
      { metric: 'skein_cluster_budgets_exhausted', labels: '', value: exhausted.length },
    ],
  });
  return {
    ended: async () => reading?.ended,
    of(host, closed) {
      const shared = budgets.of(host, closed);
      return {
        ...shared,
        confirm(...args) {
          reading?.wake(); // a call should not wait for the next regular reading
          return budgets.confirm(...args);
        },
        hasEarlierNodes: () => findEarlierNode(node.view.nodes) !== undefined,
        pausedUntil: (...args) => ((reading ??= startReading()), shared.pausedUntil(...args)),
      };
    },
  };
}

/**
 * Runs `step` in a loop until `stopping` is aborted, with a pause before each run. `wake` ends the
 * current pause early or, during a run, skips the next one.
 */
function repeat(
  pauseMs: () => number,
  stopping: AbortSignal,
  step: () => Promise<void>,
): { readonly ended: Promise<void>; readonly wake: () => void } {
  let pause = Promise.withResolvers<void>();
  stopping.addEventListener('abort', () => pause.resolve(), { once: true });
  const run = async (): Promise<void> => {
    while (!stopping.aborted) {
      const timer = setTimeout(pause.resolve, pauseMs());
      await pause.promise;
      clearTimeout(timer);
      pause = Promise.withResolvers();
      if (!stopping.aborted) await step();
    }
  };
  return { ended: run(), wake: () => pause.resolve() };
}
