/**
 * The message contracts and stored records of shards, the long-lived processes that negotiate work with each other. Their type
 * names keep the prefix `fleet.` for compatibility.
 *
 * Five messages form the protocol:
 * - *need*: a shard broadcasts that it has work for some capability.
 * - *offer*: a capable shard replies.
 * - *request*: the first shard assigns the work to one of them, which then *holds* the request under a lease.
 * - *handoff*: a shard passes work on.
 * - *delta*: a shard replicates a change to an *entity*, which is a record that all shards share.
 *
 * The rest are heartbeats, outcomes, and commands from an *application* (the user's program) to its own shard. One shard leads
 * the *scaling loop*, which starts and retires shards according to load. `closed` makes a schema reject unknown fields.
 */
import type { Static } from 'typebox';
import type { Json, Millis } from '../kernel/index.ts';
import type { Contract } from '../protocol/index.ts';
import { builtInContract } from '../protocol/schemas/contract.ts';
import { Type } from '../protocol/schemas/schema.ts';
import type { TableOf } from '../ports/index.ts';
import { closed, Count, Document, Key, Ratio, recordSchema, Span, Time, Identity, ShortText } from './field-schemas.ts';

export const FLEET_ACTOR = 'fleet';
/** The activity that runs an application's handler for a request. Its payload is a `WorkCall`. */
export const WORK_ACTIVITY = 'fleet.work';
/** The activity that starts another shard with this application's handlers. Its payload is a `StartCall`. */
export const START_ACTIVITY = 'fleet.start';
/** The most requests that a shard can hold at once. Each heartbeat lists them all to renew their leases. */
export const HELD_MAX = 64;

/** The most capabilities that a shard can announce. */
export const CAPABILITIES_MAX = 32;

/** The syntax of a capability name, such as `self_healing` or `capacity_planner`. */
export const CAPABILITY = /^[a-z][a-z0-9_]{0,63}$/;
export const Capability = Type.String({ pattern: CAPABILITY.source });

/** `swat` is a temporary shard that is started for an incident. */
export const SHARD_KINDS = ['domain', 'geographic', 'workload', 'swat', 'replica'] as const;
export type ShardKind = (typeof SHARD_KINDS)[number];
export type ShardStatus = 'starting' | 'active' | 'overloaded' | 'retiring' | 'ended';
/** Why a shard takes no work: a halt covers it, or it is on `standby` because another shard holds its `role` (see `Shard`). */
export type Pause = 'halted' | 'standby';
export type Mode = 'active' | Pause;
export type Urgency = 'low' | 'medium' | 'high' | 'critical';
const Urgency = Type.Unsafe<Urgency>(Type.Enum(['low', 'medium', 'high', 'critical']));

/** The area that a shard is responsible for, such as `{ domain: 'application' }` or `{ region: 'eu-west' }`. */
const Scope = recordSchema<string>(Type.String({ minLength: 1, maxLength: 128 }));
export type Scope = Static<typeof Scope>;

/** The size limit of an application value, which travels as JSON text. */
export const VALUE_CHARS_MAX = 65_536;
const Value = Type.String({ maxLength: VALUE_CHARS_MAX });

/**
 * The sending shard: either the full source address of the envelope, or its last part, such as `shard_abc123`. See
 * `CONTRACTS_WITH_SENDER`.
 */
const sender = Identity;

/** Where a request comes from. */
const provenance = {
  /** Links the request to the work that caused it. */
  correlation: Type.Optional(Key),
  /** The agent or person on whose behalf the request is made, as claimed by the requester. */
  caller: Type.Optional(Identity),
  /** Retired shards that handed the request over. Each of them must pass the receiver's access check too. */
  via: Type.Optional(Type.Array(Identity)),
};

