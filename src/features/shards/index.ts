/** Shards: long-lived processes that find each other by capability and negotiate work. */
export type { AccessRequirement, HealthNode, HealthStatus, PeerGrant, Redaction } from './core/index.ts';
export { rankBids, TRUST_MAX, TRUST_MIN } from './core/index.ts';
export { readShards, retireShard, type ShardReading, type ShardsReading } from './inspect.ts';
export { capabilityOf, offer } from './offer.ts';
export { openShard } from './open.ts';
export { resolveShardSettings as checkShardOptions } from './options.ts';
export type { Shard } from './types.ts';
export type {
  EntityFilter,
  HealthOptions,
  NeedAnswer,
  NeedFailureCode,
  Offer,
  ShardActivation,
  ShardDefinition,
  ShardOptions,
  ShardWork,
  ShareOptions,
} from './types.ts';
