/**
 * The public types of `joinMesh`, with which another process becomes a member of a fleet's mesh and
 * takes part in its coordinated actions and gathers.
 */
import type { Contract, DataOf, ResultOf } from '../../../../core/protocol/index.ts';
import type { ActionHandlers } from '../../engine/definition/actions.ts';
import type { SpendReport } from '../../engine/definition/context.ts';

type Contracts = readonly Contract[];

/**
 * The options of `joinMesh`. All members of one call share their functions, which tell them apart
 * by `ctx.member`.
 */
export interface JoinMeshOptions<
  A extends Contracts = Contracts,
  F extends Contracts = Contracts,
  P = unknown,
> extends Partial<ActionHandlers<A, P>> {
  /** The name of the fleet. Default: the only one that is running. */
  readonly fleet?: string;
  /**
   * The state directory of the fleet, or of a node of its cluster. Default: `SKEIN_HOME`, else the
   * nearest `.skein` upwards.
   */
  readonly home?: string;
  /**
   * The names of the members: letters, digits, `.`, `_` and `-`. Each must be unique on its node.
   */
  readonly members: readonly string[];
  /** Labels by which `act` and `gather` can choose them. */
  readonly labels?: Readonly<Record<string, string>>;
  /** The contracts of the actions that they take part in. Requires `commit`. */
  readonly actions?: A;
  /**
   * The directory in which they store the ids of their commits, so that they refuse a repeat after
   * the fleet was restored. With `false` they keep no ids, and commit whatever the fleet runs.
   * Default: the state directory. A caller's own key then counts for a day, unless the contract has
   * `stableKeys`.
   */
  readonly commitLog?: string | false;
  /** The contracts that they answer in a gather. Requires `answer`. */
  readonly offers?: F;
  /** Answers a request for one of the `offers`. */
  answer?(
    payload: DataOf<F[number]>,
    ctx: AnswerContext,
  ): ResultOf<F[number]> | Promise<ResultOf<F[number]>>;
  /**
   * Whether `answer` may be called twice for one request. A gather with hedging does that when the
   * first call is slow. Default: false.
   */
  readonly idempotent?: boolean;
  /**
   * How long to wait for the fleet at the start, in milliseconds. Default: 30,000. Later it
   * reconnects without a limit.
   */
  readonly timeoutMs?: number;
  /** Called when the connection is lost, or a new one is refused. Default: a process warning. */
  readonly onError?: (error: Error) => void;
  /** @internal The clock of the members, in milliseconds with a fraction. It must not go back. */
  readonly clock?: () => number;
  /**
   * @internal Connects to this socket path, or to this TCP port of 127.0.0.1, instead of the
   *   fleet's socket.
   */
  readonly socket?: string | number;
}

/** What `answer` knows about the request. */
export interface AnswerContext {
  /** The name of the member that is asked. */
  readonly member: string;
  /** The type of the request's contract. */
  readonly type: string;
  /** The same for a repeat of this request to this member. */
  readonly idempotencyKey: string;
  /** Aborted when the answer is no longer needed. */
  readonly signal: AbortSignal;
  /**
   * Counts tokens and cost against the fleet's budget. If a handler started the gather, they also
   * count against that handler's budgets.
   */
  readonly spend: (spend: SpendReport) => void;
}

/** Members of this process in a fleet's mesh. They keep the process alive until they leave. */
export interface JoinedMesh {
  /** Whether they are connected at the moment. */
  readonly isConnected: boolean;
  /** Aborts the actions that they have prepared, and leaves the mesh. */
  leave(): Promise<void>;
}
