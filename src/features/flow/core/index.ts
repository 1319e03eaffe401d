/**
 * The deterministic core of a flow: the actor that queues messages for agents, stores their steps, and completes each message
 * once.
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
export { OUTPUT_TABLE, outputKey, type OutputRange, RESULT_TABLE, type ResultRecord, type SaidOutside } from './archive.ts';
export {
  type Charge,
  ChargeIntent,
  type Budget,
  type BudgetStatus,
  findInvalidBudget,
  findInvalidSpend,
  type Reservation,
  type Spend,
  BUDGET_TABLE,
  budgetStatus,
  type Account,
  type SharedBudgets,
  coversReservations,
  findInvalidReserve,
  hasRoom,
  totalBudget,
} from './budgets.ts';
export type { BreakerStatus } from './breaker.ts';
export { messageIdIn, RETAINED_TABLE, type Retained } from './retained.ts';
export { type Ended, type Logged, StepLog } from './step-log.ts';
export { type Decided, decideRelease, type Release, fleetStep, fleetVerdict, sumTallies, type Tally } from './canary.ts';
export { type Advance, AdvanceIntent } from './editions.ts';
export { EVENT_TABLE, type FlowEvent } from './events.ts';
export { type FlowQuestion, FlowRoom } from './flow-room.ts';
export { ITEM_TABLE, type ItemRecord, messageFrom, PAYLOAD_TABLE } from './items.ts';
export {
  MESH_AGENT,
  MESH_TYPE,
  BROKER_AGENT,
  CALL_AGENT,
  receivedTypes,
  FLOW_ROOM,
  type BreakerOptions,
  type Debounce,
  type KeyLimit,
  type FlowAgent,
  type FlowPlan,
  isSystemAgent,
  misfits,
  type NextEdition,
  WHOLE,
  findAmbiguity,
  offerersOf,
  ADDRESSED_PREFIX,
} from './plan.ts';
export { destinationOf, labelOf, type Layout, orderingKeyOf, OUTPUT_PARTITION, ownerOf, placedWith, spread } from './layout.ts';
export type { SharedLimits } from './line.ts';
export type { PartitionOptions } from './partition.ts';
export { burstOf, RATE_TABLE, type RateLimit } from './rate.ts';
export { allowanceOf, KEY_BUDGET_TABLE, type KeyAccount } from './key-budget.ts';
export { KEY_RATE_TABLE } from './key-limits.ts';
export {
  type Histogram,
  latencySketch,
  type Sample,
  SAMPLE_TABLE,
  SERIES_RANGES,
  SERIES_TABLE,
  type SeriesHead,
  type SeriesRange,
} from './series.ts';
export { OUTBOUND_TABLE, type StreamTotals, type TransferBatch, type TransferReceipt } from './streams.ts';
export {
  type AgentPayload,
  type Emitted,
  findUndeclared,
  type FlowMessage,
  type RunOutcome,
  type Said,
  type Suspended,
} from './speech.ts';
export { isKeyedByUser } from './erasure.ts';
export type { ErasureRequest } from './erasure-request.ts';
export { hashOfOwner, type LinkKind, USER_TABLE, userPrefix, writersPrefix } from './user-index.ts';
export { userIn, userSession, withUser } from './users.ts';
export { PARTS_MAX, STATE_TABLE, type StateChange, stateOwner, type StatePart, statePrefix, stateKey } from './state.ts';
export { type AgentStatus, type Counts, type FlowStatus, type OutlinedLimits, readStatus, STATUS_TABLES } from './status.ts';
export {
  COMPENSATIONS,
  EMITTED,
  errorInfo,
  type Failure,
  isNumbered,
  operationOf,
  type RepeatedCall,
  type Ending,
  type Operation,
  type OperationKind,
  parseStepKey,
  type Report,
  STEP_TABLE,
  type ModelNote,
  type StepEntry,
  type StepNote,
  type StepRequest,
  type StoredError,
  type StreamWrite,
} from './steps.ts';
export type { FlowRoomOptions } from './workload.ts';
export { CALLBACK_PREFIX, type MessageWait, namesSignal, type Wait as StoredWait, WAIT_TABLE } from './waits.ts';
export { answerIn, isReceiptForOther, receiptOf } from './receipt.ts';
export type { SignalState } from './steps.ts';
export { sessionOf } from './person.ts';
export { type Attributes, type InputOptions, subjectWith } from './input-options.ts';
export type { OpenPart } from './open-parts.ts';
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
  VIEW_TABLE,
} from './views.ts';
