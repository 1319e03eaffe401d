/**
 * Defines an agent: a handler function, the contracts of its inputs and outputs, and its limits. An
 * acting agent is a second kind, which takes part in the mesh's coordinated actions instead of
 * handling messages.
 *
 * The options are validated and turned into a `plan`, which the flow engine reads.
 */
import { types } from 'node:util';
import type { TSchema } from 'typebox';
import {
  checkArgument,
  checkOptions,
  InvalidOptionError,
  is,
  isPlainObject,
  type OptionRule,
  sha256Hex,
} from '../../../../core/kernel/index.ts';
import {
  aContract,
  type Contract,
  createValidator,
  type DataOf,
  type ResultOf,
  type StandardSchema,
} from '../../../../core/protocol/index.ts';
import type { Acting, ActingOptions, ActionHandlers } from './actions.ts';
import type { AgentContext } from './context.ts';
import {
  type AgentPayload,
  type BreakerOptions,
  type Budget,
  type Debounce,
  findInvalidBudget,
  type FlowAgent,
  type KeyLimit,
  type CanaryPlan,
  type RateLimit,
  type RunOutcome,
  type Completed,
} from '../core/index.ts';
import type { NodeUpkeep } from '../operations/meter.ts';
import { acceptPayload } from '../storage/payloads.ts';
import {
  somePauses,
  aLimit,
  aPause,
  aTimeLimit,
  type Backoff,
  retryPolicy,
  timeLimit,
} from './retry-options.ts';
import type { MessageOf } from './type-checks.ts';
import { encodeState, type StateDefinition } from '../storage/handler-state.ts';
import { findPossibleSharing, findUnstatedSharing } from './state-sharing.ts';
import { anAction, someLabels } from './member-rules.ts';
import { type AnyHandler, runHandler } from '../execution/run-handler.ts';
import type { FlowServices, RunIo } from '../execution/run-services.ts';
import { refuseRemovedOptions } from '../../../../platform/removed-options.ts';

export { NonRetryableError } from '../failures.ts';

const ASYNC_CONCURRENCY = 8;
// A synchronous handler runs one call at a time, while earlier results are being committed.
const SYNC_CONCURRENCY = 256;
const WAITING_MAX = 1_024; // a few MB of records per agent
const TIMEOUT_MS = 30_000;
const RETRY = { baseMs: 100, capMs: 10_000, triesMax: 5 } as const;
const CANARY_SHARE_PERCENT = 5;
const MAX_FAILURE_PERCENT = 1;
const PERIOD_MS_MAX = 400 * 86_400_000;
const INSTANCES_MAX = 100_000;
// An activity can have 16 halt scopes, and one of them names its agent.
export const SCOPES_MAX = 15;

type Contracts = readonly Contract[];
/** Widens a literal type: a state that starts as 0 can later hold any number. */
type Widened<M> = M extends number
  ? number
  : M extends string
    ? string
    : M extends boolean
      ? boolean
      : M;
type Returned<I extends Contracts, F extends Contracts> = F extends readonly []
  ? unknown
  : ResultOf<F[number]> | (I extends readonly [] ? never : void);

/**
 * The function of an agent with the inputs `I`, the state `M`, the outputs `O` and the offers `F`.
 */
export type Handler<
  I extends Contracts,
  M = null,
  O extends Contracts = Contracts,
  F extends Contracts = readonly [],
> = (
  data: DataOf<I[number] | F[number]>,
  ctx: AgentContext<Widened<M>, O[number], MessageOf<I[number] | F[number]>>,
) => Returned<I, F> | Promise<Returned<I, F>>;

/** The contracts and limits of an agent. It needs `inputs`, `offers` or both. */
export interface AgentOptions<
  I extends Contracts,
  M,
  O extends Contracts = Contracts,
  F extends Contracts = Contracts,
