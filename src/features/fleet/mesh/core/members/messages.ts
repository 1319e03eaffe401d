/**
 * The messages between the three tiers of a fleet's mesh: member hosts, node coordinators
 * ("sectors") and the root. They carry two-phase operations, in which members prepare and then
 * commit at a target time T. `run` identifies one attempt at an operation. The usual order is:
 *
 *   invite ▶ offer ▶ plan ▶ prepare ▶ votes ▶ decide ▶ report ▶ release (the sector may forget the run)
 *
 * If the root fails, a new root takes the operation over. The "first root" is the root that began
 * the operation. Times are on the sender's clock unless noted.
 */
import type { Json } from '../../../../../core/kernel/index.ts';
import type { Load } from './payload-weight.ts';
import type {
  ActCounts,
  ActRequest,
  ActResult,
  DecisionRecord,
  MemberResult,
  MemberScope,
  MemberSelection,
  MemberSpec,
  RemotePath,
  SectorCounts,
  SurveyAnswer,
  SurveyRequest,
} from './types.ts';

export const TIMEOUT_MS = 60_000;
/**
 * The minimum interval between `Votes` messages. The message with the final totals is sent at once.
 */
export const VOTE_INTERVAL_MS = 10;
/** A longer error message is truncated, with a note of its full length. */
export const REASON_LENGTH_MAX = 1_000;

/**
 * The unit of transport. The transport does not inspect it, and may lose, duplicate or reorder it.
 */
export interface Frame {
  /** Chosen by the lower tier for each connection attempt. */
  readonly session: string;
  /** Chosen by the upper tier in its reply. Absent until the lower tier has received it. */
  readonly accepted?: string;
  /** Set if the upper tier does not know these ids. The lower tier must then reconnect. */
  readonly reset?: true;
  /**
   * How many messages the sender has received in order. `seq` numbers this frame's `message`, and
   * `ping` is a ping's send time.
   */
  readonly ack?: number;
  readonly seq?: number;
  readonly message?: unknown;
  readonly ping?: number;
  /** The ping's time, when it was received, and when it was answered. */
  readonly pong?: readonly [number, number, number];
}

/** Running vote totals. A later message replaces an earlier one. */
export interface Votes {
  readonly type: 'votes';
  readonly run: string;
  readonly prepared: number;
  /** Members that will not commit. */
  readonly declined: number;
  /** The declined members that reported a conflict. Without it, they all count as conflicts. */
  readonly conflicts?: number;
  /**
   * From a sector: how many of the prepared members are remote, by the time that a decision takes
   * to reach them.
   */
  readonly remote?: RemoteDelays;
  /**
   * From a sector: the time that it needs to send a decision to all its hosts, on top of their
   * delays.
   */
  readonly fanOutMs?: number;
  /**
   * Sent after the decision if there are remote members: how many members have committed so far.
   */
  readonly committed?: number;
}

export type RemoteDelays = readonly (readonly [delayMs: number, members: number])[];

/**
 * The quorum has committed, so the operation waits only briefly for the remaining remote members.
 */
export interface Conclude {
  readonly type: 'conclude';
  readonly run: string;
}

export interface HostResult extends Omit<MemberResult, 'node'> {
  /** Set if the member's code threw or did not return in time. */
  readonly fault?: 'threw' | 'hung';
}

export type HostToSector =
  | { readonly type: 'join'; readonly members: readonly MemberSpec[] }
  | { readonly type: 'leave'; readonly members: readonly string[] }
  | Votes
  // `decisionLateMs` is how long after T the decision arrived, or 0 if it was in time.
  | {
      readonly type: 'report';
      readonly run: string;
      readonly members: readonly HostResult[];
      readonly decisionLateMs: number;
    };

export interface Prepare {
  readonly type: 'prepare';
  readonly run: string;
  readonly id: string;
  readonly action: string;
  readonly payload: Json;
  readonly members: readonly string[];
  /** For each member, how long before `readyBy` it starts preparing; null to start at once. */
  readonly leadsMs: readonly (number | null)[];
  readonly readyBy: number;
  /** T, if the caller chose it. */
  readonly at: number | null;
  /** Without a decision by then, the members abort. */
  readonly expiresAt: number;
  readonly commitTimeoutMs: number;
  /** Set if the members are remote. */
  readonly remote?: RemotePath | undefined;
}

/**
 * Messages from a coordinator to a member host. `taken` lists the names that other members already
 * have, and `boundMs` is the error bound of T.
 */
export type SectorToHost =
  | {
      readonly type: 'joined';
      readonly members: readonly string[];
      readonly taken: readonly string[];
    }
  | Prepare
  | Conclude
  | ({ readonly type: 'decide'; readonly run: string; readonly boundMs: number } & DecisionRecord);

/**
 * A sector's reply to an invitation: how many of its members take part, and how much time they
 * need.
 */
