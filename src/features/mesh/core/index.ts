/**
 * The exports of the mesh's deterministic core. A mesh makes many agents commit an operation at one target time, T. The core
 * tracks which agents are alive, predicts how long each needs to be ready (its "impedance" or "lead"), plans when to instruct
 * each, and decides whether a quorum will make T.
 *
 * The files in this folder implement the numbered mesh of `openMesh`, whose agents form clusters and sectors:
 *   `MeshActor`    the actor of the root and of each regional coordinator
 *   `AgentActor`   the actor that plays one host's agents in a simulation
 *   `JobActor`     the actor for long-running jobs and questions to people
 *
 * `members/` implements the mesh of a fleet's named members, as the state machines `Root`, `Coordinator` and `MemberHost`.
 */
export type { Accuracy } from './accuracy.ts';
export { AgentActor, type AgentActorOptions, type AgentModel, type SimulatedWork } from './agent-actor.ts';
/** Latency anomalies, and planning when to instruct each agent. */
export { detectAnomalies, type Anomaly, freezeIfCoordinated } from './anomaly.ts';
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
  type PlanResult,
  SEND,
  SUBSTITUTED,
  hedgeWinner,
} from './arrival.ts';
/** Circuit breakers, agent classes, clock offsets and the conflict log. */
export { Breakers } from './breakers.ts';
export { CLASS_COUNTS, CLASSES, HUMAN, type ImpedanceClass, PRIOR_SERVICE_MS, BASELINE_SERVICE_MS } from './classes.ts';
export { BOUND_MIN_MS, ClockBound, type ClockEstimate, type Exchange, type ExchangeResult, oneWayMs } from './clock-bound.ts';
export {
  ConflictLog,
  type ConflictPage,
  type ConflictQuery,
  type ConflictRecord,
  type ConflictType,
  conflictPriority,
  type ConflictResolution,
  STRATEGY,
} from './conflicts.ts';
export {
  JOB_ACTIVITY,
  NOTIFY_ACTIVITY,
  type NotifyPayload,
  JOB_ACTOR,
  type Job,
  type JobPayload,
  type JobQuery,
  type JobResult,
  JobActor,
  type OnCallPerson,
} from './job-actor.ts';
/** Operation strategies, the placement of agents, and the mesh actor with its status reports. */
export { resolveStrategy } from './conductor.ts';
export { type MeshLayout, MeshPlacement, encodeRuns, SKILLS } from './placement.ts';
export {
  type AgentStatus,
  type Calibration,
  type MeshQueryResult,
  type MeshQuery,
  MeshActor,
  type MeshActorOptions,
  type MeshStatus,
  type SectorStatus,
} from './mesh-actor.ts';
export type { Sample } from './history.ts';
export type { Outage, AvailabilityReport, AvailabilityDay } from './availability.ts';
export { FAILURE_CLASSES, type FailureClass, type Incident, INCIDENTS_MAX } from './recovery.ts';
export { type HeartbeatResult, applyHostHeartbeat } from './host-heartbeat.ts';
/** Latency estimates, degraded modes, quorum decisions, and the registry and topology of agents. */
export { criticalTau, Estimator, type Observation, TAUS } from './estimator.ts';
export { type AdmissionDecision, allowedIn, type AdmissionRequest, type Mode, modeForActiveShare, MODES, RESTRICTIONS, type Restrictions } from './modes.ts';
export { type CommitResult, Operation } from './operation.ts';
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
  type RouteResult,
  SETTLED_AFTER,
} from './registry.ts';
export { AGENTS_MAX, type Growth, defaultClassCounts, type Shape, SHAPE, Topology } from './topology.ts';
/** The mesh of a fleet's named members. */
export { Coordinator } from './members/coordinator.ts';
export { admissionRefusal, meshHealth } from './members/health.ts';
export { MemberHost } from './members/host.ts';
export type * from './members/machines.ts';
export type { Frame, MeshFailure, SectorToHost } from './members/messages.ts';
export { Root } from './members/root.ts';
export type * from './members/types.ts';
export { MODULE_FAULT } from './operator-actions.ts';
