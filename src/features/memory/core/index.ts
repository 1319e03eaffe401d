/**
 * The entry point of the memory feature's deterministic core: the `memory` actor, which keeps agents' memories in signed logs
 * that converge on every replica.
 */
export { type MemoryOptions, type MemoryQuestion, MemoryActor } from './memory-actor.ts';
export {
  DEFAULT_SCOPE_SETTINGS,
  isHashedInstance,
  isInstanceScope,
  isScopeOfUser,
  isUserInstance,
  isUserScope,
  linkScope,
  mayRead,
  userInstance,
  userScopeFor,
  scopeOfUserHash,
  type ScopeSettings,
  parseRequester,
  resolveScopeName,
  baseScopeName,
} from './access.ts';
export type { CommonLink } from './user-links.ts';
export { DEFAULTS, type MemoryConfig } from './config.ts';
export { openScope, Scope, type ScopeOptions } from './scope.ts';
export { type Change, openWriter, ScopeWriter } from './writer.ts';
export type { ScopeTerms } from './scope-terms.ts';
export { type CustomFold, type RecordView, SIBLINGS_MAX } from './record-view.ts';
export type { LocalDot } from './live-record.ts';
export type { LogName } from './operation.ts';
export type { Value } from './value-codec.ts';
export { type SyncResult, SyncSession } from './sync-session.ts';
export { ScopeLogs } from './log-storage.ts';
export { answerRequest, requestWholeLogs, compareHeads, frontier, headCells, applyDelta, wholeDelta } from './reconcile.ts';
export { stateBytes } from './checkpoint.ts';
export { ERASURE_TABLE, type ErasureReport, type KeptMemory } from './erasures.ts';
export { YJS } from './entry-derivation.ts';
export { CONFLICT_ACTIVITY, isMergedFact } from './conflict-resolution.ts';
export { type ConflictRules, factKey, rulesProblem } from './conflicts.ts';
export { DISCOVER_ACTIVITY } from './federations.ts';
export { COORDINATION_ACTIVITY, type CoordinationRequest } from './actor-part.ts';
export type { ProposalStatus } from './consensus/agreements.ts';
export { type Group, makeGroup, memberIndex, questionKey, REPLACES } from './consensus/group.ts';
export { byzantineQuorum } from './consensus/pbft.ts';
export { type Offer, offerKey } from './shares.ts';
export type { FederationView } from './federations.ts';
export { GroupKeys, KeyBoxes } from './group-keys.ts';
export type { ReplicaProblem } from './replicas.ts';
export { scopeRecordFilter } from './scope-registry.ts';
export { type PeerState, type SyncHealth, syncHealth, type SyncMetrics, syncMetrics } from './sync-health.ts';
export { RECORD_VERSION, SUMMARY_TABLE } from './scope-summary.ts';
export { LoadIntent } from './load-requests.ts';
export { BadRow, type Outgoing, RelayIndex } from './relay-index.ts';
export { type RelayTurn, claimKey, RelayIntent, type RelayJobs } from './relay.ts';
export type { EntryVersion } from './entry-history.ts';
// Only verification needs these two. It imports their files directly, so that opening a memory does not load them.
export type { checkRecords } from './record-check.ts';
export type { checkRows, isPlainRow } from './row-check.ts';
export { FactPeriods, hasValue, replacedIds } from './fact-periods.ts';