export interface Offer {
  readonly type: 'offer';
  readonly run: string;
  readonly invited: number;
  readonly quarantined: number;
  /** If the selection is by name, the requested names that this sector has. */
  readonly found: readonly string[];
  /** Whether the prepare time of some member is not known. */
  readonly isCold: boolean;
  /**
   * The time from the plan's arrival at the coordinator until the last vote is predicted to reach
   * it.
   */
  readonly leadMs: number;
  /** The time that a decision takes from the coordinator to its slowest host. */
  readonly downMs: number;
  /**
   * The same for its slowest remote member, if it has any. The three fields above leave remote
   * members out.
   */
  readonly remoteMs?: number;
  readonly health?: SectorCounts;
  /** The `required` members that a quarantine or a breaker keeps out. */
  readonly excluded?: readonly string[];
  /** Why the sector could not deliver a decision to commit. */
  readonly refusal?: string;
}

/** A coordinator's answer to a root that takes over an undecided operation. */
export interface Resumed {
  readonly type: 'resumed';
  readonly run: string;
  /**
   * Null if the sector cannot continue. `hasPlan` tells whether it has received the `Plan`.
   * `shiftMs` is the first root's clock minus the new root's.
   */
  readonly state: {
    readonly offer: Offer;
    readonly hasPlan: boolean;
    readonly shiftMs: number;
  } | null;
}

/**
 * The root's decision. `at` is on the first root's clock, and `isOwn` is true if the sender is the
 * first root.
 */
export interface Decide extends DecisionRecord {
  readonly type: 'decide';
  readonly run: string;
  readonly isOwn: boolean;
  /** The first root's clock minus the sender's, if the sender has taken over the vote. */
  readonly shiftMs?: number | undefined;
  /**
   * Shortens the report. If set, members with the expected outcome are only counted, in a `summary`
   * message, instead of being listed. The expected outcome is to abort as told, or to commit within
   * this many milliseconds of T.
   */
  readonly summaryWindowMs?: number | undefined;
}

export type OutcomeCounts = Omit<ActCounts, 'quarantined'>;
export type SectorSizes = readonly (readonly [node: string, members: number])[];

export interface Plan {
  readonly type: 'plan';
  readonly run: string;
  readonly payload: Json;
  /** When the votes should be at the root. */
  readonly votesBy: number;
  /** True if a root that took over sent the plan. The times are still on the first root's clock. */
  readonly isResumed?: boolean;
  readonly at: number | null;
  readonly expiresAt: number;
  readonly commitTimeoutMs: number;
}

export type MeshFailure = 'timeout' | 'conflict' | 'storage';

/**
 * Messages from a coordinator to the root.
 * - `survey` is a member query, and `members` its answer. `query` identifies both on their link. A
 *   long answer is split over several messages, the last of which has `isLast`.
 * - `census` reports the sector's size. `known` passes on the sizes of all sectors from an earlier
 *   root.
 * - `unfinished` names a run that the sector still holds after a reconnect.
 * - `forgotten` names a run that the sector does not know.
 */
export type SectorToRoot =
  | { readonly type: 'act'; readonly request: ActRequest }
  | { readonly type: 'cancel'; readonly id: string; readonly reason?: string }
  | SurveyRequest
  | (SurveyAnswer & { readonly isLast: boolean })
  | { readonly type: 'unfinished'; readonly id: string; readonly run: string }
  | Offer
  | PresenceChange
  | Resumed
  | { readonly type: 'census'; readonly members: number; readonly known: SectorSizes }
  | { readonly type: 'summary'; readonly run: string; readonly counts: OutcomeCounts }
  | Votes
  | {
      readonly type: 'report';
      readonly run: string;
      readonly members: readonly MemberResult[];
      readonly decisionLateMs: number;
    }
  | { readonly type: 'forgotten'; readonly run: string };

/**
 * Messages from the root to a coordinator. `sizes` has the size of every sector, to pass on to a
 * later root. `outcomes` messages carry the members' results in pieces, before the `result`.
 */
export type RootToSector =
  | {
      readonly type: 'invite';
      readonly run: string;
      readonly id: string;
      readonly selection: MemberSelection & { readonly action: string };
      readonly obeysBreakers?: boolean;
      readonly load?: Load;
      /** Asks for the `PresenceChange` messages ahead of the offer. */
      readonly wantsPresence?: boolean;
      readonly required?: MemberScope;
      readonly isDelivery?: boolean;
      readonly isResolution?: boolean;
    }
  | Plan
  | Decide
  | Conclude
  | { readonly type: 'resume'; readonly run: string }
  | { readonly type: 'sizes'; readonly sizes: SectorSizes }
  | { readonly type: 'release'; readonly run: string }
  | { readonly type: 'outcomes'; readonly id: string; readonly members: readonly MemberResult[] }
  // `isNew` is set for one caller of an operation that has just ended, and not for those who repeat
  // its key.
  | {
      readonly type: 'result';
      readonly result: Omit<ActResult, 'members'>;
      readonly isNew?: boolean;
    }
  | {
      readonly type: 'failed';
      readonly id: string;
      readonly failure: MeshFailure;
      readonly message: string;
    }
  | SurveyRequest
  | (SurveyAnswer & { readonly isLast: boolean });

/** Part of the difference between two snapshots of a sector's connected members. */
export interface PresenceChange {
  readonly type: 'present' | 'departed';
  readonly members: readonly string[];
}
