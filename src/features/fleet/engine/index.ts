/** The fleet's engine, which runs agents on durable queues. */
export {
  type Agent,
  agent,
  type AgentOptions,
  type AgentRelease,
  NonRetryableError,
} from './definition/agent.ts';
export type { Flow, FlowOptions, FlowOutput } from './flow.ts';
export type { HostInternals } from './open.ts';
export { aBudget, type Handler, anAgent } from './definition/agent.ts';
export type { FlowServices, IsolatedRun, RunIo } from './execution/run-services.ts';
export {
  anAction,
  Ask,
  Broadcast,
  Delegate,
  type OperatorTask,
  someLabels,
} from './definition/member-rules.ts';
export type {
  AgentContext,
  AgentRuntime,
  Authorization,
  AuthorizeOptions,
  Callback,
  CallAllOptions,
  CallOptions,
  Duration,
  MapOptions,
  RaceResult,
  SignalOptions,
  SpendReport,
  Step,
  StepOptions,
  StepResult,
} from './definition/context.ts';
export type { Backoff } from './definition/retry-options.ts';
export { decodeValue, encodeValue, readableValue, toStorable } from './storage/values.ts';
export { parseGivenData } from './storage/data-hash.ts';
export { missingFields, readCurrentState, type StateDefinition } from './storage/handler-state.ts';
export { someErrorClasses } from './failures.ts';
export type {
  AgentStatus,
  BreakerOptions,
  BreakerStatus,
  Budget,
  BudgetStatus,
  Attributes,
  Debounce,
  KeyLimit,
  MessageWait,
  FlowEvent,
  RateLimit,
  Spend,
} from './core/index.ts';
export {
  isSharedResult,
  parseStepKey,
  SharedValuesByItem,
  type StepEntry,
} from './storage/payloads.ts';
export {
  CALLBACK_PREFIX,
  CHAT_USER_PERSON,
  findToldRejection,
  isSystemAgent,
  matchesSignal,
  TOOL_TYPE,
  USER_TOKEN_PERSON,
} from './core/index.ts';
export {
  describeFlow,
  type FlowDescription,
  type FlowEngine,
  type FlowInternals,
  guarded,
} from './definition/description.ts';
export {
  aFlag,
  aFlagName,
  aFlagValue,
  flagValueRule,
  defineFlag,
  type FeatureFlag,
  type FlagValue,
  type ReadFlagOptions,
} from './definition/flag.ts';
export {
  asFinal,
  asStorageFailure,
  isFinal,
  isStorageFailure,
  takeDetail,
  withDetail,
} from './failures.ts';
export type {
  Drained,
  DrainOptions,
  FlowDefinition,
  SharedFlowOptions,
  MessageId,
  Receipt,
  ResultOptions,
  RetryOptions,
  UserMethodName,
  UserView,
} from './flow.ts';
export { localMessageAccess, DRAIN_MS, openEngine } from './open.ts';
export type { FlowPort } from './port.ts';
export { fuzzAgent, type Fuzzed } from './testing/fuzz.ts';
export {
  exportedAgents,
  importAgents,
  type FlowReplayed,
  replayFlow,
  replayWith,
  type ReplayFlowOptions,
} from './testing/replay.ts';
export {
  checkOpenMessages,
  type OpenDifference,
  type OpenMessagesChecked,
  type OpenMessageStore,
  readSteps,
  type RecordReader,
} from './inspection/open-messages.ts';
export {
  decideCanary,
  type CanaryDecisionEffect,
  type FlowSnapshot,
  readFlows,
  FLOW_REALM,
} from './inspection/inspect.ts';
export { acceptPayload, loadPayload, readPayloadSync, storePayload } from './storage/payloads.ts';
export {
  type ApprovalSetup,
  fleetRestriction,
  setUpApprovals,
} from './approvals/approval-setup.ts';
export {
  loginName,
  readApprovers,
  signDecision,
  approvingSigners,
} from './approvals/approval-signature.ts';
export {
  type ApprovalRequest,
  pendingApprovals,
  COMMENT_CHARS_MAX,
  toApprovalRequest,
  type DeliveredDecision,
  openDecider,
  findApproval,
  type FlowApprovals,
  readApprovals,
  type Signers,
  openSigners,
} from './approvals/approval-store.ts';
export {
  type FlowClient,
  inputContracts,
  acceptInput,
  acceptRetryOptions,
  anId,
  requireInputContract,
  idempotencyKeyForName,
} from './client/client.ts';
export {
  ambiguousId,
  findByChosenId,
  findRecipient,
  hasExpired,
  type IdLookup,
  signalSender,
} from './client/chosen-ids.ts';
export { idStem } from './client/reused-ids.ts';
export { requireUser, userOfInput } from './client/user-addresses.ts';
export { type WaitingSend, WaitingSends } from './client/admission.ts';
export { findOwnMessage, requireOwnMessage, userView } from './client/user-view.ts';
export type { Input } from './client/input.ts';
export {
  agentServices,
  contextItem,
  type HandlerServices,
  runServices,
  userMemory,
} from './execution/context-services.ts';
export {
  authorizationName,
  type Decision,
  DECISION,
  type DecisionOptions,
  hasMarker,
  operationsAhead,
} from './execution/run-log.ts';
export { currentBranch, endOfMicrotasks, skeinPartRoot } from './execution/call-sites.ts';
export { RunningSteps } from './operations/running-steps.ts';
export { awaitOwnIo } from './execution/context-services.ts';
export { findRethrown } from './execution/failed-operations.ts';
export { isNumbered, type LoggedOperation } from './core/index.ts';
export { type FlowHalt, readFlowHalt } from './inspection/halt-state.ts';
export { type AddressedContract, aName } from './operations/operations.ts';
export { aTimeout, newId, resultWithin } from './client/real-time.ts';
export type { Acting, ActingOptions, ActionContext, ActionHandlers } from './definition/actions.ts';
export {
  acceptSendOptions,
  aMessageId,
  deriveMessageId,
  type OnBehalf,
  type SendOptions,
  type DeliveryOptions,
  toSendOptions,
  refuseConflict,
  type pickDeliveryOptions,
  type DELIVERY_NAMES,
} from './client/send-options.ts';
export { type Meter, metered, type NodeUpkeep } from './operations/meter.ts';
export { readState } from './storage/state-text.ts';
export type { closedStateAccess, StateAccess, updateState } from './storage/state-update.ts';
export { CALLBACK_STEP, parseCallbackToken } from './client/callbacks.ts';
export type { AttributeChanges } from './client/attributes.ts';
export {
  type AccessRequest,
  type SingleRequest,
  type MessageAccess,
  type MessagePart,
  type MessagePhase,
  StopToken,
  type StreamCursor,
  type StreamPage,
} from './client/message-access.ts';
export {
  type DecideOptions,
  type DescribesForUser,
  type FindOptions,
  type FoundMessages,
  type MessageInfo,
  type MessageMethods,
  messageMethods,
  withMessageId,
} from './client/message-methods.ts';
export {
  type ChunkEvent,
  type DiscardEvent,
  type EndEvent,
  type MessageStream,
  messageStream,
  type StreamEvent,
  type StreamOptions,
} from './streams/stream-events.ts';
export { openStream } from './streams/stream-reader.ts';
export { openSigner, type Operator } from './approvals/signer.ts';
export type { SpendDetails, SpendingRecord } from './core/index.ts';
export type { lettersByAgent } from './inspection/inspect.ts';
export type { A_PRICE, modelSpend, spendDetails } from './definition/usage.ts';
export type { CallEstimator } from './spending/call-estimates.ts';
export type {
  currentObserver,
  ObservedCalls,
  unobserved,
  UsageAccount,
} from './spending/observed-calls.ts';
export type { agentsUsage } from './spending/openai-agents-calls.ts';
export type { toModelUsage } from './spending/ai-sdk-calls.ts';
export type { findingEndpoint } from './spending/sdk-requests.ts';
export type { warnOncePerProcess } from './spending/warnings.ts';
export {
  acceptSpend,
  aiUsage,
  asObserved,
  asSeparate,
  type ModelUsage,
  type TokenPrice,
} from './definition/usage.ts';
export {
  answerHash,
  memoryLine,
  type ModelMessage,
  type ModelNote,
  type ModelPart,
  modelParts,
  parseToolValue,
  messageRole,
  type RecalledMemories,
  formatDay,
} from './streams/model-messages.ts';
export type { UserMemory } from './operations/user-memory.ts';
export type { EmitOptions } from './client/send-options.ts';
export type { PostgresTransaction } from './transactions/caller-transaction.ts';
export type { PostgresClient, PostgresPool } from './transactions/types.ts';
export {
  failRunningStep,
  noteStepInput,
  reserveInStep,
  hasRefusedOperation,
  runningStep,
} from './operations/step-runner.ts';
export { FOR_CALLER } from './streams/relayed-batch.ts';
export { handlerUser } from './execution/handler-user.ts';
export { Withdrawal } from './streams/publisher.ts';
export type {
  ActCounts,
  ActOptions,
  ActResult,
  CascadeOptions,
  CascadePhase,
  CascadeResult,
  HandlerDelegateOptions,
  HandlerGatherOptions,
  MemberFailure,
  MemberOutcome,
  MemberSelector,
  MeshDelegateResult,
  PipelineStage,
} from './definition/mesh-types.ts';
export { inspectFunction, isInspectorAvailable } from './inspector.ts';
export type { StartedOperation } from './execution/execution-types.ts';
export {
  type CheckedRun,
  type ReplayObserver,
  type RunObserver,
  warnOnce,
} from './execution/replay-check.ts';
export { type SourceLocation, sourceText, withLocator } from './source-location.ts';
export type { FlowStatus } from './core/index.ts';
export {
  joinSlices,
  sliceAnswer,
  type ListedThread,
  type ReadThreads,
  type Thread,
  type ThreadDeletion,
  type ThreadEntry,
  type ThreadMessage,
  type ThreadSelection,
} from './storage/thread-queries.ts';
export {
  anonymousUser,
  privateKey,
  threadOwner,
  type StreamEntry,
  type Threaded,
} from './core/index.ts';
export type { withWork, deriveWorkId, WORK_KEY_PREFIX } from './execution/work-ids.ts';
export type { skipStored, startAnywhere } from './execution/execution-skips.ts';
export type { Execution } from './execution/execution.ts';
export { type MapItem, runInTool, TOOL_KEYS, type ToolScope } from './operations/map-items.ts';
export { askFlow } from './ask.ts';
export { eraseTransactions } from './transactions/transaction-table.ts';
export type { toPostgresClient } from './transactions/caller-transaction.ts';
export type { afterMicrotasks } from './execution/call-sites.ts';
export type { DURABLE_PROVIDER } from './spending/ai-sdk-calls.ts';
export { FLOW_ACTOR, USER_TABLE, withoutStaffText } from './core/index.ts';
export type {
  EscalatedConflict,
  Escalation,
  ReportedConflict,
  Resolve,
} from './definition/conflict-contracts.ts';
export type { ModelPricing } from './definition/usage.ts';
export { type InputRejection, inputRejection, withRejection } from './client/input-rejection.ts';
