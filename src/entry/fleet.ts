/** `skein/fleet`: define and run fleets. */

// # Fleets
export { fleet } from '../features/fleet/definition.ts';
export type {
  FleetDefinition,
  FleetEvent,
  FleetMemoryOptions,
  FleetOptions,
  FleetRetention,
  OpenFleetOptions,
  RunningFleet,
} from '../features/fleet/types.ts';
export type {
  FleetTopic,
  JetStreamTopic,
  KafkaSinkOptions,
  KafkaTopic,
  SourceOptions,
  SourceRecord,
} from '../features/fleet/topics/types.ts';
export { connectFleet, type ConnectOptions } from '../features/fleet/client/connect-fleet.ts';
export type { FleetClient } from '../features/fleet/client/connect.ts';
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
export { person, type PersonOptions } from '../features/fleet/mesh/gather/person.ts';
export type {
  MemberToken,
  MemberTokenOptions,
  UserToken,
} from '../features/fleet/users/token-types.ts';
export type { ClusterEvent, ClusterOptions, Labels } from '../features/fleet/cluster/options.ts';
export type { SecurityOptions } from '../features/fleet/cluster/security/options.ts';
export {
  defineFlag,
  type FeatureFlag,
  type FlagOptions,
  type FlagValue,
  type ReadFlagOptions,
} from '../features/fleet/engine/definition/flag.ts';
export type { FlagControl, FlagStatus, SetFlagOptions } from '../features/fleet/flags/control.ts';
export type { ForgetUserOptions } from '../features/memory/index.ts';
export type { UserReport } from '../features/fleet/users/report-types.ts';
export type {
  ErasedCounts,
  ExportedRecord,
  UserErasure,
  UserExport,
  UserMethods,
} from '../features/fleet/users/types.ts';
export type { ScheduleControl, SetScheduleOptions } from '../features/fleet/schedules/control.ts';
export type { ScheduleStatus } from '../features/fleet/schedules/schedule-pages.ts';
export type { Schedule } from '../features/fleet/schedules/schedules.ts';
export type { SubscribeOptions, Subscriber } from '../features/fleet/subscriptions.ts';
export { command, type CommandOptions } from '../features/fleet/external/command.ts';
export { http, type HttpOptions } from '../features/fleet/external/http.ts';
export { a2a, type A2aOptions } from '../features/fleet/external/a2a.ts';
export { worker, type WorkerOptions } from '../features/fleet/external/worker.ts';
export type { ExternalHandler } from '../features/fleet/external/index.ts';
export type { ProgramOptions } from '../features/fleet/external/programs.ts';
export type { EndpointOptions } from '../features/fleet/external/endpoint.ts';

// # Agents and messages
export {
  agent,
  NonRetryableError,
  type Agent,
  type AgentOptions,
} from '../features/fleet/engine/definition/agent.ts';
export type { Flow } from '../features/fleet/engine/flow.ts';
export type {
  /** A message with its id, its contract type and the ids of what caused it. */
  FlowMessage,
} from '../features/fleet/engine/core/index.ts';
export type { FlowOutput } from '../features/fleet/engine/flow.ts';
export type {
  /** Queue lengths, counts, latencies and canary state of a fleet. */
  FlowStatus,
} from '../features/fleet/engine/core/index.ts';
export type { CanaryOptions, AgentRelease } from '../features/fleet/engine/definition/agent.ts';
export { DeadlockError, type ErrorClass } from '../features/fleet/engine/failures.ts';
export type {
  AgentContext,
  Step,
  StepOptions,
  StepResult,
  DeliveryOptions,
  EmitOptions,
  PostgresClient,
  PostgresPool,
  PostgresTransaction,
  Callback,
  Authorization,
  AuthorizeOptions,
  AttributeChanges,
  KeyLimit,
  Debounce,
  SignalOptions,
  CallAllOptions,
  CallOptions,
  Duration,
  MapOptions,
  RaceResult,
  Handler,
  Budget,
  BudgetStatus,
  Spend,
  RateLimit,
  Receipt,
  MessageId,
  ResultOptions,
  RetryOptions,
  Backoff,
  BreakerOptions,
  BreakerStatus,
  OpenDifference,
  DrainOptions,
  Drained,
  SharedFlowOptions,
  AgentRuntime,
  FlowEvent,
} from '../features/fleet/engine/index.ts';
export type { SendOptions, SpendReport } from '../features/fleet/engine/index.ts';
export type { TraceContext } from '../core/ports/index.ts';
export { aiUsage, type TokenPrice } from '../features/fleet/engine/definition/usage.ts';
export type {
  ApprovalRequest,
  EarlierRejection,
} from '../features/fleet/engine/approvals/approval-store.ts';
export type { ModelUsage } from '../features/fleet/engine/definition/usage.ts';

// # Messages and streams
export type * from './message-types.ts';

// # Coding agents
export type { CodingAgent } from '../operations/coding/agent.ts';
export { codingAgent } from './coding-agents.ts';
export type { CodingAgentOptions } from '../operations/coding/options.ts';
export type { CodingRequest, CodingVerdict } from '../operations/coding/contract.ts';

// # Tickets
export { watchFleet } from './coding-agents.ts';
export type { WatchOptions } from '../operations/watch/watch-fleet.ts';
export type { TicketStatus } from '../operations/watch/messages.ts';
export { ForgeError } from '../core/ports/forge-error.ts';
export type {
  Authored,
  Comment as ForgeComment,
  CommitCheck,
  Forge,
  ForgePullRequest,
  PullRequestDraft,
  Ticket,
  Tracker,
} from '../features/runs/forges/types.ts';

export * from './contracts-and-errors.ts';
