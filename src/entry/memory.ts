/** `skein/memory`: shared memory, with or without a fleet. */

// # Memory
export {
  /** The contracts, requests and results of shared memory. */
  memory,
} from '../core/contracts/index.ts';
export {
  openMemory,
  MemoryRefused,
  type Memory,
  type MemoryStats,
  type Placing,
} from '../features/memory/open.ts';
export {
  syncOverStream,
  /**
   * The result of `syncOverStream`: the peer, the outcome for each scope and the bytes transferred.
   */
  type StreamSync,
} from '../features/memory/sync/stream-sync.ts';
export { sharing, type Sharing } from '../features/memory/open.ts';
export type { MemoryOptions } from '../features/memory/options.ts';
export {
  /** The public identity of a memory, which another memory needs in order to admit it. */
  type Card,
  readCard,
} from '../features/memory/sync/card.ts';
export { forgetMemory } from '../features/memory/open.ts';
export type {
  Consistency,
  Erasure,
  ForgetUserOptions,
  KeptMemory,
  MergeFunction,
  MergeResult,
  UserMemoryErasure,
} from '../features/memory/index.ts';
export type { Agreement, ConsensusGroup, ConsensusOptions } from '../features/memory/index.ts';
export type { MemoryConnection } from '../features/memory/connected-memory.ts';
export { connectMemory, type MemoryConnectionOptions } from '../features/memory/connection.ts';
export type {
  AddMemoryOptions,
  ConversationMessage,
  ListMemoryOptions,
  MemoryChange,
  MemoryItem,
  SearchMemoryOptions,
  UserMemory,
} from '../features/memory/index.ts';
export type { Metadata, MetadataComparison, MetadataFilter } from '../core/contracts/index.ts';
export { MemoryImportError } from '../features/memory/transfer/import.ts';
export type {
  ExportOptions,
  ExportResult,
  ImportOptions,
  ImportResult,
  ImportSource,
  MemoryEntry,
} from '../features/memory/index.ts';
export type {
  Embeddings,
  EmbeddingsOptions,
  EmbeddingModel,
  EmbeddingStatus,
} from '../features/memory/index.ts';
export type { LocalEmbeddings, Reranker } from '../features/memory/embedding-options.ts';
export type { SyncHooks, SyncProgress } from '../features/memory/sync/stream-sync.ts';
export type { SyncHealth, SyncMetrics } from '../features/memory/core/index.ts';
export type { TransferFormat } from '../features/memory/transfer/formats.ts';

export * from './contracts-and-errors.ts';
