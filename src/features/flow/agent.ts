/** Defines a flow agent: a handler function, the contracts of its inputs and outputs, and its limits. */
import { types } from 'node:util';
import { type Json, sha256Hex } from '../../kernel/index.ts';
import type { Contract } from '../../protocol/index.ts';
import { ActivityError, type ActivityIo } from '../../runtime/embedded/index.ts';
import { eitherName } from './aliases.ts';
import { type AgentPayload, findUnsaid, type FlowAgent, type FlowMessage, type NextEdition, type Said } from './core/index.ts';

const ASYNC_CONCURRENCY = 8;
const SYNC_CONCURRENCY = 256; // only one call runs at a time; the results of the others are committed meanwhile
const WAITING_MAX = 1_024; // a few MB of records per agent
const TIMEOUT_MS = 30_000;
const MAX_ATTEMPTS = 5;
const RETRY_MS = { baseMs: 100, capMs: 10_000 } as const;
const CANARY_SHARE_PERCENT = 5;
const MAX_FAILURE_PERCENT = 1;

type DataOf<C> = C extends Contract<infer T> ? T : never;
/** Widens a literal type: a memory that starts as 0 can later hold any number. */
type Wide<M> = M extends number ? number : M extends string ? string : M extends boolean ? boolean : M;
type Handler<C extends readonly Contract[], M> = (data: DataOf<C[number]>, turn: Turn<Wide<M>>) => unknown;

/** The contracts and limits of an agent. */
export interface AgentOptions<C extends readonly Contract[], M> {
  /** The contracts of the messages that the agent receives. */
  readonly inputs: C;
  /** The contracts of the messages that the agent may emit. Default: none. */
  readonly outputs?: readonly Contract[];
  /** The initial state: JSON with integers only. Each ordering key has its own; with `order: 'all'` there is one in total. */
  readonly memory?: M;
  /** `key` (default): messages with the same ordering key are handled in order. `all`: all messages are. */
  readonly order?: 'key' | 'all';
  /** Never call the handler twice for one message: after an error, timeout, halt or crash it is a dead letter. Default: false. */
  readonly atMostOnce?: boolean;
  /** The maximum number of messages in flight. Default: 8 for an `async` function, 256 for any other. */
  readonly concurrency?: number;
  /** The capacity of the agent's queue, in messages. Default: 1,024. */
  readonly waitingMax?: number;
  /** The time limit of one attempt, in milliseconds. Default: 30,000. */
  readonly timeoutMs?: number;
  /** The number of attempts after which a message becomes a dead letter. Default: 5. */
  readonly maxAttempts?: number;
  /** The p95 latency target in milliseconds, from a message's arrival in the queue to its completion. */
  readonly slo?: { readonly p95: number };
  /** Halt scopes that stop this agent in addition to `agent/<name>`, such as `venue/x`. */
  readonly scopes?: readonly string[];
  /** @deprecated Use `inputs`. */
  readonly takes?: C;
  /** @deprecated Use `outputs`. */
  readonly says?: readonly Contract[];
  /** @deprecated Use `atMostOnce`. */
  readonly once?: true;
  /** @deprecated Use `concurrency`. */
  readonly atOnce?: number;
  /** @deprecated Use `maxAttempts`. */
  readonly tries?: number;
}

type WithTakes<C extends readonly Contract[], M> = Partial<AgentOptions<C, M>> & { readonly takes: C };

/** @deprecated Use `AgentOptions`. */
export interface AgentTerms<C extends readonly Contract[], M> extends Partial<AgentOptions<C, M>> {
  readonly takes: C;
  readonly says: readonly Contract[];
}

/** The second argument of a handler: the context of one attempt at one message. */
export interface Turn<M = unknown> {
  /** Emits a message. All are committed together when the handler returns, and none if it throws. Throws for invalid data. */
  readonly emit: <T>(contract: Contract<T>, data: NoInfer<T>) => void;
  /** @deprecated Use `emit`. */
  readonly say: <T>(contract: Contract<T>, data: NoInfer<T>) => void;
  /** The state stored for this message's ordering key, or the agent's initial `memory`. */
  readonly memory: M;
  /** Sets the state for the next message with the same key; null deletes it. A flow keeps state for at most 100,000 keys. */
  readonly remember: (memory: M | null) => void;
  /** The message with its id, type and correlation id. */
  readonly message: FlowMessage;
  /** When this attempt started, in milliseconds since the epoch. Use it instead of `Date.now()` to keep replay deterministic. */
  readonly now: number;
  /** The number of this attempt, starting at 1. */
  readonly attempt: number;
  /** The same for every attempt at one message. Pass it to external services so that they can drop duplicates. */
  readonly idempotencyKey: string;
  /** Aborted on a halt, on timeout and when the flow closes. */
  readonly signal: AbortSignal;
}

/** A new version of a handler. It starts on a share of the messages and is then promoted or rolled back. */
export interface CanaryOptions<H> {
  /** A label for the new version, such as `2`. */
  readonly version: string;
  /** The new handler. */
  readonly handler: H;
  /** The percentage of messages that it starts with, chosen by ordering key: 1 to 50. Default: 5. */
  readonly share?: number;
  /** The share grows once the step is known to fail at most this percentage of all messages. Default: 1. */
  readonly maxFailurePercent?: number;
  /** @deprecated Use `version`. */
  readonly edition?: string;
  /** @deprecated Use `maxFailurePercent`. */
  readonly costMax?: number;
}

/** @deprecated Use `CanaryOptions`. */
export interface NextHandler<H> extends Omit<CanaryOptions<H>, 'version'> {
  readonly edition: string;
  readonly version?: string;
}

