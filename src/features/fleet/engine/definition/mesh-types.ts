/**
 * The options and results of a mesh's operations, which a handler's context shares with
 * `FleetMesh`. In an action, many members (acting agents) prepare, and then commit together at a
 * target time if a quorum is prepared. A cascade is a series of actions, and a gather collects
 * answers from many agents.
 *
 * - A sector is all the members on one node, such as `sector/node1`.
 * - A cluster is a group of up to 30 members of a sector, such as `cluster/node1/4`. Its lead is
 *   the member with the fewest recent faults.
 * - A "cluster of nodes" is something else: a fleet that runs on several nodes.
 * - A member is enrolled once it has joined with a token. The mesh then knows of it even while it
 *   is not connected, and reports it as `away`.
 */
import type { GatherOptions } from '../../../../platform/gather-types.ts';

/** Selects among the members that handle a contract. Default: all of them. */
export interface MemberSelector {
  /**
   * Only the members with these names. The name of an agent selects all its instances. `act` also
   * accepts the name of a sector (the members on one node) or a cluster (a group within a sector).
   */
  readonly members?: readonly string[];
  /** Only members with all of these labels. A member has its own labels and those of its node. */
  readonly labels?: Readonly<Record<string, string>>;
}

/** The options of `FleetMesh.act`. */
export interface ActOptions extends MemberSelector {
  /**
   * The target time, as a date or in milliseconds since the epoch. The members prepare at once.
   * Default: as soon as they are predicted to be ready.
   */
  readonly at?: Date | number;
  /** The share of the invited members that must be prepared, above 0 and at most 1. Default: 1. */
  readonly quorum?: number;
  /**
   * Aborts if more than this share of the invited members reports a conflict, even with a quorum.
   * From 0 to 1. Default: 1.
   */
  readonly conflictMax?: number;
  /**
   * Waits, even with a quorum, until at most this share of the invited members is in transit (still
   * preparing), and aborts if the time runs out. From 0 to 1. Default: 1.
   */
  readonly transitMax?: number;
  /**
   * How much work the payload causes in `prepare`, from 0 to 10,000. A member's predicted prepare
   * time is multiplied by 1 + weight / 2, until measurements show a smaller effect. Default: the
   * payload's size in KiB, which counts only once measurements show that it matters.
   */
  readonly weight?: number;
  /**
   * Counts every selected enrolled member as invited, so that the action aborts if one is away or
   * quarantined. A member is enrolled once it has joined with a token. Default: false.
   */
  readonly requireAll?: boolean;
  /**
   * Keeps a committed action as the contract's current value. A selected member gets it whenever it
   * joins, also if it had it before, so its `commit` must be idempotent. It is required while the
   * contract has a current value. Default: false.
   */
  readonly keep?: boolean;
  /**
   * A commit is inside the window if it is at most this many milliseconds from the target time.
   * Default: 50.
   */
  readonly windowMs?: number;
  /**
   * The time limit of each member's `commit` and, if `at` is not set, of its `prepare`, in
   * milliseconds. Default: the predicted time plus one minute.
   */
  readonly timeoutMs?: number;
  /**
   * The time that is allowed for stalls between the decision and the target time, in milliseconds.
   * Default: 100.
   */
  readonly marginMs?: number;
  /**
   * In a cluster of nodes, invites only the members on one node, so that no coordination across
   * nodes is needed. That is the current node or, for a remote client, the node that receives the
   * request. Default: false.
   */
  readonly local?: boolean;
  /**
   * From 0 (background) to 3 (critical). An action with a priority obeys the mesh's circuit
   * breakers and degraded modes. A degraded mode restricts actions while many members are
   * unhealthy. Default: the action ignores both.
   */
  readonly priority?: 0 | 1 | 2 | 3;
  /**
   * The person who confirmed the action. A severely degraded mesh requires a confirmation. The name
   * is recorded with the decision, but is not verified.
   */
  readonly approvedBy?: string;
  /**
   * With `exceptions`, the result lists only the members that did not follow the decision in time.
   * Default: `all`.
   */
  readonly outcomes?: 'all' | 'exceptions';
  /** A repeated key returns the result of the first operation, and nothing runs again. */
  readonly idempotencyKey?: string;
  /**
   * Aborts the operation if it has not been decided yet, and rejects the call with the signal's
   * reason.
   */
  readonly signal?: AbortSignal;
}

