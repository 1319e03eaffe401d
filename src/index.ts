/** The public API. docs/reference/api.md is generated from the sections of this file. */

// # Contracts
export {
  defineContract,
  /** TypeBox's schema builder, for the schemas of contracts: `Type.Object({ id: Type.String() })`. */
  Type,
  type Contract,
} from './core/protocol/index.ts';
export {
  /** Contracts for a trading system: signals, allocations, orders and fills. */
  trading,
  /** Contracts for market data: ticks and bars. */
  marketdata,
  /** The contracts, requests and results of shared memory. */
  memory,
} from './core/contracts/index.ts';
export type { ContractOptions, ContractTerms, DataOf, ResultOf, Validator, StandardSchema } from './core/protocol/index.ts';
export type {
  /** Any JSON value. */
  Json,
} from './core/kernel/index.ts';

// # Fleets
export { fleet } from './features/fleet/definition.ts';
export type { FleetDefinition, FleetEvent, FleetOptions, OpenFleetOptions, RunningFleet } from './features/fleet/types.ts';
export { connectFleet, type ConnectOptions, type FleetClient } from './features/fleet/client.ts';
export type { ClusterEvent, ClusterOptions, Labels } from './features/fleet/cluster/options.ts';
export type { SecurityOptions } from './features/fleet/cluster/security/options.ts';
export { defineFlag, type FeatureFlag, type FlagOptions, type FlagValue, type ReadFlagOptions } from './features/flow/flag.ts';
export type { FlagControl, FlagStatus, SetFlagOptions } from './features/fleet/flags/control.ts';
export type { Schedule } from './features/fleet/schedules.ts';
export type { SubscribeOptions, Subscriber } from './features/fleet/subscriptions.ts';
export {
  command,
  http,
  a2a,
  worker,
  type CommandOptions,
  type HttpOptions,
  type A2aOptions,
  type WorkerOptions,
  type ExternalHandler,
} from './features/fleet/external/index.ts';
export type { ProgramOptions } from './features/fleet/external/programs.ts';
export type { EndpointOptions } from './features/fleet/external/endpoint.ts';

// # Flows
export {
  agent,
  openFlow,
  NonRetryableError,
  type Agent,
  type AgentOptions,
  type Turn,
  type Flow,
  type FlowOptions,
} from './features/flow/open.ts';
export type {
  /** A message with its id, its contract type and the ids of what caused it. */
  FlowMessage,
} from './features/flow/core/index.ts';
export type { FlowOutput } from './features/flow/open.ts';
export type {
  /** Queue lengths, counts, latencies and canary state of a flow. */
  FlowStatus,
} from './features/flow/core/index.ts';
export type { CanaryOptions, AgentRelease } from './features/flow/open.ts';
export {
  replayFlow,
  type ReplayFlowOptions,
  /** The result of `replayFlow`. */
  type FlowReplayed,
  /** A message for which the replayed agent behaved differently. */
  type FlowDifference,
} from './features/flow/replay.ts';
export {
  fuzzAgent,
  /** The result of `fuzzAgent`. */
  type Fuzzed,
  /** A sequence of messages on which an agent failed or was not deterministic. */
  type FuzzFinding,
} from './features/flow/fuzz.ts';
export {
  DeadlockError,
  type AgentContext,
  type Step,
  type StepOptions,
  type SignalOptions,
  type CallAllOptions,
  type Handler,
  type Budget,
  type BudgetStatus,
  type Spend,
  type RateLimit,
  type Receipt,
  type MessageId,
  type ResultOptions,
  type RetryOptions,
  type Backoff,
  type BreakerOptions,
  type BreakerStatus,
  type OpenDifference,
  type DrainOptions,
  type Drained,
  type FlowDefinition,
  type AgentRuntime,
  type FlowEvent,
} from './features/flow/index.ts';
export type { SendOptions, SpendReport } from './features/flow/index.ts';
export type { TraceContext } from './core/ports/index.ts';
export { aiUsage, type TokenPrice } from './features/flow/usage.ts';
export type { ApprovalRequest } from './features/flow/approval-store.ts';
export type { ModelUsage } from './features/flow/usage.ts';

// # Errors
export {
  SkeinError,
  InvalidOptionError,
  InvalidDataError,
  PayloadTooLargeError,
  OverloadedError,
  ClosedError,
  StorageError,
  CancelledError,
  MessageFailedError,
  TimeoutError,
  NonDeterminismError,
} from './core/kernel/index.ts';

// # Testing
export { simulateFleet } from './features/fleet/testing/simulate-fleet.ts';
export type { SimulateOptions, FaultOptions, SimulatedFleet, SimulatedRun } from './features/fleet/testing/types.ts';

