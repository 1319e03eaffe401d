/**
 * The host: it checks and deduplicates inputs, passes them to actors, commits their effects, and
 * only then releases them.
 */
export { Host } from './host.ts';
export type { Acknowledge, Delivered, HostOptions, RefusedInput } from './options.ts';
export { FLOOD } from './flood.ts';
export { HaltRecords } from './halt-records.ts';
export { stageConcurrency, ResumeStage } from './resume-stages.ts';
export { type GateRule, ruleGate } from './rule-gate.ts';
export { registerDirectory } from './directory.ts';
export { PEER_BYTES_MAX, PEER_PENDING_MAX } from './outbox.ts';
export { aroundDifference, type Replayed, replay } from './replay.ts';
export { Dedupe, KEYS_STATE_TABLE, KEYS_TABLE, parseReply } from './dedupe.ts';
export type { HOST_TABLES } from './tables.ts';
