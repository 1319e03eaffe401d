/** Flows: durable pipelines of agents behind contracts. */
export {
  type Agent,
  agent,
  type AgentOptions,
  type AgentRelease,
  type Flow,
  type FlowOptions,
  type FlowOutput,
  GiveUp,
  NonRetryableError,
  type HostInternals,
} from './open.ts';
export { type Handler, anAgent } from './agent.ts';
export type { FlowServices, RunIo } from './run-services.ts';
export { anAction, Ask, Broadcast, Delegate, someLabels } from './member-rules.ts';
export type {
  AgentContext,
  AgentRuntime,
  Authorization,
  AuthorizeOptions,
  Callback,
  CallAllOptions,
  Duration,
  MapOptions,
  RaceResult,
  SignalOptions,
  SpendReport,
  Step,
  StepOptions,
} from './context.ts';
export type { Backoff } from './retry-options.ts';
export { decodeValue, encodeValue, readableValue } from './values.ts';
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
export { isSharedResult, parseStepKey, SharedValuesByItem, type StepEntry } from './payloads.ts';
export { CALLBACK_PREFIX, CHAT_USER_PERSON, isSystemAgent, matchesSignal, TOOL_TYPE, USER_TOKEN_PERSON } from './core/index.ts';
export {
  describeFlow,
  type FlowDescription,
  type FlowEngine,
  type FlowInternals,
  DEFINITION_RULES,
  guarded,
} from './description.ts';
export {
  aFlag,
  aFlagName,
  aFlagValue,
  flagValueRule,
  defineFlag,
  type FeatureFlag,
  type FlagValue,
  type ReadFlagOptions,
} from './flag.ts';
export { asFinal, asStorageFailure, isFinal, takeDetail, withDetail } from './failures.ts';
export type {
  Drained,
  DrainOptions,
  FlowDefinition,
  MessageId,
  Receipt,
  ResultOptions,
  RetryOptions,
  UserMethodName,
  UserView,
} from './flow.ts';
export { localMessageAccess, DRAIN_MS, openFlowWith } from './open.ts';
export type { FlowPort } from './port.ts';
export { fuzzAgent, type Fuzzed } from './fuzz.ts';
export { exportedAgents, importAgents, type FlowReplayed, replayFlow, replayWith, type ReplayFlowOptions } from './replay.ts';
export {
  checkOpenMessages,
  type OpenDifference,
  type OpenMessagesChecked,
  type OpenMessageStore,
  readSteps,
  type RecordReader,
} from './open-messages.ts';
export { decideEdition, type CanaryDecisionEffect, type FlowSnapshot, readFlows, FLOW_REALM } from './inspect.ts';
export { acceptPayload, loadPayload, readPayloadSync, storePayload } from './payloads.ts';
export { type ApprovalSetup, fleetRestriction, setUpApprovals } from './approval-setup.ts';
export { loginName, readApprovers, signDecision, approvingSigners } from './approval-signature.ts';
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
} from './approval-store.ts';
export {
  type ClusterServices,
  type FlowClient,
  inputContracts,
  acceptInput,
  acceptRetryOptions,
  anId,
  requireInputContract,
  idempotencyKeyForName,
} from './client.ts';
export { ambiguousId, findByChosenId, findRecipient, hasExpired, type IdLookup, signalSender } from './chosen-ids.ts';
export { idStem } from './reused-ids.ts';
export { notUpgraded, requireUser, userOfInput } from './user-addresses.ts';
export { type WaitingSend, WaitingSends } from './admission.ts';
export { findOwnMessage, requireOwnMessage, userView } from './user-view.ts';
export type { Input } from './input.ts';
export { beforeReturn, hasMarker } from './run-hooks.ts';
export {
  authorizationName,
  contextItems,
  type Decision,
  DECISION,
  type DecisionOptions,
  executions,
  operationsAhead,
  type adapters,
} from './run-log.ts';
export { currentBranch } from './inference.ts';
export { findRethrown } from './caught-failures.ts';
export { isNumbered, type LoggedOperation } from './core/index.ts';
export { type FlowHalt, readFlowHalt } from './halt-state.ts';
export { keepAwaited } from './inference.ts';
export { type AddressedContract, aName } from './operations.ts';
export { aTimeout, newId, resultWithin } from './real-time.ts';
export type { Acting, ActingOptions, ActionContext, ActionHandlers } from './actions.ts';
export {
  acceptSendOptions,
  aMessageId,
  deriveMessageId,
  type OnBehalf,
  type SendOptions,
  type DeliveryOptions,
  toSendOptions,
  calledId,
  warnOfConflict,
  type pickDeliveryOptions,
  type DELIVERY_NAMES,
} from './send-options.ts';
export { type Meter, metered, meters, type NodeUpkeep } from './meter.ts';
export { readState } from './state-text.ts';
export { CALLBACK_STEP, parseCallbackToken } from './callbacks.ts';
export type { AttributeChanges } from './attributes.ts';
export {
  type AccessRequest,
  type SingleRequest,
  type MessageAccess,
  type MessagePart,
  type MessagePhase,
  StopToken,
  type StreamCursor,
  type StreamPage,
} from './message-access.ts';
export {
  type DecideOptions,
  type DescribesForUser,
  type FindOptions,
  type FoundMessages,
  type MessageInfo,
  type MessageMethods,
  messageMethods,
  withMessageId,
} from './message-methods.ts';
export {
  type ChunkEvent,
  type DiscardEvent,
  type EndEvent,
  type MessageStream,
  messageStream,
  type StreamEvent,
  type StreamOptions,
} from './stream-events.ts';
export { openStream } from './stream-reader.ts';
export { openSigner, type Operator } from './signer.ts';
export type { SpendDetails, SpendingRecord } from './core/index.ts';
export type { lettersByAgent } from './inspect.ts';
export type { withBasis } from './usage.ts';
export { acceptSpend, aiUsage, asObserved, asSeparate, type ModelUsage, type TokenPrice } from './usage.ts';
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
} from './model-messages.ts';
export { userMemoryHooks } from './user-memory-hooks.ts';
export { failRunningStep, noteStepInput, hasReportedSpend, hasRefusedOperation, runningStep } from './step-runner.ts';
export { Withdrawal } from './publisher.ts';
export type {
  ActCounts,
  ActOptions,
  ActResult,
  CascadeOptions,
  CascadePhase,
  CascadeResult,
  HandlerGatherOptions,
  MemberOutcome,
  MemberSelector,
} from './mesh-types.ts';
export { capturedValues, isInspectorAvailable } from './inference.ts';
export type { StartedOperation } from './execution-types.ts';
export { type CheckedRun, type ReplayObserver, type RunObserver, warnOnce } from './replay-check.ts';
export { type SourceLocation, sourceText, withLocator } from './source-location.ts';
export type { FlowStatus } from './core/index.ts';
export {
  joinSlices,
  runThreads,
  sliceAnswer,
  type ListedThread,
  type ReadThreads,
  type Thread,
  type ThreadDeletion,
  type ThreadEntry,
  type ThreadMessage,
} from './thread-queries.ts';
export { anonymousUser, privateKey, threadOwner, type StreamEntry, type Threaded } from './core/index.ts';
export type { withWork, deriveWorkId, WORK_KEY_PREFIX } from './work-ids.ts';
export type { skipStored, startAnywhere } from './execution-skips.ts';
export type { Execution } from './execution.ts';