// # Memory
export { openMemory, MemoryRefused, type Memory, type MemoryStats, type Placing } from './features/memory/open.ts';
export {
  syncOverStream,
  /** The result of `syncOverStream`: the peer, the outcome for each scope and the bytes transferred. */
  type StreamSync,
} from './features/memory/stream-sync.ts';
export { sharing, type Sharing } from './features/memory/open.ts';
export type { MemoryOptions } from './features/memory/options.ts';
export {
  /** The public identity of a memory, which another memory needs in order to admit it. */
  type Card,
  readCard,
} from './features/memory/card.ts';
export { forgetMemory, rekeyMemory } from './features/memory/open.ts';
export type { Consistency, Erasure, KeptMemory, MergeFunction, MergeResult } from './features/memory/index.ts';
export type { Agreement, ConsensusGroup, ConsensusOptions } from './features/memory/index.ts';
export { connectMemory, type MemoryConnection, type MemoryConnectionOptions } from './features/memory/connection.ts';
export { MemoryImportError } from './features/memory/transfer/import.ts';
export type {
  ExportOptions,
  ExportResult,
  ImportOptions,
  ImportResult,
  ImportSource,
  MemoryEntry,
} from './features/memory/index.ts';
export type { Embeddings, EmbeddingsOptions, EmbeddingModel, EmbeddingStatus } from './features/memory/index.ts';
export type { SyncHooks, SyncProgress } from './features/memory/stream-sync.ts';
export type { SyncHealth, SyncMetrics } from './features/memory/core/index.ts';
export type { TransferFormat } from './features/memory/transfer/formats.ts';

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
} from './features/shards/open.ts';
export type {
  /** What one shard knows about the others. */
  FleetView,
  /** The heartbeat and timeout settings of a shard, in milliseconds. */
  FleetTiming,
  /** When a fleet of shards starts and retires helper shards. */
  GrowthRules,
} from './features/shards/core/index.ts';
export {
  offer,
  capabilityOf,
  SharedStateLimitError,
  type Offer,
  type ShardDefinition,
  type ShareOptions,
  type EntityFilter,
  type HealthOptions,
  type HealthNode,
  type PeerGrant,
  type AccessRequirement,
  type ShardActivation,
  type NeedFailureCode,
  type HealthStatus,
} from './features/shards/index.ts';

// # Mesh
export type { ActingOptions, ActionContext, ActionHandlers } from './features/flow/index.ts';
export { joinMesh } from './features/fleet/mesh/join.ts';
export type { AnswerContext, JoinedMesh, JoinMeshOptions } from './features/fleet/mesh/join-types.ts';
export type {
  ActCounts,
  ActOptions,
  ActResult,
  FleetMesh,
  MemberOutcome,
  MemberSelector,
  MeshMember,
} from './features/fleet/mesh/types.ts';
export type { GatherMethod } from './features/fleet/mesh/gather-method.ts';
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
} from './features/mesh/gather/types.ts';
export { openMesh } from './features/mesh/open.ts';
export type { LiveMesh, MeshOptions, AskOptions, WorkOptions, AgentAnswer } from './features/mesh/live-mesh.ts';
export type { AgentProgram, AgentActions, AgentCall } from './features/mesh/io/index.ts';

// # Model servers
export { openModels, type ModelsOptions, type ModelServers, type ModelServer } from './features/models/open.ts';

// # Hosts
export { openHost } from './platform/open-host.ts';
export { hostAddress } from './platform/host-address.ts';
export {
  allHosts,
  CannotStart,
  type HostOptions,
  type HostRule,
  /** A running host. */
  type OpenHost,
} from './platform/open-host.ts';
export type {
  /** What `release` returns for an agent, to be passed to `adopt` on its next host. */
  Left,
} from './platform/residence.ts';
export type { Room, RoomInput, Context, Effects, Draft } from './core/ports/index.ts';
export type { Envelope } from './core/protocol/index.ts';
export type { StoredRecord, Activity, Outcome as ActivityOutcome } from './core/ports/index.ts';
export type { ColdRoom, ColdRoomInput, ColdEffects, RecordsInput, RecordQuery } from './core/ports/index.ts';
export type { Retention } from './runtime/embedded/store/retention.ts';

// # Policy
export { loadPolicy, policyFiles, activatePolicy, openGate, type LoadedPolicy } from './platform/policy/policy.ts';
export type { PolicyGate, PolicyDecision } from './core/governance/index.ts';

// # Goals
export { defineGoal } from './features/run/goal-definition.ts';
export type { GoalPack, Goal, GoalDefinition, GoalScene, GoalPlan, GoalPrograms } from './features/run/goal-types.ts';
export type {
  /** The types of a run's records and specifications, such as `work.TaskSpec` and `work.ProbeSpec`. */
  work,
} from './core/contracts/index.ts';

// # Runs
export { openFleet } from './operations/repo/open.ts';
export type { Fleet } from './operations/repo/types.ts';
export type { Outcome, Problem } from './platform/types.ts';
export type { RunRequest, AgentChoice, CheckChoice } from './features/run/types.ts';
export type { Allowances } from './platform/types.ts';
export type {
  Prepared,
  LiveRun,
  RunView,
  ReviewDecision,
  LandOptions,
  LandReport,
  PublishOptions,
} from './features/run/types.ts';
export type { AddedTasks, AddTaskOptions, NewTask, TaskEditOptions } from './features/run/index.ts';
export type { AgentList, AgentProfile, AgentReputation } from './features/run/reputation/types.ts';
export type { DraftOptions, PlanDraft } from './features/run/drafting/types.ts';
export type { HaltRequest, HaltReport } from './platform/halt/types.ts';
export type { LedgerReport } from './features/run/types.ts';

export type * from './result-types.ts';
export * from './deprecated.ts';
