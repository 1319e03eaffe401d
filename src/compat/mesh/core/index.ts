/**
 * The exports of the mesh's deterministic core. A mesh makes many agents commit an operation at one target time, T. The core
 * tracks which agents are alive, predicts how long each needs to be ready (its "impedance" or "lead"), plans when to instruct
 * each, and decides whether a quorum will make T.
 *
 * The files in this folder implement the standalone mesh of `openMesh`, whose agents form clusters and sectors:
 *   `MeshActor`    the actor of the root and of each regional coordinator
 *   `AgentActor`   the actor that plays one host's agents in a simulation
 *   `JobActor`     the actor for long-running jobs and questions to people
 */
export type { Accuracy } from './accuracy.ts';
export { AgentActor, type AgentModel, type SimulatedWork } from './agent-actor.ts';
/** Latency anomalies, and planning when to instruct each agent. */
export { HORIZON_MS, LATE_JOIN, leadSketch, planArrival, SUBSTITUTED, hedgeWinner } from './arrival.ts';
/** Circuit breakers, agent classes, clock offsets and the conflict log. */
export { CLASS_COUNTS, CLASSES, HUMAN, BASELINE_SERVICE_MS } from '../../../features/mesh/core/classes.ts';
export { ClockBound, DRIFT_PPM } from '../../../features/mesh/core/clock-bound.ts';
export { type ConflictPage, type ConflictRecord, type ConflictType, STRATEGY } from '../../../features/mesh/core/conflicts.ts';
export {
  JOB_ACTIVITY,
  NOTIFY_ACTIVITY,
  type NotifyPayload,
  JOB_ACTOR,
  type Job,
  type JobPayload,
  type JobQueries,
  type JobResult,
  JobActor,
  type OnCallPerson,
} from './job-actor.ts';
/** Operation strategies, the placement of agents, and the mesh actor with its status reports. */
export { resolveStrategy } from './conductor.ts';
export { type MeshLayout, MeshPlacement, SKILLS } from './placement.ts';
export {
  type AgentStatus,
  type Calibration,
  type MeshQueries,
  MeshActor,
  type MeshStatus,
  type SectorStatus,
} from './mesh-actor.ts';
export type { Sample } from './history.ts';
export type { AvailabilityReport } from './availability.ts';
export { type Incident, INCIDENTS_MAX } from './recovery.ts';
/** Latency estimates, degraded modes, quorum decisions, and the registry and topology of agents. */
export { criticalTau, Estimator, type Observation, TAUS } from './estimator.ts';
export { Operation } from './operation.ts';
export { decideBeforeT, trinaryQuorum } from '../../../features/mesh/core/quorum.ts';
export { Registry } from './registry.ts';
export { AGENTS_MAX, defaultClassCounts, type Shape, SHAPE, Topology } from '../../../features/mesh/core/topology.ts';
export { MODULE_FAULT } from './operator-actions.ts';
