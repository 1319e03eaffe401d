/**
 * The JSON data that callers of a fleet's mesh see: members, requests, results and stored records.
 *
 * In an operation, the selected members first run `prepare`. If a quorum succeeds, all run `commit`
 * at one target time, T. The members of one node form a "sector", which is divided into clusters
 * that each have a circuit breaker. The "root" is the node that runs the operation.
 */
import type { Json } from '../../../../../core/kernel/index.ts';
import type { BreakerState } from '../../../../../core/structures/index.ts';
import type { ImpedanceClass } from '../classes.ts';
import type { ClockEstimate } from '../clock-bound.ts';
import type { ConflictType } from '../conflicts.ts';
import type { Mode } from '../modes.ts';

/** What a member declares when it joins. */
export interface MemberSpec {
  /** Unique on its node. */
  readonly name: string;
  /** The names of the contracts that it acts on. */
  readonly actions: readonly string[];
  readonly labels?: Readonly<Record<string, string>>;
  /** Members that name the same pool share clusters, although they have different hosts. */
  readonly pool?: string;
}

/** Selects members. A member must match every field that is given. */
export interface MemberSelection {
  /** The name of a contract that the member acts on. */
  readonly action?: string;
  /** Names of members, clusters or sectors. */
  readonly members?: readonly string[];
  /** Labels that the member must have, with these values. */
  readonly labels?: Readonly<Record<string, string>>;
  /** Names of members or sectors to leave out. */
  readonly except?: readonly string[];
}

/** The members that a caller has chosen. In a cascade, each phase selects a part of them. */
export type MemberScope = Pick<MemberSelection, 'members' | 'labels'>;

/**
 * Selects enrolled members by what they last declared. `contract` may be among their actions or
 * their offers.
 */
export interface EnrolledSelection extends MemberScope {
  readonly action?: string;
  readonly offer?: string;
  readonly contract?: string;
  readonly capability?: string;
}

/** An action that was started with `keep`, and that a member gets when it joins. */
export interface CurrentValueInfo {
  /** The id of the action. */
  readonly id: string;
  /** The type of its contract. */
  readonly type: string;
  /** Its target time, in milliseconds since the epoch. */
  readonly since: number;
  /** The names that it is limited to. */
  readonly members?: readonly string[];
  /** The labels that it is limited to. */
  readonly labels?: Readonly<Record<string, string>>;
}

/** A member of the mesh, with its measured latencies. */
export interface MemberInfo {
  /** Unique on its node. */
  readonly name: string;
  /** The node through which it joined. */
  readonly node: string;
  /** The names of the contracts that it acts on. */
  readonly actions: readonly string[];
  /** The labels that it declared. */
  readonly labels: Readonly<Record<string, string>>;
  /** A quarantined member is not invited until it is healed. */
  readonly state: 'active' | 'quarantined';
  /** Why it is quarantined. */
  readonly reason?: string;
  /** The conflict for which it is quarantined. */
  readonly conflict?: MemberConflict;
  /** The name of its cluster. */
  readonly cluster: string;
  /** Whether it leads its cluster. */
  readonly role: 'lead' | 'member';
  /** The stricter of its cluster's breaker and its sector's. */
  readonly breaker: BreakerState;
  /** The one-way delay from the root. */
  readonly delayMs: number;
  /** The measured duration of its slowest `prepare`; null before its first operation. */
  readonly prepareMs: number | null;
  /** Its total latency: `delayMs` plus `prepareMs`. */
  readonly impedanceMs: number;
  /** The class that its impedance falls in, from A (fastest) to F. */
  readonly class: ImpedanceClass;
  /** Its clock minus the root's. */
  readonly clockOffsetMs: number;
  /** The most by which `clockOffsetMs` can be wrong. */
  readonly clockBoundMs: number;
  /** For a remote member, the usual round trip to its node. */
  readonly roundTripMs?: number;
  /** When its probation ends, on its node's wall clock. It may have passed. */
  readonly probationUntil?: number;
  /**
   * In a `grouped` survey: further members that differ from this one only in their name and what
   * follows from `prepareMs`.
   */
  readonly peers?: readonly (readonly [name: string, prepareMs: number | null])[];
}

