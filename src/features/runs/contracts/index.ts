/**
 * The contracts and records of runs, and the terms that all their stages and surfaces share.
 * Deterministic.
 */
export * as work from './work.ts';
export { RUN_CATALOGUE } from './catalogue.ts';
export {
  completionLabel,
  completionText,
  labelText,
  requirementsLeftText,
  requirementsTestedText,
  comparisonNotes,
  NO_TEST_RAN,
  skipNotes,
} from './completion.ts';
export {
  type AccountedHunk,
  accountedHunks,
  describeAccounted,
  type HunkAnswer,
} from './accounted-hunks.ts';
export { describeLeftOut, type LeftOut, mergeLeftOut } from './left-out.ts';
export { CANDIDATES_MAX, EVIDENCE_DEPTHS, REQUIRED_LABELS } from './evidence-options.ts';
export {
  FLAG_KINDS,
  type FlagKind,
  REVIEW_KINDS,
  type ReviewKind,
  AGENT_FORMATS,
  type AgentFormat,
  PRESET_FORMATS,
  PRESET_NAMES,
  type PresetName,
  ROUTING_STRATEGIES,
  type RoutingStrategy,
} from './run-options.ts';
export { type TaskReading, READINGS } from './task-readings.ts';
export { isQuestion, messageTail } from './questions.ts';
export { errorOutsideTests, isErrorOutsideTests } from './completion.ts';
export { READY, RUNNABLE } from './stored-names.ts';