> {
  /** The contracts of the messages that the agent receives. */
  readonly inputs?: I;
  /** The contracts that the agent can be called with. The handler's return value is the result. */
  readonly offers?: F;
  /** The contracts of the messages that the agent may emit. Default: none. */
  readonly outputs?: O;
  /**
   * The initial state. Each ordering key has its own; with `order: 'all'` there is one in total. A
   * field that you add here is added to stored states too. Default: null.
   */
  readonly state?: M;
  /**
   * The schema of the state, which then has to be JSON. It parses the stored state and each new
   * one. A state that it rejects makes the message a dead letter. Default: none.
   */
  readonly stateSchema?: StandardSchema<unknown, M> | TSchema;
  /**
   * `key` (default): messages with the same ordering key are handled in order. `all`: all messages
   * are.
   */
  readonly order?: 'key' | 'all';
  /**
   * Never call the handler twice for one message: after an error, timeout, halt or crash it is a
   * dead letter. Default: false.
   */
  readonly atMostOnce?: boolean;
  /**
   * Declares that the handler may safely get the same request twice, as two messages. `mesh.gather`
   * can then repeat a slow request (hedging). Default: false.
   */
  readonly idempotent?: boolean;
  /**
   * The maximum number of running handlers, in a cluster on each node. Default: 8 for an `async`
   * function, 256 for any other.
   */
  readonly concurrency?: number;
  /** The length of the agent's queue at which upstream agents pause. Default: 1,024. */
  readonly waitingMax?: number;
  /**
   * How long the handler may run without finishing an operation such as a step or a call, in
   * milliseconds, or `Infinity`. Time spent in durable waits, such as `ctx.sleep`, does not count.
   * Default: 30,000, which do not run during a step either.
   */
  readonly timeoutMs?: number;
  /**
   * How many times each step is tried, and how many times the handler may fail without finishing an
   * operation. May be `Infinity`. Default: 5, and an outage is retried for five minutes.
   */
  readonly maxAttempts?: number;
  /**
   * The pauses between attempts. An error's `retry-after` is added. Default: random, up to 100 ms
   * at first and 10 s at most.
   */
  readonly backoff?: Backoff;
  /**
   * The circuit breaker, which holds back retries while every attempt fails. `false` turns it off.
   */
  readonly breaker?: BreakerOptions | false;
  /** Limits how often an attempt starts, in a cluster on all nodes together. Default: no limit. */
  readonly rateLimit?: RateLimit;
  /**
   * Limits the handlers for each value of a field, such as `{ key: 'customer', concurrency: 2 }`,
   * in a cluster on all nodes together.
   */
  readonly perKey?: KeyLimit;
  /**
   * Handles only the last of a burst of messages with one ordering key and user. Calls are not
   * debounced. Default: off.
   */
  readonly debounce?: Debounce;
  /** Pauses the agent once its handlers have reported this much with `spend`. Default: no limit. */
  readonly budget?: Budget;
  /**
   * The p95 latency target in milliseconds, from a message's arrival in the queue to its
   * completion.
   */
  readonly slo?: { readonly p95: number };
  /** Halt scopes that stop this agent in addition to `agent/<name>`, such as `venue/x`. */
  readonly scopes?: readonly string[];
  /**
   * In a cluster, only nodes with all of these labels run the agent, such as `{ region: 'eu' }`.
   * Default: any node.
   */
  readonly placement?: Readonly<Record<string, string>>;
}

/**
 * A new version of a handler. It starts on a share of the messages and is then promoted or rolled
 * back.
 */
export interface CanaryOptions<H> {
  /** A label for the new version, such as `2`. */
  readonly version: string;
  /** The new handler. */
  readonly handler: H;
  /**
   * The percentage of messages that it starts with, chosen by ordering key: 1 to 50. Default: 5.
   */
  readonly share?: number;
  /**
   * The most that the new version may cause to fail, as a percentage of all messages. Its share
   * grows only when its results so far show that the larger share would stay within this limit.
   * Default: 1.
   */
  readonly maxFailurePercent?: number;
}

/** The last argument of `agent`. */
export interface AgentRelease<H> {
  /** A new version that runs beside the handler. */
  readonly canary?: CanaryOptions<H>;
}

/** The result of `agent`, to be passed to `fleet`, `replayFlow` or `fuzzAgent`. */
export interface Agent<
  I extends Contracts = Contracts,
  O extends Contracts = Contracts,
  F extends Contracts = Contracts,
> {
  /** The contracts that it receives. */
  readonly inputs: I;
  /** The contracts that it may emit. */
  readonly outputs: O;
  /** The contracts that it can be called with. */
  readonly offers: F;
  /** @internal The `idempotent` option. */
  readonly isIdempotent: boolean;
  /** @internal Its handler, and that of its canary. */
  readonly handlers?: readonly AnyHandler[];
  /** @internal Its initial state and the schema of its state. */
  readonly state?: StateDefinition;
  /** @internal Set for an acting agent. */
  readonly acting?: Acting;
  /** @internal Inspects a cluster node, and returns the labels that the node gets as a result. */
  readonly nodeLabels?: () => Promise<Readonly<Record<string, string>>>;
  /**
   * @internal Removes what the agent's work has left on a cluster node. The node calls it at
   *   startup, and then periodically.
   */
  readonly tidyNode?: (node: NodeUpkeep) => Promise<void>;
  /** Its options with their defaults. Internal. */
  readonly plan: FlowAgent;
  /** Runs the handler once. Only within a flow can it be suspended. Internal. */
  readonly run: {
    (payload: AgentPayload, io: RunIo, flow: FlowServices): Promise<RunOutcome>;
    (payload: AgentPayload, io: RunIo): Promise<Completed>;
  };
}

