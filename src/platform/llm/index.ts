/**
 * Loads the model SDKs that the application has installed, prices model calls, and asks a model for
 * the facts in a conversation. Functions are listed as types, so that this index loads no code:
 * import each from its own file.
 */
export type { sdk } from './ai-sdk.ts';
export type {
  ExtractFactsOptions,
  ExtractedFacts,
  KnownFact,
  extractFacts,
  toTranscript,
} from './extract-facts.ts';
export type { findSdk, installedSdk } from './installed-sdk.ts';
export type {
  CACHE_WRITE_FACTOR,
  Cost,
  ModelSource,
  TokenCounts,
  TokenRates,
  hasListPrice,
  isUnlisted,
  priceCall,
} from './model-prices.ts';
export type { modelSource } from './model-source.ts';
export type { commonFacts, probeServer, ServerFacts } from './server-probe.ts';
