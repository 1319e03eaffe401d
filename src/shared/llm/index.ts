/** Loads the application's model SDKs, and has a model extract facts. Import each name from its file. */
export type { sdk } from './ai-sdk.ts';
export type { ExtractFactsOptions, ExtractedFacts, KnownFact, extractFacts, toTranscript } from './extract-facts.ts';
export type { findSdk, installedSdk } from './installed-sdk.ts';
