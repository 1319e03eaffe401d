/**
 * The public options and results of shards: long-lived processes that offer capabilities to each other and negotiate work. Here a
 * "fleet" is a group of shards that work together.
 */
import type { OpenHost } from '../../platform/open-host.ts';
import type { fleet } from '../../core/contracts/index.ts';
import type { Json } from '../../core/kernel/index.ts';
import type { HostOptions } from '../../platform/open-host.ts';
import type { Contract } from '../../core/protocol/index.ts';
import type {
  AccessRequirement,
  FleetTiming,
  FleetView,
  GrowthRules,
  HealthNode,
  HealthStatus,
  PeerGrant,
} from './core/index.ts';

/** The argument of a shard's handler. */
export interface ShardWork {
  /** The name of the capability that was requested. */
  readonly capability: string;
  /** The JSON value that was passed to `need`. Validate it before use, or declare the handler with `offer`. */
  readonly input: unknown;
  /**
   * The id that the caller passed as the `entity` option of `need`, or null. This shard holds an exclusive lease on that entity
   * until the handler returns.
   */
  readonly entity: string | null;
  /**
   * A fencing token. For a request with an entity, it grows with each lease on that entity. Otherwise it grows each time the
   * request is reassigned.
   */
  readonly fence: number;
  /** The fencing token of this shard's `role`, which grows with each takeover, or null without a role. */
  readonly roleFence: number | null;
  /** Aborted by a halt, the deadline, the loss of a lease, or a cancellation (with a `CancelledError`). The handler must then stop. */
  readonly signal: AbortSignal;
  /** The same for every run of this request, on any shard. Pass it to external systems. */
  readonly idempotencyKey: string;
  /** The authenticated address of the requesting shard. */
  readonly from: string;
  /** The `correlation` that was passed to `need`, or null. */
  readonly correlation: string | null;
  /** The `caller` that was passed to `need`, or null. It is not authenticated. */
  readonly caller: string | null;
  /** The shard that runs the handler. */
  readonly shard: Shard;
}

/** The function behind one capability of a shard. It returns the result of the work. */
export type WorkHandler = (work: ShardWork) => unknown;

/** A typed handler, created by `offer`. */
export interface Offer {
  /** The contract that it serves. */
  readonly contract: Contract;
  /** Validates the request, calls the typed handler and validates its result. */
  readonly handler: WorkHandler;
}

/** The argument of `onActive`. */
export interface ShardActivation {
  /** The shard that became active. */
  readonly shard: Shard;
  /** Aborted when the shard is halted, loses its role or closes. */
  readonly signal: AbortSignal;
  /** The fencing token of the shard's `role`, or null without a role. */
  readonly roleFence: number | null;
}

