/** Runs: coding agents work on tasks in parallel, and only changes that pass the checks land. */
export type {
  DailyBudgetOptions,
  RunView,
  Prepared,
  RunCost,
  RunRow,
  LandOptions,
  LandReport,
  LeftOutTask,
  LedgerReport,
  LiveProcess,
  LiveRun,
  Merged,
  MergeOptions,
  NewTask,
  AddedTasks,
  AddTaskOptions,
  TaskAttributes,
  TaskEditOptions,
  Replied,
  ReplyOptions,
  TaskCheckout,
  PublishOptions,
  PullRequest,
  ResolveOptions,
  TaskPullRequest,
  ResumeLimits,
  ResumeOptions,
  ReviewDecision,
  RunEvidence,
  RunReading,
  RunRequest,
  StartOptions,
  ReplayReport,
  AgentChoice,
  AgentMemory,
  CheckChoice,
  Origin,
  RunNews,
  SwarmView,
} from './types.ts';
export { ATTACHMENT_LIMITS, ATTACHMENT_NOTES } from './agents/io/attachments.ts';
export { noteCall, readCaller, type RunCaller, updateCaller, writeCaller } from './caller.ts';
export { ATTEMPTS_MAX, usageLimitWait } from './core/index.ts';
export { costNotes } from './plan/cost-notes.ts';
export { findShortfall, shortfallProblem, shortfallText } from './plan/cost-shortfall.ts';
export { runHaltScopes } from './delivery/recheck.ts';
export { countUnfinished, rejectionNote } from './task-rounds.ts';
export { reviewerVariableProblem } from './plan/removed-settings.ts';
export { notionalPriceNotes } from './plan/notional-prices.ts';
export { RunWatch } from './monitoring.ts';
export { viewFromRecords } from './projection.ts';
export {
  parseEntryBody,
  journalGaps,
  readRunLogs,
  outcomeId,
  refuseIncompleteJournal,
  refuseLedgerMismatch,
  isOfEarlierVersion,
  hashOfOutcome,
} from './history/run-logs.ts';
export { asUser } from './delivery/as-user.ts';
export {
  hasRecordsHash,
  summarizeForFork,
  ledgerDiscrepancies,
  verifyRun,
} from './history/verify-records.ts';
export { rebuildFromLedger } from '../../migrations/features/runs/history/rebuilt-run.ts';
export { replayRunSession } from './history/replay.ts';
export { type Credit, runCredit } from './history/reputation/credit.ts';
export {
  keepHistory,
  listAgents,
  resetAgent,
  loadStandings,
  withReputations,
} from './history/reputation/reputation.ts';
export { HALF_LIFE_DAYS, WEIGHTS } from './history/reputation/score.ts';
export type { AgentList, AgentProfile } from './history/reputation/types.ts';
export { keepLessons } from './history/skills/lessons.ts';
export {
  acceptSkill,
  listSkills,
  readSkill,
  rejectSkill,
  type Skill,
  SKILLS_DIRECTORY,
  skillSite,
} from './history/skills/proposals.ts';
export { runHostIdentity } from './work-host.ts';
export { unavailableNote, prepare } from './plan/prepare.ts';
export {
  freeBytesAt,
  diskSpaceProblem,
  directorySize,
  unwritableCacheProblem,
} from './plan/disk-space.ts';
export { readEvidence } from './history/evidence.ts';
export { type LiveOptions, openLiveRun, RunIsLive } from './live-run.ts';
export { Machines } from './agents/remote/remote-workers.ts';
export type { keepSpending, noteFork, readRunSpending } from './history/spending.ts';
export {
  attemptsInOrder,
  agentModels,
  progressOf,
  runCost,
  runGauges,
  runningUsage,
  withRunningLanes,
} from './projection.ts';
export {
  recordRunSpending,
  isFree,
  type DailyBudgetStore,
  rememberSpent,
  reserveDailyBudget,
  spentBy,
} from './plan/daily-budget.ts';
export { type ReviewSite, reviewRun } from './delivery/review-run.ts';
export { requestLiveDiff } from './workspace/live-diff.ts';
export { planId } from './plan/plan-id.ts';
export { listTaskFiles } from './tasks/task-file-candidates.ts';
export { workFor } from './agents/remote/worker.ts';
export { estimateParallelism } from './plan/swarm.ts';
export { rehearse, type Rehearsal } from './plan/rehearse.ts';
export { REHEARSAL_MODEL } from './plan/rehearsal-model.ts';
export {
  attemptSocket,
  callMemoryTool,
  serveMemoryTools,
} from './agents/context/attempt-memory.ts';
export { learnLeftovers, learnPending } from './agents/context/learn-pending.ts';
export { runsThatUsed } from './agents/context/pending-memories.ts';
export { forgetRuns, rememberRuns } from './history/run-memory.ts';
export { reproductionPatch } from './history/reproduction-patch.ts';
export { storedOutput } from '../../migrations/features/runs/history/stored-output.ts';
export { RunTranscripts, type Transcript, type TranscriptEvent } from './history/transcripts.ts';
export type { Goal, GoalPack, GoalPlan, GoalScene } from './goals/engine/goal-types.ts';
export { checkChange } from './change-check/check-change.ts';
export { resolveChange } from './change-check/resolve-change.ts';
export type { CheckJob, CheckOptions, CheckReport } from './change-check/types.ts';
export { readUserReproduction } from './change-check/user-reproduction.ts';
export type { PlannedJob } from './checks/io/index.ts';
export { NO_CHECKS } from './checks/io/detection/detect.ts';
export { landRun } from './delivery/land-run.ts';
export {
  allPatches,
  type ChangedFile,
  changedFiles,
  type FilePatch,
  filePatch,
} from './history/changed-files.ts';
export { Deliveries, type Delivered, readRunLedger } from './delivery/deliveries.ts';
export { addTask, addTasks, cancelTask } from './delivery/edit-tasks.ts';
export { sendSigned, resolvePersonName } from './delivery/signed-commands.ts';
export { mergeIntoRun } from './delivery/merge-into-run.ts';
export type {
  isImageFile,
  readImageFile,
  readPicture,
  readPictureList,
  readStoredImage,
} from './history/stored-pictures.ts';
export type { storeImages, withImageFiles } from './tasks/attached-images.ts';
export { catchProblem, openTask, type ReplySite, replyToTask } from './delivery/reply-to-task.ts';
export { editedCheckouts, removeCheckouts } from './delivery/task-checkout.ts';
export type { Preview, PreviewEnding, PreviewLog, startPreview } from './preview/preview.ts';
export type { previewedChange } from './preview/previewed-change.ts';
export { Notifier } from './delivery/notifications.ts';
export { publishRun } from './delivery/publish-run.ts';
export { publishTasks, tasksToPublish } from './delivery/publish-tasks.ts';
export {
  type Resolver,
  createConflictResolver,
  resolveApproved,
} from './delivery/conflicts/request-resolution.ts';
export {
  differenceLines,
  escapeMarkdown,
  type EvidenceDetail,
  assessedEvidence,
  evidenceLines,
  evidenceMarkdown,
  evidenceWarnings,
  fenced,
  NOT_MEASURED,
  oneLine,
  shortfallReasons,
  uncheckedLines,
  unusableOutputLines,
  fileListText,
  listedRequirements,
  isLockFile,
  isMigration,
  isMigrationSnapshot,
  textWithImages,
  taskContent,
  taskLeftOut,
  taskLabel,
  type Labelled,
  describeObjections,
  objectionSections,
} from './verdict/evidence-display.ts';
export { readPullRequestTemplate } from './delivery/pull-request-template.ts';
export { withoutTests, workSoFar } from './verdict/core/earlier-work.ts';
export { readyRounds, type Round } from './delivery/pull-request-rounds.ts';
export { pullRequestText } from './delivery/pull-request-text.ts';
export { haltScopes } from './halt-scopes.ts';
export { withGoalModules } from './goals/engine/goal-modules.ts';
export {
  decisionLines,
  sharedPromptPrefixes,
  resultLines,
  readyResults,
} from './agents/context/run-context.ts';
export type { DraftOptions, PlanDraft } from './tasks/drafting/types.ts';
export {
  type Assignment,
  type Drafted,
  draftWithAgent,
} from './tasks/drafting/draft-with-agent.ts';
export { draftTaskFile } from './tasks/drafting/draft-task-file.ts';
export { type JobTrial, type TrialOptions, tryJobs } from './plan/job-trial.ts';
export { checkOutput, readSpec } from './tasks/drafting/files.ts';
export { agentSandboxProblem } from './workspace/agent-sandbox.ts';
export { type ListedTasks, listTasks, type ReadingOptions } from './tasks/list-tasks.ts';
export { withoutPosition } from './tasks/core/identity.ts';
export { tokenFiles } from './workspace/io/environment/credentials.ts';
export { earlierField } from './core/results.ts';
export {
  findInBase,
  inheritedResults,
  keepDecisions,
  type ReadyDecisions,
  readyDecisions,
  readReadyDecisions,
} from './history/earlier-work/decisions.ts';
export { storeVersion } from './history/reputation/archive.ts';
export {
  dismissedField,
  dismissedTasks,
  newestTasks,
  originalId,
  progressMark,
  readDismissed,
  runProgress,
  type RunProgress,
} from './delivery/dismissals.ts';
export { ReadyTasks, type FinishedWork, type TaskProgress } from './delivery/ready-tasks.ts';
export { runCache } from './history/run-cache.ts';
export { selectTasks } from './delivery/task-selection.ts';
export { agentsOnPath } from './agents/io/index.ts';
export { isPerson } from './agents/core/revisions.ts';
export {
  countTasks,
  currentRound,
  groupRounds,
  lastCommittedRound,
  roundsOf,
  wholeTask,
  wholeTasks,
} from './task-rounds.ts';
export {
  changeParts,
  type ChangeSize,
  changeSize,
  isComposite,
  readChangeSizes,
  readTaskChange,
  type TaskChange,
} from './history/task-change.ts';
export { costLimit, reachedCostLimits, runCostLimit, shownCostLimit } from './plan/cost-limits.ts';
export type { LandSite } from './delivery/land-site.ts';
export type { withAcceptedMessages } from './plan/commit-style.ts';
export type { findScript, SessionTerminal } from './session/terminal-bridge.ts';
export type { resolveAgents } from './plan/prepare.ts';
export type { runSession, SessionEnding, SessionOptions, SessionSite } from './session/session.ts';
export type { sessionAgent, standInAgent } from './session/session-agent.ts';
export type {
  Allowances,
  NO_ALLOWANCES,
  RaisedLimit,
  UNATTENDED_DAILY_USD,
  defaultAllowances,
  defaultConcurrency,
  mergeAllowances,
  raisedLimits,
} from './plan/default-limits.ts';
export type {
  SANDBOX_WAIVER,
  hasFullSandbox,
  sandboxProblem,
} from './workspace/required-sandbox.ts';
