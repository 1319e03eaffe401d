/**
 * The types of scatter-gather: one request goes to many members, and their answers are collected
 * until a quorum is reached.
 */
import type { TraceContext } from '../core/ports/index.ts';

/**
 * An amount relative to the invited members: either a fraction above 0 and up to 1, which is
 * rounded up, or an absolute `count`.
 */
export type GatherAmount = number | { readonly count: number };

/** The options of `mesh.gather`. `R` is the contract's result. */
export interface GatherOptions<R = unknown> {
  /**
   * How many answers are enough, such as `0.95` or `{ count: 3 }`. The gather ends as soon as that
   * many have arrived, or as soon as the quorum has become impossible. By default the gather waits
   * for all members, even after one has failed.
   */
  readonly quorum?: GatherAmount;
  /**
   * Requires the answers of the quorum to agree. Two answers agree if this function returns equal
   * JSON for both. An answer for which it returns undefined agrees with no other. A joined member
   * that keeps contradicting all its peers is quarantined.
   */
  readonly agreeOn?: (answer: R) => unknown;
  /**
   * How long to wait for the quorum, in milliseconds. Default: 60,000, or an hour if a person is
   * invited.
   */
  readonly timeoutMs?: number;
  /**
   * Calls slow members a second time and takes the first answer. Every invited member must be
   * idempotent. Default: false.
   */
  readonly hedge?: boolean | HedgeOptions;
  /** Invites only the members with these names. Default: all that offer the contract. */
  readonly members?: readonly string[];
  /** Invites only the members that have all of these labels. */
  readonly labels?: Readonly<Record<string, string>>;
  /**
   * The priority, from 0 (background) to 3 (critical). A gather with a priority is subject to the
   * mesh's overload protection: its circuit breakers, and the degraded modes in which it refuses
   * work of low priority. By default a gather ignores both.
   */
  readonly priority?: 0 | 1 | 2 | 3;
  /**
   * The person who confirmed the gather. A severely degraded mesh requires this confirmation. The
   * name is recorded in the ledger, and is not verified.
   */
  readonly approvedBy?: string;
  /** Aborts the open calls and rejects the gather with the signal's reason. */
  readonly signal?: AbortSignal;
}

/** When and how often a gather repeats slow calls. A member is called at most twice. */
export interface HedgeOptions {
  /** The maximum number of extra calls. Default: 0.1. */
  readonly budget?: GatherAmount;
  /**
   * When to make the extra calls, in milliseconds after the first calls. Default: estimated from
   * the answers that have arrived.
   */
  readonly afterMs?: number;
}

/** What an answer and a failure have in common. */
export interface GatherReply {
  /** The member's name. */
  readonly member: string;
  /** The cluster node through which the member has joined, or null outside a cluster. */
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

/**
 * How a gather ended. Each invited member is in exactly one of `answers`, `failures` and
 * `unanswered`.
 */
export interface GatherResult<R = unknown> {
  /** Names the gather in the ledger and for `skein proof`. */
  readonly id: string;
  /** Whether the quorum was reached in time. */
  readonly reached: boolean;
  /**
   * Why the gather ended. `impossible`: too many members failed or disagreed, or too few were
   * invited. `stopped`: the caller broke out of the loop over the outcomes.
   */
  readonly reason: 'quorum' | 'impossible' | 'timeout' | 'stopped';
  /** The number of invited members. */
  readonly invited: number;
  /** The quorum as a number of answers. */
  readonly needed: number;
  /** The answers, in the order of their arrival. */
  readonly answers: readonly GatherAnswer<R>[];
  /**
   * The answers that form the quorum: with `agreeOn`, those that agree. Empty if it was not
   * reached.
   */
  readonly agreed: readonly GatherAnswer<R>[];
  /** The failures, in the order of their arrival. */
  readonly failures: readonly GatherFailure[];
  /**
   * The names of the members that had not answered when the gather ended. Their calls were aborted.
   */
  readonly unanswered: readonly string[];
  /**
   * The selected enrolled members that were not connected, and so not invited. Only a fleet reports
   * it.
   */
  readonly away?: readonly string[];
  /** The number of extra calls that hedging made. */
  readonly hedges: number;
  /** The milliseconds from the first call to the end. */
  readonly durationMs: number;
}

/**
 * A running gather. Await it for the result, or iterate over it for each outcome as it arrives.
 * Leaving the loop stops it.
 */
export interface Gather<R = unknown>
  extends Promise<GatherResult<R>>, AsyncIterable<GatherOutcome<R>> {}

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
  /**
   * The options by which the mesh decides whether to admit the gather. Present only if the gather
   * has a priority.
   */
  readonly admission?: Pick<GatherOptions, 'priority' | 'approvedBy' | 'members' | 'labels'>;
  /** The caller's selection, by which the fleet finds the members that are away. */
  readonly scope?: Pick<GatherOptions, 'members' | 'labels'>;
  /** The time limit that applies if a person is invited, in milliseconds. */
  readonly personTimeoutMs?: number;
  /**
   * Whether that limit starts with the person's next shift. Default: if the gather has no
   * `timeoutMs`.
   */
  readonly waitsForShift?: boolean;
  /** `Contract.resultHash` of the contract with which the caller validates the answers. */
  readonly resultHash?: string;
  /** Whether the caller compares the answers, and calls `onCompared`. */
  readonly isCompared?: boolean;
  /** Who asked, for the ledger. */
  readonly from?: string;
  /** The end user for whom the fleet's agents answer, as in `ctx.message.user`. */
  readonly user?: string | undefined;
  /** If present, the nodes choose the members, and list only those. */
  readonly choice?: GatherChoice;
}

