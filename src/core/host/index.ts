/** The host: it checks and deduplicates inputs, passes them to actors, commits their effects, and only then releases them. */
export { Host } from './host.ts';
export type { Acknowledge, Delivered, HostOptions, RefusedInput } from './options.ts';
export type { Submission } from './message.ts';
export { FLOOD, type FloodRules } from './flood.ts';
export { HaltRecords } from './halt-records.ts';
export { stageConcurrency, ResumeStage, type StageAnswer, type StageOptions } from './resume-stages.ts';
export { type GateRule, ruleGate } from './rule-gate.ts';
export { RECORD_BYTES_MAX } from './batch.ts';
export { registerDirectory } from './directory.ts';
export { HeldLease, type HeldLeaseOptions } from './held-lease.ts';
export { PEER_BYTES_MAX, PEER_PENDING_MAX, REDELIVERIES_MAX } from './outbox.ts';
export { aroundDifference, type Divergence, type Replayed, replay, type ReplayOptions } from './replay.ts';
export { KEYS_TABLE } from './dedupe.ts';
