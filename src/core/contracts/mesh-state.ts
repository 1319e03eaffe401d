/**
 * What keeps a mesh together between operations: the pulse from above, heartbeats and summaries upward, conflicts, restored agents,
 * and what an operator says. Agents are dense numbers in columns; instants are host ms.
 */
import type { Static } from 'typebox';
import { type Contract, builtInContract, Type } from '../protocol/index.ts';
import { Agent, Agents, ROWS_MAX } from './mesh-arrival.ts';
import { closed, Count, Key, Text, Time, Who, Word } from './words.ts';

const SECTORS_MAX = 4_096;
const Column = Type.Array(Count, { maxItems: ROWS_MAX });
/** Bucket, count, bucket, count. */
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

/** Once a second from the orchestrator to coordinators. Who misses it goes on by itself. */
const Pulse = Type.Object({ at: Time, mode: MeshMode, frozen: Type.Array(Key, { maxItems: 256 }) }, closed);
export type Pulse = Static<typeof Pulse>;

/** Once a second from a coordinator to its hosts: the way there of a clock exchange, answered by the host's state. */
const Beat = Type.Object({ coordinator: Count, at: Time }, closed);
export type Beat = Static<typeof Beat>;

/** Agents that join, in the order of their numbers: every coordinator comes to the same topology. */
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

/** To a host: these agents live there from now on, and no others. As runs: first, how many. */
const Adopt = Type.Object({ number: Key, runs: Type.Array(Count, { maxItems: ROWS_MAX }) }, closed);
export type Adopt = Static<typeof Adopt>;

/** Between coordinators: these clusters live on other hosts now. */
const Moved = Type.Object({ number: Key, clusters: Column, hosts: Column }, closed);
export type Moved = Static<typeof Moved>;

/** Once a second from a host to each coordinator, for all agents on it: numbered by their order on this host. */
const HostState = Type.Object(
  {
    host: Count,
    sequence: Count,
    at: Time,
    /** The `at` of the last beat, and when it came, on the own clock; 0: none yet. */
    beat_at: Time,
    beat_heard: Time,
    /** What whoever disciplines its clock promises; absent: nobody does. On one machine there is one clock. */
    clock_bound_us: Type.Optional(Count),
    agents: Count,
    wake_late_us: Count,
    /** A bit for each agent, the lowest first, in base 64. */
    alive: Type.String({ maxLength: 180_000 }),
    /** Of those that changed since the last one, at most `ROWS_MAX`; the rest comes with the next. */
    index: Column,
    depth: Column,
    age_ms: Column,
    /** First 32 bits of the hash of the loaded context; 0: none. */
    context: Column,
  },
  closed,
);
export type HostState = Static<typeof HostState>;

/** From whoever runs the hosts, when one has ended: long before it would be missed. It is started anew. */
const HostEnded = Type.Object(
  {
    host: Count,
    why: Text,
    /** Whose program held it up. */
    agent: Type.Optional(Agent),
  },
  closed,
);
export type HostEnded = Static<typeof HostEnded>;

/** Open conflicts that somebody has to look at, because they are critical or their time is over; of the most urgent what it is about. */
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

/** All that a mesh is made of is in a file. */
const BackedUp = Type.Object({ at: Time }, closed);
export type BackedUp = Static<typeof BackedUp>;

/** Somewhat more often than once a second, so that nobody reads what is older than that: what a coordinator knows, by sector. */
const RegionState = Type.Object(
  {
    coordinator: Count,
    sequence: Count,
    at: Time,
    /** The `at` of the last pulse, and when it came, on the own clock; 0: none yet. */
    pulse_at: Time,
    pulse_heard: Time,
    sectors: BySector,
    active: BySector,
    degraded: BySector,
    offline: BySector,
    quarantined: BySector,
    impedance_ms: BySector,
    open_sectors: BySector,
    open_clusters: Column,
    /** Slower than twice their usual selves; not to be predicted. */
    anomalies: Count,
    unstable: Count,
    /** Leads in ms by class, as bucket and count of a mergeable sketch. */
    leads: Type.Array(Sketch, { minItems: 6, maxItems: 6 }),
    /** The same by sector, merged from those of its clusters; every 10 s. */
    sector_leads: Type.Optional(Type.Array(Sketch, { maxItems: SECTORS_MAX })),
    conflicts_hour: Count,
    escalated: Type.Optional(Urgent),
    /** What an operator keeps classes from: `D from inference`. */
    excluded: Type.Optional(Type.Array(Text, { maxItems: 256 })),
    /** The agent with the smallest impedance for each capability. */
    best: Type.Array(Type.Object({ capability: Word, agent: Agent, score: Count }, closed), { maxItems: 64 }),
  },
  closed,
);
export type RegionState = Static<typeof RegionState>;

