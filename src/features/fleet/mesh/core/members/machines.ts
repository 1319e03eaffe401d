/**
 * The options, inputs and effects of the three state machines of a fleet's mesh: `MemberHost` (the
 * members of one process), `Coordinator` (one node, whose members form a "sector") and `Root` (the
 * whole mesh). Together they run two-phase operations in which members prepare and then commit at a
 * target time T. An operation has an `id`, and `run` identifies one attempt at it.
 *
 * The machines do no I/O; a driver connects them to timers, transports and storage. They exchange
 * `Frame`s, which the driver carries without inspecting them.
 */
import type { Json } from '../../../../../core/kernel/index.ts';
import type { ConflictType } from '../conflicts.ts';
import type { Frame, MeshFailure } from './messages.ts';
import type { Member } from './roster.ts';
import type {
  ActRequest,
  ActResult,
  EnrolledSelection,
  MemberConflict,
  MemberSpec,
  OperationRecords,
  Quarantine,
  RemotePath,
  SectorRecord,
  SurveyAnswer,
  SurveyRequest,
} from './types.ts';

/**
 * A driver passes inputs to `handle`, calls `poll` soon afterwards (once for many inputs), performs
 * the effects in order, and sets one timer for `wakeAt()`, at which it polls again. `now` is in
 * milliseconds since the epoch and never goes back.
 */
export interface Machine<Input, Effect> {
  handle(input: Input, now: number): void;
  poll(now: number): Effect[];
  /** Valid after `poll`; Infinity if nothing is scheduled. Polling early is harmless. */
  wakeAt(): number;
}

export interface MachineOptions {
  /** Unique for every machine that is ever created, such as a random id. */
  readonly incarnation: string;
  /** How long a link may be silent before it counts as lost. Default 10,000. */
  readonly linkTimeoutMs?: number;
  /**
   * Whether its link to the tier above is direct; see `Link`. That tier must be told so with each
   * frame.
   */
  readonly isDirect?: boolean;
}

/**
 * Asks the driver to store an operation's records (its begin, decision or result). A record that is
 * already stored is never replaced. The driver then replies with all of the operation's records. If
 * `records` is empty, it only reads.
 */
export interface StoreEffect {
  readonly type: 'store';
  readonly id: string;
  readonly records: OperationRecords;
}

/** The driver's reply, exactly one for each `StoreEffect`. The machine retries after a failure. */
export type StoreInput =
  | { readonly type: 'stored'; readonly id: string; readonly records: OperationRecords }
  | { readonly type: 'store-failed'; readonly id: string; readonly message: string };

export interface HostOptions extends MachineOptions {
  /**
   * How long before T the `commit` effect is emitted, for members that wait for T themselves.
   * Default 0.
   */
  readonly commitLeadMs?: number;
}

export type HostInput =
  | { readonly type: 'frame'; readonly frame: Frame }
  /**
   * The connection to the coordinator broke. The host registers its members again on the next
   * connection.
   */
  | { readonly type: 'closed' }
  | { readonly type: 'join'; readonly member: MemberSpec }
  | { readonly type: 'leave'; readonly name: string }
  | { readonly type: 'prepared'; readonly run: string; readonly name: string }
  /** `calledAt`: the clock, read just before the member's `commit` was called. */
  | {
      readonly type: 'committed';
      readonly run: string;
      readonly name: string;
      readonly calledAt: number;
    }
  /** `prepare` threw, or `commit` did, in which case `calledAt` is given. */
  | {
      readonly type: 'threw';
      readonly run: string;
      readonly name: string;
      readonly reason: string;
      readonly calledAt?: number;
      readonly conflict?: ConflictType | undefined;
    }
  /**
   * The call to `prepare` or `commit` was not made, through no fault of the member. If `missed` is
   * true, T had already passed. Otherwise a halt, policy or budget prevented it.
   */
  | {
      readonly type: 'refused';
      readonly run: string;
      readonly name: string;
      readonly reason: string;
      readonly missed?: boolean;
    }
  /** `abort` returned or threw. */
  | { readonly type: 'aborted'; readonly run: string; readonly name: string };

