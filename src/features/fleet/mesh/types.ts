/**
 * The public types of a fleet's mesh: its members, and the actions that they commit at a common
 * time.
 */
import type { Contract } from '../../../core/protocol/index.ts';
import type { MeshHealth } from './core/index.ts';
import type { GatherMethod } from './gather/gather-method.ts';
import type { OnCall } from './routing/on-call-hours.ts';
import type { MeshRoutingMethods } from './routing/routing-types.ts';
import type { MeshTextMethods } from './verb-types.ts';
import type {
  ActOptions,
  ActResult,
  CascadeOptions,
  CascadeResult,
} from '../engine/definition/mesh-types.ts';

export type {
  ActCounts,
  ActOptions,
  ActResult,
  CascadeOptions,
  CascadePhase,
  CascadeResult,
  HandlerGatherOptions,
  MemberOutcome,
  MemberSelector,
} from '../engine/definition/mesh-types.ts';

/** The members of a fleet: its agents, and the processes that have joined it. */
export interface FleetMesh extends MeshTextMethods, MeshRoutingMethods {
  /**
   * Asks every member that handles the contract to prepare the action. If a quorum is prepared,
   * those members commit it at a common time. Resolves once the outcome is stored, even if the
   * decision was to abort. Commit is not atomic across members: check `counts` in the result.
   *
   * @throws InvalidDataError if the payload violates the contract, and InvalidOptionError for an
   *   invalid option.
   * @throws SkeinError with the code `conflict` if the idempotency key was used with another action
   *   or payload.
   * @throws SkeinError with the code `over-budget` if the fleet's budget is exhausted.
   */
  act<T, I = never>(
    contract: Contract<T, unknown, I>,
    payload: NoInfer<T | I>,
    options?: ActOptions,
  ): Promise<ActResult>;
  /**
   * Runs an action in phases, each an `act` with different members. Repeating its `idempotencyKey`
   * continues it, and no member commits twice.
   */
  cascade<T, I = never>(
    contract: Contract<T, unknown, I>,
    payload: NoInfer<T | I>,
    options?: CascadeOptions,
  ): Promise<CascadeResult>;
  /**
   * Deletes the current values of a contract, or of the contract with this type. Members keep what
   * they have committed. Resolves with the ids of the actions that were kept.
   */
  clear(contract: Contract | string): Promise<readonly string[]>;
  /**
   * Asks every member that offers the contract, and collects the answers until a quorum is reached.
   */
  readonly gather: GatherMethod;
  /** Every member, ordered by name. */
  members(): Promise<readonly MeshMember[]>;
  /**
   * Ends the quarantine of these members, clusters or sectors, by default of all, and closes their
   * circuit breakers. Resolves with the names of the released members.
   */
  heal(members?: readonly string[]): Promise<readonly string[]>;
  /**
   * Keeps these members, clusters or sectors out of new actions and gathers. Resolves with the
   * members that were newly quarantined.
   */
  quarantine(members: readonly string[]): Promise<readonly string[]>;
  /**
   * Records how a member's conflict was resolved, and ends its quarantine. The note, of at most 500
   * characters, goes into the ledger, which cannot be erased.
   *
   * @throws SkeinError with the code `not-found` if no connected member of this name has an open
   *   conflict.
   */
  resolve(member: string, note: string): Promise<void>;
  /**
   * The `fleetKey` with which function members verify requests, in base 64.
   *
   * @throws InvalidOptionError if the fleet was started without `SKEIN_MESH_SECRET`.
   */
  publicKey(): Promise<string>;
  /**
   * Makes the `functionMember` at `url` a member until `revoke` removes it. The fleet calls it
   * once, to learn its contracts and labels, so register it again when those change.
   *
   * @throws InvalidOptionError if the URL is invalid, or no such member answers there.
   * @throws SkeinError with the code `conflict` if the name is taken, or `denied` during a halt.
   */
  register(name: string, url: string): Promise<void>;
  /**
   * Revokes the keys of these members or external agents, or these public keys, for good. Every
   * member of such a key is disconnected, and needs a new key and a new token. A target may also be
   * a member token or its `id`: the connections of that token end, and their members need only a
   * new token.
   *
   * @throws SkeinError with the code `not-found` if a name has no key, or a token is not valid.
   *   Nothing is revoked then.
   */
  revoke(targets: readonly string[]): Promise<readonly RevokedKey[]>;
  /**
   * The operating mode of the mesh, the health of each sector and cluster, and the unresolved
   * conflicts that members have reported.
   */
  status(): Promise<MeshHealth>;
}

