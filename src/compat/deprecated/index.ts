/** Names that an earlier release exported. They keep working, but are not part of the documented API. */
export type {
  /** @deprecated Internal to the CLI. */
  Origin,
} from '../../features/run/types.ts';
export type {
  /** @deprecated Internal to the CLI. */
  OpenFleet,
  /** @deprecated Use `Runs`. */
  Fleet,
} from '../../operations/repo/types.ts';
export {
  /** @deprecated Use `openRuns`. */
  openFleet,
} from '../../operations/repo/open.ts';
export {
  /** @deprecated Internal to the CLI. */
  operatorKey,
} from '../../platform/halt/halts.ts';
export type {
  /** @deprecated Internal to the CLI. */
  BackupReport,
} from '../../operations/backup/backup.ts';
export type {
  /** @deprecated Internal to the CLI. */
  RestoreReport,
} from '../../operations/backup/restore.ts';
export type {
  /** @deprecated Internal to the CLI. */
  Finding,
} from '../../operations/repo/doctor.ts';
export {
  /** @deprecated Internal to the CLI. */
  prometheusRules,
} from '../../core/governance/index.ts';
export {
  /** @deprecated Internal to the CLI. */
  type SurfaceRecords as KeptRecords,
  /** @deprecated Internal to the CLI. */
  openSurfaceRecords as openKeptRecords,
} from '../../platform/surface-records.ts';
export type {
  /** @deprecated Use `HostOptions`. */
  HostPlan,
} from '../../platform/open-host.ts';
export {
  /** @deprecated Use `AgentOptions`. */
  type AgentTerms,
  /** @deprecated Use `NonRetryableError`. */
  GiveUp,
  /** @deprecated Use `CanaryOptions`. */
  type NextHandler,
} from '../../features/fleet/engine/open.ts';
export {
  /** @deprecated Internal to the CLI. */
  importAgents as agentsIn,
} from '../../features/fleet/engine/testing/replay.ts';
export type {
  /** @deprecated Internal to the CLI. */
  CanaryDecisionEffect as EditionDecided,
  /** @deprecated Internal to the CLI. */
  FlowSnapshot as FlowReading,
} from '../../features/fleet/engine/inspection/inspect.ts';
export type {
  /** @deprecated Use `FlowOutput`. */
  NumberedOutput as SaidOutside,
} from '../../features/fleet/engine/core/index.ts';
export {
  /** @deprecated Internal to the CLI. */
  endFollowing,
  /** @deprecated Internal to the CLI. */
  followHalts,
  /** @deprecated Internal to the CLI. */
  type FollowRequest,
  /** @deprecated Internal to the CLI. */
  isFollowing,
  /** @deprecated Internal to the CLI. */
  serveLeases,
} from '../../platform/halt/leases.ts';
export type {
  /** @deprecated Internal to the CLI. */
  Rehearsal,
  /** @deprecated Internal to the CLI. */
  RehearsalResult,
  /** @deprecated Internal to the CLI. */
  AtLeast,
  /** @deprecated Internal to the CLI. */
  Spread,
} from '../../features/run/plan/rehearse.ts';
export {
  /** @deprecated Internal to the CLI. */
  compareWithEngine,
  /** @deprecated Internal to the CLI. */
  COVERAGE_MIN,
  /** @deprecated Internal to the CLI. */
  findDecidedCase as decidedCase,
  /** @deprecated Internal to the CLI. */
  explainCases,
  /** @deprecated Internal to the CLI. */
  type PolicyExplanation as Explanation,
  /** @deprecated Internal to the CLI. */
  policyState,
  /** @deprecated Internal to the CLI. */
  activeReviewers as reviewersInForce,
  /** @deprecated Internal to the CLI. */
  type PolicyState,
  /** @deprecated Internal to the CLI. */
  rollbackPolicy,
  /** @deprecated Internal to the CLI. */
  shadowPolicy,
  /** @deprecated Internal to the CLI. */
  type ShadowReport,
  /** @deprecated Internal to the CLI. */
  testPolicy,
  /** @deprecated Internal to the CLI. */
  type TestReport,
} from '../../platform/policy/policy.ts';
export {
  /** @deprecated Internal to the CLI. */
  acceptCapability,
  /** @deprecated Internal to the CLI. */
  type CapabilityFile,
  /** @deprecated Internal to the CLI. */
  grantCapability,
} from '../../platform/policy/capabilities.ts';
export {
  /** @deprecated Internal to the CLI. */
  type PolicyCase,
  /** @deprecated Internal to the CLI. */
  readCases,
} from '../../platform/policy/cases.ts';
export type {
  /** @deprecated Internal to the CLI. */
  FaultClass,
  /** @deprecated Internal to the CLI. */
  FleetRequest,
  /** @deprecated Internal to the CLI. */
  SimulatedFailure,
  /** @deprecated Internal to the CLI. */
  SimulatedSeed,
} from '../../features/simulate/seeds.ts';
export {
  /** @deprecated Internal to the CLI. */
  findProjectRoot as meshPlace,
} from '../../platform/home-location.ts';
export type {
  /** @deprecated Internal to the CLI. */
  MeshCommandReply as DeskAnswer,
  /** @deprecated Internal to the CLI. */
  MeshCommandRequest as DeskRequest,
  /** @deprecated Internal to the CLI. */
  MeshLive,
  /** @deprecated Internal to the CLI. */
  MeshTop,
} from '../mesh/commands.ts';
export {
  /** @deprecated Internal to the CLI. */
  escalatedText,
  /** @deprecated Internal to the CLI. */
  type Line as MeshLine,
  /** @deprecated Internal to the CLI. */
  panel as meshPanel,
} from '../mesh/format.ts';
export type {
  /** @deprecated Internal to the CLI. */
  Programs,
} from '../mesh/programs.ts';
export {
  /** @deprecated Internal to the CLI. */
  ARRIVAL as MESH_ARRIVAL,
  /** @deprecated Internal to the CLI. */
  AGENT_STATES,
} from '../mesh/monitor.ts';
export {
  /** @deprecated Internal to the CLI. */
  readProcessIdentity as identityOf,
  /** @deprecated Internal to the CLI. */
  isAlive,
  /** @deprecated Internal to the CLI. */
  type ProcessIdentity,
} from '../../runtime/embedded/process-identity.ts';
export {
  /** @deprecated Internal to the CLI. */
  dropScope,
  /** @deprecated Internal to the CLI. */
  isOtherAgentsScope as isOfAnother,
  /** @deprecated Internal to the CLI. */
  memoryIdentity,
  /** @deprecated Internal to the CLI. */
  personAgent,
} from '../../features/memory/open.ts';
export {
  /** @deprecated Internal to the CLI. */
  hasMemory,
} from '../../features/memory/location.ts';
export {
  /** @deprecated Internal to the CLI. */
  compareWithCheckpoint,
  /** @deprecated Internal to the CLI. */
  memoryCheckpoint,
} from '../../features/memory/sync/checkpoint.ts';
export type {
  /** @deprecated Use `ShardOptions`. */
  ShardPlan,
} from '../../features/shards/open.ts';
export type {
  /** @deprecated Use `MemoryOptions`. */
  MemoryPlan,
} from '../../features/memory/open.ts';
export {
  /** @deprecated Internal to the CLI. */
  EXTRAS,
} from '../../operations/repo/optional-packages.ts';
export {
  /** @deprecated Internal to the CLI. */
  SIMULATION,
} from '../../features/simulate/parameters.ts';
export {
  /** @deprecated Internal to the CLI. */
  REHEARSAL_MODEL,
  /** @deprecated Internal to the CLI. */
  type RehearsalModel,
} from '../../features/run/plan/rehearsal-model.ts';
export {
  /** @deprecated Internal to the CLI. */
  STRATEGIES as MESH_STRATEGIES,
} from '../mesh/strategies.ts';
export {
  /** @deprecated Internal to the CLI. */
  backUp,
  /** @deprecated Internal to the CLI. */
  restore,
  /** @deprecated Internal to the CLI. */
  examineHome,
  /** @deprecated Internal to the CLI. */
  examineMachine,
  /** @deprecated Internal to the CLI. */
  examinePlan,
  /** @deprecated Internal to the CLI. */
  missing,
  /** @deprecated Internal to the CLI. */
  workFor,
  /** @deprecated Internal to the CLI. */
  decideVersion as decideEdition,
  /** @deprecated Internal to the CLI. */
  readFlows,
  /** @deprecated Internal to the CLI. */
  rehearse,
  /** @deprecated Internal to the CLI. */
  shrinkSeed,
  /** @deprecated Internal to the CLI. */
  simulatedCode,
  /** @deprecated Internal to the CLI. */
  simulateSeed,
  /** @deprecated Internal to the CLI. */
  simulationCrypto,
  /** @deprecated Internal to the CLI. */
  callMesh,
  /** @deprecated Internal to the CLI. */
  meshIsLive,
  /** @deprecated Internal to the CLI. */
  serveMesh,
  /** @deprecated Internal to the CLI. */
  Desk,
  /** @deprecated Internal to the CLI. */
  programsFor,
  /** @deprecated Internal to the CLI. */
  restoreBackup,
  /** @deprecated Internal to the CLI. */
  forgetRuns,
  /** @deprecated Internal to the CLI. */
  rememberRuns,
  /** @deprecated Internal to the CLI. */
  estimateParallelism as swarmOf,
} from './lazy.ts';
export type {
  /** @deprecated Use `Actor`. */
  Actor as Room,
  /** @deprecated Use `ActorInput`. */
  ActorInput as RoomInput,
  /** @deprecated Use `ColdActor`. */
  ColdActor as ColdRoom,
  /** @deprecated Use `ColdActorInput`. */
  ColdActorInput as ColdRoomInput,
} from '../../core/ports/index.ts';
