/**
 * Sets up the partitions of a clustered fleet on a node. Each partition is a `LeasedHost`, which
 * the node opens only while it holds that partition's lease. `FleetRouter` sends calls to all
 * partitions, on whichever node they are open.
 */
import { setMaxListeners } from 'node:events';
import { dirname } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { canonicalJson, errorMessage, SkeinError } from '../../../core/kernel/index.ts';
import { hostAddress } from '../../../platform/host-address.ts';
import { createChosenIdSender } from '../backlog/send.ts';
import { CrashIsolation } from '../cluster/crash-isolation.ts';
import { RunningSteps } from '../engine/operations/running-steps.ts';
import type { OpenHost } from '../../../platform/open-host.ts';
import { Metrics } from '../../../runtime/embedded/index.ts';
import { owningPartition, type PartitionOptions, type RateLimit } from '../engine/core/index.ts';
import type { Flow } from '../engine/index.ts';
import type { HostInternals } from '../engine/open.ts';
import { findEarlierNode } from '../cluster/format.ts';
import { recordPath } from '../cluster/node-record.ts';
import type {
  ClusterLink,
  ClusterNode,
  HeldHost,
  HostLease,
  LeasedHost,
} from '../cluster/types.ts';
import type { PositionChange } from '../core/index.ts';
import { clusterFlags } from '../flags/cluster-store.ts';
import type { FlagStore } from '../flags/store.ts';
import { partitionCount, partitionHost } from '../names.ts';
import type { RecallStore } from '../memory/context-methods.ts';
import { actionTarget } from '../schedules/actions.ts';
import type { ScheduleStore } from '../schedules/requests.ts';
import { mergePages } from '../schedules/schedule-pages.ts';
import { runTimetable } from '../schedules/schedule-timer.ts';
import type { OutputLog } from '../subscriptions.ts';
import type {
  ComposedFleet,
  FleetDefinition,
  FleetEvent,
  FleetServices,
  ShardProbe,
} from '../types.ts';
import type { PartitionMemory } from '../memory/uncommitted-learns.ts';
import type { FlowInternals } from '../engine/definition/description.ts';
import { runJob } from '../users/jobs.ts';
import { askRemoteFleet } from '../users/methods.ts';
import type { Holders } from '../users/types.ts';
import { ClusterPeers } from './cluster-peers.ts';
import { FleetCalls } from './fleet-calls.ts';
import { PartitionLink } from './link.ts';
import { NodeLimits } from './node-limits.ts';
import { type OpenPartition, openPartition, toFlowPlan } from './open.ts';
import { FleetRouter, type RoutedMethods } from './router.ts';
import { mergeStatus } from './status.ts';
import { askFlow } from '../engine/ask.ts';
import { partitionActors } from './requests.ts';
import { isOpenMessage } from '../shards/probe.ts';
import { FleetTables } from './tables.ts';

// The timeout of one request. A running partition replies within two seconds, even if only to say
// that it is still working.
const ASK_MS = 10_000;
/** The least time for which a request waits for an unavailable partition. */
const PATIENCE_MS_MIN = 30_000;
const EXPIRE_EVERY_MS = 600_000;
const RATE_RETRY_MS = 5_000;

export interface PartitionServices {
  readonly memory: RecallStore & { ofPartition(name: string): PartitionMemory };
  readonly onEvent?: ((event: FleetEvent) => void) | undefined;
  readonly mesh?: FleetServices['mesh'];
  readonly approvalSeed: () => Promise<Uint8Array>;
  readonly telemetry: Metrics;
  readonly hasTopics?: boolean;
  /** No handler and no schedule runs until it resolves. */
  readonly pausedUntil?: Promise<void> | undefined;
  /** The first partition reports them, so that its host evaluates their alert rules. */
  readonly leaderGauges?: Parameters<Metrics['gauges']>[0];
  /** Aborted when the node begins to stop. */
  readonly stopping: AbortSignal;
  /**
   * Connects an open partition to the budgets that all partitions share. `lost` is aborted when the
   * node loses the partition's lease.
   */
  readonly budgets?: (
    host: string,
    lost: AbortSignal,
  ) => PartitionOptions['budgets'] & { readonly confirm: FlowInternals['confirmReservation'] };
  /** Connects to another fleet of the same database. */
  readonly connect: (fleet: string) => Promise<ClusterLink>;
  /** Additional actors and commands for the first partition. */
  readonly ofFirst?: Pick<HostInternals, 'actors' | 'commands'>;
}