type AnyOptions = AgentOptions<Contracts, unknown>;

const contracts = is.listOf(aContract);
const someBreakerOptions = is.shape<BreakerOptions>({
  failures: is.integer(1),
  pauseMs: aPause,
  maxPauseMs: aPause,
});
/** The rule for a `budget` option. */
export const aBudget: OptionRule = (value) => findInvalidBudget(value);

const aRateLimit = is.shape<RateLimit>({
  max: is.required(is.integer(1, 1_000_000)),
  perMs: is.required(is.integer(1, PERIOD_MS_MAX)),
  burst: is.integer(1, 100_000),
});

const RULES = {
  inputs: contracts,
  offers: contracts,
  outputs: contracts,
  state: is.anything,
  stateSchema: is.anything,
  order: is.oneOf('key', 'all'),
  atMostOnce: is.boolean,
  idempotent: is.boolean,
  concurrency: aLimit,
  waitingMax: aLimit,
  timeoutMs: aTimeLimit,
  maxAttempts: aLimit,
  backoff: somePauses,
  breaker: (value: unknown, name: string): string | null =>
    value === false ? null : someBreakerOptions(value, name),
  rateLimit: aRateLimit,
  perKey: is.shape<KeyLimit>({
    key: is.text,
    concurrency: is.integer(1),
    rateLimit: aRateLimit,
    budget: is.object,
  }),
  debounce: is.shape<Debounce>({
    ms: is.required(is.integer(1, PERIOD_MS_MAX)),
    maxWaitMs: is.integer(1, PERIOD_MS_MAX),
  }),
  budget: aBudget,
  slo: is.shape({ p95: is.required(is.number(0)) }),
  scopes: is.listOf(is.text, 0, SCOPES_MAX),
  placement: someLabels,
};

const ACTING_RULES = {
  actions: is.required(is.listOf(anAction, 1)),
  instances: is.integer(1, INSTANCES_MAX),
  labels: someLabels,
  spinLimitMs: is.rule(
    '1 to 3,600,000, or Infinity',
    (ms) => ms === Infinity || is.number(1, 3_600_000)(ms, '') === null,
  ),
  placement: someLabels,
  scopes: RULES.scopes,
};

const aCanary = is.shape<CanaryOptions<unknown>>({
  version: is.required(is.text),
  handler: is.required(is.function),
  share: is.number(-Infinity), // the range is checked when the flow is assembled
  maxFailurePercent: is.number(0, 100),
});

/**
 * Defines an acting agent for `fleet`. It takes part in the actions of `mesh.act`, and handles no
 * messages.
 *
 * @throws InvalidOptionError if an option is unknown or invalid.
 * @example
 * const gateway = agent('gateway', { actions: [Switch] }, {
 *   prepare: ({ version }) => loadRoutes(version),
 *   commit: (_payload, routes) => router.use(routes),
 * });
 */
export function agent<const A extends Contracts, P = undefined>(
  name: string,
  options: ActingOptions<A>,
  handlers: ActionHandlers<NoInfer<A>, P>,
): Agent<readonly [], readonly [], readonly []>;
/**
 * Defines an agent for `fleet`. The name is lower case letters, digits and hyphens, and starts with
 * a letter.
 *
 * @throws InvalidOptionError if an option is unknown or invalid, or there are neither `inputs` nor
 *   `offers`.
 * @example
 * const bill = agent('bill', { inputs: [Order], outputs: [Invoice], maxAttempts: 3 }, (order, { emit }) => {
 *   emit(Invoice, { customer: order.customer, cents: order.cents });
 * });
 */
export function agent<
  const I extends Contracts = readonly [],
  M = null,
  const O extends Contracts = readonly [],
  const F extends Contracts = readonly [],
