/**
 * The `FleetBackend` for a node of a cluster. It joins the cluster, and starts the node's
 * partitions and these services, which are closed in reverse order:
 * - regions: stores partitions in the database of their region
 * - restore guard: waits for the list of erasures if the database was restored
 * - history: signs, indexes and prunes the ledgers
 * - control: applies the cluster's halts, policy and budgets
 * - memory: the node's replica of the fleet's memory
 * - backlog: submits the messages that clients queued while the fleet was down
 * - users: erases end users' data
 */
import { dirname } from 'node:path';
import { formatPrometheus } from '../../../runtime/embedded/index.ts';
import { requireInputContract } from '../engine/client/client.ts';
import type { Flow } from '../engine/index.ts';
import type { BackendContext, FleetBackend, StartedFleet } from '../backend.ts';
import { fileBacklog } from '../backlog/file.ts';
import { checkBacklog, TransactionSender } from '../backlog/in-transaction.ts';
import { postgresBacklog } from '../backlog/postgres.ts';
import {
  hasTransaction,
  type QueueInCluster,
  sendInTransaction,
} from '../backlog/queued-message.ts';
import { serveBacklog, type ServedBacklog } from '../backlog/serve.ts';
import type { Backlog } from '../backlog/table.ts';
import { CommandServer } from '../client/command-server.ts';
import { systemClock } from '../mesh/alarm.ts';
import type { MeshService } from '../mesh/service.ts';
import { limitOldGeneration, limitYoungGeneration } from '../../../platform/heap-growth.ts';
import { renderFleetMetrics, storeFailures } from '../monitoring/metrics.ts';
import { postgresStoreSize } from '../monitoring/store-size.ts';
import type { ConnectorMonitor } from '../monitoring/vitals.ts';
import { partitionHost } from '../names.ts';
import { type Partitions, startPartitions } from '../partition/start.ts';
import { scheduleVitals } from '../schedules/requests.ts';
import { applicationMethods, serveTokens, tokenMethods, userFields } from '../users/methods.ts';
import { answerClient } from './answer-client.ts';
import { connectCluster } from './client.ts';
import { type NodeControl, startControl } from './control/start.ts';
import { refuseEmbeddedFleet } from './embedded-fleet.ts';
import { findEarlierNode } from './format.ts';
import { startHistory } from './history.ts';
import { recordPath } from './node-record.ts';
import { limitedMemoryOptions } from '../memory/fleet-memory.ts';
import { joinCluster } from './join.ts';
import { startLossLedger } from './lost-commits.ts';
import { type ClusterMemory, startMemory } from './memory/memory.ts';
import { MESH_LEDGER } from './mesh/mesh-ledger.ts';
import { ClusterMeshLink } from './mesh/mesh-link.ts';
import type { Node } from './node.ts';
import { nodeReadiness } from './readiness.ts';
import { RestoreGuard } from './users/restore-guard.ts';
import { type NodeRegions, startRegions } from './regions/start.ts';
import { encryptedFields } from './security/fields.ts';
import type { NodePlugin } from './types.ts';
import { startUpkeep } from './upkeep.ts';
import { clusterTokenSource } from './users/user-tokens.ts';
import { hasErasuresToRepeat, startUsers } from './users/users.ts';
import { PolicyFiles } from '../../../runtime/embedded/policy/files.ts';
import { hostId } from '../../../platform/host-address.ts';

export async function clusterBackend(
  context: BackendContext,
  store: string,
): Promise<FleetBackend> {
  const { definition, telemetry, stopping } = context;
  const openOptions = { ...context.how, store };
  const { home, clock = systemClock() } = openOptions;
  refuseEmbeddedFleet(home, definition.name);

  const failure = Promise.withResolvers<Error>();
  const node = await joinWithAgents(context, openOptions, failure.resolve);

  const plugins: NodePlugin[] = [];
  const addPlugin = <T extends NodePlugin>(plugin: T): T => (plugins.push(plugin), plugin);
  addPlugin(limitYoungGeneration());
  addPlugin(limitOldGeneration());

  const onWait = (detail: string): void => {
    context.onWait?.(detail);
    if (context.report === undefined) {
      process.emitWarning(detail, 'SkeinWarning');
    } else {
      context.report({
        kind: 'cluster',
        change: 'waiting',
        level: 'warn',
        node: node.name,
        detail,
      });
    }
  };
  void node.watch.reopening.then(onWait);

  const link = new ClusterMeshLink(node, clock, definition.retention);
  const calls = Promise.withResolvers<Partitions['calls']>();
  return {
    mesh: { link, calls: calls.promise, cluster: node, clock },
    reopening: node.watch.reopening,
    isOutdated: () => node.watch.hasStopped,
    async start(mesh) {
      void failure.promise.then(context.onFailed);
      return startNode(
        { definition, telemetry, stopping, openOptions, node, addPlugin, onWait },
        mesh,
        calls,
      );
    },
    async close() {
      try {
        await link.close();
        await node.drain(null);
        for (const plugin of plugins.toReversed()) await plugin.close();
      } finally {
        await node.close();
      }
    },
  };
}

