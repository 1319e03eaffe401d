/**
 * The contracts in the catalogue that every host announces, and the types that several layers
 * share: pure data and types.
 */
export * as flow from './flow.ts';
export * as memory from './memory.ts';
export * as memoryConsensus from './memory-consensus.ts';
export * as memoryGaps from './memory-gaps.ts';
export * as memoryMetadata from './memory-metadata.ts';
export * as memorySync from './memory-sync.ts';
export * as system from './system.ts';
export * as host from './host.ts';
export { catalogue, type Catalogue, CATALOGUE } from './catalogue.ts';
export {
  Amount,
  closed,
  Count,
  Decimal,
  Key,
  Positive,
  Ratio,
  recordSchema,
  Sha256,
  ShortText,
  Signature,
  Span,
  Text,
  Time,
} from './field-schemas.ts';
export {
  HOST_ACTOR,
  DEAD_TABLE,
  DEAD_MARK_TABLE,
  DEAD_INDEX_STATE,
  DEAD_INDEX_TABLE,
  LETTERS_PAGE,
  type MessageRoute,
  type DeadLetter,
  findFutileRetry,
  letterMessageId,
  resumes,
  DropDead,
} from './host.ts';
export type { RowsPage, RowsWrite, RowWrite, SharedRow, RowsHead } from './memory-rows.ts';
export type { Metadata, MetadataComparison, MetadataFilter } from './memory-metadata.ts';
export { FEATURE_CONTRACT_HASHES } from './feature-hashes.ts';
