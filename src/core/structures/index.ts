/**
 * Deterministic algorithms and data structures without domain knowledge. None reads a clock;
 * callers pass in the time.
 */
export { coverageShares, shapleyValues, type Worth } from './credit.ts';
export { buildDag, buildDependencyDag, type Dag } from './dag.ts';
export { bounds, heft, type ScheduleProblem } from './heft.ts';
export { layered } from './layered.ts';
export { compileGlob } from './glob.ts';
export { hashKey, type KeySecret, KeyTable } from './key-table.ts';
export {
  checkConsistency,
  checkInclusion,
  consistencyPath,
  emptyMerkleRoot,
  inclusionPath,
  type MerkleHash,
  merkleLeaf,
  merkleNode,
  merklePeaks,
  MerkleRange,
  merkleRoot,
  type ReadMerkleNode,
  merkleNodesIn,
} from './merkle.ts';
export { backoffMs, fullJitter, nextRetry, type RetryPolicy } from './retry.ts';
export { checkLinearizability, type Operation, type SequentialModel } from './linearizability.ts';
export {
  type CanaryVerdict,
  type CanaryComparison,
  type FailureCount,
  judgeCanary,
  percentileBucket,
} from './canary.ts';
export { Bulkhead } from './bulkhead.ts';
export { type Admission, type BreakerRules, type BreakerState, CircuitBreaker } from './breaker.ts';
export { Fence } from './fence.ts';
export { LargeMap } from './large-map.ts';
export { GcraTable, type RateLimit } from './gcra.ts';
export { SlidingCounts } from './sliding-counts.ts';
export { CapabilityMatcher, type Need } from './capability-matcher.ts';
export { QuantileSketch } from './quantile.ts';
export { RIBLT_CELL_BYTES, RibltSketch } from './riblt.ts';
export { compareStamps, HybridClock, type HybridStamp } from './hybrid-clock.ts';
export { INVISIBLE, spellOut } from './invisible-text.ts';
export {
  contractName,
  failureKind,
  failureName,
  operationName,
  ruleName,
  taskDetailText,
  violationText,
  exitText,
  agentName,
  approvalReason,
  displayName,
  recordText,
  withDisplayNames,
  DISMISSED,
} from './plain-names.ts';
export { isStopWord } from './stop-words.ts';
export type { DataField, dataFields, describeApproval, summarizeFields } from './data-summary.ts';
export type { rejectionLines, ShownRejection } from './rejection-history.ts';
export type { TOOL_TYPE, describeToolCall, toolArguments, ExactField } from './data-summary.ts';
export type {
  Attributes,
  MessageMetadata,
  METADATA_FIELDS,
  METADATA_NAMES,
  MetadataName,
  pickMetadata,
} from './message-metadata.ts';
