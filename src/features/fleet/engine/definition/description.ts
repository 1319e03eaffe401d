/**
 * Builds the parts of a flow that do not depend on where it runs: its validated plan (the agents'
 * contracts and limits as plain data), its actor, and a function that connects its handlers and
 * callers to a host. An embedded flow, a cluster partition and a simulation all start from this
 * description.
 */
import { errorMessage } from '../../../../core/kernel/index.ts';
import type { RefusedInput } from '../../../../core/host/index.ts';
import { inEmptyContext } from '../../../../platform/empty-context.ts';
import type { RecordWrite, Actor } from '../../../../core/ports/index.ts';
import { type Contract, isHaltScope } from '../../../../core/protocol/index.ts';
import { FlowActivities, type FlowActivity, type PlannedAgent } from '../execution/activities.ts';
import { agent, SCOPES_MAX } from './agent.ts';
import { findRecipient } from '../client/chosen-ids.ts';
import { type ClusterServices, FlowClient } from '../client/client.ts';
import {
  type Budget,
  EVENT_TABLE,
  FLOW_ACTOR,
  type FlowAgent,
  type FlowEvent,
  type FlowPlan,
  type Spend,
  type FlowActorOptions,
  isSystemAgent,
  OUTPUT_AGENT,
  type PartitionOptions,
  WHOLE,
} from '../core/index.ts';
import { FlowActor } from '../core/flow-actor.ts';
import { namesUsers } from '../core/plan.ts';
import type { FlowDefinition } from '../flow.ts';
import { acceptPayload } from '../storage/payloads.ts';
import { ERASURE_PREFIX, parseErasureKey, USER_TABLE } from '../core/retention/user-index.ts';
import { type FlowPort, readAll } from '../port.ts';
import type { ReplayObserver } from '../execution/replay-check.ts';
import { lintHandlers } from '../testing/replay-lint.ts';
import type { FlowServices } from '../execution/run-services.ts';
import type { RunningSteps } from '../operations/running-steps.ts';
import { joinSlices } from '../storage/thread-queries.ts';
import type { HandlerServices } from '../execution/context-services.ts';
import type { Isolate } from '../execution/run-services.ts';
import { unprotectedFinder } from './unprotected-fields.ts';

const WARNINGS_REMEMBERED = 1_000;

const REPORTS_DROP: ReadonlySet<FlowEvent['kind']> = new Set([
  'signal-discarded',
  'duplicate',
  'too-late',
]);

const IN_FLIGHT_MAX = 4_096; // running handlers per host, for all agents together
const OUTPUT_CONCURRENCY = 8;

/** What `fleet()` adds to a flow. */
export interface FlowInternals {
  /** The fleet's name. */
  readonly fleet: string;
  readonly services?: HandlerServices | undefined;
  /** Contracts that every agent may emit without listing them. */
  readonly systemOutputs?: readonly Contract[] | undefined;
  /** The `idleStateMs` of the fleet's retention. */
  readonly idleStateMs?: number | undefined;
  readonly schedules?: FlowActorOptions['schedules'];
  /** Keeps outputs beyond `keepOutputs` until they are released. A fleet's sinks need that. */
  readonly holdsOutputs?: boolean | undefined;
  /**
   * Unless it encrypts everything: the names of the fields that it does encrypt. It refuses
   * contracts that list others.
   */
  readonly encryptsOnly?: readonly string[] | undefined;
  /** Called once the event is durable. */
  readonly onEvent?: ((event: FlowEvent) => void) | undefined;
  /** Makes the flow a partition of a fleet in a cluster. */
  readonly partition?: PartitionOptions | undefined;
  /** What a partition needs from the rest of its cluster. */
  readonly cluster?: ClusterServices | undefined;
  /** In a simulation: compares the replays of handlers with their earlier runs. */
  readonly replayObserver?: ReplayObserver | undefined;
  /** The machine's clock. A simulation has none. */
  readonly wallClock?: (() => number) | undefined;
  /**
   * In a cluster: whether the reservations of all nodes fit under `limit`. `agentName` is `WHOLE`
   * for the budget of the whole flow.
   */
  readonly confirmReservation?:
    | ((agentName: string, limit: Budget, ceiling?: Spend) => Promise<boolean>)
    | undefined;
  /**
   * In a cluster: whether this node still holds the partition. Checked before a handler or an
   * operation starts. Once it is false, nothing more is committed.
   */
  readonly isHeld?: (() => boolean) | undefined;
  /**
   * In a cluster: starts a handler once that cannot confuse the search for a message that crashes
   * the process.
   */
  readonly isolate?: Isolate | undefined;
  /** In a cluster: the steps that run on this node. */
  readonly runningSteps?: RunningSteps | undefined;
}

