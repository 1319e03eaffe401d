/**
 * What a handler's context carries for Skein's own features, beside its public members. A fleet
 * passes its `HandlerServices` to the engine. `ctx.runtime` carries them with the other services of
 * the agent, and `ctx.message` carries those of one run. A feature therefore finds them also in a
 * copy of the context, or in the few members that its type asks for.
 */
import type { AgentContext, AgentRuntime } from '../definition/context.ts';
import type { FlowAgent } from '../core/index.ts';
import type { MapItem } from '../operations/map-items.ts';
import type { Meter } from '../operations/meter.ts';
import type { UserMemory } from '../operations/user-memory.ts';
import type { ReadThreads } from '../storage/thread-queries.ts';
import type { Closers } from './closers.ts';
import type { Execution } from './execution.ts';

/** What a fleet adds to the engine for its handlers. */
export interface HandlerServices {
  /**
   * The methods that need a fleet. It is called for the handler's context, and for that of each
   * item of `ctx.map`.
   */
  methods(ctx: AgentContext, agent: FlowAgent, beforeCommit: BeforeCommit): Partial<AgentContext>;
  /**
   * Called before the handler, if the message's contract has the option `approval`. It uses a step.
   */
  readonly signApproval?: (ctx: AgentContext, field: string) => Promise<void>;
  /** For a message that has an end user. */
  userMemory(ctx: Pick<AgentContext, 'message' | 'runtime'>): UserMemory;
}

/**
 * Adds a task that runs after the handler has returned. The message's completion waits for it, and
 * a replay skips it.
 */
export type BeforeCommit = (task: () => Promise<void>) => void;

/**
 * Begins the shield `name`, which must be the same in each replay, and returns the function that
 * ends it. Without `isNeeded`, it only continues one that an earlier run has begun. Returns
 * undefined if there is nothing to end.
 */
export type BeginShield = (name: string, isNeeded: boolean) => (() => void) | undefined;

export interface AgentServices {
  /** Undefined if the agent is tested without a fleet. */
  readonly fleet: HandlerServices | undefined;
  readonly closers: Closers;
}

export interface RunServices {
  readonly execution: Execution;
  readonly beginShield: BeginShield;
  /** The accounts of the message's callers. */
  readonly payers: readonly string[] | undefined;
  /** The message's priority, for the agent that passes it on to another fleet. */
  readonly priority: number | undefined;
  /** Set for a metered agent. */
  readonly meter: Meter | undefined;
  /** Set for a chat that runs in a host. `flush` stores what the run has written. */
  readonly threads: { readonly read: ReadThreads; flush(): Promise<void> | null } | undefined;
  /** Set in a host: whether this input, or a message that it has caused, is unfinished. */
  readonly hasOpenWork: ((inputId: string) => Promise<boolean>) | undefined;
  /** The items of `ctx.map`, by their contexts. */
  items?: WeakMap<object, MapItem>;
  /**
   * Returns undefined if nothing is left to do. Otherwise the handler's return waits for its
   * promise, and a rejection counts as the handler's own error.
   */
  beforeReturn?: () => Promise<void> | undefined;
  /** What the LLM adapters keep during the run. */
  adapterState?: object;
}

/**
 * It is a registered symbol, because an agent may come from another copy of Skein than its fleet.
 */
export const AGENT_SERVICES: unique symbol = Symbol.for('skein.agent-services');

export interface ServedRuntime extends AgentRuntime {
  readonly [AGENT_SERVICES]: AgentServices;
}

export function agentServices({ runtime }: Pick<AgentContext, 'runtime'>): AgentServices {
  return (runtime as ServedRuntime)[AGENT_SERVICES];
}

/** Undefined for a context that the engine has not made, such as a test's stub. */
export function runServices({ message }: Pick<AgentContext, 'message'>): RunServices | undefined {
  return ServedMessage.read(message);
}

/**
 * Like `ctx.busy`, for Skein's own I/O, after which the handler's operations keep their order.
 * `work` must not await an operation.
 */
export function awaitOwnIo<T>(
  ctx: Pick<AgentContext, 'message' | 'busy'>,
  work: Promise<T>,
): Promise<T> {
  return runServices(ctx)?.execution.extendTurn(work) ?? ctx.busy(work);
}

/** The item of `ctx.map` whose context this is. */
export function contextItem(ctx: Pick<AgentContext, 'message'>): MapItem | undefined {
  return runServices(ctx)?.items?.get(ctx);
}

/** Undefined without a fleet, and for a message without an end user. */
export function userMemory(ctx: Pick<AgentContext, 'message' | 'runtime'>): UserMemory | undefined {
  return ctx.message.user === undefined ? undefined : agentServices(ctx)?.fleet?.userMemory(ctx);
}

export function attachRunServices(message: object, services: RunServices): void {
  void new ServedMessage(message, services);
}

/** Makes a subclass add its fields to `target` instead of a new object. */
// oxlint-disable-next-line typescript/no-extraneous-class -- only a constructor can replace `this`
class Existing {
  constructor(target: object) {
    return target;
  }
}

/**
 * A message stays plain data: the code that hashes or tracks a handler's values sees any property,
 * but no private field.
 */
class ServedMessage extends Existing {
  readonly #services: RunServices;

  constructor(message: object, services: RunServices) {
    super(message);
    this.#services = services;
  }

  static read(message: object | undefined): RunServices | undefined {
    return message !== undefined && #services in message ? message.#services : undefined;
  }
}
