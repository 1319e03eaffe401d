/**
 * What shards say to each other: offer, need, request, state delta, hand-off, with the field names of the shard system; and around
 * these five what keeps them going: who is there and what he holds, how a piece of work ended, what a program asks of its own shard.
 */
import type { Static } from 'typebox';
import type { Json } from '../kernel/index.ts';
import { type Contract, builtInContract, Type } from '../protocol/index.ts';
import { closed, Count, Document, Key, Ratio, recordOf, Span, Time, Who, Word } from './words.ts';

export const FLEET_ROOM = 'fleet';
/** What a program's handler does. Payload: `WorkCall`. */
export const WORK_ACTIVITY = 'fleet.work';
/** Starts another shard, with handlers of this program. Payload: `StartCall`. */
export const START_ACTIVITY = 'fleet.start';
/** Pieces of work that one shard holds at a time: its heartbeat renews the lease of each. */
export const HELD_MAX = 64;

/** Capabilities that one shard announces. */
export const CAPABILITIES_MAX = 32;

/** Such as `self_healing` or `capacity_planner`. */
export const CAPABILITY = /^[a-z][a-z0-9_]{0,63}$/;
export const Capability = Type.String({ pattern: CAPABILITY.source });

export const SHARD_KINDS = ['domain', 'geographic', 'workload', 'swat', 'replica'] as const;
export type ShardKind = (typeof SHARD_KINDS)[number];
export type ShardStatus = 'starting' | 'active' | 'overloaded' | 'retiring' | 'ended';
export type Pause = 'halted' | 'standby';
export type Mode = 'active' | Pause;
export type Urgency = 'low' | 'medium' | 'high' | 'critical';
const Urgency = Type.Unsafe<Urgency>(Type.Enum(['low', 'medium', 'high', 'critical']));

/** `{ domain: 'application' }`, `{ region: 'eu-west' }`. */
const Scope = recordOf<string>(Type.String({ minLength: 1, maxLength: 128 }));
export type Scope = Static<typeof Scope>;

/** Values of a program, as the JSON text that it gave: unlike a signed field it may hold fractions. */
export const VALUE_CHARS_MAX = 65_536;
const Value = Type.String({ maxLength: VALUE_CHARS_MAX });

/** The shard that speaks, as the envelope's source or as its path: see `NAMES_SENDER`. */
const sender = Who;

/** Where a request comes from. */
const provenance = {
  /** Links the request to the work that caused it. */
  correlation: Type.Optional(Key),
  /** The agent or person for whom the requester asks, as the requester states it. */
  caller: Type.Optional(Who),
  /** Retired shards that handed the request over. Each of them must pass the receiver's access check too. */
  via: Type.Optional(Type.Array(Who)),
};

const Offer = Type.Object(
  {
    sender,
    capability: Capability,
    /** 0 = idle, 1 = full. */
    load_factor: Ratio,
    /** The need it answers; without it everybody is told. */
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
    /** Offers that come later count only while nobody has the work. */
    answer_within_ms: Type.Optional(Span),
  },
  closed,
);
const Request = Type.Object(
  {
    sender,
    recipient: Who,
    request_id: Key,
    /** What the shard has to be able to do; the one that is asked refuses what it cannot. */
    need_type: Type.Optional(Capability),
    urgency: Type.Optional(Urgency),
    /** What it acts on: nobody else does so at the same time. */
    entity_id: Type.Optional(Key),
    /** Nobody waits for it any longer. */
    within_ms: Type.Optional(Span),
    work: Document,
    /** Of the lease under which the work is given; an answer with another one is stale. */
    fence: Count,
    ...provenance,
  },
  closed,
);
const Delta = Type.Object(
  {
    sender,
    entity_type: Word,
    entity_id: Key,
    operation: Type.Enum(['create', 'update', 'delete']),
    changes: Document,
    /** Counts up for each entity and sender: which is newer is never asked of a wall clock. */
    version: Count,
    /** The last version of each other shard that it had heard: what it replaces. */
    seen: Type.Optional(recordOf<number>(Count)),
  },
  closed,
);
const Handoff = Type.Object(
  {
    sender,
    recipient: Type.Optional(Who),
    task_id: Key,
    task: Document,
    /** The fence that ends with this; the receiver works under a higher one. */
    fence: Count,
  },
  closed,
);