/** A key or token that `FleetMesh.revoke` has revoked, now or earlier. */
export interface RevokedKey {
  /** The public key, in base 64, or the id of the token or of a function member's registration. */
  readonly key: string;
  /** The names that it was registered for. A token has none. */
  readonly members: readonly string[];
  /** In milliseconds since the epoch. */
  readonly revokedAt: number;
}

/** A member as `FleetMesh.members` lists it. A measurement is null until there is one. */
export interface MeshMember {
  /**
   * `gateway` for an agent, and `gateway.2` for one of its `instances`. In a fleet on several
   * nodes, an agent that takes part in actions is a member on each node, such as `gateway@node1`.
   */
  readonly name: string;
  /**
   * `agent` for an agent of the fleet, `joined` for a member in another process, and `person` for
   * one from `person()`.
   */
  readonly kind: 'agent' | 'joined' | 'person';
  /**
   * The node that it runs on or has joined through. Null in an embedded fleet, and for an agent
   * that may run on any node.
   */
  readonly node: string | null;
  /** A quarantined member takes part in no new action or gather until `heal` releases it. */
  readonly state: 'up' | 'quarantined';
  /**
   * Only while a new member is on probation, and gets a growing share of tasks: when that ends, in
   * milliseconds since the epoch.
   */
  readonly probationUntil?: number;
  /**
   * Only for a person with hours. `nextShiftAt` is in milliseconds since the epoch, and null during
   * a shift or with `off`.
   */
  readonly onCall?: OnCall & { readonly isOnCall: boolean; readonly nextShiftAt: number | null };
  /** The public key that it signs with, in base 64. Absent if it has none. */
  readonly key?: string;
  /** Only for a function member: where it is called. */
  readonly url?: string;
  /** Why it is quarantined. */
  readonly reason?: string;
  /**
   * Its sector (the members of one node), such as `sector/node1`. Like the next three fields,
   * absent for an agent that handles messages.
   */
  readonly sector?: string;
  /** Its cluster, a group of up to 30 members within the sector, such as `cluster/node1/4`. */
  readonly cluster?: string;
  /**
   * The lead is the cluster's healthiest member. While the cluster's circuit breaker is half-open,
   * the lead is tried to test whether the cluster has recovered.
   */
  readonly role?: 'lead' | 'member';
  /** The stricter of its cluster's circuit breaker and its sector's. */
  readonly breaker?: 'closed' | 'open' | 'half-open';
  /** Its own labels and those of its node. */
  readonly labels: Readonly<Record<string, string>>;
  /** The types of the contracts that it acts on. */
  readonly actions: readonly string[];
  /** The types of the contracts that it answers. */
  readonly offers: readonly string[];
  /**
   * Whether it may be sent the same request twice. A hedged gather does that when an answer is
   * slow.
   */
  readonly idempotent: boolean;
  /** The predicted time for an action to reach it and be prepared, in milliseconds. */
  readonly impedanceMs: number | null;
  /**
   * The class of its label `class`, or else the one that `impedanceMs` falls into. `A` is the
   * fastest, and a person is in `F`.
   */
  readonly class: string | null;
  /** How far its clock is ahead of the clock of the mesh's root, in milliseconds. */
  readonly clockOffsetMs: number | null;
  /** The largest possible error of `clockOffsetMs`. */
  readonly clockBoundMs: number | null;
  /** Only for a remote member: the usual round trip between it and its node, in milliseconds. */
  readonly roundTripMs?: number;
}
