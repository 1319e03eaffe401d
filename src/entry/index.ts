/**
 * The whole public API: every entry point, and the sections below. docs/reference/api.md is
 * generated from the sections of these files.
 */

export * from './contracts-and-errors.ts';
export * from './fleet.ts';
export * from './client.ts';
export * from './testing.ts';
export * from './memory.ts';
export * from './mesh.ts';
export * from './runs.ts';

// # Model servers
export {
  openModels,
  type ModelsOptions,
  type ModelServers,
  type ModelServer,
} from '../features/models/open.ts';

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
export type {
  ColdActor,
  ColdActorInput,
  ColdEffects,
  RecordsInput,
  RecordQuery,
} from '../core/ports/index.ts';
export type { Retention } from '../runtime/embedded/store/pruning/retention.ts';

// # Signed approvals and trading contracts
export {
  /** Contracts for a trading system: signals, allocations, orders and fills. */
  trading,
} from '../features/fleet/contracts/index.ts';
export {
  approvalKey,
  PENDING_APPROVAL,
  verifyApproval,
} from '../features/fleet/calls/order-approvals.ts';

export type * from './result-types.ts';
