/**
 * The contracts of the mesh, in which thousands of agents act at one target time. This file has the messages of single agents
 * (heartbeat, coordinate, acknowledge), and those that open a circuit breaker or freeze the mesh. It re-exports the rest. Times
 * are host time in ms.
 */
import type { Static } from 'typebox';
import { type Contract, builtInContract, Type } from '../protocol/index.ts';
import { closed, Count, Key, Permille, Sha256, Span, Text, Time, Identity, ShortText } from './field-schemas.ts';

export * from './mesh-arrival.ts';
export * from './mesh-jobs.ts';
export * from './mesh-state.ts';

/** An agent's class, which sets its expected latency: A edge, B serverless, C persistent, D GPU, E local, F people. */
export const ImpedanceClass = Type.Enum(['A', 'B', 'C', 'D', 'E', 'F']);
const Level = Type.Enum(['cluster', 'sector', 'global']);
/** An agent's state in an operation: 1 is ready, 0 in transit and -1 in conflict. */
export const Trinary = Type.Enum([1, 0, -1]);

/**
 * The most agents in the `compensation` list of one `Coordinate` message. In a larger cluster, another cluster lead instructs the
 * rest.
 */
const COMPENSATED_MAX = 128;

const Impedance = Type.Object(
  {
    agent_class: ImpedanceClass,
    sector_id: Key,
    cluster_id: Key,
    /** The latency (round trip) and the processing time are rolling averages. */
    current_latency_ms: Span,
    current_processing_ms: Span,
    current_queue_depth: Count,
    impedance_score: Permille,
    reliability_score: Permille,
    drift_coefficient: Permille,
    operational_state: Type.Enum(['active', 'degraded', 'offline', 'quarantined']),
    current_context_hash: Sha256,
    capabilities: Type.Array(ShortText, { maxItems: 64 }),
  },
  closed,
);

const Heartbeat = Type.Object({ agent_id: Identity, timestamp: Time, impedance: Impedance }, closed);
export type Heartbeat = Static<typeof Heartbeat>;

/** One agent's lead time, which compensates for its latency. */
const Compensation = Type.Object(
  { agent_id: Identity, lead_time_ms: Span, expected_processing_ms: Span, confidence: Permille },
  closed,
);

/** Instructs agents to carry out a command (`verb`) at the target time. Each replies with `Acknowledge`. */
const Coordinate = Type.Object(
  {
    message_id: Key,
    target_arrival_time: Time,
    compensation: Type.Array(Compensation, { maxItems: COMPENSATED_MAX }),
    verb: Type.Enum(['observe', 'orient', 'decide', 'act', 'record', 'sync']),
    payload: Type.Unknown(),
  },
  closed,
);

const ConflictDetail = Type.Object(
  {
    type: Type.Enum(['CONTEXT_DIVERGENCE', 'DATA_CONTRADICTION', 'TEMPORAL_PARADOX', 'CAPABILITY_MISMATCH', 'HASH_MISMATCH']),
    /**
     * The size of the conflict: the number of steps by which the agent's loaded state has diverged from its peers', or the number
     * of affected agents.
     */
    extent: Count,
    detail: Text,
  },
  closed,
);

const Acknowledge = Type.Object(
  {
    message_id: Key,
    agent_id: Identity,
    trinary_state: Trinary,
    actual_arrival_time: Time,
    processing_time_ms: Span,
    conflict_detail: Type.Optional(ConflictDetail),
  },
  closed,
);
export type Acknowledge = Static<typeof Acknowledge>;

/** Changes the state of the circuit breaker for a cluster, a sector or the whole mesh. */
const Circuit = Type.Object(
  { action: Type.Enum(['OPEN', 'HALF_OPEN', 'CLOSE']), scope: Level, target_id: Key, reason: Text },
  closed,
);

const Freeze = Type.Object(
  {
    scope: Level,
    /** If absent, everything at the level of `scope` is frozen. */
    target_id: Type.Optional(Key),
    preserve_state_to: Type.String({ minLength: 1, maxLength: 1024 }),
  },
  closed,
);

const ephemeralDelivery = { durability: 'ephemeral', journal: 'none', signing: 'session', ttlMax: 30_000 } as const;

export const HeartbeatState: Contract<Heartbeat> = builtInContract('mesh.state.heartbeat.v1', Heartbeat, {
  ...ephemeralDelivery,
  orderingKey: 'agent_id',
});
export const CoordinateIntent: Contract<Static<typeof Coordinate>> = builtInContract('mesh.intent.coordinate.v1', Coordinate, {
  durability: 'ephemeral',
  journal: 'window',
  ttlMax: 60_000,
  idempotency: 'message_id',
});
export const AcknowledgeEvent: Contract<Acknowledge> = builtInContract('mesh.event.ack.v1', Acknowledge, ephemeralDelivery);
export const CircuitEvent: Contract<Static<typeof Circuit>> = builtInContract('mesh.event.circuit.v1', Circuit, {
  orderingKey: 'target_id',
});
/** Stops new work. Running work finishes and state is preserved, until the same operator lifts the freeze. */
export const FreezeIntent: Contract<Static<typeof Freeze>> = builtInContract('mesh.intent.freeze.v1', Freeze, {
  signing: 'each',
});

/**
 * A host's report on all its agents, once a second. This is the in-memory form, not a wire contract. Agents are indexed in the
 * order in which the host announced them.
 */
export interface HostHeartbeat {
  /** The host time in ms, and a sequence number that increases with each heartbeat. */
  readonly at: number;
  readonly sequence: number;
  /** A bitmap of the live agents, least significant bit first. */
  readonly alive: Uint8Array;
  /** One row for each agent that changed since the previous heartbeat. */
  readonly rows: readonly HostHeartbeatRow[];
  /** The p99 lateness of the host's own timers, in ms. It adds to the impedance of all its agents. */
  readonly wakeLateMs: number;
}

export interface HostHeartbeatRow {
  readonly index: number;
  readonly queueDepth: number;
  /** How long before `at` the queue depth was measured. */
  readonly queueAgeMs: number;
}
