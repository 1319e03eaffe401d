/** Runs a fleet as a node of a cluster: joins, starts the plug-ins and the partitions, and presents them as one `RunningFleet`. */
import { setMaxListeners } from 'node:events';
import { dirname } from 'node:path';
import { checkOptions, ClosedError, is } from '../../../core/kernel/index.ts';
import { exposition, Metrics } from '../../../runtime/embedded/index.ts';
import { guarded } from '../../flow/describe.ts';
import type { DrainOptions } from '../../flow/flow.ts';
import { CommandServer } from '../command-server.ts';
import { answerFlags, flagControl } from '../flags/control.ts';
import { systemClock } from '../mesh/alarm.ts';
import { MeshService } from '../mesh/service.ts';
import { metricsOf, storeFailures } from '../monitoring.ts';
import { type Partitions, startPartitions } from '../partition/start.ts';
import { subscribe } from '../subscriptions.ts';
import type { FleetDefinition, OpenFleetOptions, RunningFleet } from '../types.ts';
import { connectCluster } from './client.ts';
import { startControl } from './control/start.ts';
import { refuseEmbeddedFleet } from './embedded-fleet.ts';
import { startHistory } from './history.ts';
import { recordPath } from './home.ts';
import { joinCluster } from './join.ts';
import { startMemory } from './memory.ts';
import { MESH_LEDGER } from './mesh-ledger.ts';
import { ClusterMeshLink } from './mesh-link.ts';
import { nodeReadiness } from './readiness.ts';
import { startRegions } from './regions/start.ts';
import { encryptedFields } from './security/fields.ts';
import type { ClusterLink, NodePlugin } from './types.ts';

const DRAIN_MS = 30_000;
const aTimeout = is.rule('a number of milliseconds or Infinity', (value) => typeof value === 'number' && value >= 0);

export async function startClusterFleet(
  definition: FleetDefinition,
  how: OpenFleetOptions & { readonly store: string; readonly home: string },
): Promise<RunningFleet> {
  const [{ name }, { home }] = [definition, how];
  const report = guarded(`onEvent of fleet ${name}`, how.onEvent);
  refuseEmbeddedFleet(home, name);
  const failure = Promise.withResolvers<Error>();
  const node = await joinCluster({
    ...how,
    fleet: name,
    encryptedFields: encryptedFields(definition),
    onEvent: report,
    onFailed: failure.resolve,
  });

  const stopping = new AbortController();
  setMaxListeners(0, stopping.signal);
  const plugins: NodePlugin[] = [];
  const plug = <T extends NodePlugin>(plugin: T): T => (plugins.push(plugin), plugin);
  const { clock = systemClock() } = how;
  const link = new ClusterMeshLink(node, clock, definition.retention);
  const calls = Promise.withResolvers<Partitions['calls']>();
  const telemetry = new Metrics();
  const mesh = new MeshService({
    definition,
    home,
    telemetry,
    link,
    calls: calls.promise,
    cluster: node,
    clock,
    onEvent: report,
  });
  let closing: Promise<void> | null = null;
  const closeAll = async (): Promise<void> => {
    stopping.abort();
    try {
      await mesh.close().catch(() => {}); // the partitions must close in any case
      await link.close();
      await node.drain(null);
      for (const plugin of plugins.toReversed()) await plugin.close();
    } finally {
      await node.close();
    }
  };
  const close = (): Promise<void> => (closing ??= closeAll());
  void failure.promise.then(({ message: detail }) => {
    if (report === undefined) process.emitWarning(detail, 'SkeinWarning');
    else report({ kind: 'crashed', detail });
    return close().catch(() => {}); // the failure is reported
  });

  try {
    const regions = plug(await startRegions(node, definition, how));
    plug(await startHistory(node, definition.retention, regions.stores));
    const control = plug(await startControl(node));
    const memory = plug(await startMemory(node, definition, stopping.signal, regions.own));
    const { store, nats, security } = how;
    const connect = (fleet: string): Promise<ClusterLink> => connectCluster({ store, nats, security, fleet });
    const services = { memory, onEvent: how.onEvent, telemetry, stopping: stopping.signal, budgets: control.budgets, connect };
    const partitions = plug(await startPartitions(node, definition, { ...services, ofFirst: MESH_LEDGER }));
    const { hosts, flow, local, log, flags } = partitions;
    calls.resolve(partitions.calls);
    const server = new CommandServer(
      definition,
      dirname(recordPath(home, name)),
      Promise.resolve(flow),
      log,
      mesh,
      flags,
      node.name,
    );
    plug({ close: node.serve({ fleet: (request) => server.answer(request) }) });
    await node.hold(hosts.map(control.govern).map(regions.place));
    await mesh.open();
    return {
      ...flow,
      ...flagControl((request) => answerFlags(definition.flags, flags, request)),
      name,
      home,
      mesh: mesh.mesh,
      memory: (options) => memory.open(options),
      subscribe: (subscription, subscriber) =>
        subscribe(log, subscription, subscriber).catch((error: unknown) => {
          if (!(error instanceof ClosedError && stopping.signal.aborted)) throw error;
        }),
      ...control.expose({
        metrics: async () =>
          (await metricsOf(local, telemetry, memory.metrics(), storeFailures(local.host.alerts).length > 0)) +
          exposition(node.metrics()),
        readiness: async () => nodeReadiness(node, local.host.alerts),
      }),
      async drain(options: DrainOptions = {}) {
        checkOptions<DrainOptions>('drain', options, { timeoutMs: aTimeout });
        stopping.abort();
        try {
          if (closing !== null) return { unfinished: 0 };
          const { timeoutMs = DRAIN_MS } = options;
          const [unfinished] = await Promise.all([node.drain(timeoutMs), mesh.drain(timeoutMs)]);
          return { unfinished };
        } finally {
          await close();
        }
      },
      close,
    };
  } catch (error) {
    await close();
    throw error;
  }
}