/** The health of one cluster. Impedances are those of all its members, in milliseconds. */
export interface ClusterSummary {
  /** Such as `cluster/node1/4`. */
  readonly name: string;
  /** Its connected members. */
  readonly members: number;
  /** Members that are neither quarantined nor behind an open breaker. */
  readonly active: number;
  /** The median impedance. */
  readonly medianImpedanceMs: number;
  /** The 95th percentile of the impedances. */
  readonly p95ImpedanceMs: number;
  /** The member with the highest impedance. */
  readonly slowest: string;
  /** Its lead; null if every member is quarantined. */
  readonly lead: string | null;
  /** The stricter of its own breaker and its sector's. */
  readonly breaker: 'closed' | 'open' | 'half-open';
}

/**
 * A member's report that an action contradicts its own state, or the finding that its answers
 * contradict its peers'.
 */
export interface MemberConflict {
  /** The member's name. */
  readonly member: string;
  /** The name of its sector. */
  readonly sector: string;
  /** The kind of conflict. */
  readonly type: ConflictType;
  /** The member's description of it. */
  readonly detail: string;
  /** The id of the operation in which the conflict was reported. */
  readonly operation: string;
  /** When it was reported, in milliseconds since the epoch on its node's clock. */
  readonly at: number;
  /** From 1 (low) to 4 (critical), by its type. */
  readonly priority: number;
  /** The type of the operation's contract. */
  readonly action?: string;
  /**
   * Set if the member may not resolve it: an `operator` has also quarantined the member, or it has
   * contradicted its `peers`.
   */
  readonly heldBy?: 'operator' | 'peers';
  /** When it was escalated, in milliseconds since the epoch. */
  readonly escalatedAt?: number;
}

/** The health of the members of one node. */
export interface SectorHealthReport {
  /** `sector/<node>`, or `sector/local` in an embedded fleet. */
  readonly name: string;
  /** Whether the node answered. If not, `members` is its last known size. */
  readonly reachable: boolean;
  /** Its members, including the lost ones. */
  readonly members: number;
  /** Members that are connected, not quarantined, and not behind an open breaker. */
  readonly active: number;
  /** Members that are quarantined. */
  readonly quarantined: number;
  /** Members that vanished without leaving in the last ten minutes. */
  readonly lost: number;
  /** The number of its clusters. */
  readonly clusters: number;
  /** The state of the sector's own breaker. */
  readonly breaker: 'closed' | 'open' | 'half-open';
  /** The clusters whose breaker is open or half-open. */
  readonly trippedClusters: readonly string[];
  /** The health of each cluster. Absent if the node is unreachable. */
  readonly clusterSummaries?: readonly ClusterSummary[];
  /**
   * The quarantined members that are not connected. Their quarantine still applies if they join
   * again, unless they are healed first.
   */
  readonly absent?: readonly string[];
  /**
   * The members that a second client has tried to join as in the last minute, while the first was
   * alive.
   */
  readonly duplicates?: readonly string[];
  /**
   * Why its quarantines and breakers are not stored yet. They are in force, and the write is
   * retried.
   */
  readonly storeError?: string;
}

export interface Quarantine {
  readonly reason: string;
  readonly conflict?: MemberConflict;
}

/**
 * What a sector keeps across restarts. Cluster names change with a restart, so a cluster whose
 * breaker is open is stored as the names of its members.
 */
export interface SectorRecord {
  readonly quarantines: readonly (readonly [member: string, quarantine: Quarantine])[];
  readonly breakers: readonly (readonly [memberOrSector: string, openUntil: number])[];
}

export type SectorCounts = Pick<SectorHealthReport, 'members' | 'active' | 'breaker'>;

/**
 * The health of a fleet's mesh. Its members are the fleet's agents that take part in actions, and
 * any others that have joined.
 */
export interface MeshHealth {
  /**
   * The level of degradation, which follows from the share of active members. It restricts the
   * actions that have a `priority`.
   */
  readonly mode: Mode;
  /** The members of all sectors. */
  readonly members: number;
  /** The active members of all sectors. */
  readonly active: number;
  /** Open while more than a tenth of the sectors, and at least two, have an open breaker. */
  readonly breaker: 'closed' | 'open';
  /** Ordered by name. */
  readonly sectors: readonly SectorHealthReport[];
  /** The conflicts that have not been healed, the most urgent first. */
  readonly conflicts: readonly MemberConflict[];
  /** The enrolled members that are not connected, ordered by name. */
  readonly away?: readonly string[];
  /** The current values, without their payloads. */
  readonly current?: readonly CurrentValueInfo[];
}

/**
 * A query that lists the selected members. With `heal` or `quarantine`, it ends or starts their
 * quarantine, and lists those that changed. `query` is a number that the answer repeats.
 */
