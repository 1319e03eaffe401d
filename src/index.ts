/** Rooms plugged into hosts: what a surface or a program holds to run a fleet on a repository. */
export { openFleet } from './features/repo/open.ts';
export type * from './features/run/types.ts';
export type * from './platform/types.ts';
export type * from './platform/halt/types.ts';
export type * from './features/ledger/types.ts';
export type * from './features/repo/types.ts';
export { operatorKey } from './platform/halt/halts.ts';
export { backUp, type BackupReport } from './features/backup/backup.ts';
export { restore, type RestoreReport } from './features/backup/restore.ts';
export { examineHome, examineMachine, examinePlan, EXTRAS, type Finding, missing } from './features/repo/doctor.ts';
export { type PolicyDecision, type PolicyGate, prometheusRules } from './governance/index.ts';
export type { Left } from './platform/residence.ts';
export { workFor } from './features/run/remote/worker.ts';
export { type KeptRecords, openKeptRecords } from './platform/kept-records.ts';
export { allHosts, CannotStart, type HostPlan, type HostRule, openHost, type OpenHost } from './platform/open-host.ts';
export { hostAddress } from './platform/host-address.ts';
export {
  type Agent,
  type AgentOptions,
  type AgentRelease,
  type CanaryOptions,
  type FlowOutput,
  NonRetryableError,
  agent,
  type AgentTerms,
  type Flow,
  type FlowOptions,
  GiveUp,
  type NextHandler,
  openFlow,
  type Turn,
} from './features/flow/open.ts';
export { fuzzAgent, type Fuzzed, type FuzzFinding } from './features/flow/fuzz.ts';
export { agentsIn, type FlowDifference, type FlowReplayed, type ReplayFlowOptions, replayFlow } from './features/flow/replay.ts';
export { decideEdition, type EditionDecided, type FlowReading, readFlows } from './features/flow/inspect.ts';
export type { FlowMessage, FlowStatus, Release, SaidOutside } from './features/flow/core/index.ts';
/** What a host's own rooms and messages are made of. */
export { type Contract, defineContract, type Envelope, Type } from './protocol/index.ts';
export type {
  Activity,
  Context,
  Draft,
  Effects,
  Outcome as ActivityOutcome,
  Room,
  RoomInput,
  StoredRecord,
} from './ports/index.ts';
export { endFollowing, followHalts, type FollowRequest, isFollowing, serveLeases } from './platform/halt/leases.ts';
export { swarmOf } from './features/run/swarm.ts';
export type * from './features/run/goal-types.ts';
export { marketdata, memory, trading, type work } from './contracts/index.ts';
export {
  rehearse,
  REHEARSAL_MODEL,
  type Rehearsal,
  type RehearsalModel,
  type RehearsalResult,
  type AtLeast,
  type Spread,
} from './features/run/rehearse.ts';
export {
  activatePolicy,
  type ActivationReport,
  compareWithEngine,
  COVERAGE_MIN,
  decidedCase,
  explainCases,
  type PolicyExplanation as Explanation,
  loadPolicy,
  type LoadedPolicy,
  openGate,
  policyFiles,
  policyState,
  reviewersInForce,
  type PolicyState,
  rollbackPolicy,
  shadowPolicy,
  type ShadowReport,
  testPolicy,
  type TestReport,
} from './platform/policy/policy.ts';
export { acceptCapability, type CapabilityFile, grantCapability } from './platform/policy/capabilities.ts';
export { type PolicyCase, readCases } from './platform/policy/cases.ts';
export {
  type FaultClass,
  type FleetOptions,
  type FleetRequest,
  shrinkSeed,
  type SimulatedFailure,
  type SimulatedSeed,
  simulatedCode,
  simulateSeed,
  SIMULATION,
  simulationCrypto,
} from './features/simulate/seeds.ts';
export { STRATEGIES as MESH_STRATEGIES } from './features/mesh/cascade.ts';
export { callMesh, meshIsLive, serveMesh } from './features/mesh/control.ts';
export { meshPlace } from './platform/home-location.ts';
export { Desk, type DeskAnswer, type DeskRequest, type MeshLive, type MeshTop } from './features/mesh/commands.ts';
export { escalatedText, type Line as MeshLine, panel as meshPanel } from './features/mesh/format.ts';
export { programsFor, type Programs } from './features/mesh/programs.ts';
export {
  type AskOptions,
  type Begun,
  type Cascade,
  type LiveMesh,
  type MeshFigures,
  type MeshOptions,
  openMesh,
  type Told,
  type Where,
  type WorkOptions,
} from './features/mesh/live-mesh.ts';
export type { Kpi, Kpis } from './features/mesh/kpis.ts';
export { ARRIVAL as MESH_ARRIVAL, AGENT_STATES, type ClassPicture, type OperationPicture } from './features/mesh/picture.ts';
export type { MeshReport, Moment, Said } from './features/mesh/report.ts';
export type { AgentCall, AgentProgram } from './features/mesh/io/index.ts';
export { identityOf, isAlive, type ProcessIdentity } from './runtime/embedded/index.ts';
export type { Calibration, Incident, Job, MeshStatus, OnCallPerson } from './features/mesh/core/index.ts';
export { restoreBackup } from './features/mesh/backup.ts';
export {
  dropScope,
  forgetMemory,
  isOfAnother,
  type Memory,
  type MemoryIdentity,
  memoryIdentity,
  type MemoryPlan,
  MemoryRefused,
  type MemoryStats,
  openMemory,
  personAgent,
  type Placing,
  rekeyMemory,
  type Sharing,
  sharing,
} from './features/memory/open.ts';
export { hasMemory } from './features/memory/location.ts';
export { type Card, readCard } from './features/memory/card.ts';
export { compareWithCheckpoint, memoryCheckpoint } from './features/memory/checkpoint.ts';
export {
  type Entity,
  type NeedAnswer,
  type NeedOptions,
  openShard,
  type Shard,
  type ShardOptions,
  type ShardPlan,
  type ShardWork,
  type WorkHandler,
} from './features/shards/open.ts';
export type { FleetTiming, FleetView, GrowthRules } from './features/shards/core/index.ts';
export { type StreamSync, syncOverStream } from './features/memory/stream-sync.ts';
export { forgetRuns, rememberRuns } from './features/run/run-memory.ts';
export { type ModelServer, type ModelServers, type ModelsOptions, openModels } from './features/models/open.ts';
export { storedOutput } from './features/run/stored-output.ts';
export { lastEvents, RunTranscripts, type Transcript, type TranscriptEvent } from './features/run/transcripts.ts';