>(
  name: string,
  options: AgentOptions<I, M, O, F>,
  handler: NoInfer<Handler<I, M, O, F>>,
  release?: NoInfer<AgentRelease<Handler<I, M, O, F>>>,
): Agent<NoInfer<I>, NoInfer<O>, NoInfer<F>>;
export function agent(
  name: string,
  options: AnyOptions | ActingOptions,
  handler: AnyHandler | ActionHandlers,
  release: AgentRelease<AnyHandler> = {},
): Agent {
  checkArgument('agent', 'name', name, is.text);
  return (options as Partial<ActingOptions> | null)?.actions === undefined
    ? handlingAgent(name, options, handler as AnyHandler, release)
    : actingAgent(name, options as ActingOptions, handler as ActionHandlers);
}

/**
 * Builds an acting agent. In the fleet's flow it appears as an agent without inputs, which gives it
 * a name, a status, a halt scope and an identity in policies.
 */
function actingAgent(name: string, options: ActingOptions, handlers: ActionHandlers): Agent {
  const owner = `acting agent ${name}`;
  checkOptions<ActingOptions>(owner, options, ACTING_RULES);
  checkArgument(
    owner,
    'handlers',
    handlers,
    is.rule('an object with prepare, commit and abort', (one) => isPlainObject(one)),
  );
  checkOptions<ActionHandlers>(owner, handlers, {
    prepare: is.function,
    commit: is.required(is.function),
    abort: is.function,
  });
  const { actions, ...others } = options;
  const acting = { ...structuredClone(others), actions: [...actions], handlers: { ...handlers } };
  const idle = handlingAgent(name, { inputs: [], scopes: options.scopes ?? [] }, () => {}, {});
  return { ...idle, plan: { ...idle.plan, actions: acting.actions }, acting };
}

function handlingAgent(
  name: string,
  options: AnyOptions,
  handler: AnyHandler,
  release: AgentRelease<AnyHandler>,
): Agent {
  const owner = `agent ${name}`;
  refuseRemovedOptions(owner, 'agent', options);
  refuseRemovedOptions(owner, 'release', release);
  checkOptions<AnyOptions>(owner, options, RULES);
  checkArgument(owner, 'handler', handler, is.function);
  checkOptions<AgentRelease<unknown>>(owner, release, { canary: aCanary });
  const { canary } = release;
  const { inputs } = options;
  if (inputs === undefined && options.offers === undefined) {
    throw new InvalidOptionError(
      `${owner}: "inputs" is required; list the contracts that it receives, or give it "offers"`,
    );
  }
  const isAsync = [handler, canary?.handler].some((one) => types.isAsyncFunction(one));
  // Detects from the source text whether a handler may register compensations (undo steps) with
  // `onAbort`.
  const compensates = [handler, canary?.handler].some((one) => String(one).includes('onAbort'));
  const plan: FlowAgent = {
    ...buildAgentPlan(name, inputs ?? [], options, isAsync),
    ...(canary && { canary: buildCanaryPlan(canary) }),
    ...(compensates ? { compensates } : {}),
  };
  const problem = findInvalidKeyOption(plan);
  if (problem !== null) throw new InvalidOptionError(`${owner}: ${problem}`);
  const state = defineState(plan, options);
  const run = (payload: AgentPayload, io: RunIo, flow?: FlowServices): Promise<RunOutcome> => {
    const chosen =
      canary !== undefined && payload.edition === plan.canary?.version ? canary.handler : handler;
    return runHandler({ plan, handler: chosen, state }, payload, io, flow);
  };
  const lists = { inputs: [...(inputs ?? [])], outputs: plan.outputs, offers: plan.offers ?? [] };
  const handlers = canary === undefined ? [handler] : [handler, canary.handler];
  return {
    ...lists,
    isIdempotent: options.idempotent === true,
    handlers,
    state,
    plan,
    run: run as Agent['run'],
  };
}

function defineState(plan: FlowAgent, options: AnyOptions): StateDefinition {
  const { name: agentName, inputs } = plan;
  const { state = null, stateSchema } = options;
  const refusals = findUnstatedSharing(agentName, inputs);
  const hasState = options.state !== undefined || stateSchema !== undefined;
  if (hasState && refusals.size > 0) {
    throw new InvalidOptionError([...refusals.values()].join('; '));
  }

  const name = `the state of ${agentName}`;
  const validator =
    stateSchema === undefined
      ? null
      : createValidator(`the stateSchema of agent ${agentName}`, stateSchema);
  if (state === null && validator?.check(null) === false) {
    throw new InvalidOptionError(
      `agent ${agentName}: "stateSchema" does not accept null; give the initial value as "state"`,
    );
  }
  const initial = encodeState(
    { name: `the initial state of agent ${agentName}`, validator },
    state,
  );
  return { name, validator, initial, refusals, refusalsIfShared: findPossibleSharing(plan) };
}

