/**
 * The messages that maintain a mesh between operations: heartbeats and summaries, topology changes, conflicts, agent restarts and
 * operator commands. The *orchestrator* is the root of the mesh and directs the *coordinators*. Each coordinator manages some
 * sectors, and *hosts* run the agents.
 *
 * An agent's *context* is the state that it has loaded. Agents compare their contexts by hash. A *conflict* means that an agent
 * cannot carry out an instruction, for example because its context differs. An agent's *class*, A to F, sets its expected
 * latency.
 *
 * Agents are numbered from 0, and their data travels in parallel arrays (columns). Times are host time in ms.
 */
import type { Static } from 'typebox';
import { type Contract, builtInContract, Type } from '../protocol/index.ts';
import { Agent, Agents, ROWS_MAX } from './mesh-arrival.ts';
import { closed, Count, Key, Text, Time, Identity, ShortText } from './field-schemas.ts';

const SECTORS_MAX = 4_096;
const Column = Type.Array(Count, { maxItems: ROWS_MAX });
/** A quantile sketch (a compact histogram) as a flat list of (bucket, count) pairs. */
const Sketch = Type.Array(Count, { maxItems: 1_024 });
const BySector = Type.Array(Count, { maxItems: SECTORS_MAX });
export const MeshMode = Type.Enum(['FULL', 'DEGRADED_LIGHT', 'DEGRADED_MODERATE', 'DEGRADED_SEVERE', 'EMERGENCY']);
export const ConflictType = Type.Enum([
  'CONTEXT_DIVERGENCE',
  'DATA_CONTRADICTION',
  'TEMPORAL_PARADOX',
  'CAPABILITY_MISMATCH',
  'HASH_MISMATCH',
]);

/** The orchestrator's heartbeat to the coordinators, once a second. A coordinator that misses it continues autonomously. */
const Pulse = Type.Object({ at: Time, mode: MeshMode, frozen: Type.Array(Key, { maxItems: 256 }) }, closed);
export type Pulse = Static<typeof Pulse>;

/**
 * A coordinator's heartbeat to its hosts, once a second. With the `HostState` reply it forms a round trip that measures the clock
 * offset.
 */
const Beat = Type.Object({ coordinator: Count, at: Time }, closed);
export type Beat = Static<typeof Beat>;

/**
 * Adds agents to the mesh. Coordinators apply these messages in the order of `number`, so all arrive at the same topology. With
 * `where: 'existing'` the agents first fill free positions in existing clusters, and with `new` they only form new clusters.
 */
const Grow = Type.Object(
  {
    number: Count,
    first_agent: Agent,
    count: Type.Integer({ minimum: 1, maximum: 1_048_576 }),
    agent_class: Type.Integer({ minimum: 0, maximum: 5 }),
    where: Type.Enum(['existing', 'new']),
  },
  closed,
);
export type Grow = Static<typeof Grow>;

/** Replaces the set of agents that a host runs. `runs` is a flat list of (first agent, count) pairs. */
const Adopt = Type.Object({ number: Key, runs: Type.Array(Count, { maxItems: ROWS_MAX }) }, closed);
export type Adopt = Static<typeof Adopt>;

/** Tells other coordinators that clusters have moved: `clusters[i]` now runs on `hosts[i]`. */
const Moved = Type.Object({ number: Key, clusters: Column, hosts: Column }, closed);
export type Moved = Static<typeof Moved>;

/**
 * A host's report on all its agents, sent to each coordinator once a second. Agents are indexed by their position on the host.
 */
const HostState = Type.Object(
  {
    host: Count,
    sequence: Count,
    at: Time,
    /**
     * `beat_at` echoes the `at` of the latest `Beat`, and `beat_heard` is when that beat arrived, on the host's clock. Both are 0
     * if none has arrived.
     */
    beat_at: Time,
    beat_heard: Time,
    /**
     * The error bound that the host's clock synchronization guarantees. Absent if there is none, as on a single machine with one
     * clock.
     */
    clock_bound_us: Type.Optional(Count),
    agents: Count,
    // How late the host's own timers fire.
    wake_late_us: Count,
    /** A base64 bitmap of the live agents, least significant bit first. */
    alive: Type.String({ maxLength: 180_000 }),
    /**
     * Columns for the agents that changed since the previous report: each agent's position, its queue depth, and how long ago
     * that depth was measured. Rows beyond `ROWS_MAX` follow in the next report.
     */
    index: Column,
    depth: Column,
    age_ms: Column,
    /** The first 32 bits of the hash of each agent's loaded context, or 0 if it has none. */
    context: Column,
  },
  closed,
);
export type HostState = Static<typeof HostState>;