export interface SurveyRequest {
  readonly type: 'survey';
  readonly query: number;
  readonly selection: MemberSelection;
  readonly heal: boolean;
  readonly quarantine?: boolean;
  /** Adds the sectors' health, and lists only the members with a conflict. */
  readonly health?: boolean;
  /** With `health`, also adds `clusterSummaries`. */
  readonly summaries?: boolean;
  /** Allows the answer to list similar members as `peers`. */
  readonly grouped?: boolean;
  /**
   * The node that the selected remote members are joining. Every other node lists those that it
   * has, and disconnects them.
   */
  readonly claimedBy?: string;
  /** Whether the claim may be refused. */
  readonly isRefusable?: boolean;
  /** Lists only the active leads, and two other active members of each sector. */
  readonly outline?: boolean;
  /** Asks the root which of these enrolled members are not connected. */
  readonly away?: EnrolledSelection;
}

/**
 * The network path from a node to remote members. Their host runs on the node, so the host's own
 * link does not show it. `offsetMs` is their wall clock minus the node's, and `boundMs` is the
 * error of their estimate of the node's clock.
 */
export interface RemotePath extends ClockEstimate {
  /** The usual one-way delay. */
  readonly delayMs: number;
  /** A one-way delay that is seldom exceeded. */
  readonly slowDelayMs: number;
  /**
   * Set for a function member, whose path the node times itself. Otherwise the delays are the
   * client's claim.
   */
  readonly isFunction?: true;
}

export interface SurveyAnswer {
  readonly type: 'members';
  readonly query: number;
  readonly members: readonly MemberInfo[];
  /** Sector health. After a `heal`, `absent` lists only the members that were healed. */
  readonly sectors?: readonly SectorHealthReport[] | undefined;
  readonly away?: readonly string[] | undefined;
}

/** A request for an operation. The caller has validated it. */
export interface ActRequest extends MemberSelection {
  /** The idempotency key, or a fresh unique id. */
  readonly id: string;
  readonly action: string;
  readonly payload: Json;
  /** T, on the root's clock. Without it, T is chosen when the members have prepared. */
  readonly at?: number;
  /** The share of invited members that must have prepared, from 0 to 1. Default 0.95. */
  readonly quorum?: number;
  /**
   * The largest shares of invited members that may be in conflict, and that may not have voted at
   * the decision. Default 1.
   */
  readonly conflictMax?: number;
  readonly transitMax?: number;
  /**
   * The weight of the payload, as the caller states it. Without it, the payload's size in whole KiB
   * stands for it.
   */
  readonly weight?: number;
  readonly sizeKiB?: number;
  /** How far from T a commit counts as inside the window, in milliseconds. Default 50. */
  readonly windowMs?: number;
  /**
   * The time limit in milliseconds for `commit`. If `at` is not given, it also limits preparing.
   * Default: 60,000 for `commit`, and 60,000 plus twice the predicted time for preparing.
   */
  readonly timeoutMs?: number;
  /** Time allowed for stalls, on top of the measured delays. Default 100. */
  readonly marginMs?: number;
  /** From 0 to 3. Breakers and degraded modes apply only if it is given. */
  readonly priority?: number;
  readonly approvedBy?: string;
  /** With `exceptions`, members that followed the decision in time are only counted, not listed. */
  readonly outcomes?: 'all' | 'exceptions';
  /** If present, the result names the enrolled members in it that are away. */
  readonly scope?: MemberScope;
  /** Counts every enrolled member of `scope` as invited. */
  readonly requireAll?: boolean;
  /**
   * Whether the action is proposed as the current value. False in the earlier phases of a cascade
   * that is to be kept.
   */
  readonly keep?: boolean;
  /**
   * Whether it delivers a current value. Newer actions wait for it, and a failure does not count
   * against the member.
   */
  readonly isDelivery?: boolean;
  /**
   * Whether it is a delivery that asks members to resolve their conflicts. It invites them although
   * they are quarantined.
   */
  readonly isResolution?: boolean;
  /**
   * Whether it is a phase of a cascade. Its decision is then given no more time to travel than its
   * vote took.
   */
  readonly isPhase?: boolean;
  /** Waits for every member until the time limit, even if the quorum does not need it. */
  readonly waitsForAll?: boolean;
}

/**
 * How an operation ended for a member.
 * - `committed`: `commit` returned.
 * - `aborted`: the decision was to abort, or the member was refused or left.
 * - `missed`: it was not prepared at T, or did not have the decision by then.
 * - `failed`: `prepare` or `commit` threw.
 * - `unknown`: it may or may not have committed.
 */
