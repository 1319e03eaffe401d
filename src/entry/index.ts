/** The whole public API: every entry point, and the sections below. docs/reference/api.md is generated from the sections of these files. */

export * from './contracts-and-errors.ts';
export * from './fleet.ts';
export * from './client.ts';
export * from './testing.ts';
export * from './memory.ts';
export * from './mesh.ts';
export * from './runs.ts';

// # Shards
export {
  openShard,
  type Shard,
  type ShardOptions,
  type ShardWork,
  /** The function behind one capability of a shard. It returns the result of the work. */
  type WorkHandler,
  type NeedOptions,
  type NeedAnswer,
  type Entity,
} from '../features/shards/open.ts';
export type {
  /** What one shard knows about the others. */
  FleetView,
  /** The heartbeat and timeout settings of a shard, in milliseconds. */
  FleetTiming,
  /** When a fleet of shards starts and retires helper shards. */
  GrowthRules,
} from '../features/shards/core/index.ts';
export { offer } from '../features/shards/offer.ts';
export { SharedStateLimitError } from '../features/shards/shared-state.ts';
export type {
  Offer,
  ShardDefinition,
  ShareOptions,
  EntityFilter,
  HealthOptions,
  HealthNode,
  PeerGrant,
  AccessRequirement,
  ShardActivation,
  NeedFailureCode,
  HealthStatus,
} from '../features/shards/index.ts';

// # Model servers
export { openModels, type ModelsOptions, type ModelServers, type ModelServer } from '../features/models/open.ts';

// # Hosts
export { openHost } from '../platform/open-host.ts';
export { hostAddress } from '../platform/host-address.ts';
export {
  allHosts,
  CannotStart,
  type HostOptions,
  type HostRule,
  /** A running host. */
  type OpenHost,
} from '../platform/open-host.ts';
export type {
  /** What `release` returns for an agent, to be passed to `adopt` on its next host. */
  Left,
} from '../platform/agent-ownership.ts';
export type { Actor, ActorInput, Context, Effects, Draft } from '../core/ports/index.ts';
export type { Envelope } from '../core/protocol/index.ts';
export type { StoredRecord, Activity, ActivityOutcome } from '../core/ports/index.ts';
export type { ColdActor, ColdActorInput, ColdEffects, RecordsInput, RecordQuery } from '../core/ports/index.ts';
export type { Retention } from '../runtime/embedded/store/pruning/retention.ts';

// # Trading contracts
export {
  /** Contracts for a trading system: signals, allocations, orders and fills. */
  trading,
} from '../core/contracts/index.ts';
export { approvalKey, PENDING_APPROVAL, verifyApproval } from '../features/fleet/calls/order-approvals.ts';

export type * from './result-types.ts';