/** The heartbeat of a shard. It renews the lease of everything that it names in `holds`, and of nothing else. */
const Shard = Type.Object(
  {
    sender,
    name: Key,
    kind: Type.Unsafe<ShardKind>(Type.Enum([...SHARD_KINDS])),
    scope: Scope,
    capabilities: Type.Array(Capability, { maxItems: CAPABILITIES_MAX }),
    status: Type.Unsafe<ShardStatus>(Type.Enum(['starting', 'active', 'overloaded', 'retiring', 'ended'])),
    /** In thousandths of what it does at once; above 1000 work waits. */
    load: Count,
    holds: Type.Array(Type.Object({ id: Key, fence: Count }, closed), { maxItems: HELD_MAX }),
    /** Of these how many for each capability. */
    busy: recordOf<number>(Count),
    /** The shard that it was started to help. */
    origin: Type.Optional(Who),
    /** A number over all that it said of entities and that still counts: who has another one asks for it, by `missed`. */
    words: Count,
    missed: Type.Optional(Type.Literal(true)),
    since: Time,
    /** Why it takes no work at present. Requests that no other shard can serve wait for it. */
    paused: Type.Optional(Type.Unsafe<Pause>(Type.Enum(['halted', 'standby']))),
    /** Of the shards with one role, only the holder of its lease works. */
    role: Type.Optional(Key),
    /** How much later than usual its next heartbeat may come. Absent: it expects every peer to send at the usual rate. */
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
    /** That of the request; under an older one than the last it is dropped. */
    fence: Count,
    /** refused: nothing was begun. */
    status: Type.Unsafe<'done' | 'failed' | 'refused'>(Type.Enum(['done', 'failed', 'refused'])),
    result: Type.Optional(Value),
    detail: Type.Optional(Type.String({ maxLength: 4096 })),
    /** Repeating the request is pointless: the handler rejected it (`failed`), or this shard denies access (`refused`). */
    final: Type.Optional(Type.Literal(true)),
  },
  closed,
);
/** What a shard has to start: more of itself, one of its roles alone, or one for an incident. */
const Start = Type.Object(
  {
    name: Key,
    kind: Type.Unsafe<ShardKind>(Type.Enum([...SHARD_KINDS])),
    capabilities: Type.Array(Capability, { minItems: 1, maxItems: 32 }),
  },
  closed,
);
export type StartCall = Static<typeof Start> & { readonly reason: string };
/** The meta-loop to one shard. Of two that lead the one with the lower token is not heard. */
const Steer = Type.Object(
  {
    sender,
    recipient: Who,
    token: Count,
    /** Left out: it ends itself. */
    start: Type.Optional(Start),
    reason: Word,
  },
  closed,
);
/** To a shard from its own program: whether it holds the lease of the meta-loop under this token. */
const Lead = Type.Object({ token: Count, leads: Type.Boolean() }, closed);
/** What a program asks its own shard to have done by whoever can do it best. The answer names it: `{ id }`. */
const Ask = Type.Object(
  {
    need_type: Capability,
    input: Value,
    urgency: Urgency,
    entity_id: Type.Optional(Key),
    /** Shards of this scope come first. */
    scope: Type.Optional(Scope),
    within_ms: Span,
    ...provenance,
  },
  closed,
);
/** What a program tells all shards of a thing that they look after. */
const Share = Type.Object(
  { entity_type: Word, entity_id: Key, /** Left out: it is gone. */ changes: Type.Optional(Document) },
  closed,
);
/** A program wants its shard to end: what it holds goes back, what it asked for goes to another one. */
const Retire = Type.Object({ reason: Word }, closed);

/** From a shard's own program: whether a halt covers it, and whether it holds its role. */
const SetMode = Type.Object({ mode: Type.Unsafe<Mode>(Type.Enum(['active', 'halted', 'standby'])) }, closed);
/** Without `fence`: from a program to its own shard. With it: from that shard to the one that holds the request. */
const Cancel = Type.Object({ request_id: Key, fence: Type.Optional(Count) }, closed);

export const OfferEvent: Contract<Static<typeof Offer>> = builtInContract('fleet.event.offer.v1', Offer, {
  durability: 'ephemeral',
  journal: 'window',
  ttlMax: 60_000,
});
export const NeedIntent: Contract<Static<typeof Need>> = builtInContract('fleet.intent.need.v1', Need, {
  idempotency: 'need_id',
  durability: 'ephemeral', // it goes to everybody: who does not hear it offers nothing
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
  durability: 'ephemeral', // what is still right is said again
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

/** What `WORK_ACTIVITY` is given. */
export interface WorkCall {
  readonly capability: string;
  readonly input: string;
  readonly entity: string | null;
  /** Grows each time the work is given to somebody. */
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

export type NeedEnd =
  | { readonly status: 'done'; readonly by: string; readonly result: string }
  /** Nobody did it: why, and who was asked. */
  | { readonly status: 'failed'; readonly detail: string; readonly code?: FailureCode };

/** Table of what this shard needs or needed, for whoever waits for it. */
export const NEED_TABLE = 'need';

/** Table with one `ShardRecord`, by which commands list shards that are not running. */
export const SHARD_TABLE = 'shard';
export type ShardRecord = Pick<ShardView, 'name' | 'kind' | 'scope' | 'capabilities' | 'role' | 'origin'>;

/** Table of the requests that this shard holds for others. */
export const DUTY_TABLE = 'duty';

/** Table with one record once the shard has ended in order. */
export const ENDED_TABLE = 'ended';

/** Table of what is known of each entity. */
export const ENTITY_TABLE = 'entity';
export interface Said {
  readonly by: string;
  readonly version: number;
  readonly seen: Readonly<Record<string, number>>;
  readonly value: Json;
}
export interface Field {
  /** More than one: their authors had not heard each other. */
  readonly said: readonly Said[];
  /** Of each shard the last version that is here or that somebody had heard who is. */
  readonly past: Readonly<Record<string, number>>;
}
export interface EntityRecord {
  readonly type: string;
  readonly fields: Readonly<Record<string, Field>>;
  /** The last version of each shard that came here. */
  readonly versions: Readonly<Record<string, number>>;
}

/** Contracts whose `sender` says who speaks: a host refuses a message of somebody else. */
export const NAMES_SENDER: ReadonlySet<string> = new Set(
  [OfferEvent, NeedIntent, RequestIntent, StateDelta, HandoffIntent, ShardState, OutcomeEvent, SteerIntent].map(
    ({ type }) => type,
  ),
);
