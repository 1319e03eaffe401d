/** `skein/shards`: shards that run as agents of a fleet. */

// # Shards in a fleet
export { shard } from '../features/fleet/shards/shard.ts';
export type {
  BidContext,
  FleetShardOptions,
  ShardHandler,
} from '../features/fleet/shards/types.ts';
export type { InstanceOptions, ShardInstance } from '../features/fleet/shards/instance-types.ts';
export { entity } from '../features/fleet/shards/entity.ts';
export type {
  Entity,
  EntityChange,
  EntityLease,
  EntitySnapshot,
} from '../features/fleet/shards/entity-types.ts';
export { Health, type HealthGraph, type HealthReader } from '../features/fleet/shards/health.ts';
export type {
  HealthNode,
  HealthReport,
  HealthStatus,
} from '../features/fleet/shards/health-graph.ts';
export { IncidentStatus } from '../features/fleet/shards/incidents.ts';