/** The same object in every effect of one operation. */
export interface HostOperation {
  readonly run: string;
  readonly id: string;
  readonly action: string;
  readonly payload: Json;
}

export type HostEffect =
  | { readonly type: 'send'; readonly frame: Frame }
  /** The coordinator has registered these members. Repeated after a reconnection. */
  | { readonly type: 'joined'; readonly names: readonly string[] }
  /** Another member of the node has each of these names, so they did not join. */
  | { readonly type: 'name-taken'; readonly names: readonly string[] }
  /**
   * Call `prepare` for each named member, and answer with `prepared`, `threw` or `refused`. `at` is
   * T on the local clock, or null if T is not known yet.
   */
  | {
      readonly type: 'prepare';
      readonly operation: HostOperation;
      readonly names: readonly string[];
      readonly at: number | null;
    }
  /**
   * A hint that lets the driver get ready, and needs no answer: a `commit` effect with the same
   * `names` array will probably follow at T. It is not emitted if `commitLeadMs` is set.
   */
  | {
      readonly type: 'stage';
      readonly operation: HostOperation;
      readonly names: readonly string[];
      readonly at: number;
    }
  /**
   * Commit now; `at` is T on the local clock. Answer for each name with `committed`, `threw` or
   * `refused`.
   */
  | {
      readonly type: 'commit';
      readonly operation: HostOperation;
      readonly names: readonly string[];
      readonly at: number;
      /**
       * The driver should hold back its answers until this time, so that they take no CPU from
       * hosts that are still committing.
       */
      readonly quietUntil: number;
    }
  /**
   * Emitted once for a member that was told to prepare and did not commit. Its `prepare` may still
   * be running. Answer with `aborted`.
   */
  | {
      readonly type: 'abort';
      readonly operation: HostOperation;
      readonly names: readonly string[];
      readonly reason: string;
    }
  /** No effect of this operation follows, and later answers are ignored. */
  | { readonly type: 'finished'; readonly operation: HostOperation };

export interface RootOptions extends MachineOptions {
  /** The names of the selected enrolled members, whether or not they are connected. */
  readonly enrolled?: ((selection: EnrolledSelection) => readonly string[]) | undefined;
}

export interface CoordinatorOptions extends RootOptions {
  /** Lets the driver delay the `prepare` of one host's members. It is asked again at each poll. */
  readonly holds?: (action: string, members: readonly Member[]) => boolean;
  /** A clock that advances only while the node's thread is busy. */
  readonly busyMs?: () => number;
  /** How many function members the open operations may have in total. */
  readonly functionsMax?: () => number;
  readonly duplicates?: () => readonly string[];
  readonly node: string;
  /**
   * False for an embedded fleet: the coordinator conducts every operation itself, and sends nothing
   * to a root.
   */
  readonly hasRoot: boolean;
  /**
   * Lets the driver keep members' error messages out of records, such as the reason for a
   * quarantine. Given an operation's id, it returns the text to record instead, or null to keep the
   * messages.
   */
  readonly redactReason?: (operation: string) => string | null;
  /**
   * Lets the driver refuse a member that joins, or give it a quarantine that the driver stores for
   * all nodes.
   */
  readonly screen?: (host: string, name: string) => Quarantine | 'refused' | null;
  /** When the probation of a member that joins ends, or 0 if it has none. */
  readonly probationUntil?: (name: string) => number;
}

