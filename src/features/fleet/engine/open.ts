/**
 * Opens a flow (a set of agents with durable queues) on a host of this machine. The `flow` actor
 * owns the messages, and its activities are the agents' handlers. On a host, `say` sends a message
 * to an actor, and `ask` queries an actor.
 */
import { basename, join } from 'node:path';
import { flow as contracts } from '../../../core/contracts/index.ts';
import { checkOptions, ClosedError, errorMessage, SkeinError } from '../../../core/kernel/index.ts';
import { StorageError, TIMER_MS_MAX } from '../../../core/kernel/index.ts';
import { hostAddress } from '../../../platform/host-address.ts';
import { type HostConfig, startHost, type OpenHost } from '../../../platform/open-host.ts';
import { StoreError } from '../../../core/ports/store.ts';
import type { Contract } from '../../../core/protocol/index.ts';
import { callAt } from '../../../runtime/embedded/clock.ts';
import { fileBlobs } from '../../../runtime/embedded/blobs.ts';
import { Metrics } from '../../../runtime/embedded/metrics.ts';
import { type ApprovalOptions, setUpApprovals } from './approvals/approval-setup.ts';
import { askFlow } from './ask.ts';
import type { FlowClient } from './client/client.ts';
import { FLOW_ACTOR, WHOLE } from './core/index.ts';
import {
  describeFlow,
  type FlowEngine,
  type FlowInternals,
  guarded,
} from './definition/description.ts';
import type {
  Drained,
  DrainOptions,
  Flow,
  FlowOptions,
  ResultOptions,
  RetryOptions,
} from './flow.ts';
import { FLOW_REALM } from './inspection/inspect.ts';
import { StallWatch } from './inspection/stall-watch.ts';
import type { MessageAccess } from './client/message-access.ts';
import { messageMethods } from './client/message-methods.ts';
import { aTimeout, newId, resultWithin } from './client/real-time.ts';
import type { OnBehalf, SendOptions } from './client/send-options.ts';
import { userView } from './client/user-view.ts';
import { openSigner } from './approvals/signer.ts';

export const DRAIN_MS = 30_000;
const STOP_MS = 2_000; // a host that cannot commit must not keep the flow from closing

/** What `fleet()` adds to the host of a flow. */
export interface HostInternals extends Partial<
  Pick<HostConfig, 'actors' | 'commands' | 'onCommitted' | 'backend'>
> {
  readonly telemetry?: Metrics;
  readonly restriction?: ApprovalOptions['restriction'];
  /** Called once the flow is open. */
  readonly onOpened?: (client: FlowClient) => void;
  /** Awaited for up to two seconds before the host closes, once no more handlers start. */
  readonly beforeClose?: () => Promise<void>;
}

/** Opens the flow of an embedded fleet, or of one partition of a cluster. */
export async function openEngine(
  options: FlowOptions,
  internals: FlowInternals & HostInternals,
): Promise<Flow> {
  const { name, home, halts, retention, slo, rules = [], onApproval } = options;
  const { fleet, restriction, backend, telemetry: metrics = new Metrics() } = internals;
  const address = hostAddress(FLOW_REALM, name);
  const description = describeFlow(
    { ...options, ...internals, wallClock: () => Date.now() },
    address,
  );
  const { agents, inputs, outputs } = description.plan;

  const approvals = setUpApprovals({
    name,
    address,
    agents,
    inputs,
    outputs,
    restriction,
    onApproval,
    clusterBlobs: backend?.blobs,
  });

  metrics.gauges(approvals.gauges);
  metrics.gauges(function* () {
    for (const { name: agentName, slo: target } of agents) {
      if (target !== undefined) yield [`skein_flow_slo_ms{class="${agentName}"}`, target];
    }
    if (slo !== undefined) yield [`skein_flow_slo_ms{class="${WHOLE}"}`, slo.p95];
  });

  // Handlers may start before `startHost` has returned, so `withHost` makes their calls wait for
  // the host.
  const opening = Promise.withResolvers<OpenHost>();
  let host: OpenHost | null = null;
  const withHost = <T>(use: (open: OpenHost) => Promise<T>): Promise<T> =>
    host === null ? opening.promise.then(use) : use(host);
  const stalls = new StallWatch(() => withHost(async (open) => askFlow(open, { ask: 'stalls' })));
  metrics.gauges(() => stalls.gauges());

  const blobs = backend?.blobs ?? fileBlobs(join(home, 'hosts', basename(address), 'blobs'));
  const engine = description.connect(
    {
      say: (contract, data, sendOptions) =>
        withHost((open) => open.say(contract, data, sendOptions)),
      report: (requests) => withHost((open) => open.submit!(FLOW_ACTOR, requests)),
      ask: (actor, question) => withHost((open) => open.ask(actor, question)),
      read: (actor, query) => withHost((open) => open.read(actor, query)),
      defer: (callback) => void setImmediate(callback),
      now: () => Date.now(),
      after: (ms, callback) => callAt(() => performance.now(), performance.now() + ms, callback),
      onStorageFailure: (error) =>
        void withHost(async (open) => open.reportStorageFailure?.(error)).catch(() => {}),
      newId,
      traceSource: { name: fleet, partition: internals.partition?.number },
      blobs: { put: (content, user) => blobs.put(content, user), get: (ref) => blobs.get(ref) },
    },
    approvals.holds,
  );

  const onFailed = guarded(`onFailed of flow ${name}`, options.onFailed)!;
  const onAlert = guarded(`onAlert of flow ${name}`, options.onAlert);

  opening.promise.catch(() => {});
  try {
    host = await startHost({
      home,
      ...(halts === undefined ? {} : { halts }),
      ...(retention === undefined ? {} : { retention }),
      ...(onAlert === undefined ? {} : { onAlert }),
      ...(backend === undefined ? {} : { backend, peers: 'none' }),
      realm: FLOW_REALM,
      name,
      actors: [...description.actors, ...(internals.actors ?? [])],
      activities: { table: engine.activities, atOnce: description.atOnce },
      rules: [{ kind: 'effect', name: 'flow.*' }, ...rules],
      telemetry: metrics,
      scopes: [`agent/${fleet}`],
      activityScopes: agents.flatMap(({ name: agentName, scopes }) => [
        `agent/${agentName}`,
        ...scopes,
      ]),
      // Whether a full disk only makes calls reject, instead of stopping the host.
      waitsForSpace: backend === undefined,
      onStoreFailed: (error, input) => error.isRefusal && engine.onRefused(error, input),
      wrapGate: approvals.wrapGate,
      screen: approvals.screen,
      commands: (say) => ({
        ...canaryCommands(say),
        ...approvals.commands(say),
        ...internals.commands?.(say),
      }),
      onCommitted(writes, loaded) {
        approvals.onCommitted(writes, loaded);
        engine.onCommitted(writes, loaded);
        internals.onCommitted?.(writes, loaded);
      },
      onFailed(cause) {
        const error = flowStoppedError(name, cause);
        engine.end(error);
        onFailed(error);
      },
    });
  } catch (error) {
    opening.reject(error);
    throw error;
  }

  opening.resolve(host);
  internals.onOpened?.(engine.client);
  return createFlowHandle(name, host, engine, approvals.pending, home, internals);
}