/** How an operation ended. */
export interface ActResult {
  /** The id of the operation, which its members get as their idempotency key. */
  readonly id: string;
  /** The type of the contract. */
  readonly type: string;
  /** `commit` if a quorum was prepared in time. */
  readonly decision: 'commit' | 'abort';
  /** The reason for the decision. */
  readonly reason: string;
  /**
   * The target time in milliseconds since the epoch. Null if the operation was aborted before it
   * had one.
   */
  readonly at: number | null;
  /**
   * The allowed distance of a commit from the target time, in either direction, in milliseconds.
   */
  readonly windowMs: number;
  /** How many members ended in each way. */
  readonly counts: ActCounts;
  /**
   * The nodes that did not answer the invitation, or did not report their outcomes. The members of
   * a node that did not report count as `unknown`, and are not listed in `members`.
   */
  readonly unreachable: readonly string[];
  /**
   * The selected enrolled members that were not connected, ordered by name. Absent if they were not
   * recorded, as for a `local` action in a cluster of nodes.
   */
  readonly away?: readonly string[];
  /** With `keep`, whether the action became the current value. */
  readonly kept?: boolean;
  /** The outcome of each invited member, ordered by name. */
  readonly members: readonly MemberOutcome[];
}

/** `committed`, `aborted`, `missed`, `failed` and `unknown` add up to `invited`. */
export interface ActCounts {
  /** The members that were asked to prepare. */
  readonly invited: number;
  /** Those whose `prepare` is known to have succeeded. */
  readonly prepared: number;
  /** Those whose `commit` succeeded. */
  readonly committed: number;
  /** The committed members whose `commit` was called within `windowMs` of the target time. */
  readonly insideWindow: number;
  /**
   * The members in `insideWindow` whose clock error is too large to prove that they were inside the
   * window.
   */
  readonly uncertain: number;
  /** Those that were told to abort, were stopped by a halt or a policy, or left. */
  readonly aborted: number;
  /** Those that were not prepared, or did not have the decision, at the target time. */
  readonly missed: number;
  /** Those whose `prepare` or `commit` threw. */
  readonly failed: number;
  /** Those whose report was lost, or whose `commit` did not return. They may have committed. */
  readonly unknown: number;
  /**
   * The members that matched, but were not invited because they are quarantined or behind a circuit
   * breaker.
   */
  readonly quarantined: number;
}

/** What one member did in an operation. */
export interface MemberOutcome {
  /** The member's name. */
  readonly name: string;
  /** Its node. Null in an embedded fleet, and for a requested name that no member has. */
  readonly node: string | null;
  /** As in `ActCounts`. */
  readonly outcome: 'committed' | 'aborted' | 'missed' | 'failed' | 'unknown';
  /** How many milliseconds after the target time its `commit` was called, on its own clock. */
  readonly lateMs?: number;
  /** The largest possible error of `lateMs`. */
  readonly clockBoundMs?: number;
  /** How many milliseconds its `prepare` took, if it succeeded. */
  readonly prepareMs?: number;
  /** The type of the conflict that it reported with `ctx.conflict`. */
  readonly conflict?:
    | 'CONTEXT_DIVERGENCE'
    | 'DATA_CONTRADICTION'
    | 'TEMPORAL_PARADOX'
    | 'CAPABILITY_MISMATCH'
    | 'HASH_MISMATCH';
  /** Why it did not commit. */
  readonly reason?: string;
}

/**
 * The options of a cascade. The options of an action apply to each phase. `quorum` and `windowMs`
 * override the values that the strategy would use.
 */
export interface CascadeOptions extends Omit<ActOptions, 'at' | 'local' | 'outcomes'> {
  /**
   * The order of the phases. Default: `wave`.
   * - `wave`: first one cluster lead of each sector, then the other leads, then all other members.
   *   It stops at a phase that misses its quorum. A cluster's lead is its member with the fewest
   *   recent faults.
   * - `parallel`: all members at once.
   * - `priority-first`: one phase for each impedance class (members that need a similar lead time).
   *   It continues after a missed quorum.
   */
  readonly strategy?: 'wave' | 'parallel' | 'priority-first';
}

