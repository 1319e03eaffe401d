/** Deterministic algorithms and data structures without domain knowledge. None reads a clock; callers pass in the time. */
export { type Coverage, coverageShares, shapleyValues, type Worth } from './credit.ts';
export { buildDag, type Dag, buildDependencyDag, type DagResult, type NamedDag, type NameProblem } from './dag.ts';
export { bounds, type Bounds, heft, type Schedule, type ScheduleProblem, upwardRanks } from './heft.ts';
export { layered, type Layered } from './layered.ts';
export { compileGlob, type Glob } from './glob.ts';
export { type KeyAddResult, hashKey, type KeySecret, KeyTable } from './key-table.ts';
export {
  checkConsistency,
  checkInclusion,
  type Consistency,
  consistencyPath,
  emptyMerkleRoot,
  type Inclusion,
  inclusionPath,
  type MerkleCheck,
  type MerkleHash,
  type MerkleHashEach,
  merkleLeaf,
  merkleNode,
  merklePeaks,
  MerkleRange,
  merkleRoot,
  type ReadMerkleNode,
  merkleNodesIn,
} from './merkle.ts';
export { backoffMs, type FailedTry, fullJitter, nextRetry, type Retry, RetryBudget, type RetryPolicy } from './retry.ts';
export {
  checkLinearizability,
  type Linearizability,
  type Operation,
  type SequentialModel,
  STEPS_MAX,
  type Violation,
} from './linearizability.ts';
export {
  type CanaryRules,
  type CanaryVerdict,
  type CanaryComparison,
  type FailureCount,
  judgeCanary,
  percentileBucket,
  rateBounds,
} from './canary.ts';
export { Bulkhead } from './bulkhead.ts';
export { type Admission, type BreakerRules, type BreakerState, CircuitBreaker } from './breaker.ts';
export {
  acquireLease,
  Fence,
  handOverLease,
  type LeaseChange,
  leaseHolder,
  type LeaseRecord,
  NO_LEASE,
  releaseLease,
  renewLease,
} from './lease.ts';
export { LargeMap } from './large-map.ts';
export { LeaseContender, type LeaseStep, type SharedLease } from './lease-contender.ts';
export { GcraTable, type RateLimit } from './gcra.ts';
export { SlidingCounts } from './sliding-counts.ts';
export { CapabilityMatcher, LEVELS_MAX, type MatchQuery, type Need, type NoMatch, TERMS_MAX } from './capability-matcher.ts';
export {
  type Health,
  HEALTH_STATES,
  type HealthChange,
  type HealthCounts,
  HealthRollup,
  type RollupRule,
} from './health-rollup.ts';
export { QuantileSketch } from './quantile.ts';
export { RIBLT_CELL_BYTES, RIBLT_CELLS_MAX, type RibltDecoded, type RibltItems, RibltSketch } from './riblt.ts';
export { TimingWheel } from './timing-wheel.ts';
export { compareStamps, HybridClock, type HybridStamp } from './hybrid-clock.ts';
export { INVISIBLE, spellOut } from './invisible-text.ts';