export type CoordinatorInput =
  /**
   * A frame from a member host, which the coordinator validates. `host` is the driver's name for
   * the connection.
   */
  | {
      readonly type: 'host-frame';
      readonly host: string;
      readonly frame: unknown;
      readonly isDirect?: boolean;
    }
  | { readonly type: 'host-closed'; readonly host: string }
  /** The host's members are remote. Repeated when the measurements change. */
  | { readonly type: 'host-measured'; readonly host: string; readonly path: RemotePath }
  | { readonly type: 'root-frame'; readonly frame: Frame }
  /** Optional: another root has taken over, so connect now instead of at the next ping. */
  | { readonly type: 'root-changed' }
  /** The node is stopping on purpose, so its members are not to count as lost. */
  | { readonly type: 'retire' }
  /**
   * Restores the sector's stored state, and makes the coordinator store its changes from then on.
   * Optional; send it before any frame. The next input, `sector-stored`, is the reply to the effect
   * `store-sector`.
   */
  | { readonly type: 'restore'; readonly record: SectorRecord | null }
  | { readonly type: 'sector-stored'; readonly error?: string }
  /**
   * Starts an operation. Exactly one `result` or `failed` effect follows, even across a change of
   * root. Until then, another `act` with the same id is ignored. With `local`, the operation covers
   * only this sector and bypasses the root.
   */
  | { readonly type: 'act'; readonly request: ActRequest; readonly local?: boolean }
  /** Aborts the operation unless it is decided. Its `result` still follows. */
  | { readonly type: 'cancel'; readonly id: string }
  /** Aborts an undecided operation that has members here, even if another node started it. */
  | { readonly type: 'stop'; readonly id: string; readonly reason: string }
  /** The outcomes of a scatter-gather's calls, for the circuit breakers. */
  | {
      readonly type: 'answered';
      readonly calls: readonly { readonly name: string; readonly isFault: boolean }[];
    }
  /** Discards the measurements of these members, or of all. */
  | { readonly type: 'calibrate'; readonly names: readonly string[] | undefined }
  /** Quarantines a name on this node until it is healed. */
  | {
      readonly type: 'isolate';
      readonly name: string;
      readonly reason: string;
      readonly conflict?: MemberConflict;
    }
  /** Replaces open conflicts, or ends them and their members' quarantines. */
  | {
      readonly type: 'update-conflicts';
      readonly conflicts: readonly MemberConflict[];
      readonly isResolved: boolean;
    }
  /** Starts or ends the quarantine of a connected member that the driver stores for all nodes. */
  | {
      readonly type: 'shared-quarantine';
      readonly name: string;
      readonly quarantine: Quarantine | null;
    }
  /** A member query. Without a root, it covers only this sector. */
  | SurveyRequest
  | StoreInput;

export type CoordinatorEffect =
  | { readonly type: 'send-host'; readonly host: string; readonly frame: Frame }
  | { readonly type: 'send-root'; readonly frame: Frame }
  /** The host sent something invalid. Its members are gone; close the connection. */
  | { readonly type: 'drop-host'; readonly host: string; readonly reason: string }
  | { readonly type: 'result'; readonly result: ActResult; readonly isNew?: boolean }
  | {
      readonly type: 'failed';
      readonly id: string;
      readonly failure: MeshFailure;
      readonly message: string;
    }
  | SurveyAnswer
  /** Replace the sector's record, and answer with one `sector-stored`. */
  | { readonly type: 'store-sector'; readonly record: SectorRecord }
  /**
   * The operation has ended. `outcomes` has a pair of name and outcome for each member of this
   * sector, except those whose outcome is `missed` or `unknown`.
   */
  | {
      readonly type: 'concluded';
      readonly id: string;
      readonly action: string;
      readonly outcomes: readonly [string, string][];
    }
  /**
   * Remote members with these names are joining another node. Before any later effect, disconnect
   * all that are not `refusable`.
   */
  | {
      readonly type: 'claimed';
      readonly names: readonly string[];
      readonly refusable: ReadonlySet<string>;
    }
  // These circuit breakers have just opened.
  | { readonly type: 'tripped'; readonly names: readonly string[] }
  | {
      readonly type: 'quarantined';
      readonly name: string;
      readonly reason: string;
      readonly conflict?: Quarantine['conflict'];
    }
  | StoreEffect;

export type RootInput =
  | { readonly type: 'frame'; readonly node: string; readonly frame: Frame }
  /**
   * The nodes that are alive. An operation waits for their coordinators to connect, and stops
   * waiting for a node that is removed.
   */
  | { readonly type: 'nodes'; readonly nodes: readonly string[] }
  /**
   * Optional: asks the root to finish an operation that is stored without a result. The root also
   * learns of unfinished operations from the coordinators.
   */
  | { readonly type: 'recover'; readonly id: string }
  | StoreInput;

export type RootEffect =
  | { readonly type: 'send'; readonly node: string; readonly frame: Frame }
  | StoreEffect;