const Offer = Type.Object(
  {
    sender,
    capability: Capability,
    /** 0 = idle, 1 = full. */
    load_factor: Ratio,
    /** The need that this offer answers. Absent in an offer that is broadcast to all shards. */
    need_id: Type.Optional(Key),
  },
  closed,
);
const Need = Type.Object(
  {
    sender,
    need_id: Key,
    need_type: Capability,
    urgency: Urgency,
    /** How long offers are collected. Later offers are considered only while the work is unassigned. */
    answer_within_ms: Type.Optional(Span),
  },
  closed,
);
const Request = Type.Object(
  {
    sender,
    recipient: Identity,
    request_id: Key,
    /** The required capability. A recipient that lacks it rejects the request. */
    need_type: Type.Optional(Capability),
    urgency: Type.Optional(Urgency),
    /** The entity that the work acts on. Only one request for an entity runs at a time. */
    entity_id: Type.Optional(Key),
    /** The requester stops waiting after this time. */
    within_ms: Type.Optional(Span),
    work: Document,
    /** The fencing token of this assignment. An outcome with a different token is stale. */
    fence: Count,
    ...provenance,
  },
  closed,
);
const Delta = Type.Object(
  {
    sender,
    entity_type: ShortText,
    entity_id: Key,
    operation: Type.Enum(['create', 'update', 'delete']),
    changes: Document,
    /** A counter for each entity and sender. Updates are ordered by these counters, never by wall-clock time. */
    version: Count,
    /**
     * A version vector: for each other shard, the latest `version` that the sender had seen. This update supersedes the updates
     * that the vector covers.
     */
    seen: Type.Optional(recordSchema<number>(Count)),
  },
  closed,
);
const Handoff = Type.Object(
  {
    sender,
    recipient: Type.Optional(Identity),
    task_id: Key,
    task: Document,
    /** The fencing token that this handoff ends. The receiver works under a higher one. */
    fence: Count,
  },
  closed,
);

/** A shard's heartbeat. It renews the leases of exactly the requests listed in `holds`. */
const Shard = Type.Object(
  {
    sender,
    name: Key,
    kind: Type.Unsafe<ShardKind>(Type.Enum([...SHARD_KINDS])),
    scope: Scope,
    capabilities: Type.Array(Capability, { maxItems: CAPABILITIES_MAX }),
    status: Type.Unsafe<ShardStatus>(Type.Enum(['starting', 'active', 'overloaded', 'retiring', 'ended'])),
    /** The load in thousandths of the shard's concurrency. Above 1000, work is queued. */
    load: Count,
    holds: Type.Array(Type.Object({ id: Key, fence: Count }, closed), { maxItems: HELD_MAX }),
    /** The number of held requests for each capability. */
    busy: recordSchema<number>(Count),
    /** If this shard was started to take load off another one, that shard. */
    origin: Type.Optional(Identity),
    /**
     * `words` is a checksum of the sender's entity updates that have not been superseded. A peer that computes a different
     * checksum has lost an update. It then sets `missed` in its own heartbeat, to have the updates resent.
     */
    words: Count,
    missed: Type.Optional(Type.Literal(true)),
    // When the shard started.
    since: Time,
    /** Why the shard takes no work at present. Requests that no other shard can serve wait for this shard. */
    paused: Type.Optional(Type.Unsafe<Pause>(Type.Enum(['halted', 'standby']))),
    /**
     * A name that makes shards alternatives to each other. Among the shards with the same role, only the holder of the role's
     * lease takes work.
     */
    role: Type.Optional(Key),
    /**
     * How much later than usual the shard's next heartbeat may come. A shard that omits this field does not slow its heartbeats,
     * and expects the same of its peers.
     */
    quiet_ms: Type.Optional(Span),
    /** Asks for a heartbeat in reply. */
    ping: Type.Optional(Type.Literal(true)),
  },
  closed,
);
const Outcome = Type.Object(
  {
    sender,
    request_id: Key,
    /** The request's fencing token. An outcome with an outdated token is dropped. */
    fence: Count,
    /** `refused` means that the work was never started. */
    status: Type.Unsafe<'done' | 'failed' | 'refused'>(Type.Enum(['done', 'failed', 'refused'])),
    result: Type.Optional(Value),
    detail: Type.Optional(Type.String({ maxLength: 4096 })),
    /**
     * Set if repeating the request is pointless. With the status `failed`, the handler rejected the request. With `refused`, this
     * shard denies access.
     */
    final: Type.Optional(Type.Literal(true)),
  },
  closed,
);
/** A shard to start: a replica, a specialist for one capability, or a temporary shard for an incident. */
const Start = Type.Object(
  {
    name: Key,
    kind: Type.Unsafe<ShardKind>(Type.Enum([...SHARD_KINDS])),
    capabilities: Type.Array(Capability, { minItems: 1, maxItems: 32 }),
  },
  closed,
);
export type StartCall = Static<typeof Start> & { readonly reason: string };
/**
 * A scaling command to one shard from the leader of the scaling loop. `token` is the fencing token of the leader's lease: if two
 * shards claim to lead, the commands with the lower token are ignored.
 */
