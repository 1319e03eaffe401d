/**
 * The deterministic core of a fleet's mesh, which makes many members commit an operation at one
 * target time. `members/` has the state machines `Root`, `Coordinator` and `MemberHost`. The files
 * beside this one are the rules that they apply.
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
export type { STRATEGY } from './conflicts.ts';
export { FUNCTION_MS_MAX } from './members/fan-out.ts';
export type { conflictPriority, RESOLVE_WITHIN_MS } from './conflicts.ts';
export type { ClockBound, DRIFT_PPM } from './clock-bound.ts';
