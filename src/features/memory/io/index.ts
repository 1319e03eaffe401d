/** Recall: searching the index and ranking the results. */
export { MemoryIndex } from './recall/memory-index.ts';
export { recall } from './recall/search.ts';
export type { Similar, SimilarResult } from './recall/similar.ts';
