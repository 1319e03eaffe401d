/** Runs: coding agents work on tasks in parallel, and only changes that pass the checks land. */
export type {
  RunView,
  Prepared,
  RunRow,
  LandOptions,
  LandReport,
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
export { noteCall, readCaller, type RunCaller, updateCaller, writeCaller } from './caller.ts';
export { RunWatch } from './watch.ts';
export { viewFromRecords } from './projection.ts';
export {
  parseEntryBody,
  changedOutcomes,
  journalGaps,
  readRunLogs,
  outcomeId,
  refuseIncompleteJournal,
  refuseLedgerMismatch,
  isOfEarlierVersion,
  hashOfOutcome,
} from './evidence/records.ts';
export { asUser } from './delivery/as-user.ts';
export { hasRecordsHash, summarizeForFork, ledgerDiscrepancies, verifyRun } from './evidence/receipts.ts';
export { rebuildRunRecords } from './evidence/rebuilt-run.ts';
export { replayRunSession } from './evidence/replay.ts';
export { type Credit, runCredit } from './reputation/credit.ts';
export { keepHistory, listAgents, resetAgent, loadStandings, withReputations } from './reputation/reputation.ts';
export { HALF_LIFE_DAYS, WEIGHTS } from './reputation/score.ts';
export type { AgentList, AgentProfile } from './reputation/types.ts';
export { keepLessons } from './skills/lessons.ts';
export { acceptSkill, listSkills, readSkill, rejectSkill, type Skill, SKILLS_DIRECTORY, skillSite } from './skills/proposals.ts';
export { runHostIdentity } from './work-host.ts';
export { unavailableNote, prepare } from './prepare.ts';
export { freeBytesAt, diskSpaceProblem, directorySize } from './disk-space.ts';
export { readEvidence } from './evidence/evidence.ts';
export { type LiveOptions, openLiveRun, RunIsLive } from './live.ts';
export { Machines } from './remote/remote-workers.ts';
export { isFree, type DailyBudgetStore, rememberSpent, reserveDailyBudget, spentBy } from './daily-budget.ts';
export { type ReviewSite, reviewRun } from './delivery/review-run.ts';
export { runGauges } from './gauges.ts';
export { workFor } from './remote/worker.ts';
export { estimateParallelism } from './swarm.ts';
export { rehearse, type Rehearsal, type RehearsalResult, type AtLeast, type Spread } from './rehearse.ts';
export { REHEARSAL_MODEL, type RehearsalModel } from './rehearsal-model.ts';
export { attemptSocket, callMemoryTool, serveMemoryTools } from './context/attempt-memory.ts';
export { learnLeftovers, learnPending } from './context/learn-pending.ts';
export { runsThatUsed } from './context/pending-memories.ts';
export { forgetRuns, rememberRuns } from './run-memory.ts';
export { storedOutput } from './stored-output.ts';
export { lastEvents, RunTranscripts, type Transcript, type TranscriptEvent } from './transcripts.ts';
export type { Goal, GoalPack, GoalPlan, GoalScene } from './goal-types.ts';
export { NO_CHECKS } from './io/checks/detect.ts';
export { landRun } from './delivery/land-run.ts';
export { allPatches, type ChangedFile, changedFiles, type FilePatch, filePatch } from './evidence/changed-files.ts';
export { Deliveries, type Delivered } from './delivery/deliveries.ts';
export { addTask, addTasks, cancelTask } from './delivery/edit-tasks.ts';
export { sendSigned, resolvePersonName } from './delivery/signed-commands.ts';
export { mergeIntoRun } from './delivery/merge-into-run.ts';
export { openTask, type ReplySite, replyToTask } from './delivery/reply-to-task.ts';
export { editedCheckouts, removeCheckouts } from './delivery/task-checkout.ts';
export { Notifier } from './delivery/notifications.ts';
export { publishRun } from './delivery/publish-run.ts';
export { publishTasks, tasksToPublish } from './delivery/publish-tasks.ts';
export { type Resolver, createConflictResolver } from './delivery/resolve-conflicts.ts';
export { pullRequestText } from './delivery/pull-request-text.ts';
export { haltScopes } from './halt-scopes.ts';
export { withGoalModules } from './goal-modules.ts';
export { sharedPromptPrefixes, resultLines, landedResults } from './context/run-context.ts';
export type { DraftOptions, PlanDraft } from './drafting/types.ts';
export { DRAFT_PREFIX, draftWithAgent } from './drafting/draft-with-agent.ts';
export { checkOutput, readSpec } from './drafting/files.ts';
export { agentSandboxProblem } from './workspace/agent-sandbox.ts';
export { readTasks } from './read-tasks.ts';
export { tokenFiles } from './adapters/environment/credentials.ts';
export { storeVersion } from './reputation/archive.ts';