const Steer = Type.Object(
  {
    sender,
    recipient: Identity,
    token: Count,
    /** The shard to start. If absent, the recipient retires. */
    start: Type.Optional(Start),
    reason: ShortText,
  },
  closed,
);
/** An application tells its own shard whether the shard now leads the scaling loop (`leads`), and with which fencing token. */
const Lead = Type.Object({ token: Count, leads: Type.Boolean() }, closed);
/** An application asks its own shard to assign work to the most suitable shard. The reply is the request's `{ id }`. */
const Ask = Type.Object(
  {
    need_type: Capability,
    input: Value,
    urgency: Urgency,
    entity_id: Type.Optional(Key),
    /** Shards with this scope are preferred. */
    scope: Type.Optional(Scope),
    within_ms: Span,
    ...provenance,
  },
  closed,
);
/** An application publishes a change to a shared entity to all shards. */
const Share = Type.Object(
  { entity_type: ShortText, entity_id: Key, /** Absent to delete the entity. */ changes: Type.Optional(Document) },
  closed,
);
/** An application retires its shard, which returns the work that it holds and passes its open requests to another shard. */
const Retire = Type.Object({ reason: ShortText }, closed);

/** An application tells its own shard whether to take work (`active`), or why not (see `Pause`). */
const SetMode = Type.Object({ mode: Type.Unsafe<Mode>(Type.Enum(['active', 'halted', 'standby'])) }, closed);
/**
 * Cancels a request. An application sends this to its own shard without `fence`. That shard then sends it, with the request's
 * fencing token, to the shard that holds the request.
 */
const Cancel = Type.Object({ request_id: Key, fence: Type.Optional(Count) }, closed);

export const OfferEvent: Contract<Static<typeof Offer>> = builtInContract('fleet.event.offer.v1', Offer, {
  durability: 'ephemeral',
  journal: 'window',
  ttlMax: 60_000,
});
export const NeedIntent: Contract<Static<typeof Need>> = builtInContract('fleet.intent.need.v1', Need, {
  idempotency: 'need_id',
  durability: 'ephemeral', // a broadcast; a shard that misses it just makes no offer
  ttlMax: 600_000,
});
export const RequestIntent: Contract<Static<typeof Request>> = builtInContract('fleet.intent.request.v1', Request, {
  minor: 1,
  idempotency: 'request_id',
  signing: 'each',
});
export const StateDelta: Contract<Static<typeof Delta>> = builtInContract('fleet.state.delta.v1', Delta, {
  orderingKey: 'entity_id',
});
export const HandoffIntent: Contract<Static<typeof Handoff>> = builtInContract('fleet.intent.handoff.v1', Handoff, {
  orderingKey: 'task_id',
  signing: 'each',
});

export type ShardView = Static<typeof Shard>;
export const ShardState: Contract<ShardView> = builtInContract('fleet.state.shard.v1', Shard, {
  minor: 1,
  durability: 'ephemeral',
  journal: 'none',
  ttlMax: 60_000,
});
export type Delta = Static<typeof Delta>;
export type Offered = Static<typeof Offer>;
export type Needed = Static<typeof Need>;
export type Requested = Static<typeof Request>;
export type Handed = Static<typeof Handoff>;
export type WorkOutcome = Static<typeof Outcome>;
export const OutcomeEvent: Contract<WorkOutcome> = builtInContract('fleet.event.outcome.v1', Outcome, {
  minor: 1,
  orderingKey: 'request_id',
});
export type Asked = Static<typeof Ask>;
export const AskIntent: Contract<Asked> = builtInContract('fleet.intent.ask.v1', Ask, { minor: 1 });
export type Shared = Static<typeof Share>;
export const ShareIntent: Contract<Shared> = builtInContract('fleet.intent.share.v1', Share);
export const RetireIntent: Contract<Static<typeof Retire>> = builtInContract('fleet.intent.retire.v1', Retire);

export type Steered = Static<typeof Steer>;
export const SteerIntent: Contract<Steered> = builtInContract('fleet.intent.steer.v1', Steer, {
  durability: 'ephemeral', // the leader repeats a command that is still needed
  signing: 'each',
  ttlMax: 60_000,
});
export type Led = Static<typeof Lead>;
export const LeadIntent: Contract<Led> = builtInContract('fleet.intent.lead.v1', Lead, { durability: 'ephemeral' });

export type ModeSet = Static<typeof SetMode>;
export const ModeIntent: Contract<ModeSet> = builtInContract('fleet.intent.mode.v1', SetMode, { durability: 'ephemeral' });
export type Cancelled = Static<typeof Cancel>;
export const CancelIntent: Contract<Cancelled> = builtInContract('fleet.intent.cancel.v1', Cancel, {
  durability: 'ephemeral', // repeated while the holder's heartbeat names the request
});