/** The options of `openShard`. */
export interface ShardOptions {
  /** The state directory. Shards that use the same one find each other. */
  readonly home: string;
  /** The NATS server that connects shards on several machines, as for `openHost`. */
  readonly nats?: HostOptions['nats'];
  /** Unique within the fleet. Reopening under the same name resumes the shard's open requests. */
  readonly name: string;
  /** The name of the group of shards; several can share a state directory. Default: `fleet`. */
  readonly fleet?: string;
  /** A label that `status` shows. It affects behaviour only for a shard inside `fleet()`. Default: `domain`. */
  readonly kind?: fleet.ShardKind;
  /** Labels of your own, such as `{ region: 'eu' }`. Requests can prefer them. */
  readonly scope?: fleet.Scope;
  /** A handler for each capability. Capability names have lower-case letters, digits and `_`. */
  readonly work?: Readonly<Record<string, WorkHandler>>;
  /** Typed handlers, each created by `offer`. `work` and `offers` together may have at most 32 handlers. */
  readonly offers?: readonly Offer[];
  /** The maximum number of handlers that run at the same time. Default: 4. */
  readonly concurrency?: number;
  /** Heartbeat, lease, offer and drain times in milliseconds. */
  readonly timing?: Partial<FleetTiming>;
  /**
   * The rules for autoscaling, which starts extra shards ("helpers") to relieve busy ones. The shards elect one leader, and its
   * rules apply to all. `helpersMax: 0` turns autoscaling off.
   */
  readonly growth?: Partial<GrowthRules>;
  /** Called to start a helper shard somewhere else, with the helper's options. Default: `openShard(helper)` in this process. */
  readonly start?: (helper: ShardOptions) => unknown;
  /** Set in the options of a helper: the address of the shard that it helps. */
  readonly origin?: string;
  /**
   * A name under which only one shard acts at a time. Of all shards with the same role, one is active and the others are hot
   * standbys. A shard with a role gets no helpers.
   */
  readonly role?: string;
  /**
   * The trust level and authorities (named permissions) that this shard grants to other shards, by shard name. A shard that is
   * not listed has level 1 and no authority.
   */
  readonly peers?: Readonly<Record<string, PeerGrant>>;
  /** What another shard needs in order to use a capability, by capability name or contract type. Default: nothing. */
  readonly requires?: Readonly<Record<string, AccessRequirement>>;
  /** Further halt scopes that stop this shard, such as `client/acme`. */
  readonly haltScopes?: readonly string[];
  /** Prunes history older than `maxAgeMs`, as for `openHost`. Default: all history is kept. */
  readonly retention?: HostOptions['retention'];
  /** Called whenever the shard may start to act: after it opens, takes over its role, or is resumed. Run sensors and timers here. */
  readonly onActive?: (activation: ShardActivation) => unknown;
  /** Called when any shard, including this one, updates an entity. */
  readonly onChange?: (entity: Entity) => unknown;
  /** Called when an alert of the shard's host fires or resolves. */
  readonly onAlert?: HostOptions['onAlert'];
  /** Receives what a callback throws, and the storage failure that closes the shard. Default: a process warning. */
  readonly onError?: (error: Error) => void;
}

/** One shard in a module for `skein shards spawn`, which supplies the state directory. */
export type ShardDefinition = Omit<ShardOptions, 'home'>;

/** The options of `Shard.need`. */
export interface NeedOptions {
  /** Default: `medium`. A `critical` request starts a helper if every capable shard is busy. */
  readonly urgency?: fleet.Urgency;
  /** An entity id. Only one handler in the fleet works on an entity at a time. */
  readonly entity?: string;
  /** Prefer shards whose `scope` has these labels. */
  readonly scope?: fleet.Scope;
  /** The deadline in milliseconds. Default: 600,000. */
  readonly withinMs?: number;
  /** An idempotency key: repeating it within a day, even after a restart, refers to the same request. */
  readonly key?: string;
  /** Cancels the request and aborts its handler. `need` then rejects with `CancelledError`, and the key can be used again. */
  readonly signal?: AbortSignal;
  /** An id of at most 128 characters that links the request to its cause. The handler receives it and the ledger records it. */
  readonly correlation?: string;
  /** The agent or person for whom this shard asks. The handler receives it and the ledger records it. */
  readonly caller?: string;
}

/**
 * Why a request has no result. Repeating a request with the same idempotency key tries it again after `halted`, `cancelled`,
 * `closed` and `overloaded`. After any other outcome, it returns the stored answer.
 */
export type NeedFailureCode = fleet.FailureCode | 'closed' | 'overloaded' | 'expired';

/** The outcome of `Shard.need`. */
export type NeedAnswer<R = unknown> =
  | { readonly ok: true; readonly result: R; /** The address of the shard that ran it. */ readonly by: string }
  /** No shard completed it. `detail` lists the shards that were tried and why they failed. */
  | { readonly ok: false; readonly code: NeedFailureCode; readonly detail: string };

/** An entity: a record with named fields that is replicated to all shards of a fleet. `Shard.share` updates it. */
export interface Entity {
  /** Unique within the fleet. */
  readonly id: string;
  /** The type that its first update named. */
  readonly type: string;
  /** The labels that `share` gave it, if any. */
  readonly scope?: fleet.Scope;
  /** Its fields. Empty once it is deleted. */
  readonly values: Readonly<Record<string, Json>>;
  /**
   * The fields that were written concurrently with different values, with each value and its author's address. `values` has the
   * first of those values. A later write to the field resolves the conflict.
   */
  readonly conflicts: Readonly<Record<string, readonly { readonly by: string; readonly value: Json }[]>>;
}

