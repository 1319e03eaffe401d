/**
 * The entry point of the memory's search adapters: the keyword index, embeddings, ranking and local
 * models.
 */
export { MemoryIndex } from './recall/memory-index.ts';
export type { Rerank } from './recall/rerank.ts';
export { recall } from './recall/search.ts';
export type { Similar } from './recall/similar.ts';
export { Embedder, type EmbedderOptions, type EmbeddingAccount } from './vectors/embedder.ts';
export {
  type EmbeddingModel,
  endpointProvider,
  sdkProvider,
  type Provider,
} from './vectors/providers.ts';
export { type EmbeddingStatus, SemanticIndex } from './vectors/semantic-index.ts';
export { VectorTracker, type VectorTrackerOptions } from './vectors/tracker.ts';
export { purgeVectors, removeVectors, VECTOR_SEGMENT } from './vectors/vector-file.ts';
export { withShortText } from './recall/long-query.ts';
export { checkIndexFormat, deleteIndexFile, scrubIndexFile } from './recall/index-file.ts';
export { findPosition } from './recall/store-position.ts';
export { loadModel, localProvider, localReranker } from './models/local-models.ts';
