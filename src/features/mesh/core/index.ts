/**
 * The deterministic core of a fleet's mesh, which makes many members commit an operation at one target time. `members/` has the
 * state machines `Root`, `Coordinator` and `MemberHost`. The files beside this one are the rules that they apply.
 */
export { Coordinator } from './members/coordinator.ts';
export { admissionRefusal, LOST_MS, meshHealth } from './members/health.ts';
export { MemberHost } from './members/host.ts';
export { oneWayDelays } from './members/link.ts';
export { impedance } from './members/listing.ts';
export type * from './members/machines.ts';
export type { Frame, MeshFailure, SectorToHost } from './members/messages.ts';
export { Root } from './members/root.ts';
export type * from './members/types.ts';
export type { Member } from './members/roster.ts';
export type { findAway } from './members/presence.ts';
export type { ConflictType } from './conflicts.ts';
export type { Breakers, isMeshOpen } from './breakers.ts';
export type {
  BASELINE_SERVICE_MS,
  CLASSES,
  CLASS_COUNTS,
  HUMAN,
  ImpedanceClass,
  PRIOR_FORWARD_MS,
  PRIOR_SERVICE_MS,
  PRIOR_UNIT_SHARE,
  payloadUnits,
} from './classes.ts';
export type { ClockBound, ClockEstimate, DRIFT_PPM } from './clock-bound.ts';
export type { ConflictLog, ConflictPage, ConflictQuery, ConflictRecord, STRATEGY } from './conflicts.ts';
export type { Mode, RESTRICTIONS, allowedIn, modeForActiveShare } from './modes.ts';
export type { clampLog, quantileStep } from './quantiles.ts';
export type { BeforeT, QUORUM, QuorumRule, Tally, Verdict, decideBeforeT, trinaryQuorum } from './quorum.ts';
export type { AGENTS_MAX, SHAPE, Shape, Topology, defaultClassCounts, ensureCapacity } from './topology.ts';
export { FUNCTION_MS_MAX } from './members/fan-out.ts';
