/**
 * The exports of the mesh's deterministic core. A mesh makes many agents commit an operation at one target time, T. The core
 * tracks which agents are alive, predicts how long each needs to be ready (its "impedance" or "lead"), plans when to instruct
 * each, and decides whether a quorum will make T.
 *
 * The files in this folder implement the numbered mesh of `openMesh`, whose agents form clusters and sectors:
 *   `MeshRoom`    the actor of the root and of each regional coordinator
 *   `AgentRoom`   the actor that plays one host's agents in a simulation
 *   `JobRoom`     the actor for long-running jobs and questions to people
 *
 * `members/` implements the mesh of a fleet's named members, as the state machines `Root`, `Coordinator` and `MemberHost`.
 */
export type { Accuracy } from './accuracy.ts';
export { AgentRoom, type AgentRoomOptions, type Crew, type Work } from './agent-room.ts';
/** Latency anomalies, and planning when to instruct each agent. */
export { anomaliesOf, type Anomaly, freezeIfCoordinated } from './anomaly.ts';
export {
  ABSTAIN,
  type ArrivalPlan,
  type ArrivalRequest,
  clusterSketch,
  feasibleMs,
  feasibleShare,
  HOLD_POLICY,
  type HoldPolicy,
  HORIZON_MS,
  LATE_JOIN,
  leadSketch,
  ownTarget,
  planArrival,
  type Planned,
  SEND,
  SUBSTITUTED,
  winnerOf,
} from './arrival.ts';
/** Circuit breakers, agent classes, clock offsets and the conflict log. */
export { Breakers } from './breakers.ts';
export { CLASS_COUNTS, CLASSES, HUMAN, type ImpedanceClass, PRIOR_SERVICE_MS, SEED_SERVICE_MS } from './classes.ts';
export { BOUND_MIN_MS, ClockBound, type ClockEstimate, type Exchange, type Heard, oneWayMs } from './clock-bound.ts';
export {
  ConflictLog,
  type ConflictPage,
  type ConflictQuery,
  type ConflictRecord,
  type ConflictType,
  priorityOf,
  type Settled,
  STRATEGY,
} from './conflicts.ts';
export {
  JOB_ACTIVITY,
  TELL_ACTIVITY,
  type TellPayload,
  JOB_ROOM,
  type Job,
  type JobPayload,
  type JobQuestion,
  type JobResult,
  JobRoom,
  type OnCallPerson,
} from './job-room.ts';
/** Operation strategies, the placement of agents, and the mesh actor with its status reports. */
export { strategyOf } from './conductor.ts';
export { type MeshLayout, Places, runsOf, SKILLS } from './places.ts';
export {
  type AgentStatus,
  type Calibration,
  type MeshAnswer,
  type MeshQuestion,
  MeshRoom,
  type MeshRoomOptions,
  type MeshStatus,
  type SectorStatus,
} from './mesh-room.ts';
export type { Sample } from './history.ts';
export type { Outage, Service, ServiceDay } from './service.ts';
export { FAILURE_CLASSES, type FailureClass, type Incident, INCIDENTS_MAX } from './recovery.ts';
export { type HeartbeatTaken, takeHostHeartbeat } from './host-heartbeat.ts';
/** Latency estimates, degraded modes, quorum decisions, and the registry and topology of agents. */
export { criticalTau, Estimator, type Observation, TAUS } from './estimator.ts';
export { type Allowed, allowedIn, type Asked, type Mode, modeOf, MODES, RESTRICTIONS, type Restrictions } from './modes.ts';
export { type Committed, Operation } from './operation.ts';
export {
  type BeforeT,
  decideBeforeT,
  QUORUM,
  type Quorum,
  type QuorumRule,
  type Tally,
  trinaryQuorum,
  type Verdict,
} from './quorum.ts';
export {
  type AgentRow,
  DEGRADED_ABOVE,
  impedanceScore,
  Registry,
  ROUTABLE_UP_TO,
  type Routed,
  SETTLED_AFTER,
} from './registry.ts';
export { AGENTS_MAX, type Growth, mixOf, type Shape, SHAPE, Topology } from './topology.ts';
/** The mesh of a fleet's named members. */
export { Coordinator } from './members/coordinator.ts';
export { admissionRefusal, meshHealth } from './members/health.ts';
export { MemberHost } from './members/host.ts';
export type * from './members/machines.ts';
export type { Frame, MeshFailure, SectorToHost } from './members/messages.ts';
export { Root } from './members/root.ts';
export type * from './members/types.ts';
export { MODULE_FAULT } from './operator-actions.ts';