export interface FlowDescription {
  readonly plan: FlowPlan;
  readonly actors: readonly (() => Actor)[];
  /** The concurrency of each activity. */
  readonly atOnce: Readonly<Record<string, number>>;
  /**
   * Call once for each process that opens the flow. `holds` says whether an emitted output needs
   * approval.
   */
  connect(port: FlowPort, holds?: FlowServices['holds']): FlowEngine;
}

export interface FlowEngine {
  readonly activities: Readonly<Record<string, FlowActivity>>;
  readonly client: FlowClient;
  /** The host must call this after loading the records, and after every commit. */
  onCommitted(writes: readonly RecordWrite[], loaded: boolean): void;
  /** The host must call this for every commit that the store rejects. */
  onRefused(error: Error, input: RefusedInput | null): void;
  /** Rejects the pending and later calls of the client. */
  end(error: Error): void;
  /** Calls what handlers have registered with `runtime.onClose`. */
  release(): Promise<void>;
}

/**
 * Builds a flow's description, and lints its handlers. `address` is the address of the flow's host.
 */
export function describeFlow(
  options: FlowDefinition & FlowInternals,
  address: string,
): FlowDescription {
  const {
    name,
    inputs,
    outputs,
    slo,
    budget,
    keepOutputs,
    keepResultsMs,
    fleet,
    services,
    onOutput,
    onEvent,
  } = options;
  const owner = `flow ${name}`;
  const agents = planAgents(options);
  const plan: FlowPlan = {
    agents: agents.map((one) => one.plan),
    inputs: [...inputs],
    outputs: [...outputs],
  };
  lintHandlers(options.agents, options.errors ?? []);

  const allContracts = [
    ...plan.inputs,
    ...plan.outputs,
    ...plan.agents.flatMap((one) => [...one.inputs, ...one.outputs]),
  ];
  const replayRules = {
    strictReplay: options.strictReplay,
    errorClasses: options.errors ?? [],
    encryptedFields: [...new Set(allContracts.flatMap(({ encrypted }) => encrypted ?? []))],
    observer: options.replayObserver,
  };

  // Lets the actor tell a reload from its first load. After a reload, the handlers that were
  // running did not crash the process.
  let hasLoaded = false;
  const actorOptions: FlowActorOptions = {
    ...plan,
    title: name,
    address,
    until: slo?.until ?? null,
    slo: slo?.p95 ?? null,
    budget: budget === undefined ? undefined : (acceptPayload(budget, 'the budget') as Budget),
    keepOutputs,
    holdsOutputs: options.holdsOutputs,
    keepResultsMs,
    idleStateMs: options.idleStateMs,
    schedules: options.schedules,
    hasEvents: onEvent !== undefined,
    partition: options.partition,
    wallClock: options.wallClock,
    isReloading: () => hasLoaded,
  };

  const warn = eventWarner();
  const findUnprotected = unprotectedFinder(options.encryptsOnly);
  const confirm = options.confirmReservation;
  const confirmReservation = async (
    { name: agentName, budget: limit }: FlowAgent,
    ceiling?: Spend,
  ): Promise<boolean> => {
    const answers = await Promise.all([
      limit && confirm!(agentName, limit, ceiling),
      budget && confirm!(WHOLE, budget, ceiling),
    ]);
    return !answers.includes(false);
  };

  return {
    plan,
    actors: [() => new FlowActor(actorOptions)],
    atOnce: Object.fromEntries(plan.agents.map((one) => [`flow.${one.name}`, one.concurrency])),
    connect(port, holds) {
      hasLoaded = false;
      const activities: FlowActivities = new FlowActivities(agents, port, {
        budget,
        confirmReservation: confirm && confirmReservation,
        holds,
        blobsFor: (user, signal) => client.userBlobs.storeFor(user, signal),
        findRecipient: namesUsers(plan)
          ? (id, sender) =>
              findRecipient(
                options.cluster ?? client.access,
                options.cluster ?? client.ids,
                id,
                sender,
              )
          : undefined,
        readThreads: (query) =>
          joinSlices((from) => (options.cluster ?? client.access).threads(query, from)),
        services,
        replayRules,
        transactionOwner: {
          fleet,
          maxAgeMs: options.retention?.maxAgeMs,
          readErasures: async () =>
            (await readAll(port, USER_TABLE, ERASURE_PREFIX)).map(({ key }) =>
              parseErasureKey(key),
            ),
        },
        isolate: options.isolate,
        runningSteps: options.runningSteps,
        isHeld: options.isHeld,
        findUnprotected: (contract: Contract & { readonly carries?: Contract }) =>
          findUnprotected(contract.carries ?? contract),
      });

      const client: FlowClient = new FlowClient(
        port,
        plan,
        activities.signalContracts,
        guarded(`onOutput of ${owner}`, onOutput),
        { name: fleet, address, cluster: options.cluster },
        findUnprotected,
      );

      const report = guarded(`onEvent of ${owner}`, onEvent) ?? warn;
      return {
        activities: activities.table,
        client,
        onCommitted(writes, loaded) {
          hasLoaded = true;
          activities.onCommitted(writes, loaded);
          client.onCommitted(writes, loaded);
          for (const { actor, table, value } of writes) {
            if (actor === FLOW_ACTOR && table === EVENT_TABLE && value !== null) {
              report(JSON.parse(value));
            }
          }
        },
        onRefused: (error, input) => activities.onRefused(error, input),
        end(error) {
          activities.end();
          client.end(error);
        },
        release: () => activities.release(),
      };
    },
  };
}