/** Sent by the hosts' supervisor as soon as a host exits, well before its heartbeats would time out. The host is restarted. */
const HostEnded = Type.Object(
  {
    host: Count,
    why: Text,
    /** The agent whose program blocked the host. */
    agent: Type.Optional(Agent),
  },
  closed,
);
export type HostEnded = Static<typeof HostEnded>;

/**
 * The number of open conflicts that need an operator because they are critical or overdue, with the details of the most urgent
 * one.
 */
const Urgent = Type.Object(
  {
    count: Type.Integer({ minimum: 1 }),
    id: Key,
    agent: Agent,
    type: ConflictType,
    priority: Count,
    at: Time,
    resolve_by: Time,
    expected: Text,
    received: Text,
  },
  closed,
);
export type Urgent = Static<typeof Urgent>;

/** Reports that a full backup of the mesh was written. */
const BackedUp = Type.Object({ at: Time }, closed);
export type BackedUp = Static<typeof BackedUp>;

/**
 * A coordinator's summary of its sectors. It is sent slightly more often than once a second, so it is never more than a second
 * old.
 */
const RegionState = Type.Object(
  {
    coordinator: Count,
    sequence: Count,
    at: Time,
    /**
     * `pulse_at` echoes the `at` of the latest `Pulse`, and `pulse_heard` is when that pulse arrived, on the coordinator's clock.
     * Both are 0 if none has arrived.
     */
    pulse_at: Time,
    pulse_heard: Time,
    // The coordinator's sectors. The next five columns have one value for each of them.
    sectors: BySector,
    active: BySector,
    degraded: BySector,
    offline: BySector,
    quarantined: BySector,
    impedance_ms: BySector,
    // The sectors and the clusters whose circuit breaker is open.
    open_sectors: BySector,
    open_clusters: Column,
    /** `anomalies` counts agents that are over twice as slow as usual, and `unstable` those whose latency is unpredictable. */
    anomalies: Count,
    unstable: Count,
    /** The distribution of lead times in ms, as one sketch for each agent class. */
    leads: Type.Array(Sketch, { minItems: 6, maxItems: 6 }),
    /** The distribution of lead times for each sector, merged from its clusters. Sent every 10 s. */
    sector_leads: Type.Optional(Type.Array(Sketch, { maxItems: SECTORS_MAX })),
    // The number of conflicts in the last hour.
    conflicts_hour: Count,
    escalated: Type.Optional(Urgent),
    /**
     * The capabilities for which an operator has excluded a class of agents. For example, `D from inference` means that class D
     * gets no `inference` work.
     */
    excluded: Type.Optional(Type.Array(Text, { maxItems: 256 })),
    /** The agent with the smallest impedance for each capability. */
    best: Type.Array(Type.Object({ capability: ShortText, agent: Agent, score: Count }, closed), { maxItems: 64 }),
  },
  closed,
);
export type RegionState = Static<typeof RegionState>;

const Conflict = Type.Object(
  {
    agent: Agent,
    type: ConflictType,
    /** The size of the conflict: the number of steps by which the context has diverged, or the number of affected agents. */
    extent: Count,
    expected: Text,
    received: Text,
    /** The first 32 bits of the hash of the agent's context. */
    context: Count,
    /** For `CAPABILITY_MISMATCH`, the capability that was requested. */
    capability: Type.Optional(ShortText),
  },
  closed,
);
export type Conflict = Static<typeof Conflict>;
const Conflicts = Type.Object({ operation: Key, conflicts: Type.Array(Conflict, { minItems: 1, maxItems: 256 }) }, closed);
export type Conflicts = Static<typeof Conflicts>;

