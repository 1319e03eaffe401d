/**
 * The deterministic core of a flow: the actor that queues messages for agents, stores their steps,
 * and completes each message once.
 */
export {
  OUTPUT_AGENT,
  TOOL_AGENT,
  TOOL_TYPE,
  APPROVAL_TABLE,
  type ApprovalDecision,
  type ApprovalRecord,
  type ApprovalState,
  HELD_SUFFIX,
  isHeld,
  messageHash,
  approvalId,
  decisionEntry,
  findUndecidable,
} from './approvals.ts';
export { withoutPerson } from './person.ts';
export { isAbout } from './rejections.ts';
export {
  CHAT_USER_PERSON,
  findToldRejection,
  isEndUser,
  USER_TOKEN_PERSON,
  withoutStaffText,
} from './staff-text.ts';
export {
  KEEP_OUTPUTS,
  OUTPUT_TABLE,
  type OutputRelease,
  outputKey,
  RESULT_TABLE,
  type ResultRecord,
  type NumberedOutput,
} from './retention/archive.ts';
export { type OutputRange, RANGE_TABLE } from './retention/output-range.ts';
export {
  type Charge,
  ChargeIntent,
  RESERVED_BY_OTHERS,
  type Budget,
  type BudgetStatus,
  findInvalidBudget,
  findInvalidSpend,
  type Reservation,
  type Spend,
  addAmounts,
  BUDGET_TABLE,
  ZERO,
  type SpendDetails,
  budgetStatus,
  type Account,
  type SharedBudgets,
  coversReservations,
  findInvalidReserve,
  canAfford,
  totalBudget,
  ownSpending,
  type CallEstimate,
  withoutCeilings,
} from './limits/budgets.ts';
export type { ReservationState } from './limits/accounting.ts';
export type { BreakerStatus } from './limits/breaker.ts';
export { HOT_INPUTS_MAX } from './retention/cold-retained.ts';
export {
  COLD_KEY_TABLE,
  COLD_RETAINED_TABLE,
  itemMessageId,
  RETAINED_TABLE,
  type Retained,
} from './retention/retained.ts';
export { isSharedResult, SharedValuesByItem } from './handlers/shared-values.ts';
export { type EndedEntry, type LoggedOperation, StepLog } from './handlers/step-log.ts';
export {
  type ReleaseDecision,
  decideRelease,
  type Release,
  fleetStep,
  fleetVerdict,
  sumTallies,
  RELEASE_TABLE,
} from './canary.ts';
export { type Advance, AdvanceIntent } from './canary-releases.ts';
export { listNames } from './reports/leftovers.ts';
export type {
  Leftovers,
  MessageRequest,
  Relay,
  RelayRequest,
  SignalState,
} from './handlers/steps.ts';
export { encodeSubAgentEvents, type SubAgentEvent } from './handlers/relay.ts';
export { EVENT_TABLE, type FlowEvent } from './reports/events.ts';
export type { FlowActor, FlowQueries } from './flow-actor.ts';
export { ITEM_TABLE, type ItemRecord, decodeMessageRecord, PAYLOAD_TABLE } from './items.ts';
export {
  MESH_AGENT,
  MESH_TYPE,
  BROKER_AGENT,
  SCHEDULES_AGENT,
  CALL_AGENT,
  receivedTypes,
  FLOW_ACTOR,
  FLOW_RECORD_VERSION,
  type OutlinedSchedule,
  type BreakerOptions,
  type Debounce,
  type KeyLimit,
  type FlowAgent,
  type FlowPlan,
  isSystemAgent,
  findPlanProblems,
  type CanaryPlan,
  WHOLE,
  findAmbiguity,
  offerersByType,
  ADDRESSED_PREFIX,
} from './plan.ts';
export {
  readLabel,
  type Layout,
  orderingKeyOfLane,
  readLane,
  readOrderingKey,
  OUTPUT_PARTITION,
  owningPartition,
  placementAgent,
  hashToPartition,
} from './partitions/layout.ts';
export type { SharedLimits } from './limits/agent-queue.ts';
export type { PartitionOptions } from './partitions/partition.ts';
export { burstSize, RATE_TABLE, type RateLimit } from './limits/rate.ts';
export { agentOfAccount, payingAgents } from './limits/payers.ts';
export { computeAllowance, KEY_BUDGET_TABLE, type KeyAccount } from './limits/key-budget.ts';
export { INSTANCE_TABLE, KEY_RATE_TABLE } from './limits/key-limits.ts';
export {
  latencySketch,
  type Sample,
  SAMPLE_TABLE,
  SERIES_RANGES,
  SERIES_TABLE,
  type SeriesRange,
} from './reports/series.ts';
export {
  dayPrefix,
  SPENDING_HEAD_TABLE,
  SPENDING_TABLE,
  type SpendingHead,
  type SpendingRecord,
  USER_SPENDING_TABLE,
} from './limits/spending.ts';
export {
  OUTBOUND_TABLE,
  type StreamTotals,
  type TransferBatch,
  type TransferReceipt,
} from './partitions/streams.ts';
export {
  type AgentPayload,
  type Emitted,
  findUndeclared,
  type FlowMessage,
  type RunOutcome,
  shardRequestKey,
  type Completed,
  type Suspended,
} from './handlers/run-payload.ts';
export { isKeyedByUser } from './retention/erasure.ts';
export type { ErasureRequest } from './retention/erasure-request.ts';
export {
  CALL_KEY_PREFIX,
  callingUser,
  hashStateOwner,
  isCallerId,
  type LinkKind,
  sentSignalName,
  SIGNAL_FIELD_PREFIX,
  signalFieldKey,
  type TraceKind,
  tracePrefix,
  USER_TABLE,
  userPrefix,
  writersPrefix,
  ERASURE_PREFIX,
  parseErasureKey,
} from './retention/user-index.ts';
export { userFromSession, withUser, namedUser } from './users.ts';
export { isExpirable, OUTPUT_MARKS_KEY, stateUseKey, SWEPT_KEY } from './retention/expiry.ts';
export type { ExpiryRequest } from './retention/expiry-request.ts';
export {
  PARTS_MAX,
  STATE_TABLE,
  STATE_USE_TABLE,
  type StateChange,
  stateOwner,
  type StatePart,
  statePrefix,
  stateKey,
  type StateReplacement,
  type States,
  type stateVersion,
} from './state.ts';
export { REPLACE_READ } from './state-replacement.ts';
export {
  type AgentStatus,
  type Counts,
  type FlowStatus,
  type OutlinedLimits,
  readStatus,
  STATUS_TABLES,
} from './reports/status.ts';
export {
  COMPENSATIONS,
  EMITTED,
  errorInfo,
  type Failure,
  isNumbered,
  ITEM_COMPENSATIONS,
  type ItemPosition,
  ITEMS,
  namesakeKey,
  RACES,
  operationIdentity,
  pathOfMap,
  type RepeatedCall,
  type Ending,
  type Operation,
  type OperationKind,
  parseStepKey,
  type Report,
  STEP_TABLE,
  type ModelNote,
  shieldMarker,
  type StepEntry,
  type StepNote,
  type StepRequest,
  type BudgetRequest,
  type StoredError,
  type StreamWrite,
} from './handlers/steps.ts';
export type { FlowActorOptions } from './workload.ts';
export { type PersonAccess, namesUsers } from './plan.ts';
export {
  ANSWER_PREFIX,
  CALLBACK_PREFIX,
  type MessageWait,
  matchesSignal,
  type Wait as StoredWait,
  WAIT_TABLE,
} from './handlers/waits.ts';
export { NAME_ATTRIBUTE } from './reports/views.ts';
export { receiptAnswer, isReceiptForOther } from './receipt.ts';
export { personSession } from './person.ts';
export {
  type Attributes,
  type InputOptions,
  encodeInputOptions,
  type Origin,
} from './input-options.ts';
export type { FLOW_TABLES } from './tables.ts';
export type { OpenPart } from './reports/open-parts.ts';
export {
  ATTRIBUTE_TABLE,
  attributePrefix,
  ATTRIBUTES_MAX,
  CHUNK_TABLE,
  chunkKey,
  type EndedView,
  parseChunkKey,
  STATUS_SUFFIX,
  type StreamEntry,
  THREAD_INDEX_TABLE,
  VIEW_TABLE,
} from './reports/views.ts';
export type { Assignment, InstancePool, PoolHost, PoolTurn, WaitingRun } from './instances.ts';
export { RETIRED_SUFFIX } from './retirements.ts';
export {
  findHistoryField,
  hasThreads,
  inPrivateThread,
  privateKey,
  threadMode,
  threadOwner,
  threadPrefix,
  type Threaded,
  userThreadsPrefix,
} from './threads.ts';
export { anonymousUser, endUser } from './users.ts';
export type {
  asTextPart,
  convertsOutputs,
} from '../../../../migrations/features/fleet/engine/core/record-version-1.ts';
export { MIGRATED_ATTRIBUTE } from '../../../../migrations/features/fleet/engine/core/migrated-inputs.ts';
export type { possibleOwners } from '../../../../migrations/features/fleet/engine/core/unhashed-states.ts';
export { nextAttempt, outlastsOutages } from './handlers/retries.ts';
export type { HolderState } from './leases.ts';
export type { isMessageAccount } from './limits/payers.ts';
export type { Stall } from './reports/stalls.ts';
export type { erasureNotice, entityRequestType } from './entities.ts';
export type { encodeMessageRecord } from './items.ts';