export type MemberOutcome = 'committed' | 'aborted' | 'missed' | 'failed' | 'unknown';

/** What one member did in an operation. */
export interface MemberResult {
  /** The member's name. */
  readonly name: string;
  /** Its node; null for a requested name that no active member has. */
  readonly node: string | null;
  /** How the operation ended for it. */
  readonly outcome: MemberOutcome;
  /** Why it did not commit. */
  readonly reason?: string;
  /** The kind of conflict that it reported. */
  readonly conflict?: ConflictType;
  /** How long `prepare` took, if it succeeded. */
  readonly prepareMs?: number;
  /** How long after T `commit` was called, on the member's corrected clock. */
  readonly lateMs?: number;
  /** The most by which `lateMs` can be wrong. */
  readonly clockBoundMs?: number;
}

/** `invited` is the sum of `committed`, `aborted`, `missed`, `failed` and `unknown`. */
export interface ActCounts {
  /** Members that were selected. */
  readonly invited: number;
  /** Members whose `prepare` is known to have succeeded. */
  readonly prepared: number;
  /** Members whose `commit` returned. */
  readonly committed: number;
  /** Committed members whose measured time is within `windowMs` of T. */
  readonly inWindow: number;
  /**
   * The members of `inWindow` whose clock error bound is too wide to prove that they were in the
   * window.
   */
  readonly uncertain: number;
  /** Members that were told to abort, were refused by a halt or a policy, or left. */
  readonly aborted: number;
  /** Members that were not prepared or lacked the decision at T. */
  readonly missed: number;
  /** Members whose `prepare` or `commit` threw. */
  readonly failed: number;
  /** Members whose report was lost, or whose `commit` did not return. */
  readonly unknown: number;
  /** Members that matched but were not invited because they are quarantined. */
  readonly quarantined: number;
}

/** How an operation ended. */
export interface ActResult {
  /** The idempotency key, or a generated id. */
  readonly id: string;
  /** The name of the contract. */
  readonly action: string;
  /** The stored decision. */
  readonly decision: 'commit' | 'abort';
  /** The reason for the decision. */
  readonly reason: string;
  /**
   * T in milliseconds since the epoch, on the root's clock; null if the operation was aborted
   * before it had one.
   */
  readonly at: number | null;
  /** How far from T a commit counts as inside the window. */
  readonly windowMs: number;
  /** Exact counts. */
  readonly counts: ActCounts;
  /**
   * Nodes that did not answer the invitation or did not report. Members whose node did not report
   * count as `unknown` and are not listed.
   */
  readonly unreachable: readonly string[];
  /** The enrolled members that were not connected. */
  readonly away?: readonly string[];
  /** With `keep`, whether the action has become the current value. */
  readonly kept?: boolean;
  /** Each member's outcome. */
  readonly members: readonly MemberResult[];
}

/**
 * The record that opens an operation: who was invited, and under which options. It is stored before
 * any member prepares.
 */
export interface BeginRecord {
  /** Identifies the one attempt that may run under this operation's id. */
  readonly run: string;
  readonly action: string;
  /**
   * A hash of the action and the payload, to detect an idempotency key that is reused for something
   * else.
   */
  readonly digest: string;
  readonly at: number | null;
  readonly windowMs: number;
  readonly sectors: readonly { readonly node: string; readonly invited: number }[];
  /** Requested names that no active member has. */
  readonly absent: readonly string[];
  readonly away?: readonly string[];
  readonly keep?: boolean;
  readonly quarantined: number;
  readonly unreachable: readonly string[];
  readonly outcomes?: 'all' | 'exceptions';
  /**
   * The options that a new root needs to finish the vote if the first root fails. Without them, the
   * new root aborts the operation.
   */
  readonly terms?: Pick<
    ActRequest,
    | 'at'
    | 'quorum'
    | 'conflictMax'
    | 'transitMax'
    | 'timeoutMs'
    | 'marginMs'
    | 'approvedBy'
    | 'waitsForAll'
  > & {
    readonly askedAt: number;
  };
}

/** The root's decision. It is stored before it is sent to any member. */
export interface DecisionRecord {
  readonly decision: 'commit' | 'abort';
  /** T, on the clock of the root that began the operation. */
  readonly at: number | null;
  readonly reason: string;
  /** Whether the root gave up waiting for members that were still preparing. */
  readonly timedOut: boolean;
}

/** What is stored under an operation's id. Each part is written at most once and never changes. */
export interface OperationRecords {
  readonly begin?: BeginRecord;
  readonly decision?: DecisionRecord;
  readonly result?: ActResult;
}