/** A coordinator escalates a problem that one sector cannot resolve or that affects the whole mesh. */
const Escalated = Type.Object(
  { coordinator: Count, id: Key, at: Time, subject: ShortText, priority: Count, reason: Text, resolve_by: Time },
  closed,
);
export type Escalated = Static<typeof Escalated>;

/**
 * Restarts agents with the context of a peer (`from`) whose hash is known to be good. Each agent is stopped first, so that no
 * agent runs twice.
 */
const Restore = Type.Object(
  {
    id: Key,
    agents: Agents,
    /** The hash of the correct context, which the agents' peers have. */
    context: Count,
    from: Type.Optional(Agent),
    /**
     * If true, an agent that turns out to be alive reloads its context too, because that context is wrong. By default, an agent
     * that was merely unreachable keeps its context.
     */
    reload: Type.Optional(Type.Boolean()),
  },
  closed,
);
export type Restore = Static<typeof Restore>;
/** A host's reply to `Restore`. `context` has the hash of each agent's context, or 0 if the agent has yet to load it. */
const Restored = Type.Object({ id: Key, agents: Agents, context: Column, failed: Agents }, closed);
export type Restored = Static<typeof Restored>;

const Operate = Type.Object(
  {
    action: Type.Enum([
      'freeze',
      'thaw',
      'heal',
      'calibrate',
      'exclude',
      'include',
      'add',
      'isolate',
      'reset',
      'resolve',
      'route-around',
    ]),
    /** `mesh`, `sector/7`, `cluster/74`, `agent/812`, `class/E`, `conflict/<id>`. */
    target: Key,
    by: Identity,
    capability: Type.Optional(ShortText),
    count: Type.Optional(Type.Integer({ minimum: 1, maximum: 1_048_576 })),
    agent_class: Type.Optional(Type.Enum(['A', 'B', 'C', 'D', 'E', 'F'])),
    where: Type.Optional(Type.Enum(['existing', 'new'])),
    /** When resolving a conflict, how the operator settled it. */
    note: Type.Optional(Text),
  },
  closed,
);
export type Operate = Static<typeof Operate>;

const ephemeralDelivery = { durability: 'ephemeral', journal: 'none', signing: 'session', ttlMax: 30_000 } as const;

export const PulseState: Contract<Pulse> = builtInContract('mesh.state.pulse.v1', Pulse, ephemeralDelivery);
export const BeatState: Contract<Beat> = builtInContract('mesh.state.beat.v1', Beat, ephemeralDelivery);
export const GrowIntent: Contract<Grow> = builtInContract('mesh.intent.grow.v1', Grow, { idempotency: 'number' });
/**
 * Each message replaces the previous one. Unlike in `GrowIntent`, `number` is not an idempotency key, because it is derived from
 * the time, so two messages can have the same one.
 */
export const AdoptIntent: Contract<Adopt> = builtInContract('mesh.intent.adopt.v1', Adopt);
export const MovedEvent: Contract<Moved> = builtInContract('mesh.event.moved.v1', Moved, { idempotency: 'number' });
export const HostStateReport: Contract<HostState> = builtInContract('mesh.state.host.v1', HostState, ephemeralDelivery);
export const HostEndedEvent: Contract<HostEnded> = builtInContract('mesh.event.host-ended.v1', HostEnded, ephemeralDelivery);
export const BackedUpEvent: Contract<BackedUp> = builtInContract('mesh.event.backed-up.v1', BackedUp);
export const RegionStateReport: Contract<RegionState> = builtInContract('mesh.state.region.v1', RegionState, ephemeralDelivery);
export const ConflictEvent: Contract<Conflicts> = builtInContract('mesh.event.conflict.v1', Conflicts);
export const EscalatedEvent: Contract<Escalated> = builtInContract('mesh.event.escalated.v1', Escalated);
export const RestoreIntent: Contract<Restore> = builtInContract('mesh.intent.restore.v1', Restore, {
  idempotency: 'id',
});
export const RestoredEvent: Contract<Restored> = builtInContract('mesh.event.restored.v1', Restored);
/** An operator's command to the orchestrator, which forwards it to the coordinators. */
export const OperateIntent: Contract<Operate> = builtInContract('mesh.intent.operate.v1', Operate, { signing: 'each' });
