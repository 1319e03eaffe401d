/**
 * The contracts of the `work` actor, which drives a run of coding agents: its messages, activities
 * and stored records. Costs are in millionths of the currency unit, and times in integer
 * milliseconds.
 */
export * from './work/specs.ts';
export * from './work/reputation.ts';
export * from './work/routing.ts';
export * from './work/intents.ts';
export type * from './work/merges.ts';
export type * from './work/verdicts.ts';
export type * from './work/evidence.ts';
export { type AttachedImage, IMAGES_MAX } from './work/fields.ts';
export type * from './work/goal-protocol.ts';
export type * from './work/attempt-activities.ts';
export type * from './work/landing-activities.ts';
export type * from './work/activities.ts';
export type { CheckJob, CheckStep, Job, JobStep, PrivateService } from './work/jobs.ts';
export type * from './work/records.ts';
export type * from './work/results.ts';
export type { LeftOut } from './left-out.ts';
export type { ReviewKind } from './run-options.ts';

/**
 * The actor's name. Its table `run` has one row under the run's number, `task` one per task id, and
 * `probe` one per probe.
 */
export const RUN_ACTOR = 'work';
/**
 * The version of the run's decision logic, written to the ledger when a session starts. A ledger
 * without it used version 1. Raise it, once per release, when the same inputs lead to different
 * records, activities, messages or ledger entries.
 */
export const RULES_VERSION = 9;