/** What the steps of starting a node share. */
interface NodeContext extends Pick<BackendContext, 'definition' | 'telemetry' | 'stopping'> {
  readonly openOptions: BackendContext['how'] & { readonly store: string };
  readonly node: Node;
  /** Registers a service to be closed with the backend, and returns it. */
  readonly addPlugin: <T extends NodePlugin>(plugin: T) => T;
  readonly onWait: (detail: string) => void;
}

/** The services that start before the partitions. */
interface NodeServices {
  readonly regions: NodeRegions;
  readonly guard: RestoreGuard;
  readonly control: NodeControl;
  readonly memory: ClusterMemory;
  /** Whether the node has erasures to repeat before it handles messages. */
  readonly mustErase: boolean;
}

/** The services through which clients use the fleet. */
interface ClientServices extends Pick<StartedFleet, 'answerToken' | 'directory'> {
  readonly backlog: ServedBacklog;
  readonly users: ReturnType<typeof startUsers>;
}

/** Joins the cluster with the labels of the fleet's agents. */
async function joinWithAgents(
  { definition, report, onConnected }: BackendContext,
  openOptions: NodeContext['openOptions'],
  onFailed: (error: Error) => void,
): Promise<Node> {
  const { name } = definition;
  const agentLabels = await Promise.all(
    definition.agents.map(async (agent) => Object.entries((await agent.nodeLabels?.()) ?? {})),
  );
  return joinCluster({
    ...openOptions,
    labels: { ...Object.fromEntries(agentLabels.flat()), ...openOptions.labels },
    fleet: name,
    encryptedFields: encryptedFields(definition),
    onEvent: report,
    onConnected,
    onFailed,
  });
}

async function startNode(
  context: NodeContext,
  mesh: MeshService,
  calls: PromiseWithResolvers<Partitions['calls']>,
): Promise<StartedFleet> {
  const { definition, telemetry, stopping, openOptions, node, addPlugin } = context;
  const { store, nats, security } = openOptions;
  const services = await startServices(context, calls.promise);
  const { control, memory } = services;

  // Erasing needs open partitions, which meanwhile run no handler and answer no client.
  const cancelled = Promise.withResolvers<void>();
  const tokens = Promise.withResolvers<StartedFleet['answerToken']>();
  let monitor: ConnectorMonitor | null = null;
  let servedBacklog: ServedBacklog | null = null;
  const partitions = addPlugin(
    await startPartitions(node, definition, {
      hasTopics: openOptions.topics !== false,
      leaderGauges: () => [...(monitor?.gauges() ?? []), ...(servedBacklog?.gauges() ?? [])],
      memory,
      onEvent: openOptions.onEvent,
      telemetry,
      stopping: stopping.signal,
      budgets: control.budgets,
      pausedUntil: services.mustErase ? cancelled.promise : undefined,
      connect: (fleet) => connectCluster({ store, nats, security, fleet }),
      mesh,
      approvalSeed: async () => (await tokens.promise)({ op: 'approval-seed' }),
      // Gives the first partition the actor and the command that write the mesh's ledger entries.
      ofFirst: MESH_LEDGER,
    }),
  );
  calls.resolve(partitions.calls);

  const { answerToken, directory, backlog, users } = await startServing(
    context,
    services,
    partitions,
    mesh,
    cancelled.resolve,
  );
  tokens.resolve(answerToken);
  servedBacklog = backlog;
  await startMaintenance(context, services, partitions);
  const health = exposeHealth(context, services, partitions, () => monitor);

  const { flow, log, flags, schedules } = partitions;
  return {
    answerToken,
    methods: {
      ...flow,
      send: await withTransactions(context, flow.send),
      ...backlog.methods,
      ...applicationMethods(users.methods, backlog.methods),
      ...tokenMethods(answerToken),
      ...health,
      memory: (options) => memory.open(options),
    },
    log,
    flags,
    schedules,
    directory,
    savePositions: partitions.savePositions,
    monitorConnectors: (given) => void (monitor = given),
    isLeader: () => isLeader(context),
    async drain(timeoutMs) {
      stopping.abort();
      return { unfinished: await node.drain(timeoutMs) };
    },
  };
}

