/** Shared agent memory: learning, recall, sharing and sync. */
export { AUTHOR, memoryIdentity } from './keys.ts';
export { Memory } from './client/client.ts';
export type { KeptMemory } from './core/index.ts';
export type { Consistency } from './client/consistency.ts';
export { CONSENSUS_MS_MAX } from './consensus/agreement.ts';
export type { Agreement, ConsensusGroup, ConsensusOptions } from './consensus/consensus-options.ts';
export { groupProblem, storedGroup } from './consensus/group-file.ts';
export type { Amended, Amendment } from './client/amend.ts';
export type { Erasure } from './client/forget.ts';
export type { ForgetUserOptions, UserMemoryErasure } from './users/user-memories.ts';
export { openMemory } from './open.ts';
export { type Sharing, sharing } from './sync/sharing.ts';
export { dropScope, forgetMemory, rekeyMemory, committedRecords } from './maintenance.ts';
export { isOtherAgentsScope, personAgent, resolvePassphrase } from './names.ts';
export {
  type Embeddings,
  type EmbeddingsOptions,
  aReranker,
  anEmbeddings,
  loadLocalModels,
} from './embedding-options.ts';
export type { EmbeddingModel, EmbeddingStatus } from './io/index.ts';
export { MemoryRefused, refuseUndefinedUser } from './errors.ts';
export type { MemoryOptions } from './options.ts';
export { hasMemory, MEMORY_REALM, proposalsDirectory } from './location.ts';
export { type Card, readCard } from './sync/card.ts';
export { compareWithCheckpoint, memoryCheckpoint } from './sync/checkpoint.ts';
export {
  type StreamSync,
  type SyncHooks,
  syncOverStream,
  type SyncProgress,
} from './sync/stream-sync.ts';
export { findHolder, type MemoryAccess } from './remote.ts';
export { connectMemory, reachMemory } from './connection.ts';
export type { MergeFunction, MergeResult } from './merge-functions.ts';
export type { MemoryEntry } from './transfer/entries.ts';
export {
  type ExportOptions,
  type ExportResult,
  exportedEntries,
  exportMemories,
} from './transfer/export.ts';
export {
  type ImportOptions,
  type ImportResult,
  type ImportSource,
  importMemories,
  MemoryImportError,
} from './transfer/import.ts';
export { hostNames, listMemories, readMemoryVersion, type StoredMemory } from './list-memories.ts';
export {
  type Cipher,
  openValue,
  sealValue,
  passphraseCipher,
  clusterMemoryCipher,
} from './shared/cipher.ts';
export type { SharedRows } from './shared/rows.ts';
export { type PendingLearnRequest, pendingDirectory, pendingFiles } from './pending-learns.ts';
export {
  type MemoryTarget,
  memoryTargets,
  searchedScopes,
  unsearchedScopeGaps,
  withMemory,
} from './targets.ts';
export type {
  AddMemoryOptions,
  ConversationMessage,
  ListMemoryOptions,
  MemoryChange,
  MemoryItem,
  SearchMemoryOptions,
  UserMemory,
} from './users/user-types.ts';
export { byPriority, isCurrent, withHistory } from './users/user-facts.ts';
export { isScopeOfUser, scopeOfUserHash } from './core/sharing/access.ts';
export { addClusterKey, readClusterKey, unlockClusterKey, writeClusterKey } from './cluster-key.ts';
export {
  inspectStoredMemory,
  type MemoryInspection,
  type MemoryVerdict,
  verifyStoredMemory,
} from './storage/verify.ts';
export { inspectSharedRows, type SharedContents } from './shared/verify.ts';
export type { connectedMemory, MemoryConnection } from './connected-memory.ts';
export type { callMemory, METHODS } from './remote.ts';
