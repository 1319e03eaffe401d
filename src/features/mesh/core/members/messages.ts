/** What the three tiers send each other. A time is on the sender's clock unless it says otherwise. */
import type { Json } from '../../../../core/kernel/index.ts';
import type {
  ActCounts,
  ActRequest,
  ActResult,
  DecisionRecord,
  MemberResult,
  MemberSelection,
  MemberSpec,
  SectorCounts,
  SurveyAnswer,
  SurveyRequest,
} from './types.ts';

export const TIMEOUT_MS = 60_000;
/** Votes are sent at most this often, except the last. */
export const VOTE_INTERVAL_MS = 10;
/** A longer error message is cut, and says so. */
export const REASON_LENGTH_MAX = 1_000;

/** The unit of transport. Drivers pass it on unread, and may lose, repeat or reorder it. */
export interface Frame {
  /** Chosen by the lower tier for each connection attempt. */
  readonly session: string;
  /** Chosen by the upper tier in its answer; absent until the lower tier has heard it. */
  readonly accepted?: string;
  /** The upper tier does not know this session. */
  readonly reset?: true;
  /** How many messages the sender has received in order. */
  readonly ack?: number;
  readonly seq?: number;
  readonly message?: unknown;
  readonly ping?: number;
  /** The ping's time, when it was received, and when it was answered. */
  readonly pong?: readonly [number, number, number];
}

/** Running totals: a later one replaces an earlier one. */
export interface Votes {
  readonly type: 'votes';
  readonly run: string;
  readonly prepared: number;
  /** Members that will not commit. */
  readonly declined: number;
}

export interface HostResult extends Omit<MemberResult, 'node'> {
  /** Its code threw, or did not return in time. */
  readonly fault?: 'threw' | 'hung';
}

export type HostToSector =
  | { readonly type: 'join'; readonly members: readonly MemberSpec[] }
  | { readonly type: 'leave'; readonly members: readonly string[] }
  | Votes
  | { readonly type: 'report'; readonly run: string; readonly members: readonly HostResult[]; readonly decisionLateMs: number };

export interface Prepare {
  readonly type: 'prepare';
  readonly run: string;
  readonly id: string;
  readonly action: string;
  readonly payload: Json;
  readonly members: readonly string[];
  /** For each member, how long before `readyBy` it starts; null to start at once. */
  readonly leadsMs: readonly (number | null)[];
  readonly readyBy: number;
  /** T, if the caller chose it. */
  readonly at: number | null;
  /** Without a decision by then, the members abort. */
  readonly expiresAt: number;
  readonly commitTimeoutMs: number;
}

export type SectorToHost =
  | { readonly type: 'joined'; readonly members: readonly string[]; readonly taken: readonly string[] }
  | Prepare
  | ({ readonly type: 'decide'; readonly run: string; readonly boundMs: number } & DecisionRecord);

export interface Offer {
  readonly type: 'offer';
  readonly run: string;
  readonly invited: number;
  readonly quarantined: number;
  /** The requested names that it has, if the selection is by name. */
  readonly found: readonly string[];
  /** Whether the prepare time of some member is not known. */
  readonly isCold: boolean;
  /** From the plan's arrival at the coordinator until the last predicted vote is there. */
  readonly leadMs: number;
  /** What a decision needs from the coordinator to its slowest host. */
  readonly downMs: number;
  readonly health?: SectorCounts;
}

/** A coordinator's answer to a root that takes over an undecided operation. */
export interface Resumed {
  readonly type: 'resumed';
  readonly run: string;
  /** Null if the sector cannot continue. `shiftMs` is the first root's clock minus this root's. */
  readonly state: { readonly offer: Offer; readonly hasPlan: boolean; readonly shiftMs: number } | null;
}

/** `at` is on the clock of the root that began the operation, which is the sender's if `isOwn`. */
export interface Decide extends DecisionRecord {
  readonly type: 'decide';
  readonly run: string;
  readonly isOwn: boolean;
  /** That clock minus the sender's, if the sender has taken over the vote. */
  readonly shiftMs?: number | undefined;
  /** Asks for a report that only counts the members that followed the decision within this window. */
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
  /** Sent by a later root. The times are still on the first root's clock. */
  readonly isResumed?: boolean;
  readonly at: number | null;
  readonly expiresAt: number;
  readonly commitTimeoutMs: number;
}

export type MeshFailure = 'timeout' | 'conflict' | 'storage';

/** `query` numbers a question on its link. A long list is sent in several messages, before the one that ends it. */
export type SectorToRoot =
  | { readonly type: 'act'; readonly request: ActRequest }
  | { readonly type: 'cancel'; readonly id: string; readonly reason?: string }
  | SurveyRequest
  | (SurveyAnswer & { readonly isLast: boolean })
  | { readonly type: 'unfinished'; readonly id: string; readonly run: string }
  | Offer
  | Resumed
  | { readonly type: 'census'; readonly members: number; readonly known: SectorSizes }
  | { readonly type: 'summary'; readonly run: string; readonly counts: OutcomeCounts }
  | Votes
  | { readonly type: 'report'; readonly run: string; readonly members: readonly MemberResult[]; readonly decisionLateMs: number }
  | { readonly type: 'forgotten'; readonly run: string };

export type RootToSector =
  | {
      readonly type: 'invite';
      readonly run: string;
      readonly id: string;
      readonly selection: MemberSelection & { readonly action: string };
      readonly obeysBreakers?: boolean;
    }
  | Plan
  | Decide
  | { readonly type: 'resume'; readonly run: string }
  | { readonly type: 'sizes'; readonly sizes: SectorSizes }
  | { readonly type: 'release'; readonly run: string }
  | { readonly type: 'outcomes'; readonly id: string; readonly members: readonly MemberResult[] }
  | { readonly type: 'result'; readonly result: Omit<ActResult, 'members'> }
  | { readonly type: 'failed'; readonly id: string; readonly failure: MeshFailure; readonly message: string }
  | SurveyRequest
  | (SurveyAnswer & { readonly isLast: boolean });