/** Adds the option `transaction` to the fleet's `send`. */
async function withTransactions(
  { definition, node }: NodeContext,
  send: Flow['send'],
): Promise<Flow['send']> {
  const sender = new TransactionSender(() => checkBacklog(node));
  await sender.prepare();
  const inputs = new Map(
    [...definition.inputs, ...definition.offers].map((input) => [input.type, input]),
  );
  const queue: QueueInCluster = (message, transaction) => {
    requireInputContract(inputs, message.type).parse(message.data);
    return sender.add(message, transaction!);
  };
  return (contract, data, options) =>
    hasTransaction(options)
      ? (sendInTransaction(contract, data, options, queue) as never)
      : send(contract, data, options);
}

async function startServices(
  context: NodeContext,
  calls: Promise<Partitions['calls']>,
): Promise<NodeServices> {
  const { definition, stopping, openOptions, node, addPlugin, onWait } = context;
  const regions = addPlugin(await startRegions(node, definition, openOptions));

  const guard = addPlugin(
    new RestoreGuard(node, {
      region: regions.own,
      stores: regions.stores,
      hasUsers: Object.keys(userFields(definition)).length > 0,
      signal: AbortSignal.any([openOptions.signal ?? stopping.signal, stopping.signal]),
      onWait,
    }),
  );
  await guard.start();
  const mustErase = await hasErasuresToRepeat(node);

  addPlugin(await startHistory(node, definition.retention, regions.stores));
  const control = addPlugin(await startControl(node));

  // Subject the memory's embedding calls to the fleet's halts and budget.
  const limitedDefinition = {
    ...definition,
    memoryOptions: () => limitedMemoryOptions(definition, calls),
  };
  const memory = addPlugin(
    await startMemory(node, limitedDefinition, stopping.signal, regions.own),
  );
  return { regions, guard, control, memory, mustErase };
}

/**
 * Answers clients, takes on partitions, repeats erasures and submits the backlogs. `resume`
 * unpauses the partitions.
 */
async function startServing(
  context: NodeContext,
  { regions, guard, control, memory, mustErase }: NodeServices,
  partitions: Partitions,
  mesh: MeshService,
  resume: () => void,
): Promise<ClientServices> {
  const { definition, stopping, node, addPlugin } = context;
  const { home } = context.openOptions;
  const { name } = definition;
  const { hosts, flow, log, flags, schedules } = partitions;
  const directory = dirname(recordPath(home, name));

  // There are two backlogs: the cluster's, in PostgreSQL, and a local file that may remain from
  // before the fleet was migrated to the cluster. The node that owns the first partition serves the
  // cluster's backlog.
  const clusterBacklog = await postgresBacklog(node, stopping.signal);
  const embeddedBacklog = fileBacklog(home, name);
  const backlog = serveNodeBacklog(context, partitions, clusterBacklog, () => isLeader(context));

  const users = addPlugin(
    startUsers(node, definition, partitions, guard, {
      memories: memory.replicas,
      backlogs: [clusterBacklog, embeddedBacklog],
      senders: [backlog],
    }),
  );
  const answerToken = serveTokens({
    definition,
    directory,
    memory: memory.replicas[0]!,
    cluster: clusterTokenSource(node, partitions),
  });

  let isErasing = mustErase;
  const served = Promise.resolve({
    ...flow,
    ...backlog.served,
    ...users.methods,
    answerToken,
    schedules,
    memory: () => memory.open(),
  });
  const callee = {
    definition,
    services: { flags, shards: partitions.shards },
    stopping: context.stopping.signal,
  };
  const server = new CommandServer(callee, directory, served, log, mesh, flags, node.name);
  addPlugin({
    close: node.serve({ fleet: (request) => answerClient(node, server, request, isErasing) }),
  });

  // Delete the local log of policy decisions, which may have plaintext from before the fleet was
  // encrypted.
  if ((await node.cipher()) !== null) {
    for (const host of hosts) {
      new PolicyFiles(home).expireDecisions(Infinity, hostId('flow', host.name));
    }
  }
  // Offer to own the partitions. `govern` adds what their policy checks need, and `place` selects
  // their region's database.
  await node.hold(hosts.map(control.govern).map(regions.place));

  // Apply the erasures that this node has missed, or that a restore has undone.
  await users.start(resume);
  isErasing = false;

  const { migrateStandaloneShards } =
    await import('../../../migrations/features/fleet/shards/standalone-shards.ts');
  const warn = (detail: string): void => node.report('warn', detail);
  await migrateStandaloneShards({ definition, home, flow, states: partitions, warn });
  if (embeddedBacklog.exists) {
    await serveNodeBacklog(context, partitions, embeddedBacklog, () => true).start();
  }
  await backlog.start();
  return { answerToken, directory, backlog, users };
}

