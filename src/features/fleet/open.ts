/**
 * Opens a fleet on its backend (embedded, or a node of a cluster), and adds what every running
 * fleet has: the mesh, feature flags, subscriptions, broker topics, draining and closing.
 */
import { setMaxListeners } from 'node:events';
import { checkOptions, ClosedError, is } from '../../core/kernel/index.ts';
import { untilSpace } from '../../platform/disk-space.ts';
import { inEmptyContext } from '../../platform/empty-context.ts';
import { Metrics } from '../../runtime/embedded/index.ts';
import { guarded } from './engine/definition/description.ts';
import type { DrainOptions } from './engine/index.ts';
import { DRAIN_MS } from './engine/open.ts';
import { aTimeout } from './engine/client/real-time.ts';
import { userView } from './engine/client/user-view.ts';
import type { BackendContext } from './backend.ts';
import { CLUSTER_RULES } from './cluster/options.ts';
import { embeddedBackend } from './embedded/embedded-backend.ts';
import { publicApprovalKey } from './calls/order-approvals.ts';
import { flagControl, flagHandlers } from './flags/control.ts';
import { type FleetInstance, openOrHandOver } from './handover.ts';
import { MeshService } from './mesh/service.ts';
import { stateDirectory } from './names.ts';
import { scheduleControl } from './schedules/control.ts';
import { scheduleHandlers } from './schedules/requests.ts';
import { refuseRemovedOptions } from '../../platform/removed-options.ts';
import { subscribe, unsubscribe } from './subscriptions.ts';
import type { FleetDefinition, OpenFleetOptions, RunningFleet } from './types.ts';

export async function startFleet(
  definition: FleetDefinition,
  how: OpenFleetOptions,
): Promise<RunningFleet> {
  const { name } = definition;
  refuseRemovedOptions(`fleet ${name}: open`, 'open', how);
  checkOptions<OpenFleetOptions>(`fleet ${name}: open`, how, {
    home: is.path,
    onEvent: is.function,
    topics: is.boolean,
    signal: is.rule('an AbortSignal', (value) => value instanceof AbortSignal),
    clock: is.function,
    keepsResources: is.boolean,
    ...CLUSTER_RULES,
  });
  const home = stateDirectory(`fleet ${name}`, how.home);
  return inEmptyContext(() => openOrHandOver(definition, { ...how, home }, startWhenPossible));
}

function startWhenPossible(
  definition: FleetDefinition,
  how: OpenFleetOptions & { readonly home: string },
  onReopenWait?: (detail: string) => void,
): Promise<FleetInstance> {
  const { home, signal } = how;
  const emitEvent = guarded(`onEvent of fleet ${definition.name}`, how.onEvent);
  const start = (onConnected?: () => void): Promise<FleetInstance> =>
    startInstance(definition, how, { onWait: onReopenWait, onConnected });
  const onWait = (detail: string): void => {
    onReopenWait?.(detail);
    emitEvent?.({
      kind: 'cluster',
      change: 'waiting',
      level: 'warn',
      node: how.node ?? '',
      detail,
    });
  };
  const startNode = async (): Promise<FleetInstance> => {
    const { startDespiteOutages } = await import('./cluster/start-attempts.ts');
    return startDespiteOutages(start, { isReopening: onReopenWait !== undefined, signal, onWait });
  };
  return untilSpace(how.store === undefined ? start : startNode, {
    owner: `the fleet ${definition.name}`,
    home,
    signal,
    onWait: (detail) =>
      emitEvent === undefined
        ? process.emitWarning(detail, 'SkeinWarning')
        : emitEvent({ kind: 'disk-full', detail }),
  });
}

async function startInstance(
  definition: FleetDefinition,
  how: OpenFleetOptions & { readonly home: string },
  progress: Pick<BackendContext, 'onWait' | 'onConnected'>,
): Promise<FleetInstance> {
  const { name } = definition;
  const { home } = how;
  const emitEvent = guarded(`onEvent of fleet ${name}`, how.onEvent);
  const stopping = new AbortController();
  setMaxListeners(0, stopping.signal);
  const telemetry = new Metrics();
  const onFailed = ({ message: detail }: Error): void => {
    if (emitEvent === undefined) process.emitWarning(detail, 'SkeinWarning');
    else emitEvent({ kind: 'crashed', detail });
    close().catch(() => {}); // the original failure is already reported
  };
  const context = {
    definition,
    how,
    report: emitEvent,
    telemetry,
    stopping,
    onFailed,
    ...progress,
  };
  const backend = await (how.store === undefined
    ? embeddedBackend(context)
    : (await import('./cluster/open.ts')).clusterBackend(context, how.store));
  const mesh = new MeshService({
    ...backend.mesh,
    definition,
    home,
    telemetry,
    onEvent: emitEvent,
  });

  let closing: Promise<void> | null = null;
  let isEnding = false;
  const closed = Promise.withResolvers<void>();
  const closeAll = async (): Promise<void> => {
    isEnding = true;
    stopping.abort();
    await mesh.close().catch(() => {}); // the backend must close in any case
    await backend.close().finally(closed.resolve);
  };
  const close = (): Promise<void> => (closing ??= closeAll());
  let hasStarted = false;
  void backend.reopening?.then(() => hasStarted || stopping.abort());
  try {
    const started = await backend.start(mesh);
    await mesh.open(started.answerToken);
    const hasTopics =
      how.topics !== false && definition.sources.length + definition.sinks.length > 0;
    const schedules = scheduleHandlers(definition, started.schedules);
    const fleet: RunningFleet = {
      ...started.methods,
      ...(hasTopics && (await (await import('./topics/start.ts')).startTopics(context, started))),
      ...flagControl(flagHandlers(definition.flags, started.flags)),
      ...scheduleControl(schedules),
      forUser: (id) => ({
        ...userView(fleet, id),
        ...scheduleControl(schedules, id),
        delegate: (task, options) => mesh.mesh.delegateFor(id, task, options),
      }),
      approvalKey: async () =>
        publicApprovalKey(await started.answerToken({ op: 'approval-seed' })),
      name,
      home,
      mesh: mesh.mesh,
      subscribe: (subscription, subscriber) =>
        subscribe(started.log, subscription, subscriber).catch((error: unknown) => {
          if (!(error instanceof ClosedError && stopping.signal.aborted)) throw error;
        }),
      unsubscribe: (subscription) => unsubscribe(started.log, subscription),
      async drain(options = {}) {
        checkOptions<DrainOptions>('drain', options, { timeoutMs: aTimeout });
        const { timeoutMs = DRAIN_MS } = options;
        if (closing !== null) return closing.then(() => ({ unfinished: 0 }));
        isEnding = true;
        const meshDrained = mesh.drain(timeoutMs);
        try {
          return await started.drain(timeoutMs);
        } finally {
          await meshDrained;
          await close();
        }
      },
      close,
    };
    hasStarted = true;
    return {
      fleet,
      reopening: backend.reopening,
      onFailed,
      ended: () => (isEnding ? closed.promise : null),
    };
  } catch (error) {
    await close();
    if (backend.isOutdated?.() === true && how.signal?.aborted !== true) {
      return startInstance(definition, how, progress);
    }
    throw error;
  }
}