/**
 * Wraps a user's callback so that it runs in no caller's context, and its errors become process
 * warnings.
 */
export function guarded<T>(
  what: string,
  callback: ((value: T) => unknown) | undefined,
): ((value: T) => void) | undefined {
  if (callback === undefined) return undefined;
  const warn = (error: unknown): void =>
    process.emitWarning(`${what} threw: ${errorMessage(error)}`, 'SkeinWarning');
  return (value) => {
    try {
      const returned = inEmptyContext(() => callback(value));
      if (returned instanceof Promise) returned.catch(warn);
    } catch (error) {
      warn(error);
    }
  };
}

/**
 * The highest cap under which all demands together fit into `total` (max-min fairness). For
 * example, the demands 1, 8 and 9 with a total of 11 give a cap of 5.
 */
function fairShare(demands: readonly number[], total: number): number {
  let left = total;
  for (const [i, demand] of demands.toSorted((a, b) => a - b).entries()) {
    const share = Math.floor(left / (demands.length - i));
    if (demand > share) return share;
    left -= demand;
  }
  return total;
}

/**
 * Completes each agent's plan with the system outputs, a halt scope and a cap on concurrency. Also
 * adds a system agent, in whose queue outputs wait for approval.
 */
function planAgents({
  fleet,
  agents,
  systemOutputs = [],
}: FlowDefinition & FlowInternals): PlannedAgent[] {
  const share = fairShare(
    agents.map(({ plan }) => plan.concurrency),
    IN_FLIGHT_MAX - OUTPUT_CONCURRENCY,
  );
  const planned = agents.map(({ plan, run }) => {
    const outputs = isSystemAgent(plan.name) ? plan.outputs : [...plan.outputs, ...systemOutputs];
    // Give each agent a halt scope of its own, so that halting `agent:<flow>/<agent>` stops it in
    // this flow only. Skip that if the name is not a valid scope, or the agent already has
    // `SCOPES_MAX` scopes.
    const ownScope = `agent/${fleet}:${plan.name}`;
    const scopes =
      isHaltScope(ownScope) && plan.scopes.length < SCOPES_MAX
        ? [ownScope, ...plan.scopes]
        : plan.scopes;
    return {
      plan: { ...plan, outputs, scopes, concurrency: Math.min(plan.concurrency, share) },
      run,
    };
  });
  // The handler is empty, because it only serves to pass the policy gate. Once it has been allowed
  // to run for an output, the actor publishes that output.
  return [
    ...planned,
    agent(OUTPUT_AGENT, { inputs: [], concurrency: OUTPUT_CONCURRENCY }, () => {}),
  ];
}

/**
 * Without `onEvent`, the actor writes only the events that report lost work. Each distinct one
 * becomes a process warning.
 */
function eventWarner(): (event: FlowEvent) => void {
  const warned = new Set<string>();
  return ({ kind, agent: name, id, detail }) => {
    if (!REPORTS_DROP.has(kind) || warned.has(`${name} ${detail}`)) return;
    if (warned.size >= WARNINGS_REMEMBERED) warned.clear();
    warned.add(`${name} ${detail}`);
    process.emitWarning(
      `${name === '' ? '' : `agent ${name}, `}message ${id}: ${detail}`,
      'SkeinWarning',
    );
  };
}
