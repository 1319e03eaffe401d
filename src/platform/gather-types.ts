/** The types of scatter-gather: one request goes to many members, and their answers are collected until a quorum is reached. */
import type { TraceContext } from '../core/ports/index.ts';

/** A share of the invited members, above 0 and up to 1 and rounded up, or a number of them. */
export type GatherAmount = number | { readonly count: number };

/** The options of `mesh.gather`. `R` is the contract's result. */
export interface GatherOptions<R = unknown> {
  /**
   * How many answers are enough, such as `0.95` or `{ count: 3 }`. The gather ends as soon as they have arrived or no longer can.
   * Default: all, and a failure does not end the gather early.
   */
  readonly quorum?: GatherAmount;
  /** Only answers for which this returns equal JSON count towards one quorum. Undefined agrees with nothing. */
  readonly agreeOn?: (answer: R) => unknown;
  /** How long to wait for the quorum, in milliseconds. Default: 60,000. */
  readonly timeoutMs?: number;
  /** Calls slow members a second time and takes the first answer. Every invited member must be idempotent. Default: false. */
  readonly hedge?: boolean | HedgeOptions;
  /** Invites only the members with these names. Default: all that offer the contract. */
  readonly members?: readonly string[];
  /** Invites only the members that have all of these labels. */
  readonly labels?: Readonly<Record<string, string>>;
  /** From 0 (background) to 3 (critical). With it, the gather obeys circuit breakers and degraded modes. Default: it ignores both. */
  readonly priority?: 0 | 1 | 2 | 3;
  /** Who confirmed the gather, as a severely degraded mesh requires. It is recorded in the ledger, and not verified. */
  readonly approvedBy?: string;
  /** Aborts the open calls and rejects the gather with the signal's reason. */
  readonly signal?: AbortSignal;
}

/** When and how often a gather repeats slow calls. A member is called at most twice. */
export interface HedgeOptions {
  /** The maximum number of extra calls. Default: 0.1. */
  readonly budget?: GatherAmount;
  /** When to make them, in milliseconds after the first calls. Default: learned from the answers that have arrived. */
  readonly afterMs?: number;
}

/** What an answer and a failure have in common. */
export interface GatherReply {
  /** The member's name. */
  readonly member: string;
  /** The node of a cluster through which the member has joined, else null. */
  readonly node: string | null;
  /** The milliseconds since the member was first called. */
  readonly latencyMs: number;
}

/** A member's answer, which satisfies the contract. */
export interface GatherAnswer<R = unknown> extends GatherReply {
  /** Distinguishes it from a failure. */
  readonly ok: true;
  /** The whole answer. */
  readonly value: R;
  /** Whether it came from the second call. */
  readonly hedged: boolean;
}

/** A member that threw, was refused, was lost or gave an invalid answer. */
export interface GatherFailure extends GatherReply {
  /** Distinguishes it from an answer. */
  readonly ok: false;
  /** The error's message. */
  readonly error: string;
}

/** How the call of one member ended. */
export type GatherOutcome<R = unknown> = GatherAnswer<R> | GatherFailure;

/** How a gather ended. Each invited member is in exactly one of `answers`, `failures` and `unanswered`. */
export interface GatherResult<R = unknown> {
  /** Names the gather in the ledger and for `skein proof`. */
  readonly id: string;
  /** Whether the quorum was reached in time. */
  readonly reached: boolean;
  /** `impossible`: too many members failed or disagreed, or too few were invited. `stopped`: the caller left the iteration. */
  readonly reason: 'quorum' | 'impossible' | 'timeout' | 'stopped';
  /** The number of invited members. */
  readonly invited: number;
  /** The quorum as a number of answers. */
  readonly needed: number;
  /** The answers, in the order of their arrival. */
  readonly answers: readonly GatherAnswer<R>[];
  /** The answers that form the quorum: with `agreeOn`, those that agree. Empty if it was not reached. */
  readonly agreed: readonly GatherAnswer<R>[];
  /** The failures, in the order of their arrival. */
  readonly failures: readonly GatherFailure[];
  /** The names of the members that had not answered when the gather ended. Their calls were aborted. */
  readonly unanswered: readonly string[];
  /** The number of extra calls that hedging made. */
  readonly hedges: number;
  /** The milliseconds from the first call to the end. */
  readonly durationMs: number;
}

/** A running gather. Await it for the result, or iterate over it for each outcome as it arrives. Leaving the loop stops it. */
export interface Gather<R = unknown> extends Promise<GatherResult<R>>, AsyncIterable<GatherOutcome<R>> {}

/** The request that the members receive. The same object is used for all calls of one gather. */
export interface GatherRequest {
  /** Unique for each gather. */
  readonly id: string;
  /** The contract's type. */
  readonly type: string;
  /** JSON. It must not be changed. */
  readonly data: unknown;
  /** The caller's span. */
  readonly trace?: TraceContext;
  /** Present if the gather has a priority. */
  readonly admission?: Pick<GatherOptions, 'priority' | 'approvedBy' | 'members' | 'labels'>;
}

/** A member as one gather sees it. */
export interface GatherTarget {
  readonly name: string;
  readonly node?: string | null | undefined;
  readonly labels?: Readonly<Record<string, string>> | undefined;
  /** Whether the member has declared that it may be called twice with one request. */
  readonly idempotent: boolean;
  /** Asks the member. `signal` is aborted once the answer is no longer needed; the promise need not settle then. */
  call(signal: AbortSignal): Promise<unknown>;
}

/** Finds the members that offer the request's contract, without calling them. `signal` is aborted when the gather ends. */
export type GatherSource = (
  request: GatherRequest,
  signal: AbortSignal,
) => readonly GatherTarget[] | Promise<readonly GatherTarget[]>;
