/** The public types of a fleet's mesh: its members, and the actions that they commit at a common time. */
import type { Contract } from '../../../protocol/index.ts';

/** The members of a fleet: its agents, and the processes that have joined it. */
export interface FleetMesh {
  /**
   * Has every member that handles the contract prepare the action, and commit it at a common time if a quorum is prepared. Resolves
   * once the outcome is stored, also if the decision was to abort. Commit is not atomic across members: check `counts`.
   *
   * @throws InvalidDataError if the payload violates the contract, and InvalidOptionError for an invalid option.
   * @throws SkeinError with the code `no-members` if no member matches.
   */
  act<T, I = never>(contract: Contract<T, unknown, I>, payload: NoInfer<T | I>, options?: ActOptions): Promise<ActResult>;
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
  /** The longest time that members get to prepare, in milliseconds. Default: 30,000. */
  readonly timeoutMs?: number;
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
  /** Why the decision was to abort. */
  readonly reason?: string;
  /** The target time in milliseconds since the epoch. */
  readonly at: number;
  /** The half-width of the window, in milliseconds. */
  readonly windowMs: number;
  /** How many members ended in each way. */
  readonly counts: ActCounts;
  /** The outcome of each invited member, ordered by name. */
  readonly members: readonly MemberOutcome[];
}

/** `committed`, `aborted`, `missed`, `failed` and `unknown` add up to `invited`. */
export interface ActCounts {
  /** The members that were asked to prepare. */
  readonly invited: number;
  /** Those that were prepared when the decision was made. */
  readonly prepared: number;
  /** Those whose `commit` succeeded. */
  readonly committed: number;
  /** Those of the committed whose `commit` was called inside the window. */
  readonly insideWindow: number;
  /** Those that did not commit because the decision was to abort. */
  readonly aborted: number;
  /** Those that were not prepared, or did not have the decision, at the target time. */
  readonly missed: number;
  /** Those that threw or timed out, or that a halt or a policy stopped. */
  readonly failed: number;
  /** Those whose report was lost. They may have committed. */
  readonly unknown: number;
}

/** What one member did in an operation. */
export interface MemberOutcome {
  /** The member's name. */
  readonly name: string;
  /** As in `ActCounts`. */
  readonly outcome: 'committed' | 'aborted' | 'missed' | 'failed' | 'unknown';
  /** How many milliseconds after the target time its `commit` was called, on its own clock. */
  readonly lateMs?: number;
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