export interface Partitions {
  readonly hosts: readonly LeasedHost[];
  /** All partitions as one flow. */
  readonly flow: RoutedMethods & Pick<Flow, 'host'>;
  readonly calls: FleetRouter['calls'];
  readonly access: FleetRouter['access'];
  readonly readState: FleetRouter['readState'];
  /** Like `flow`, but only for the partitions that this node owns. */
  readonly local: Pick<Flow, 'host' | 'status'>;
  readonly log: OutputLog;
  readonly flags: FlagStore;
  readonly shards: ShardProbe;
  readonly schedules: ScheduleStore;
  readonly savePositions: (change: PositionChange) => Promise<unknown>;
  /** The partitions, as targets for tasks on one end user's data, such as erasure. */
  readonly users: () => Holders['partitions'];
  readonly otherFleets: Holders['others'];
  /** Withdraws the sends of the user with this hash that wait on this node. */
  readonly withdraw: (user: string) => Promise<void>;
  /**
   * Resolves with the blobs that this node's partitions have recently stored for the user with this
   * hash.
   */
  readonly collectForErasure: (user: string) => Promise<string[]>;
  /** Call it once the hosts are closed. */
  close(): Promise<void>;
}

/** @throws InvalidOptionError if the definition cannot run in this cluster. */
export async function startPartitions(
  node: ClusterNode,
  definition: FleetDefinition,
  services: PartitionServices,
): Promise<Partitions> {
  const { name: fleet, timetables } = definition;
  const { memory, onEvent, telemetry, stopping } = services;
  const { partitions: created, leaseMs } = node.fleet;
  const directory = dirname(recordPath(node.home, fleet));
  const closed = new AbortController();
  setMaxListeners(0, closed.signal);
  const tables = new FleetTables(node.database, fleet, closed.signal);
  const { layout, placements } = await tables.register(definition, created, node.labels);
  const link = new PartitionLink({
    fleet,
    count: placements.length,
    added: {
      count: () => partitionCount(node.fleet, node.view.owners),
      refresh: () => node.owners(),
    },
    regions: placements.map((labels) => labels?.['region']),
    ask: (number, request, signal) =>
      node.ask({ host: partitionHost(fleet, number) }, request, { timeoutMs: ASK_MS, signal }),
    patienceMs: Math.max(PATIENCE_MS_MIN, 3 * leaseMs),
    onNotice: (detail) => node.report('warn', detail),
  });
  const holdsBids = (): boolean => findEarlierNode(node.view.nodes) === undefined;
  const peers = new ClusterPeers(
    { offering: (type) => tables.findOfferers(type), holdsBids },
    services.connect,
  );
  const calls = new FleetCalls(peers);
  const flags = clusterFlags(node, link);
  // `alignCanaries` keeps a canary's share and verdict the same in all partitions.
  const canaries = definition.agents.flatMap((one) =>
    one.plan.canary === undefined ? [] : [one.plan],
  );
  if (canaries.length > 0) void (await import('./canaries.ts')).alignCanaries(node, link, canaries);
  // What the fleet needs to know to compare the bids of shard agents: the state of incidents and
  // entities, and each partition's load.
  const shards: ShardProbe = {
    home: node.home,
    layout,
    readState: (agent, key) => router.readState(agent, key),
    readHolder: (number, key, token) =>
      askFlow(
        partitionActors((request) => link.requestUntilAnswered(number, request, link.closed)),
        { ask: 'lease-holder', key, token },
      ),
    isOpen: async (id) => (await router.access.parts(id)).some(isOpenMessage),
    status: (number, signal) =>
      node.view.owners.some((one) => one.host === partitionHost(fleet, number) && one.node === null)
        ? Promise.reject(new SkeinError('unreachable', 'no node holds the partition'))
        : link.requestUntilAnswered(
            number,
            { op: 'status' },
            AbortSignal.any([signal, link.closed]),
          ),
  };
  const compose = (until: AbortSignal, own: RecallStore = memory, partition = 0): ComposedFleet =>
    definition.compose({
      memory: own,
      remote: calls.until(until),
      flags,
      shards,
      cluster: node.fleet.id,
      mesh: services.mesh,
      approvalSeed: services.approvalSeed,
      sendQueued: createChosenIdSender(definition, (input) => router.calls.submit(input)),
      hasTopics: services.hasTopics === true,
      warn: (detail) => process.emitWarning(`the fleet ${fleet}: ${detail}`, 'SkeinWarning'),
      partition,
    });
  const router = new FleetRouter({
    link,
    layout,
    plan: toFlowPlan(compose(stopping)),
    claim: (claims) => tables.claim(claims),
    home: node.home,
    stopping,
  });
  const takeRate = (agent: string, limit: RateLimit): Promise<number> =>
    tables.takeRate(agent, limit).catch(async (error: unknown) => {
      // The node is closing and no partition is open, so the value is unused.
      if (link.closed.aborted) return 1;
      node.report(
        'error',
        `the rate limit of ${agent} cannot be read, so it starts nothing: ${errorMessage(error)}`,
      );
      await sleep(RATE_RETRY_MS, undefined, { ref: false });
      return takeRate(agent, limit);
    });
  const limits = new NodeLimits(takeRate, services.pausedUntil);
  const openPartitions = new Set<OpenPartition>();
  const runningSteps = new RunningSteps();
  const isolation = new CrashIsolation();

  // Each open partition has its own `Metrics`, dropped when it closes. Otherwise the node would
  // keep reporting the gauges of every partition that it has ever owned.
  const partitionByMetrics = new Map<Metrics, number>();
  telemetry.gauges(function* () {
    for (const [metrics, number] of partitionByMetrics) {
      for (const { metric, labels, value } of metrics.read()) {
        yield [
          `${metric}{partition="${number}"${labels === '' ? '}' : `,${labels.slice(1)}`}`,
          value,
        ];
      }
    }
  });

  // A partition without a node delays its own messages too.
  const unowned: object[] = [];
  function* delayGauges(): Iterable<readonly [name: string, value: number]> {
    for (const number of link.all) {
      const isOwned = node.view.owners.some(
        (one) => one.host === partitionHost(fleet, number) && one.node !== null,
      );
      if (isOwned) link.delays.end((unowned[number] ??= {}));
      else link.delays.begin((unowned[number] ??= {}), number);
    }
    for (const [number, ms] of link.delays.longest()) {
      if (ms >= 1000) {
        yield [
          `skein_flow_undelivered_seconds{to="${partitionHost(fleet, number)}"}`,
          Math.floor(ms / 1000),
        ];
      }
    }
  }

  const open = async (number: number, lease: HostLease): Promise<HeldHost> => {
    const metrics = new Metrics();
    if (number === 0 && services.leaderGauges !== undefined) metrics.gauges(services.leaderGauges);
    // The delays are the node's. Only hosts evaluate alert rules, so its lowest partition reports
    // them.
    metrics.gauges(() =>
      number === Math.min(...partitionByMetrics.values()) ? delayGauges() : [],
    );
    if (!lease.lost.aborted) partitionByMetrics.set(metrics, number);
    lease.lost.addEventListener('abort', () => partitionByMetrics.delete(metrics), { once: true });
    const own = memory.ofPartition(partitionHost(fleet, number));
    const budgets = services.budgets?.(partitionHost(fleet, number), lease.lost);
    const partition = await openPartition({
      fleet,
      number,
      layout,
      link,
      limits,
      compose: (until) => compose(until, own, number),
      onEvent,
      budgets,
      // Tells the flow how the partition's previous owner ended:
      // - `survived`: it did not crash.
      // - `died`: it crashed.
      // - `isolating`: it crashed while running a suspect message of this partition in isolation
      //   (see `HostLease.isolate`).
      previousHolder: lease.wasAbandoned ? (lease.wasIsolating ? 'isolating' : 'died') : 'survived',
      options: { home: node.home, onFailed: (error) => lease.failed(error) },
      internals: {
        ...(number === 0 ? services.ofFirst : {}),
        backend: lease.backend,
        encryptsOnly: await node.cipher().then((cipher) => (cipher === null ? [] : cipher.fields)),
        cluster: {
          parts: (id, user) => router.access.parts(id, user),
          threads: (...args) => router.access.threads(...args),
          byName: (...args) => router.access.byName(...args),
        },
        telemetry: metrics,
        confirmReservation: budgets?.confirm,
        isHeld: () => lease.isHeld(),
        isolate: (run) => isolation.run(run, lease),
        runningSteps,
      },
    });
    openPartitions.add(partition);
    // In the background, delete the stored `ctx.learn` requests that will never be learned.
    own.sweep({
      host: partition.flow.host,
      stopping: partition.stopping,
      isHeld: () => lease.isHeld(),
    });
    void Promise.resolve(services.pausedUntil).then(() =>
      partition.schedules.run(router.calls, directory, partition.stopping),
    );
    if (number === 0) {
      for (const timetable of timetables) {
        void Promise.resolve(services.pausedUntil).then(() =>
          runTimetable(router.methods, timetable, partition.stopping),
        );
      }
      void expireClaims(tables, node, partition.stopping);
    }
    return {
      drain: (how) => partition.drain(how),
      close: () => partition.close().finally(() => openPartitions.delete(partition)),
    };
  };
  const host = createHostFacade(fleet, router, openPartitions);
  const status: Flow['status'] = async () => {
    // A partition that is closing may fail to answer.
    const parts = await Promise.allSettled(
      [...openPartitions].map(({ server }) => server.status()),
    );
    return mergeStatus(parts.flatMap((part) => (part.status === 'fulfilled' ? [part.value] : [])));
  };
  return {
    hosts: placements.map((labels, number) => ({
      name: partitionHost(fleet, number),
      ...(labels === null ? {} : { labels }),
      open: (lease) => open(number, lease),
    })),
    flow: { ...router.methods, host },
    calls: router.calls,
    access: router.access,
    readState: (agent, key) => router.readState(agent, key),
    local: { host, status },
    log: router.log,
    flags,
    shards,
    schedules: {
      calls: Promise.resolve(router.calls),
      async list(query) {
        const pages = await Promise.all(
          layout.common.map((number) => link.request(number, { ...query, op: 'schedules' })),
        );
        return mergePages(pages, query.limit);
      },
      readState: (agent, key) => router.readState({ name: agent, order: 'key' }, key),
      perform(action) {
        const { agent, key } = actionTarget(action);
        const number = owningPartition(layout, { name: agent, order: 'key' }, canonicalJson(key))!;
        return link.request(number, { op: 'schedule-action', action });
      },
      earlierNode: () => findEarlierNode(node.view.nodes)?.name,
    },
    savePositions: (change) => link.request(0, { op: 'positions', change }),
    users: () =>
      link.all.map((number) => ({
        name: `the partition ${partitionHost(fleet, number)}`,
        ask: (task) => runJob((job) => link.request(number, { op: 'user', task, ...job })),
      })),
    async withdraw(user) {
      await Promise.all(
        [router, ...Array.from(openPartitions, ({ server }) => server)].map((one) =>
          one.withdraw(user),
        ),
      );
    },
    collectForErasure: async (user) =>
      (
        await Promise.all(
          Array.from(openPartitions, ({ server }) => server.collectForErasure(user)),
        )
      ).flat(),
    otherFleets: {
      offering: async (type) => ({ fleets: await tables.findOfferers(type), shards: [] }),
      ask: (name, task) =>
        askRemoteFleet((request) => calls.requests.requestBriefly(name, request), task),
    },
    close() {
      link.close();
      closed.abort(link.closed.reason);
      return peers.close();
    },
  };
}