/** Why the agent's `perKey` or `debounce` does not fit its contracts, or null. */
function findInvalidKeyOption({ inputs, order, kind, perKey, debounce }: FlowAgent): string | null {
  const unordered =
    debounce === undefined || order === 'all'
      ? undefined
      : inputs.find(({ orderingKey }) => orderingKey === null);
  if (unordered !== undefined) {
    return `"debounce" needs a key: give ${unordered.type} an orderingKey, or the agent order: 'all'`;
  }
  if (perKey === undefined) return null;
  const { key, concurrency, rateLimit, budget } = perKey;
  if ((concurrency ?? rateLimit ?? budget) === undefined) {
    return '"perKey" needs "concurrency", "rateLimit" or "budget"';
  }
  const invalid = budget === undefined ? null : findInvalidBudget(budget);
  if (invalid !== null) return `perKey.${invalid}`;
  if (budget !== undefined && kind === 'once') {
    return '"perKey.budget" needs a handler that can be suspended, which an at-most-once one cannot';
  }
  if (key === undefined) return null;
  const keyless = inputs.find(({ schema }) => {
    const { properties } = schema as { readonly properties?: object };
    return properties !== undefined && !Object.hasOwn(properties, key);
  });
  return keyless === undefined
    ? null
    : `"perKey.key" is ${JSON.stringify(key)}, but ${keyless.type} has no such field`;
}

/** The rule for an option that is an agent. */
export const anAgent: OptionRule = is.rule('an agent from agent()', (value) => {
  const { plan, run } = (value ?? {}) as Partial<Agent>;
  return typeof plan?.name === 'string' && typeof run === 'function';
});

function buildAgentPlan(
  name: string,
  inputs: Contracts,
  options: AnyOptions,
  isAsync: boolean,
): FlowAgent {
  const {
    order = 'key',
    waitingMax = WAITING_MAX,
    timeoutMs = TIMEOUT_MS,
    offers = [],
    rateLimit,
    perKey,
    debounce,
    budget,
    slo,
    breaker,
  } = options;
  return {
    name,
    inputs: [...new Set([...inputs, ...offers])],
    outputs: [...(options.outputs ?? [])],
    offers: [...offers],
    order,
    kind: options.atMostOnce === true ? 'once' : 'idempotent',
    concurrency: options.concurrency ?? (isAsync ? ASYNC_CONCURRENCY : SYNC_CONCURRENCY),
    waitingMax: Math.min(waitingMax, Number.MAX_SAFE_INTEGER),
    timeoutMs: timeLimit(timeoutMs),
    ...(options.timeoutMs === undefined && { hasDefaultTimeout: true }),
    retry: retryPolicy(RETRY, options.maxAttempts, options.backoff),
    ...((options.maxAttempts ?? options.backoff) === undefined && { hasDefaultRetry: true }),
    ...(breaker === undefined
      ? {}
      : { breaker: breaker && (acceptPayload(breaker, 'the breaker') as BreakerOptions) }),
    scopes: [...(options.scopes ?? [])],
    ...(rateLimit === undefined ? {} : { rateLimit: { ...rateLimit } }),
    ...(perKey === undefined
      ? {}
      : { perKey: acceptPayload(perKey, 'perKey') as unknown as KeyLimit }),
    ...(debounce === undefined
      ? {}
      : { debounce: acceptPayload(debounce, 'debounce') as unknown as Debounce }),
    ...(budget === undefined ? {} : { budget: acceptPayload(budget, 'the budget') as Budget }),
    ...(options.placement === undefined ? {} : { placement: { ...options.placement } }),
    ...(slo === undefined ? {} : { slo: slo.p95 }),
  };
}

/**
 * Builds the plan of a canary. Its version id includes a hash of the handler's source,
 * so that a corrected handler gets a new trial after a rollback. `costMax` is `maxFailurePercent`
 * in failures per million messages.
 */
function buildCanaryPlan(canary: CanaryOptions<unknown>): CanaryPlan {
  const { version, maxFailurePercent: percent = MAX_FAILURE_PERCENT } = canary;
  return {
    version: `${version} ${sha256Hex(String(canary.handler)).slice(0, 8)}`,
    share: canary.share ?? CANARY_SHARE_PERCENT,
    costMax: Math.round(percent * 10_000),
  };
}