/** The options of `Shard.share`. */
export interface ShareOptions {
  /** The type of a new entity. Default: `entity`. */
  readonly type?: string;
  /** Labels by which shards subscribe to the entity. Default: the labels stay unchanged. */
  readonly scope?: fleet.Scope;
}

/** Selects entities. An empty filter selects all. */
export interface EntityFilter {
  /** Labels that the entity must all have. */
  readonly scope?: fleet.Scope;
  /** The type that it must have. */
  readonly type?: string;
}

/** The options of `Shard.reportHealth`. */
export interface HealthOptions {
  /** The ids of the components that this component depends on. Default: the dependencies stay unchanged. */
  readonly dependsOn?: readonly string[];
  /** Labels by which shards subscribe to the component. Default: the labels stay unchanged. */
  readonly scope?: fleet.Scope;
}

/** An open shard, returned by `openShard`. */
export interface Shard {
  /** The name that it was opened with. */
  readonly name: string;
  /** The address of its host, as `by` and `from` report it. */
  readonly address: string;
  /** Resolves when the shard has stopped, whether the program, a command or autoscaling stopped it. */
  readonly closed: Promise<void>;
  /** False while the shard is halted, a standby, or closed. */
  readonly active: boolean;
  /**
   * Requests a contract or a named capability from the best available shard, possibly this one. While this shard or all capable
   * ones are halted, the request waits until its deadline. Input and result are JSON of at most 16 MiB, and are copied.
   *
   * @throws InvalidOptionError, InvalidDataError or PayloadTooLargeError for bad arguments, and CancelledError if `signal` aborts.
   * @example
   * const answer = await shard.need(Quote, { text: 'two chairs' }, { key: 'ticket-7' });
   * if (answer.ok) console.log(answer.result.amount);
   */
  need<T, R, I = never>(contract: Contract<T, R, I>, input: NoInfer<T | I>, options?: NeedOptions): Promise<NeedAnswer<R>>;
  need(capability: string, input?: unknown, options?: NeedOptions): Promise<NeedAnswer>;
  /**
   * Updates fields of a shared entity, and resolves when the update is durable. Null deletes a field or the entity.
   *
   * @param options - The entity's type and scope, or only its type.
   * @throws InvalidDataError if a value is not JSON, SharedStateLimitError over the limits, and ClosedError.
   */
  share(entity: string, changes: Readonly<Record<string, Json>> | null, options?: string | ShareOptions): Promise<void>;
  /** This shard's copy of an entity, or null. */
  entity(id: string): Entity | null;
  /** This shard's copies of the entities that match, sorted by id. */
  entities(filter?: EntityFilter): Entity[];
  /**
   * Calls the listener after each durable update of an entity that matches the filter, or matched it before the update. Returns a
   * function that ends the subscription. What the listener throws goes to `onError`.
   *
   * @example
   * shard.subscribe({ scope: { domain: 'application' } }, ({ id, values }) => console.log(id, values));
   */
  subscribe(filter: EntityFilter, listener: (entity: Entity) => unknown): () => void;
  /** Shares the status of a component as an entity of type `health_node`. Throws as `share` does. */
  reportHealth(id: string, status: HealthStatus, options?: HealthOptions): Promise<void>;
  /** The health graph as this shard knows it: every component, with the worst status among itself and its dependencies. */
  health(): readonly HealthNode[];
  /** This shard's state and totals, and the shards that it can see. */
  status(): Promise<FleetView>;
  /** Stops gracefully: retires its helpers, lets running handlers finish, and hands its other work to other shards. */
  retire(reason?: string): Promise<void>;
  /**
   * Stops immediately. The requests that it was working on are reassigned when their leases expire. The requests that it made
   * resume when it is reopened.
   */
  close(): Promise<void>;
  /** @internal The shard's host, for erasing an end user's requests. */
  hostForErasure?(): Pick<OpenHost, 'erasable' | 'submit' | 'say'>;
}
