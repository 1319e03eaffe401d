/** The public types of a fleet's mesh: its members, and the actions that they commit at a common time. */
import type { Contract } from '../../../core/protocol/index.ts';
import type { GatherMethod } from './gather-method.ts';

/** The members of a fleet: its agents, and the processes that have joined it. */
export interface FleetMesh {
  /**
   * Has every member that handles the contract prepare the action, and commit it at a common time if a quorum is prepared. Resolves
   * once the outcome is stored, also if the decision was to abort. Commit is not atomic across members: check `counts`.
   *
   * @throws InvalidDataError if the payload violates the contract, and InvalidOptionError for an invalid option.
   * @throws SkeinError with the code `conflict` if the idempotency key was used with another action or payload.
   */
  act<T, I = never>(contract: Contract<T, unknown, I>, payload: NoInfer<T | I>, options?: ActOptions): Promise<ActResult>;
  /** Asks every member that offers the contract, and collects the answers until a quorum is reached. */
  readonly gather: GatherMethod;
  /** Every member, ordered by name. */
  members(): Promise<readonly MeshMember[]>;
  /** Ends the quarantine of these members, or of all. Resolves with the names of those that were quarantined. */
  heal(members?: readonly string[]): Promise<readonly string[]>;
}

/** Chooses among the members that handle a contract. Default: all of them. */
export interface MemberSelector {
  /** Only these members. The name of an agent stands for all of its instances. */
  readonly members?: readonly string[];
  /** Only members with all of these labels. A member has its own and those of its node. */
  readonly labels?: Readonly<Record<string, string>>;
}

/** The options of `FleetMesh.act`. */
export interface ActOptions extends MemberSelector {
  /** The target time, as a date or in milliseconds since the epoch. Default: as soon as the members are predicted to be ready. */
  readonly at?: Date | number;
  /** The share of the invited members that must be prepared, above 0 and at most 1. Default: 1. */
  readonly quorum?: number;
  /** A commit is inside the window if it is at most this many milliseconds from the target time. Default: 50. */
  readonly windowMs?: number;
  /** The time limit for preparing without `at`, and for `commit`, in milliseconds. Default: a minute more than is predicted. */
  readonly timeoutMs?: number;
  /** The time that is allowed for stalls between the decision and the target time, in milliseconds. Default: 100. */
  readonly marginMs?: number;
  /** In a cluster, only the members of one node, which then needs no root: this node, or the one that a client asks. Default: false. */
  readonly local?: boolean;
  /** A repeated key returns the result of the first operation, and nothing runs again. */
  readonly idempotencyKey?: string;
  /** Aborts the operation if it has not been decided yet, and rejects the call with the signal's reason. */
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
  /** Why it was decided so. */
  readonly reason: string;
  /** The target time in milliseconds since the epoch. Null if the operation was aborted before it had one. */
  readonly at: number | null;
  /** The half-width of the window, in milliseconds. */
  readonly windowMs: number;
  /** How many members ended in each way. */
  readonly counts: ActCounts;
  /** The nodes that did not answer the invitation or did not report. The members of the latter count as `unknown` and are not listed. */
  readonly unreachable: readonly string[];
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
  /** Those of the committed whose `commit` was called inside the window. */
  readonly insideWindow: number;
  /** Those of `insideWindow` whose clock bound is too wide to prove it. */
  readonly uncertain: number;
  /** Those that were told to abort, were stopped by a halt or a policy, or left. */
  readonly aborted: number;
  /** Those that were not prepared, or did not have the decision, at the target time. */
  readonly missed: number;
  /** Those whose `prepare` or `commit` threw. */
  readonly failed: number;
  /** Those whose report was lost, or whose `commit` did not return. They may have committed. */
  readonly unknown: number;
  /** The members that matched, but were not invited because they are quarantined. */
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
  /** Why it did not commit. */
  readonly reason?: string;
}

/** A member as `FleetMesh.members` lists it. A measurement is null until there is one. */
export interface MeshMember {
  /** `gateway` for an agent, `gateway.2` for one of its `instances`, and `gateway@node1` for an acting agent in a cluster. */
  readonly name: string;
  /** `agent`: an agent of the fleet. `joined`: it belongs to another process. */
  readonly kind: 'agent' | 'joined';
  /** The node that it runs on or has joined through. Null in an embedded fleet, and for an agent that may run on any node. */
  readonly node: string | null;
  /** A quarantined member has failed repeatedly, and is not invited until it is healed. */
  readonly state: 'up' | 'quarantined';
  /** Its own labels and those of its node. */
  readonly labels: Readonly<Record<string, string>>;
  /** The types of the contracts that it acts on. */
  readonly actions: readonly string[];
  /** The types of the contracts that it answers. */
  readonly offers: readonly string[];
  /** Whether it may be asked the same request twice, as a hedged gather does. */
  readonly idempotent: boolean;
  /** The predicted time for an action to reach it and be prepared, in milliseconds. */
  readonly impedanceMs: number | null;
  /** The impedance class that fits this time: `A` is the fastest. */
  readonly class: string | null;
  /** How far its clock is ahead of the clock of the mesh's root, in milliseconds. */
  readonly clockOffsetMs: number | null;
  /** The largest possible error of `clockOffsetMs`. */
  readonly clockBoundMs: number | null;
}