/** One action of a cascade. */
export interface CascadePhase {
  /** The group of members that it was for, such as `sectors` or `class D`. */
  readonly name: string;
  /** Whether a quorum of its members committed. */
  readonly reached: boolean;
  /** The outcome of the phase's action, for each of its members. */
  readonly result: ActResult;
}

/** How a cascade ended. */
export interface CascadeResult {
  /** Whether the cascade had members, every phase reached its quorum, and no member was skipped. */
  readonly completed: boolean;
  /** The phases that had members and ran, in order. */
  readonly phases: readonly CascadePhase[];
  /**
   * The names of the selected members that took part in no phase, for example because a wave
   * stopped early.
   */
  readonly skipped: readonly string[];
  /**
   * The selected enrolled members that took part in no phase, because they were not connected.
   * Absent if not recorded.
   */
  readonly away?: readonly string[];
  /**
   * With `keep`, whether the action became the current value. Its last phase does that, if all
   * others reached their quorums.
   */
  readonly kept?: boolean;
  /** Which budget kept the next phase from starting, if any did. */
  readonly overBudget?: string;
}

/** The options of `ctx.gather`. They are stored, so none is a function. */
export interface HandlerGatherOptions extends Omit<GatherOptions, 'agreeOn' | 'signal'> {
  /**
   * The name of a field on which the answers must agree: only answers with the same value in it
   * count towards the same quorum. `.` compares whole answers.
   */
  readonly agreeOn?: string;
}

/** The options of `ctx.delegate`. */
export interface HandlerDelegateOptions extends Pick<GatherOptions, 'priority' | 'approvedBy'> {
  /**
   * Only members that match one of these: the name of a member, agent, cluster or sector, or a
   * class such as `class/A`.
   */
  readonly members?: readonly string[];
  /** Only members with all of these labels. */
  readonly labels?: Readonly<Record<string, string>>;
  /**
   * Only members that have this capability: as the value of their label `capability`, as the name
   * or type of a contract that they offer or act on, or as their name if they are an agent.
   */
  readonly capability?: string;
  /**
   * Makes it a pipeline, as in `mesh.delegate`. The other options apply to each stage. It cannot be
   * in a `ctx.race`.
   */
  readonly stages?: readonly string[];
  /** The time limit in milliseconds. Default: 300,000. */
  readonly timeoutMs?: number;
}

/** A member that threw, was refused or was lost. */
export interface MemberFailure {
  /** The member's name. */
  readonly member: string;
  /** Its node, or null in an embedded fleet. */
  readonly node: string | null;
  /** The error's message. */
  readonly error: string;
}

/** How a delegated task ended. */
export interface MeshDelegateResult {
  /** Names the last attempt in the ledger and for `skein proof`. */
  readonly id: string;
  /**
   * `failed`: the member threw or was lost. `timeout`: its call was aborted at the time limit.
   * `unknown`: it was cancelled, or the process that ran the delegation ended first. In all three
   * cases the member may have done some or all of the work.
   */
  readonly outcome: 'done' | 'failed' | 'timeout' | 'unknown';
  /** The member that had the task last. With `unknown`, the one that had it first. */
  readonly member: string;
  /** Its node, or null in an embedded fleet and for an agent that handles messages. */
  readonly node: string | null;
  /** The whole answer, if the task is `done`. */
  readonly value?: unknown;
  /** Why it is not `done`. */
  readonly error?: string;
  /** The idempotent members that had the task before and failed. */
  readonly failures: readonly MemberFailure[];
  /** The milliseconds that it took. Null with `unknown`. */
  readonly durationMs: number | null;
  /**
   * In a pipeline, the stages that ran. The other fields are those of the last one, except that
   * `durationMs` is their sum.
   */
  readonly stages?: readonly PipelineStage[];
}

/** How one stage of a pipeline ended. */
export interface PipelineStage extends Omit<MeshDelegateResult, 'stages'> {
  /** The stage's entry in `stages`. */
  readonly capability: string;
}
