/**
 * The types of an acting agent, which takes part in the coordinated actions of its fleet instead of
 * handling messages. Each running instance of it is a member of the fleet's mesh. All members first
 * prepare an action, and then either commit it at a common target time or abort it.
 */
import type { Contract, DataOf } from '../../../../core/protocol/index.ts';
import type { SpendReport } from './context.ts';

/** What `prepare`, `commit` and `abort` know about the action. */
export interface ActionContext {
  /** The name of the member, such as `gateway` or `gateway@node1`. */
  readonly member: string;
  /** The type of the action's contract. */
  readonly type: string;
  /** The id of the operation. It is the same for all of its members. */
  readonly idempotencyKey: string;
  /**
   * The target time in milliseconds since the epoch, on this process's clock. Null until it has
   * been chosen.
   */
  readonly at: number | null;
  /**
   * Reports that the action contradicts the member's own state, and throws. The member is then
   * excluded from actions (quarantined) until it commits `Resolve` or a person releases it, and
   * `mesh.status()` lists the conflict. The default type is `DATA_CONTRADICTION`.
   */
  readonly conflict: (
    detail: string,
    type?:
      | 'CONTEXT_DIVERGENCE'
      | 'DATA_CONTRADICTION'
      | 'TEMPORAL_PARADOX'
      | 'CAPABILITY_MISMATCH'
      | 'HASH_MISMATCH',
  ) => never;
  /** Aborted when the member will not commit, or when it exceeds its time limit. */
  readonly signal: AbortSignal;
  /**
   * Counts tokens and cost against the fleet's budget, and against the budgets of the handler that
   * requested the action, if any.
   */
  readonly spend: (spend: SpendReport) => void;
}

/** The functions of a member that acts on the contracts `A`. `P` is what `prepare` returns. */
export interface ActionHandlers<A extends readonly Contract[] = readonly Contract[], P = unknown> {
  /**
   * Does the slow part ahead of the target time, without a visible effect. Throwing votes against
   * the action.
   */
  prepare?(payload: DataOf<A[number]>, ctx: ActionContext): P | Promise<P>;
  /**
   * Makes the action take effect. It is called at the target time, at most once, and should return
   * quickly.
   */
  commit(payload: DataOf<A[number]>, prepared: P, ctx: ActionContext): unknown;
  /** Releases what `prepare` returned, if `commit` will not be called. */
  abort?(payload: DataOf<A[number]>, prepared: P, ctx: ActionContext): unknown;
}

/** The options of an acting agent. */
export interface ActingOptions<A extends readonly Contract[] = readonly Contract[]> {
  /** The contracts of the actions that it takes part in. */
  readonly actions: A;
  /**
   * Runs this many members with the same functions, named `<agent>.1` and so on. Default: one, with
   * the agent's name.
   */
  readonly instances?: number;
  /** Labels by which `act` can choose it. */
  readonly labels?: Readonly<Record<string, string>>;
  /**
   * A call that blocks the fleet's process for this many milliseconds is interrupted and fails. May
   * be `Infinity`. Default: 5,000.
   */
  readonly spinLimitMs?: number;
  /** In a cluster, only nodes with all of these labels run it. Default: every node. */
  readonly placement?: Readonly<Record<string, string>>;
  /** Halt scopes that stop this agent in addition to `agent/<name>`, such as `venue/x`. */
  readonly scopes?: readonly string[];
}

/** The options and handlers of an acting agent, as its fleet receives them. */
export interface Acting extends ActingOptions {
  readonly handlers: ActionHandlers;
}
