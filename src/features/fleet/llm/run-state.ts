/**
 * What the adapters keep during one run of a handler, across all of its model runs. The run's
 * context carries it.
 */
import type { AgentContext } from '../engine/definition/context.ts';
import { runServices } from '../engine/execution/context-services.ts';

/** A file that keeps an object of its own class here extends this type by an optional field. */
export interface RunState {
  /**
   * How many prompt logs were created. Each takes the next number as its `thread`, which identifies
   * it in the journal.
   */
  promptLogs: number;
  /** Whether the handler answers the turn of a chat. */
  isChatTurn?: true;
  readonly contexts: WeakMap<object, ContextState>;
}

/** What the handler and each item of its `ctx.map` count separately. */
export interface ContextState {
  /** How many tool calls have asked for authorization. This numbers their approval ids. */
  authorizations: number;
  /** How often each tool call has occurred, because providers repeat ids. */
  readonly occurrences: Map<string, number>;
  /**
   * The tools of its runs so far. A run that starts at `lastAgent` may no longer reach all of them.
   */
  readonly toolNames: Set<string>;
  /** Whether its agent is made for each message, and so may lack a tool that others have. */
  hasVaryingTools?: true;
}

type Context = Pick<AgentContext, 'message'>;

export function runState(ctx: Context): RunState {
  const services = runServices(ctx);
  const state = (services?.adapterState as RunState | undefined) ?? {
    promptLogs: 0,
    contexts: new WeakMap(),
  };
  if (services !== undefined) services.adapterState = state;
  return state;
}

export function contextState(ctx: Context): ContextState {
  const { contexts } = runState(ctx);
  const state = contexts.get(ctx) ?? {
    authorizations: 0,
    occurrences: new Map(),
    toolNames: new Set(),
  };
  contexts.set(ctx, state);
  return state;
}
