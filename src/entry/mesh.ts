/** `skein/mesh`: act on many agents at once, and gather their answers. */

// # Mesh
export type {
  ActingOptions,
  ActionContext,
  ActionHandlers,
} from '../features/fleet/engine/index.ts';
export { joinMesh } from '../features/fleet/mesh/members/join.ts';
export type {
  AnswerContext,
  JoinedMesh,
  JoinMeshOptions,
} from '../features/fleet/mesh/members/join-types.ts';
export type {
  ActCounts,
  ActOptions,
  ActResult,
  FleetMesh,
  MemberOutcome,
  MemberSelector,
  MeshMember,
  RevokedKey,
} from '../features/fleet/mesh/types.ts';
export type {
  CascadeOptions,
  CascadePhase,
  CascadeResult,
  HandlerDelegateOptions,
  HandlerGatherOptions,
  PipelineStage,
} from '../features/fleet/engine/definition/mesh-types.ts';
export {
  Ask,
  Broadcast,
  Delegate,
  type OperatorTask,
  type OperatorText,
} from '../features/fleet/engine/definition/member-rules.ts';
export {
  type EscalatedConflict,
  Escalation,
  type ReportedConflict,
  Resolve,
} from '../features/fleet/engine/definition/conflict-contracts.ts';
export type {
  AnswerGroup,
  MemberFailure,
  MeshAskOptions,
  MeshAskResult,
  MeshBroadcastOptions,
  MeshBroadcastResult,
  MeshDelegateOptions,
  MeshDelegateResult,
  MeshTextMethods,
  MeshTextOptions,
} from '../features/fleet/mesh/verb-types.ts';
export type {
  CurrentValueInfo,
  MemberConflict,
  MeshHealth,
  SectorHealthReport,
} from '../features/fleet/mesh/core/members/types.ts';
export type {
  ClassExclusion,
  MeshRoutingMethods,
} from '../features/fleet/mesh/routing/routing-types.ts';
export type { OnCall } from '../features/fleet/mesh/routing/on-call-hours.ts';
export type { GatherMethod } from '../features/fleet/mesh/gather/gather-method.ts';
export type {
  Gather,
  GatherAmount,
  GatherAnswer,
  GatherFailure,
  GatherOptions,
  GatherOutcome,
  GatherReply,
  GatherResult,
  HedgeOptions,
} from '../platform/gather-types.ts';

export * from './contracts-and-errors.ts';