/** The payload of `WORK_ACTIVITY`. */
export interface WorkCall {
  readonly capability: string;
  readonly input: string;
  readonly entity: string | null;
  /** The fencing token, which increases each time the work is assigned. */
  readonly fence: number;
  /** The id of the request. */
  readonly request: string;
  /** The address of the requester. */
  readonly from: string;
  readonly correlation: string | null;
  readonly caller: string | null;
}

/** Why a request ended without a result. */
export type FailureCode = 'failed' | 'rejected' | 'denied' | 'timeout' | 'halted' | 'cancelled';

/** How a request ended. `by` is the shard that did the work. */
export type NeedEnd =
  | { readonly status: 'done'; readonly by: string; readonly result: string }
  /** The request failed. `detail` gives the reason and the shards that were tried. */
  | { readonly status: 'failed'; readonly detail: string; readonly code?: FailureCode };

/** The table of this shard's own open and finished requests, from which callers read the results. */
export const NEED_TABLE: TableOf<'need', NeedRecord> = 'need';

/**
 * The stored form of a request. `asked` is the request as the program made it, `at` is when it began, and `until` is its
 * deadline.
 */
export interface NeedRecord {
  readonly asked: Asked;
  readonly at: Millis;
  readonly until: Millis;
  /** The number of calls for offers that did not lead to a result. */
  readonly rounds: number;
  readonly fence: number;
  readonly holder: string | null;
  /** The latest failed assignments, for the error message. */
  readonly tried: readonly { readonly shard: string; readonly why: string }[];
  /** The outcome, or null while the request is open. */
  readonly end: NeedEnd | null;
}

/** Table with one `ShardRecord`, by which commands list shards that are not running. */
export const SHARD_TABLE: TableOf<'shard', ShardRecord> = 'shard';
export type ShardRecord = Pick<ShardView, 'name' | 'kind' | 'scope' | 'capabilities' | 'role' | 'origin'>;

/** Table of the requests that this shard holds for others. */
export const DUTY_TABLE: TableOf<'duty', Duty> = 'duty';

/** An accepted request. `from` is the requester's address, and `until` is the deadline. */
export interface Duty {
  readonly from: string;
  readonly fence: number;
  readonly capability: string;
  readonly urgency: Urgency;
  /** The id of the entity that the request works on, if any. Handlers for the same entity run one at a time. */
  readonly entity: string | null;
  readonly input: string;
  readonly until: Millis;
  /** The number of times that the handler was started. It is the activity's fencing token, which is separate from `fence`. */
  readonly runs: number;
  readonly crashes: number;
  readonly running: boolean;
  readonly correlation?: string;
  readonly caller?: string;
  /** When the request arrived. */
  readonly at?: Millis;
  /** Set if the requester has cancelled it. It still occupies a slot until the handler has stopped. */
  readonly cancelled?: true;
}

/** A table that has one record once the shard has shut down cleanly. */
export const ENDED_TABLE: TableOf<'ended', Millis> = 'ended';

/** The table with one `EntityRecord` for each shared entity. */
export const ENTITY_TABLE: TableOf<'entity', EntityRecord> = 'entity';
/** One write to an entity's field. `by` is the writing shard, and `version` and `seen` are those of its `Delta`. */
export interface FieldWrite {
  readonly by: string;
  readonly version: number;
  readonly seen: Readonly<Record<string, number>>;
  readonly value: Json;
}
/** A field of an entity. It is a multi-value register: concurrent writes are all kept until a later write supersedes them. */
export interface Field {
  /** The field's current values. There are several after concurrent writes. */
  readonly said: readonly FieldWrite[];
  /**
   * The field's version vector. For each shard, it has the latest version that this replica knows of, either from that shard's
   * own write or from the `seen` of another write.
   */
  readonly past: Readonly<Record<string, number>>;
}
export interface EntityRecord {
  readonly type: string;
  readonly fields: Readonly<Record<string, Field>>;
  /** The latest version received from each shard. */
  readonly versions: Readonly<Record<string, number>>;
}

/** The contracts with a `sender` field. A host rejects such a message if its source is not that sender. */
export const CONTRACTS_WITH_SENDER: ReadonlySet<string> = new Set(
  [OfferEvent, NeedIntent, RequestIntent, StateDelta, HandoffIntent, ShardState, OutcomeEvent, SteerIntent].map(
    ({ type }) => type,
  ),
);