/** Which members a gather is for. The selectors are those of `MeshTextOptions`. */
export interface GatherChoice {
  readonly members?: readonly string[] | undefined;
  readonly labels?: Readonly<Record<string, string>> | undefined;
  readonly capability?: string | undefined;
  /**
   * Chooses at most this many, among those that may be called. Without it, all are listed, and a
   * refused one fails.
   */
  readonly count?: number;
  /** Chooses the least busy members instead of random ones. */
  readonly isTask?: boolean;
  /**
   * The members that have failed at this task. Only another member that is idempotent may take it.
   */
  readonly failed?: readonly string[];
}

/** A member as one gather sees it. */
export interface GatherTarget {
  readonly name: string;
  readonly node?: string | null | undefined;
  readonly labels?: Readonly<Record<string, string>> | undefined;
  /** Whether the member has declared that it may be called twice with one request. */
  readonly idempotent: boolean;
  /** Set for a person, whom a gather gives more time by default. */
  readonly isPerson?: boolean | undefined;
  /** For a person who is not on call, the time until their next shift. */
  readonly untilShiftMs?: number | undefined;
  /** Set for an agent of the fleet, whose call is a durable message. */
  readonly isAgent?: boolean | undefined;
  /**
   * With a `choice`, the members with the lowest ranks are chosen. Absent if the member's node
   * cannot choose.
   */
  readonly rank?: number | undefined;
  /**
   * With a `choice`, why the member may not be called. `code` is that of the error if no other
   * member may be called either.
   */
  readonly refusal?: { readonly code: string; readonly reason: string } | undefined;
  /**
   * Asks the member. `signal` is aborted once the answer is no longer needed; the promise need not
   * settle then.
   */
  call(signal: AbortSignal): Promise<unknown>;
  /** @internal Called, before the gather ends, if an answer violates the contract's schema. */
  readonly onInvalid?: (() => void) | undefined;
  /**
   * @internal Called before the gather ends: with null if another member gave the same answer, or
   *   with a hash of the answer of its peers if it alone contradicted them.
   */
  readonly onCompared?: ((peersSaid: string | null) => void) | undefined;
}

/** The members that can be called, and the names of the enrolled ones that cannot. */
export type GatherTargets = readonly GatherTarget[] &
  Pick<GatherResult, 'away'> & {
    /** @internal Called before the gather ends, unless its caller stops it. */
    readonly onVerdict?: (reached: boolean) => void;
  };

/**
 * Finds the members that offer the request's contract, without calling them. `signal` is aborted
 * when the gather ends.
 */
export type GatherSource = (
  request: GatherRequest,
  signal: AbortSignal,
) => GatherTargets | Promise<GatherTargets>;
