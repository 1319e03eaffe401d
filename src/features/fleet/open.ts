/** Runs a fleet in this process: its flow, its memory and shard if it uses them, its schedules, and its command socket. */
import { setMaxListeners } from 'node:events';
import { statSync } from 'node:fs';
import { dirname } from 'node:path';
import { checkOptions, ClosedError, InvalidOptionError, is } from '../../core/kernel/index.ts';
import { StoreError } from '../../core/ports/store.ts';
import { traceOf } from '../../core/ports/trace-context.ts';
import { Metrics } from '../../runtime/embedded/index.ts';
import type { FlowClient } from '../flow/client.ts';
import { guarded } from '../flow/describe.ts';
import type { DrainOptions, Flow } from '../flow/index.ts';
import { DRAIN_MS, openFlowWith } from '../flow/open.ts';
import { aTimeout } from '../flow/real-time.ts';
import { recordPath } from './cluster/home.ts';
import { CLUSTER_RULES } from './cluster/options.ts';
import { encryptedFields } from './cluster/security/fields.ts';
import { CommandServer } from './command-server.ts';
import { findFleet } from './connection.ts';
import { CursorRoom, FlagRoom } from './core/index.ts';
import { answerFlags, flagControl } from './flags/control.ts';
import { hostFlags } from './flags/store.ts';
import { FleetMemory } from './fleet-memory.ts';
import { FleetShard } from './fleet-shard.ts';
import { MeshService } from './mesh/service.ts';
import { metricsOf, readinessOf, storeFailures } from './monitoring.ts';
import { partitionDirectory, stateDirectory } from './names.ts';
import { LocalOutputLog } from './output-log.ts';
import { runTimetable } from './schedule-timer.ts';
import { subscribe } from './subscriptions.ts';
import type { FleetDefinition, OpenFleetOptions, RunningFleet } from './types.ts';

export async function startFleet(definition: FleetDefinition, how: OpenFleetOptions): Promise<RunningFleet> {
  const { name } = definition;
  checkOptions<OpenFleetOptions>(`fleet ${name}: open`, how, {
    home: is.path,
    onEvent: is.function,
    clock: is.function,
    ...CLUSTER_RULES,
  });
  const home = stateDirectory(`fleet ${name}`, how.home);
  const { store } = how;
  if (store !== undefined) return (await import('./cluster/open.ts')).startClusterFleet(definition, { ...how, store, home });
  refuseClusterUse(name, home, how);
  const fields = encryptedFields(definition).join(', ');
  if (fields !== '')
    process.emitWarning(`the fleet ${name} stores ${fields} unencrypted: only a cluster encrypts fields`, 'SkeinWarning');
  // The flow's store would refuse too, but only after the memory has waited for its own.
  const other = await findFleet(home, name, 0).catch(() => null);
  if (other !== null) throw new StoreError('busy', `the fleet ${name} is running in process ${other.pid}`);

  const report = guarded(`onEvent of fleet ${name}`, how.onEvent);
  const stopping = new AbortController();
  setMaxListeners(0, stopping.signal);
  const opened = Promise.withResolvers<Flow>();
  const memory = new FleetMemory(home, name, definition.embeddings());
  const client = Promise.withResolvers<FlowClient>();
  const shard = new FleetShard(home, definition, client.promise, stopping.signal);
  const log = new LocalOutputLog(
    opened.promise,
    definition.outputs.map(({ type }) => type),
  );
  const telemetry = new Metrics();
  const mesh = new MeshService({ definition, home, telemetry, calls: client.promise, clock: how.clock, onEvent: report });
  const flags = hostFlags(opened.promise);
  const server = new CommandServer(definition, partitionDirectory(home, name, 0), opened.promise, log, mesh, flags);
  const { options, internals } = definition.compose({ memory, remote: shard, flags });

  let flow: Flow | null = null;
  let closing: Promise<void> | null = null;
  const closeAll = async (): Promise<void> => {
    stopping.abort();
    await mesh.close().catch(() => {}); // the flow must close in any case
    await flow?.close();
    log.wake();
    await Promise.all([shard.close(), memory.close()]);
  };
  const close = (): Promise<void> => (closing ??= closeAll());
  try {
    await memory.openIfStored();
    flow = await openFlowWith(
      {
        ...options,
        home,
        scopes: [`agent/${name}`],
        onOutput(output) {
          const { number, message } = output;
          log.wake();
          report?.({ kind: 'output', number, type: message.type, correlation: message.correlation, ...traceOf(message) });
          return options.onOutput?.(output);
        },
        onApproval(request) {
          report?.({ kind: 'approval', request });
          return options.onApproval?.(request);
        },
        onAlert(alert) {
          report?.({ kind: 'alert', alert });
          return options.onAlert?.(alert);
        },
        onFailed({ message: detail }) {
          if (report === undefined) process.emitWarning(detail, 'SkeinWarning');
          else report({ kind: 'crashed', detail });
          close().catch(() => {}); // the failure is reported
        },
      },
      {
        ...internals,
        onEvent: how.onEvent,
        onOpened: client.resolve,
        telemetry,
        rooms: [() => new CursorRoom(), () => new FlagRoom()],
        commands: () => ({ fleet: (request) => server.answer(request) }),
      },
    );
    opened.resolve(flow);
    void memory.pending.sweep({ host: flow.host, stopping: stopping.signal });
    if (definition.offers.length > 0) await shard.open();
    await mesh.open();
  } catch (error) {
    await close();
    throw error;
  }
  const running = flow;
  for (const timetable of definition.timetables) void runTimetable(running, timetable, stopping.signal);
  // oxlint-disable-next-line typescript/unbound-method -- a fleet omits the deprecated names
  const { tell: _tell, said: _said, ...methods } = running;
  return {
    ...methods,
    ...flagControl((request) => answerFlags(definition.flags, flags, request)),
    name,
    home,
    mesh: mesh.mesh,
    memory: () => memory.open(),
    subscribe: (subscription, subscriber) =>
      subscribe(log, subscription, subscriber).catch((error: unknown) => {
        if (!(error instanceof ClosedError && stopping.signal.aborted)) throw error;
      }),
    metrics: () => metricsOf(running, telemetry, memory.metrics(), storeFailures(running.host.alerts).length > 0),
    readiness: () => readinessOf(running, home, name, stopping.signal.aborted),
    async drain(drainOptions = {}) {
      checkOptions<DrainOptions>('drain', drainOptions, { timeoutMs: aTimeout });
      const acted = mesh.drain(drainOptions.timeoutMs ?? DRAIN_MS);
      const drained = running.drain(drainOptions);
      // Not before the flow has accepted the options and stopped starting handlers.
      await Promise.race([drained, running.status().catch(() => {})]);
      stopping.abort();
      try {
        return await drained;
      } finally {
        await acted;
        await close();
      }
    },
    close,
  };
}

/** A forgotten `store` must not start a second, empty fleet beside the cluster. */
function refuseClusterUse(name: string, home: string, how: OpenFleetOptions): void {
  const option = Object.keys(CLUSTER_RULES).find((key) => how[key as keyof OpenFleetOptions] !== undefined);
  if (option !== undefined) throw new InvalidOptionError(`fleet ${name}: open: ${option} is for a cluster, and requires store`);
  const record = recordPath(home, name);
  if ((statSync(record, { throwIfNoEntry: false })?.size ?? 0) > 0)
    throw new InvalidOptionError(
      `${home} is the home of a cluster node of the fleet ${name}: pass --store, or delete ${dirname(record)} to run a separate fleet here`,
    );
}