/**
 * Periodically deletes expired claims. A claim records the partition that an idempotency key was
 * first sent to.
 */
async function expireClaims(
  tables: FleetTables,
  node: ClusterNode,
  signal: AbortSignal,
): Promise<void> {
  while (!signal.aborted) {
    await tables.expireClaims().catch((error: unknown) => {
      if (!signal.aborted) {
        node.report('warn', `expired idempotency keys were not deleted: ${errorMessage(error)}`);
      }
    });
    await sleep(EXPIRE_EVERY_MS, undefined, { signal }).catch(() => {});
  }
}

/**
 * Builds the `host` property of a clustered fleet, which has no single host. Queries and alerts
 * work, and the other members throw.
 */
function createHostFacade(
  fleet: string,
  router: FleetRouter,
  openPartitions: ReadonlySet<OpenPartition>,
): OpenHost {
  const refuse = (member: string) => (): never => {
    throw new SkeinError(
      'unsupported',
      `host.${member} is not available: the fleet ${fleet} runs in a cluster, as one host for each partition`,
    );
  };
  const unsupportedMembers = ['say', 'deliver', 'find', 'read', 'adopt', 'release', 'close'].map(
    (member) => [member, refuse(member)],
  );
  const host = {
    ...(Object.fromEntries(unsupportedMembers) as Pick<
      OpenHost,
      'say' | 'deliver' | 'find' | 'read' | 'adopt' | 'release' | 'close'
    >),
    address: hostAddress('flow', partitionHost(fleet, 0)),
    ask: (actor: string, question: unknown) => router.ask(actor, question),
    get alerts() {
      return [...openPartitions].flatMap(({ flow }) => flow.host.alerts);
    },
    register: null,
    directory: null,
    member: null,
  };
  return Object.defineProperty(host, 'bus', { get: refuse('bus') }) as unknown as OpenHost;
}