function serveNodeBacklog(
  { definition, stopping, node }: NodeContext,
  partitions: Partitions,
  backlog: Backlog,
  isResponsible: () => boolean,
): ServedBacklog {
  const { flow, access } = partitions;
  return serveBacklog(definition, {
    backlog,
    flow,
    access,
    submit: (input) => partitions.calls.submit(input),
    async checkNodes() {
      const earlier = findEarlierNode(await node.nodes());
      if (earlier !== undefined) {
        throw new Error(
          `one was refused, and becomes a dead letter once the node ${earlier.name} is upgraded`,
        );
      }
    },
    warn: (detail) => node.report('warn', detail),
    stopping: stopping.signal,
    isResponsible,
  });
}

/** Starts the background work: recording lost commits, the agents' upkeep, and expiry. */
async function startMaintenance(
  { definition, stopping, node, addPlugin }: NodeContext,
  { regions, guard }: NodeServices,
  partitions: Partitions,
): Promise<void> {
  addPlugin(await startLossLedger(node, stopping.signal));
  addPlugin(startUpkeep(node, definition.agents, partitions, guard.copy, stopping.signal));
  if (definition.retention !== undefined) {
    addPlugin(
      (await import('./expiry.ts')).startExpiry(
        node,
        definition,
        partitions,
        regions.stores,
        stopping.signal,
      ),
    );
  }
}

/** Serves the state of the node's connectors, its metrics and its readiness. */
function exposeHealth(
  context: NodeContext,
  { regions, control, memory }: NodeServices,
  { local, schedules }: Partitions,
  getMonitor: () => ConnectorMonitor | null,
): Pick<StartedFleet['methods'], 'metrics' | 'readiness'> {
  const { definition, telemetry, node, addPlugin } = context;
  addPlugin({
    close: node.serve({
      schedules: async () => ({ ok: true, value: await scheduleVitals(definition, schedules) }),
    }),
  });
  addPlugin({
    close: node.serve({
      connectors: async () => ({ ok: true, value: (await getMonitor()?.read()) ?? [] }),
    }),
  });

  const storeSize = postgresStoreSize(async () => (await regions.stores()).databases);
  // `expose` serves these functions to `skein status` and `skein metrics`, and returns them.
  return control.expose({
    async metrics() {
      // One node reports the size, because all nodes share the store.
      const [bytes] = await Promise.all([
        isLeader(context) ? storeSize.read() : null,
        getMonitor()?.read(),
      ]);
      const size =
        bytes === null ? [] : [{ metric: 'skein_store_bytes', labels: '', value: bytes }];
      const own = await renderFleetMetrics(
        local,
        telemetry,
        memory.metrics(),
        storeFailures(local.host.alerts).length > 0,
      );
      return own + formatPrometheus([...node.metrics(), ...size]);
    },
    readiness: async () => nodeReadiness(node, local.host.alerts),
  });
}

/** Whether this node owns the first partition. */
function isLeader({ definition, node }: NodeContext): boolean {
  return node.holds(partitionHost(definition.name, 0));
}