const Conflict = Type.Object(
  {
    agent: Agent,
    type: ConflictType,
    /** Steps of divergence, or agents concerned. */
    extent: Count,
    expected: Text,
    received: Text,
    /** First 32 bits of the hash of its context. */
    context: Count,
    /** For a mismatch of capabilities: the one that was asked for. */
    capability: Type.Optional(Word),
  },
  closed,
);
export type Conflict = Static<typeof Conflict>;
const Conflicts = Type.Object({ operation: Key, conflicts: Type.Array(Conflict, { minItems: 1, maxItems: 256 }) }, closed);
export type Conflicts = Static<typeof Conflicts>;

/** From a coordinator upward: what a sector cannot settle, or what concerns the whole mesh. */
const Escalated = Type.Object(
  { coordinator: Count, id: Key, at: Time, subject: Word, priority: Count, reason: Text, resolve_by: Time },
  closed,
);
export type Escalated = Static<typeof Escalated>;

/** Start these anew, with the context of a peer whose hash is known to be good; `stop` first, so that none runs twice. */
const Restore = Type.Object(
  {
    id: Key,
    agents: Agents,
    /** What their peers know. A host whose agents have to hear it first answers with 0. */
    context: Count,
    from: Type.Optional(Agent),
    /** Also who is alive gets it: what it knows is wrong. Without it one that was only out of reach keeps what it knows. */
    reload: Type.Optional(Type.Boolean()),
  },
  closed,
);
export type Restore = Static<typeof Restore>;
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
    by: Who,
    capability: Type.Optional(Word),
    count: Type.Optional(Type.Integer({ minimum: 1, maximum: 1_048_576 })),
    agent_class: Type.Optional(Type.Enum(['A', 'B', 'C', 'D', 'E', 'F'])),
    where: Type.Optional(Type.Enum(['existing', 'new'])),
    /** Of a conflict: how somebody settled it. */
    note: Type.Optional(Text),
  },
  closed,
);
export type Operate = Static<typeof Operate>;

const light = { durability: 'ephemeral', journal: 'none', signing: 'session', ttlMax: 30_000 } as const;

export const PulseState: Contract<Pulse> = builtInContract('mesh.state.pulse.v1', Pulse, light);
export const BeatState: Contract<Beat> = builtInContract('mesh.state.beat.v1', Beat, light);
export const GrowIntent: Contract<Grow> = builtInContract('mesh.intent.grow.v1', Grow, { idempotency: 'number' });
/** Each replaces the one before; two of one millisecond have the same number. */
export const AdoptIntent: Contract<Adopt> = builtInContract('mesh.intent.adopt.v1', Adopt);
export const MovedEvent: Contract<Moved> = builtInContract('mesh.event.moved.v1', Moved, { idempotency: 'number' });
export const HostStateReport: Contract<HostState> = builtInContract('mesh.state.host.v1', HostState, light);
export const HostEndedEvent: Contract<HostEnded> = builtInContract('mesh.event.host-ended.v1', HostEnded, light);
export const BackedUpEvent: Contract<BackedUp> = builtInContract('mesh.event.backed-up.v1', BackedUp);
export const RegionStateReport: Contract<RegionState> = builtInContract('mesh.state.region.v1', RegionState, light);
export const ConflictEvent: Contract<Conflicts> = builtInContract('mesh.event.conflict.v1', Conflicts);
export const EscalatedEvent: Contract<Escalated> = builtInContract('mesh.event.escalated.v1', Escalated);
export const RestoreIntent: Contract<Restore> = builtInContract('mesh.intent.restore.v1', Restore, {
  idempotency: 'id',
});
export const RestoredEvent: Contract<Restored> = builtInContract('mesh.event.restored.v1', Restored);
/** Said to the orchestrator, which tells the coordinators. */
export const OperateIntent: Contract<Operate> = builtInContract('mesh.intent.operate.v1', Operate, { signing: 'each' });
