/** `skein/runs`: run coding agents on a repository, and define goals for them. */

// # Runs
export { openRuns } from '../operations/repo/open.ts';
export { hasFullSandbox } from '../platform/required-sandbox.ts';
export type { Runs } from '../operations/repo/types.ts';
export type { NextStep } from '../platform/next-step.ts';
export type { Outcome, Problem } from '../platform/types.ts';
export type { RunRequest, AgentChoice, CheckChoice } from '../features/run/types.ts';
export type { Allowances } from '../platform/default-limits.ts';
export type {
  Prepared,
  LiveRun,
  RunView,
  ReviewDecision,
  LandOptions,
  LandReport,
  LeftOutTask,
  PublishOptions,
} from '../features/run/types.ts';
export type {
  AddedTasks,
  AddTaskOptions,
  Merged,
  MergeOptions,
  NewTask,
  Replied,
  ReplyOptions,
  ResolveOptions,
  TaskPullRequest,
  TaskAttributes,
  TaskCheckout,
  TaskEditOptions,
} from '../features/run/index.ts';
export type { AgentList, AgentProfile, AgentReputation } from '../features/run/history/reputation/types.ts';
export type { CheckOptions, CheckReport } from '../features/run/change-check/types.ts';
export type { DraftOptions, PlanDraft } from '../features/run/tasks/drafting/types.ts';
export type { HaltRequest, HaltReport } from '../platform/halt/types.ts';
export type { LedgerReport } from '../features/run/types.ts';

// # Goals
export { defineGoal } from '../features/run/goals/engine/goal-definition.ts';
export type {
  GoalPack,
  Goal,
  GoalDefinition,
  GoalScene,
  GoalPlan,
  GoalPrograms,
} from '../features/run/goals/engine/goal-types.ts';
export type {
  /** The types of a run's records and specifications, such as `work.TaskSpec` and `work.ProbeSpec`. */
  work,
} from '../core/contracts/index.ts';

export * from './contracts-and-errors.ts';
