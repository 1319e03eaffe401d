/**
 * The entry point of the memory feature's deterministic core: the `memory` actor, which keeps
 * agents' memories in signed logs that converge on every replica.
 */
export { type MemoryOptions, type MemoryQueries, MemoryActor } from './memory-actor.ts';
export {
  DEFAULT_SCOPE_SETTINGS,
  isHashedInstance,
  isInstanceScope,
  isScopeOfUser,
  isUserInstance,
  isNamedCollective,
  isUserScope,
  linkScope,
  mayRead,
  userInstance,
  userScopeFor,
  scopeOfUserHash,
  type ScopeSettings,
  SCOPE_TABLE,
  parseRequester,
  resolveScopeName,
  baseScopeName,
  fellowReaders,
  withoutReplicas,
} from './sharing/access.ts';
export type { CommonLink } from './entries/user-links.ts';
export { DEFAULTS, type MemoryConfig } from './config.ts';
export { openScope, Scope, type ScopeOptions } from './scopes/scope.ts';
export { type Change, openWriter, ScopeWriter } from './log/writer.ts';
export type { ScopeTerms } from './scopes/scope-terms.ts';
export { type CustomFold, type RecordView, SIBLINGS_MAX } from './log/record-view.ts';
export type { LocalDot } from './log/live-record.ts';
export type { LogName } from './log/operation.ts';
export type { Value } from './log/value-codec.ts';
export { type SyncResult, SyncSession } from './sync/sync-session.ts';
export { ScopeLogs } from './log/log-storage.ts';
export {
  answerRequest,
  requestWholeLogs,
  compareHeads,
  frontier,
  headCells,
  applyDelta,
  wholeDelta,
} from './sync/reconcile.ts';
export { stateBytes } from './log/checkpoint.ts';
export { ERASURE_TABLE, type ErasureReport, type KeptMemory } from './entries/erasures.ts';
export { YJS } from './entries/entry-derivation.ts';
export { CONFLICT_ACTIVITY, CONFLICT_TABLE, isMergedFact } from './entries/conflict-resolution.ts';
export { type ConflictRules, factKey, rulesProblem } from './entries/conflicts.ts';
export { DISCOVER_ACTIVITY } from './sharing/federations.ts';
export { COORDINATION_ACTIVITY, type CoordinationRequest } from './actor-part.ts';
export type { ProposalStatus } from './consensus/agreements.ts';
export { type Group, makeGroup, memberIndex, questionKey, REPLACES } from './consensus/group.ts';
export { byzantineQuorum } from './consensus/pbft.ts';
export { type Offer, offerKey } from './sharing/shares.ts';
export type { FederationView } from './sharing/federations.ts';
export { GroupKeys, KeyBoxes } from './sharing/group-keys.ts';
export type { ReplicaProblem } from './sync/replicas.ts';
export { scopeRecordFilter } from './scopes/scope-registry.ts';
export {
  type PeerState,
  type SyncHealth,
  syncHealth,
  type SyncMetrics,
  syncMetrics,
} from './sync/sync-health.ts';
export { RECORD_VERSION, SUMMARY_TABLE } from './scopes/scope-summary.ts';
export { LoadIntent } from './scopes/load-requests.ts';
export { BadRow, type Outgoing, RelayIndex } from './sync/relay-index.ts';
export { type RelayTurn, claimKey, RelayIntent, type RelayJobs } from './sync/relay.ts';
export type { EntryVersion } from './entries/entry-history.ts';
// Only verification needs these two. It imports their files directly, so that opening a memory does
// not load them.
export type { checkRecords } from './log/record-check.ts';
export type { checkRows, isPlainRow } from './sync/row-check.ts';
export { hasValue, replacedIds } from './entries/fact-fields.ts';
export { FactPeriods } from './entries/fact-periods.ts';
