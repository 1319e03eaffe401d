/**
 * The operating commands, as functions over a `Deployment`: a state directory, or a fleet in
 * PostgreSQL.
 */
export { parseAge } from './age.ts';
export { decideApprovals, filterApprovals, findApprovals, isApprovalId } from './approvals.ts';
export { type Attention, flowAttention, type Health } from './attention.ts';
export {
  allStores,
  findLetter,
  type FoundLetter,
  type LetterStore,
  type LetterStores,
} from './dead-letters.ts';
export { countDroppedInvalid, getLetters, letterPages } from './dead-letters.ts';
export { planRetry, type SettledLetters, settleLetters } from './dead-letters.ts';
export type {
  Deployment,
  DirectoryDeployment,
  FlowLedger,
  FlowLogs,
  Flows,
  StoredFleet,
  StoredPolicy,
} from './deployment.ts';
export { Deployments, withDeployment } from './deployments.ts';
export {
  type FleetShardReading,
  type FleetShardsReading,
  readFleetShards,
} from './fleet-shards.ts';
export { inspectHosts } from './directory/hosts.ts';
export {
  buildContinuationMessage,
  type FleetTask,
  FleetTaskReader,
  type FoundTask,
} from './fleet-tasks.ts';
export { liftCommand, formatHalt, participantName } from './halt-text.ts';
export {
  activeHalts,
  type Confirm,
  haltScope,
  isLocalHalt,
  liftHalt,
  type OrderedHalt,
  orderHalt,
  planHalt,
  thaw,
} from './halts.ts';
export {
  type CombinedVerification,
  listLedgers,
  pruneHistory,
  readTimeline,
  requireFleet,
  proveHistory,
} from './history.ts';
export { verifyEverything } from './history.ts';
export {
  groupLetters,
  type LetterGroup,
  type LetterFilter,
  type LetterPlan,
  planLetters,
  type SelectedLetter,
  visitLetters,
} from './letter-groups.ts';
export { cancelMessages, planCancel } from './message-cancel.ts';
export { listConversations, readTurns } from './conversations.ts';
export { addPreviews, DATA_SEARCH_MESSAGES, matchData } from './message-data.ts';
export type { countMessages } from './message-counts.ts';
export { parseFilter } from './message-filter.ts';
export {
  type FleetMessage,
  listUsers,
  type MessagePage,
  searchEverywhere,
  searchMessages,
} from './message-search.ts';
export { FLOW_HOST, owningFleet } from './host-names.ts';
export {
  type ClusterSettings,
  findCluster,
  type Location,
  namesRun,
  openDirectory,
} from './location.ts';
export { type Learned, learnIn, learnRequest, type Statement } from './memory/learn.ts';
export { type Recalled, recallFrom } from './memory/recall.ts';
export {
  chooseMemory,
  writeDestination,
  findScope,
  isFleetMemory,
  isServed,
  learnFromRuns,
} from './memory/targets.ts';
export { memoryFailure, selectMemories, expandScopeName } from './memory/targets.ts';
export { namesMesh } from './mesh-targets.ts';
export { readReadiness, scrapeMetrics } from './monitoring.ts';
export { changeSchedule, listSchedules } from './schedules.ts';
export { Resources } from './resources.ts';
export {
  chosenRun,
  chosenRunForTask,
  completeTaskIds,
  newestRunWithTask,
  readRunOrEarlier,
  runNumber,
  KIND_NAMES,
  describeFit,
  type TaskSearch,
} from './run-names.ts';
export { connectToFleet, hasRunningFleet, type RunningFleetLink } from './running-fleet.ts';
export type { readSpending, Spending, SPENDING_GROUPS, SpendingTable } from './spending.ts';
export type { runSpending } from './spending-sources.ts';
export type {
  DirectoryStatus,
  FleetStatus,
  HostRow,
  HostsStatus,
  NodeRow,
  Status,
} from './status.ts';
export { explainTarget, haltTarget, hostTarget, ledgerTarget, type Target } from './targets.ts';
export type { Explained, StoredApprovals, Verification } from './types.ts';
export type { TicketStatus } from './watch/messages.ts';
export {
  openWatchSources,
  readSteering,
  removeTokens,
  type WatchSources,
} from './watch/sources.ts';
export { reportStartChanges } from './watch/start-changes.ts';
export { BaseSettings } from './watch/base-settings.ts';
export { fleetSettings, WATCH_DEFAULTS, type WatchSettings } from './watch/settings.ts';
export { watchFleet, withinRateLimits } from './watch/watch-fleet.ts';
export { isObjectUrl, withObjectStorage, getObject, putObject } from './object-storage.ts';
export { withUsers } from './users.ts';
export {
  applyErasures,
  emptyErasureList,
  type ErasureList,
  exportErasures,
  type FleetErasure,
} from './erasure-list.ts';
export { explainSubject, explainTimeline, readFleetSeries, readModelCall } from './timelines.ts';
export { reviseIn, sharedUserScope, storesOfUser, userScopes } from './memory/users.ts';
export { selectWritableMemories } from './memory/targets.ts';
export type { selectMembers } from './mesh-members.ts';
export type { translateSentence } from './sentence-model.ts';
export type { builtInContracts } from './catalogue.ts';
