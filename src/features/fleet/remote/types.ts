/** The public types of `connectMember`. */
import type { Contract, DataOf, ResultOf } from '../../../core/protocol/index.ts';
import type { ActionContext } from '../engine/definition/actions.ts';
import type { KeyStorage } from '../keys/key-storage.ts';
import type { AnswerContext, JoinedMesh } from '../mesh/members/join-types.ts';

/**
 * A contract, or only its type, such as `edge.intent.switch.v1`. With a type, the member does not
 * validate payloads.
 */
export type MemberContract = Contract | string;

/** The payload of a `MemberContract`. It is `unknown` for a type. */
export type MemberPayload<C> = C extends Contract ? DataOf<C> : unknown;

/** The answer to a `MemberContract`. It is `unknown` for a type. */
export type MemberResult<C> = C extends Contract ? ResultOf<C> : unknown;

/** The result of `connectMember`. */
export interface ConnectedMember extends JoinedMesh {
  /** The key that the members sign with, in base 64. */
  readonly publicKey: string;
  /**
   * Replaces the key, as happens by itself every 30 days. Resolves once a node has registered the
   * new one.
   */
  rotateKey(): Promise<void>;
}

/**
 * The options of `connectMember`. All members of one call share their functions, which tell them
 * apart by `ctx.member`.
 */
export interface ConnectMemberOptions<
  A extends readonly MemberContract[] = readonly MemberContract[],
  F extends readonly MemberContract[] = readonly MemberContract[],
  P = unknown,
> {
  /**
   * The address of a node's HTTP server, or of several to try in turn. `http:` and `ws:` work only
   * for this machine.
   */
  readonly url: string | readonly string[];
  /**
   * A token from `createMemberToken`, or a function that is asked for one before each connection.
   * Once it has enrolled the key, it may be expired or omitted.
   */
  readonly token?: string | (() => string | Promise<string>) | undefined;
  /**
   * The names of the members, which the token must allow. A newer connection with one of them and
   * the same key replaces this one, which then waits until the name is free.
   */
  readonly members: readonly string[];
  /**
   * Where the members keep the key that they sign with: the path of a file, or an object like
   * `localStorage`. Their names then belong to that key, and the ids of their commits are stored
   * beside it. Required with `actions`. Default: a temporary key, which anyone with a token can
   * replace while they are not connected.
   */
  readonly key?: KeyStorage;
  /** Labels by which `act` and `gather` can choose them. */
  readonly labels?: Readonly<Record<string, string>>;
  /** The contracts of the actions that they take part in. Requires `commit`. */
  readonly actions?: A;
  /**
   * Does the slow part ahead of the target time, without a visible effect. Throwing votes against
   * the action.
   */
  prepare?(payload: MemberPayload<A[number]>, ctx: ActionContext): P | Promise<P>;
  /**
   * Makes the action take effect. It is called at the target time, at most once, and only while the
   * lease lasts.
   */
  commit?(payload: MemberPayload<A[number]>, prepared: P, ctx: ActionContext): unknown;
  /** Releases what `prepare` returned, if `commit` will not be called. */
  abort?(payload: MemberPayload<A[number]>, prepared: P, ctx: ActionContext): unknown;
  /** The contracts that they answer in a gather. Requires `answer`. */
  readonly offers?: F;
  /** Answers a request for one of the `offers`. */
  answer?(
    payload: MemberPayload<F[number]>,
    ctx: AnswerContext,
  ): MemberResult<F[number]> | Promise<MemberResult<F[number]>>;
  /**
   * Whether `answer` may be called twice for one request, as a gather with hedging does. Default:
   * false.
   */
  readonly idempotent?: boolean;
  /**
   * How long to try at the start, in milliseconds. Default: 30,000. Later it reconnects without a
   * limit.
   */
  readonly timeoutMs?: number;
  /**
   * Called when the connection is lost, a new one is refused, or `abort` throws. Default:
   * `console.warn`.
   */
  readonly onError?: (error: Error) => void;
}

/** The options of `functionMember`. */
export interface FunctionMemberOptions<
  A extends readonly MemberContract[] = readonly MemberContract[],
  F extends readonly MemberContract[] = readonly MemberContract[],
  P = unknown,
> extends Pick<
  ConnectMemberOptions<A, F, P>,
  'labels' | 'actions' | 'prepare' | 'abort' | 'offers' | 'answer' | 'idempotent'
> {
  /** The name under which it is registered. */
  readonly name: string;
  /**
   * The key that `skein mesh public-key` prints, which is no secret. List two while you replace the
   * fleet's secret.
   */
  readonly fleetKey: string | readonly string[];
  /**
   * Makes the action take effect at the target time. It must ignore a repeated
   * `ctx.idempotencyKey`.
   */
  commit?(payload: MemberPayload<A[number]>, prepared: P, ctx: ActionContext): unknown;
}
