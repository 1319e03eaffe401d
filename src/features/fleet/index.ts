/**
 * Fleets: one definition that composes a flow, a memory and a mesh, and the clients of a running
 * one.
 */
export { describeFleetApi } from './catalog/asyncapi.ts';
export { isFleet } from './brand.ts';
export { connectFleet } from './client/connect-fleet.ts';
export { createFleetClient, type FleetClient, createMeshClient } from './client/connect.ts';
export type {
  FleetServices,
  FleetDefinition,
  FleetEvent,
  OpenFleetOptions,
  RunningFleet,
} from './types.ts';
export {
  checkCluster,
  type CheckClusterOptions,
  type ClusterCheck,
  describeErasureWait,
} from './cluster/checks.ts';
export { checkCommit } from './cluster/commit-check.ts';
export {
  type ClusterClient,
  connectCluster,
  type ConnectClusterOptions,
  openDatabase,
} from './cluster/client.ts';
export { connectToNodes } from './cluster/fleet-connection.ts';
export { readRecord, recordPaths, recordPath } from './cluster/node-record.ts';
export type { ClusterLink, FleetSettings, NodeInfo } from './cluster/types.ts';
export type { findEarlierNode } from './cluster/format.ts';
export { connectInHome, type FleetConnection, findFleet } from './client/connection.ts';
export type { ClusterOptions } from './cluster/options.ts';
export { type SecurityOptions, SECURITY_VARIABLES } from './cluster/security/options.ts';
export { fleet } from './definition.ts';
export { fleetProbes, type Readiness } from './monitoring/health.ts';
export {
  clusterVitals,
  type ConnectorStatus,
  embeddedVitals,
  type FleetVitals,
} from './monitoring/vitals.ts';
export { aFleetName, agentAddress, partitionDirectory } from './names.ts';
export { fleetServices } from './calls/handler-services.ts';
export type { Caller } from './memory/context-methods.ts';
export type { ActionRequest } from './schedules/actions.ts';
export type { readSchedules } from './schedules/read-schedules.ts';
export { actInRunningFleet } from './schedules/running.ts';
export type { SchedulePage, ScheduleQuery, ScheduleStatus } from './schedules/schedule-pages.ts';
export { ClockReport } from './schedules/schedules.ts';
export { actInStoppedCluster, actInStoppedFleet } from './schedules/stopped.ts';
export { consume, unsubscribe, type LoggedOutput } from './subscriptions.ts';
export {
  compareUnderFaults,
  type Comparison,
  generateInputs,
  type SimulatedInput,
} from './testing/compare.ts';
export {
  askPartition,
  readClusterApprovals,
  commandPartition,
} from './cluster/control/approvals.ts';
export { ClusterHaltLog } from './cluster/control/halt-log.ts';
export { migrateControl } from './cluster/control/tables.ts';
export {
  queryHostRecords,
  readPartitions,
  readStoredDecisions,
  storedBlobs,
  unreadRegions,
} from './cluster/control/stored.ts';
export { HaltMirror, localHalts } from './cluster/control/halt-mirror.ts';
export {
  awaitAcknowledgements,
  type NodeAnswer,
  nodesToAsk,
} from './cluster/control/acknowledgements.ts';
export { importFleet, undoImport } from './cluster/import.ts';
export { pullPolicy, pushPolicy, activePolicy } from './cluster/control/policy-mirror.ts';
export { rotateKeys } from './cluster/security/keyring.ts';
export { createToken, listMembers, revokeNode, unlockFleet } from './cluster/security/members.ts';
export { dismissLosses, readLosses } from './cluster/lost-commits.ts';
export {
  askNodes,
  readClusterStatus,
  readOutlines,
  type ClusterStatus,
} from './cluster/control/status.ts';
export {
  decodeError,
  type FleetRequest,
  type FleetRequests,
  type FleetResult,
  type FleetSummary,
} from './client/wire.ts';
export { CONTRACT_ROLES } from './catalog/contract-list.ts';
export { ResultWaiters } from './client/results.ts';
export type { ActOptions, ActResult, FleetMesh, MeshMember, RevokedKey } from './mesh/types.ts';
export type {
  MemberFailure,
  MeshAskOptions,
  MeshBroadcastOptions,
  MeshDelegateOptions,
  MeshTextMethods,
} from './mesh/verb-types.ts';
export { selectorNames } from './mesh/cascade.ts';
export type { parseExclusion } from './mesh/routing/routing-methods.ts';
export type { describeExclusion, describeHours } from './mesh/routing/routing-sentences.ts';
export type { History } from './mesh/history.ts';
export type { dailyChecks, meshKpis } from './mesh/reports.ts';
export { joinMesh } from './mesh/members/join.ts';
export { LINE_BYTES_MAX } from './mesh/members/lines.ts';
export { findMemberSocket, listMemberFleets } from './mesh/members/socket.ts';
export { fleetOfMemberToken, fleetOfUserToken } from './users/tokens.ts';
export { isFunctionId, isTokenId } from './keys/token-ids.ts';
export type { MemberTokenOptions, UserGrant } from './users/token-types.ts';
export {
  checkRegion,
  describeMissingUrl,
  readRegions,
  type Region,
} from './cluster/regions/registry.ts';
export { findStoredFleet, storedFleets } from './cluster/settings.ts';
export {
  addPendingErasures,
  addPendingMemories,
  type FleetErasure,
  listErasures,
  readPendingMemories,
} from './cluster/users/erasure-table.ts';
export {
  collectErased,
  type ErasedMemories,
  erasedInReplicas,
  inspectDatabaseMemory,
  inspectReplicas,
} from './cluster/memory/memory-inspection.ts';
export {
  addPendingChats,
  createErasureLog,
  mergeRevocations,
  readLog,
} from './cluster/users/erasure-log.ts';
export {
  markErasuresApplied,
  refuseUnerasedData,
  showsTimeline,
} from './cluster/users/restore-notice.ts';
export { runJob } from './users/jobs.ts';
export type {
  FleetTask,
  FleetTasks,
  UserRecords,
  ChatNote,
  RevocationNote,
} from './users/types.ts';
export { isLive, readRoster } from './cluster/roster.ts';
export { gatherThrough } from './mesh/gather/gather-client.ts';
export type { PeopleListener } from './mesh/gather/gather-method.ts';
export { isFinal } from './inspect/rows.ts';
export { findMessages, matchLetters } from './search/messages.ts';
export type { MessageFilter } from './search/filter.ts';
export type { FoundMessage, Hits, MessagePosition, SearchOptions } from './search/messages.ts';
export { clusterOverview, embeddedOverview, type FleetOverview } from './inspect/overview.ts';
export { type RetryPlan, planRetry } from './inspect/retry-plan.ts';
export { checkStates, type StatesChecked } from './inspect/state-check.ts';
export { checkFleet, replayAgents } from './replay.ts';
export { clusterSource } from './inspect/cluster-source.ts';
export {
  embeddedSource,
  type FleetSource,
  readOutline,
  type StoredOutline,
} from './inspect/source.ts';
export { type MessageHistory, readHistory } from './inspect/timeline.ts';
export {
  type Conversation,
  type EarlierMessages,
  readConversation,
} from './inspect/conversation.ts';
export type { Cost, TimelineEvent } from './inspect/events.ts';
export { inlineData, type ListedData, readMessageData } from './inspect/payloads.ts';
export type { countableMessages } from './search/counts.ts';
export type { readFleetSpending } from './inspect/spending.ts';
export { type FleetSeries, readSeries, type SeriesRange } from './inspect/series.ts';
export { explainWaits, type Wait } from './inspect/waits.ts';
export { explainBacklogged } from './inspect/backlogged.ts';
export { loadValue, previewValue, withoutEncrypted } from './inspect/values.ts';
export { MessageClient, type MessageState } from './client/message-client.ts';
export type { FlagStatus } from './flags/control.ts';
export { REQUEST_ENDED, unlessAborted, withTimeLimit } from './client/abort.ts';
export { fileBacklog } from './backlog/file.ts';
export { connectQueueing, type QueueingConnection } from './backlog/client.ts';
export { remoteAccess } from './client/remote-access.ts';
export { type MessageProof, proveMessage } from './inspect/proof.ts';
export type { HealthNode } from './shards/health-graph.ts';
export type { ScaleDecision, ScaleOutcome } from './shards/instance-types.ts';
export { matchesAnswer, type SentMessage, withSignaturesOf } from './inspect/proof-senders.ts';
export { proveShard } from './inspect/proof-shard.ts';
export { formatNote, noteId, readDeletedChats, readErasures } from './users/erasure-file.ts';
export { readLocalRevocations } from './users/revocations.ts';
export type { UserReport } from './users/report-types.ts';
export { type ProvedFact, checkMessageProof } from './inspect/proof-check.ts';
export { askRemoteFleet, remoteUsers, type ServedUsers } from './users/methods.ts';
export {
  askEmbeddedFleet,
  connectIfRunning,
  embeddedOutlines,
  repeatRevocations,
  repeatStoppedErasures,
  withStoppedFleet,
} from './users/stopped.ts';
export { type OpenQuestion, readQuestions } from './inspect/questions.ts';
export { readHealthGraph } from './inspect/health.ts';
export { type AgentState, listStates, readInstances } from './inspect/states.ts';
export { answerSentence, type MeshConversation } from './mesh/sentences.ts';
export { countPlainValues } from './cluster/security/encrypt-stored.ts';
export { findUsers, type UserPage } from './search/users.ts';
export type { KeyTable } from './keys/key-table.ts';
export type {
  ARRIVAL_MS_MAX,
  ARRIVAL_STEP_MS,
  formatIncident,
  Incident,
  listArrivals,
  listIncidents,
} from './mesh/incidents.ts';
export type { classSelectors } from './mesh/members/declared-class.ts';
export type { unlinkedCallNotes } from '../../migrations/features/fleet/inspect/unlinked-calls.ts';
export type { ownDatabaseUrls } from './cluster/options.ts';
export type { encryptedFields } from './cluster/security/fields.ts';
export type {
  awaitErasures,
  describeAwaitedList,
  endErasureWait,
  isAwaitingErasures,
  listAwaitingErasures,
} from './users/erasure-wait.ts';
export type { KeyFile } from './keys/key-file.ts';
export type { rowsOf } from './keys/key-rows.ts';
export type { Translation, TranslationRequest } from './mesh/translation-wire.ts';
export type { TextChange } from './mesh/sentences.ts';
export type { parseSentence, Reading } from './mesh/natural-language/grammar.ts';
export type { Call, Scope } from './mesh/natural-language/calls.ts';
export type { MODEL_TOOLS, checkCalls } from './mesh/natural-language/calls.ts';
export type { LENGTH_MAX, nearestCommands } from './mesh/natural-language/grammar.ts';
export type {
  atMost,
  availabilityKpi,
  checklistLine,
  Kpi,
  kpiLines,
  outageKpi,
  percentKpi,
} from './mesh/kpis.ts';
