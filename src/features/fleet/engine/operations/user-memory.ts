/**
 * What a fleet's memory offers to the extraction of facts, beyond the methods of a handler's
 * context.
 */
import type { AgentContext, Step } from '../definition/context.ts';

export interface UserMemory {
  /** Like `ctx.recall`, for the user's own memories. Those that matter most come first. */
  recall(ctx: AgentContext): ReturnType<AgentContext['recall']>;
  /** Erases those of the memories that are the user's own, with their history. */
  forget(ids: readonly string[], step: Step): Promise<void>;
}