/** The last argument of `agent`. */
export interface AgentRelease<H> {
  /** A new version that runs beside the handler. */
  readonly canary?: CanaryOptions<H> | NextHandler<H>;
  /** @deprecated Use `canary`. */
  readonly next?: CanaryOptions<H> | NextHandler<H>;
}

/** The result of `agent`, to be passed to `openFlow`, `replayFlow` or `fuzzAgent`. */
export interface Agent {
  readonly plan: FlowAgent;
  readonly run: (payload: AgentPayload, io: Pick<ActivityIo, 'idempotencyKey' | 'signal'>) => Promise<Said>;
}

/**
 * Throw this from a flow handler to make the message a dead letter immediately. Any other error is retried.
 *
 * @example
 * if (order.quantity === 0) throw new NonRetryableError('the order is empty');
 */
export class NonRetryableError extends Error {
  /** The class's earlier name, which existing programs may compare. */
  override readonly name = 'GiveUp';
}

/** @deprecated Use `NonRetryableError`. */
export const GiveUp: typeof NonRetryableError = NonRetryableError;
/** @deprecated Use `NonRetryableError`. */
export type GiveUp = NonRetryableError;

/**
 * Defines an agent for `openFlow`. The name is lower case letters, digits and hyphens, and starts with a letter.
 *
 * @throws TypeError if `inputs` is missing, or an option and its deprecated alias have different values.
 * @example
 * const bill = agent('bill', { inputs: [Order], outputs: [Invoice], maxAttempts: 3 }, (order, { emit }) => {
 *   emit(Invoice, { customer: order.customer, cents: order.cents });
 * });
 */
export function agent<const C extends readonly Contract[], M = null>(
  name: string,
  options: AgentOptions<C, M> | WithTakes<C, M>,
  handler: Handler<C, M>,
  release: AgentRelease<Handler<C, M>> = {},
): Agent {
  const canary = eitherName(`agent ${name}`, release, 'canary', 'next');
  const isAsync = [handler, canary?.handler].some((one) => types.isAsyncFunction(one));
  const plan = { ...planOf(name, options, isAsync), ...(canary === undefined ? {} : { next: canaryPlanOf(name, canary) }) };
  const run: Agent['run'] = async ({ message: stored, memory, now, attempt, edition }, { idempotencyKey, signal }) => {
    const message = { ...stored, data: copyOf(stored.data) };
    const said: { type: string; data: Json }[] = [];
    let remembered: { memory?: Json } = {};
    const emit: Turn['emit'] = (contract, data) => {
      const problem = findUnsaid(plan, contract.type, data);
      if (problem !== null) throw new Error(problem);
      said.push({ type: contract.type, data: data as Json });
    };
    const turn: Turn<Wide<M>> = {
      emit,
      say: emit,
      memory: copyOf(memory ?? options.memory ?? null) as Wide<M>,
      remember: (value) => void (remembered = { memory: value as Json }),
      message,
      now,
      attempt,
      idempotencyKey,
      signal,
    };
    try {
      const chosen = canary !== undefined && edition === plan.next?.edition ? canary.handler : handler;
      await chosen(message.data as DataOf<C[number]>, turn);
    } catch (error) {
      if (error instanceof ActivityError) throw error;
      const text = error instanceof Error ? error.message : String(error);
      throw new ActivityError(text, { retryable: !(error instanceof NonRetryableError), cause: error });
    }
    return { said, ...remembered };
  };
  return { plan, run };
}

function planOf(name: string, options: Partial<AgentOptions<readonly Contract[], unknown>>, isAsync: boolean): FlowAgent {
  const owner = `agent ${name}`;
  const { order = 'key', waitingMax = WAITING_MAX, timeoutMs = TIMEOUT_MS } = options;
  const inputs = eitherName(owner, options, 'inputs', 'takes');
  if (inputs === undefined) throw new TypeError(`${owner}: "inputs" is required; list the contracts that it receives`);
  return {
    name,
    takes: inputs,
    says: eitherName(owner, options, 'outputs', 'says') ?? [],
    order,
    kind: eitherName(owner, options, 'atMostOnce', 'once') === true ? 'once' : 'idempotent',
    atOnce: eitherName(owner, options, 'concurrency', 'atOnce') ?? (isAsync ? ASYNC_CONCURRENCY : SYNC_CONCURRENCY),
    waitingMax,
    timeoutMs,
    retry: { ...RETRY_MS, triesMax: eitherName(owner, options, 'maxAttempts', 'tries') ?? MAX_ATTEMPTS },
    scopes: options.scopes ?? [],
    ...(options.slo === undefined ? {} : { slo: options.slo.p95 }),
  };
}

/** The stored id includes a hash of the handler's source, so that a corrected handler gets a new trial after a rollback. */
function canaryPlanOf(name: string, canary: Partial<CanaryOptions<unknown>>): NextEdition {
  const owner = `canary of agent ${name}`;
  const version = eitherName(owner, canary, 'version', 'edition');
  if (version === undefined) throw new TypeError(`${owner}: "version" is required, such as version: '2'`);
  const percent = eitherName(owner, canary, 'maxFailurePercent', 'costMax') ?? MAX_FAILURE_PERCENT;
  return {
    edition: `${version} ${sha256Hex(String(canary.handler)).slice(0, 8)}`,
    share: canary.share ?? CANARY_SHARE_PERCENT,
    costMax: Math.round(percent * 10_000),
  };
}

/** A handler may mutate its arguments: other keys, other agents and its own next attempt must not see that. */
function copyOf(value: Json): Json {
  return typeof value === 'object' && value !== null ? (JSON.parse(JSON.stringify(value)) as Json) : value;
}
