/** `skein/runs`: run coding agents on a repository, and define goals for them. */

// # Runs
export { openRuns } from '../operations/repo/open.ts';
export { hasFullSandbox } from '../features/runs/workspace/required-sandbox.ts';
export type { Runs } from '../operations/repo/types.ts';
export type { NextStep } from '../platform/next-step.ts';
export type { Outcome, Problem } from '../platform/types.ts';
export type { RunRequest, AgentChoice, CheckChoice } from '../features/runs/types.ts';
export type { Allowances } from '../features/runs/plan/default-limits.ts';
export type {
  Prepared,
  LiveRun,
  RunView,
  ReviewDecision,
  LandOptions,
  LandReport,
  LeftOutTask,
  PublishOptions,
} from '../features/runs/types.ts';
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
} from '../features/runs/index.ts';
export type {
  AgentList,
  AgentProfile,
  AgentReputation,
} from '../features/runs/history/reputation/types.ts';
export type { CheckOptions, CheckReport } from '../features/runs/change-check/types.ts';
export type { DraftOptions, PlanDraft } from '../features/runs/tasks/drafting/types.ts';
export type { HaltRequest, HaltReport } from '../platform/halt/types.ts';
export type { LedgerReport } from '../features/runs/types.ts';

// # Goals
export { defineGoal } from '../features/runs/goals/engine/goal-definition.ts';
export type {
  GoalPack,
  Goal,
  GoalDefinition,
  GoalScene,
  GoalPlan,
  GoalPrograms,
} from '../features/runs/goals/engine/goal-types.ts';
export type {
  /**
   * The types of a run's records and specifications, such as `work.TaskSpec` and `work.ProbeSpec`.
   */
  work,
} from '../features/runs/contracts/index.ts';

export * from './contracts-and-errors.ts';