function createFlowHandle(
  name: string,
  host: OpenHost,
  engine: FlowEngine,
  approvals: Flow['approvals'],
  home: string,
  { beforeClose }: HostInternals,
): Flow {
  const { client } = engine;
  let closed: Promise<void> | null = null;

  const close = (): Promise<void> =>
    (closed ??= (async (): Promise<void> => {
      await finishesWithin(STOP_MS, client.stop()).catch(() => {});
      if (beforeClose !== undefined) await finishesWithin(STOP_MS, beforeClose()).catch(() => {});
      try {
        await host.close();
      } finally {
        engine.end(new ClosedError(`the flow ${name} is closed`));
        await engine.release();
      }
    })());

  const flow: Record<keyof Flow, unknown> = {
    host,
    ...messageMethods(localMessageAccess(client, approvals), (file) => openSigner(file, home)),
    send: (contract: Contract, data: unknown, keyOrOptions?: string | SendOptions) =>
      client.send(contract, data, keyOrOptions),
    result: (id: string, options?: ResultOptions) => resultWithin(client, id, options),
    call: (contract: Contract, data: unknown, keyOrOptions?: string | SendOptions) =>
      client.call(contract, data, keyOrOptions),
    signal: (id: string, signal: string, data?: unknown, key?: string, by?: OnBehalf) =>
      client.signal(id, signal, data, key, by),
    cancel: (id: string, by?: OnBehalf) => client.cancel(id, undefined, by?.person),
    forUser: (id: string) => userView(flow, id),
    settled: () => client.settled(),
    status: () => client.status(),
    outputs: (after?: number, limit?: number) => client.outputs(after, limit),
    approvals: () => client.guard(approvals),
    deadLetters: (after?: string) => client.deadLetters(after),
    retry: (letter: string, options?: RetryOptions, key?: unknown) =>
      client.retry(letter, options, typeof key === 'string' ? key : undefined),
    async drain(options: DrainOptions = {}): Promise<Drained> {
      checkOptions<DrainOptions>('drain', options, { timeoutMs: aTimeout });
      let unfinished = 0;
      try {
        const isIdle =
          closed !== null ||
          (await finishesWithin(
            options.timeoutMs ?? DRAIN_MS,
            client.stop().then(() => client.idle()),
          ));
        if (!isIdle) unfinished = await client.running();
      } catch (error) {
        if (!(error instanceof ClosedError)) throw error; // `close` has interrupted the drain
      } finally {
        await close();
      }
      return { unfinished };
    },
    close,
  };
  return flow as Flow;
}

/** The `MessageAccess` of a flow in this process. */
export function localMessageAccess(
  client: FlowClient,
  approvals: Flow['approvals'],
): MessageAccess {
  return {
    ...client.access,
    approvals: async (id) =>
      (await client.guard(approvals)).filter((one) => (id ?? one.id) === one.id),
  };
}

/** Resolves with whether the work finished within `ms` milliseconds. */
async function finishesWithin(ms: number, work: Promise<void>): Promise<boolean> {
  const { promise: timedOut, resolve } = Promise.withResolvers<boolean>();
  const timer = ms > TIMER_MS_MAX ? undefined : setTimeout(resolve, ms, false);
  try {
    return await Promise.race([work.then(() => true), timedOut]);
  } finally {
    clearTimeout(timer);
  }
}

/** The command with which the CLI promotes or rolls back a canary in a running flow. */
function canaryCommands(say: OpenHost['say']): ReturnType<NonNullable<HostConfig['commands']>> {
  return {
    async decide({ agent: agentName, edition, to, by }) {
      const decision = { agent: agentName, edition, to, by };
      if (!contracts.DecideIntent.check(decision)) {
        return { ok: false, detail: contracts.DecideIntent.explain(decision).join('; ') };
      }
      const { refused } = (await say(contracts.DecideIntent, decision, { priority: 0 })) as {
        readonly refused?: string;
      };
      return refused === undefined ? { ok: true } : { ok: false, detail: refused };
    },
  };
}

function flowStoppedError(name: string, cause: Error): Error {
  const message = `the flow ${name} has stopped: ${errorMessage(cause)}`;
  return cause instanceof StoreError
    ? new StorageError(message, { cause })
    : new SkeinError('host-failed', message, { cause });
}
