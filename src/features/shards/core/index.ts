/**
 * The exports of the deterministic core of shards: long-lived processes that offer capabilities to each other, negotiate work and
 * share state. `FleetActor` is the actor that each shard runs, and a "fleet" here is one group of shards.
 */
export { type AccessRequirement, type PeerGrant, TRUST_MAX, TRUST_MIN } from './access.ts';
export { ENTITY_CHARS_MAX } from './entities.ts';
export { type FleetActorOptions, FleetActor, type FleetView, type Redaction } from './fleet-actor.ts';
export { HEALTH_NODE, type HealthNode, type HealthStatus, rollUpHealth } from './health.ts';
export type { GrowthRules } from './autoscaler.ts';
export { requestChecksum } from './request-checksum.ts';
export { rankBids } from './roster.ts';
export type { SHARD_TABLES } from './tables.ts';
export { FLEET_TIMING, type FleetTiming } from './turn.ts';
