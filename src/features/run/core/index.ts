/** Exports of the deterministic core of a run, which makes every decision from the baseline checks to the last landed commit. */
export { type WorkQuestion, WorkActor, type WorkView } from './work-room.ts';
export { agentScopes } from './held.ts';
export { hashOfRecords, hashOfRequest } from './record-hash.ts';
export { findRegressions, testCounts } from './landing/landing-rule.ts';
export { screen, type Change, needsContent, type Screening, screenNewCode, type NewCodeFindings } from './screening/screen.ts';
export { commitMessage, templateProblem, verdictText } from './landing/commit-message.ts';
export { isOutage, attemptVerdict } from './attempt-verdict.ts';
export { clip } from './record-size.ts';
export { withStandings } from './standings.ts';
export { flagChange } from './screening/screen.ts';
export { newSuppressions } from './landing/scanner-results.ts';
export {
  type ParsedTasks,
  parseTasks,
  taskFromFields,
  taskFromMessage,
  type TaskProblem,
  tasksFromMessages,
  type CsvReader,
  type FolderFile,
  parseFolder,
} from './task-list/task-file.ts';
export { type ReadOptions, RECORDS_MAX, TASKS_MAX } from './task-list/draft.ts';
export { type Durations, makePlan, type Plan, type PlanInput, type PlanResult, type PlanRow } from './plan.ts';
export { editsText, FAILURE_MAX, type FailureInput, failureText } from './landing/failure-text.ts';
export { findCompiledOutput, isHandWritten, type Linguist, parseLinguistAttributes, type LinguistAttributes } from './screening/hand-written.ts';
export { type CheckCommand, type CheckUse, definesCheck, traceChecks } from './screening/check-scripts.ts';
export { compileClaims } from './screening/claims.ts';
export { baseName, isCode, isDocument, isLockFile, isManifest, isTestData, isTestFile } from './screening/file-roles.ts';
export type { Versions } from './screening/manifest-changes.ts';
export { type Mixer, mixerForPath } from './screening/mixed-files.ts';
export { type CheckHistory, lostTests, missesCoverageOnly, previousFailures, findProof } from './landing/test-review.ts';
export { isReadByTests, mayBeCode, mayAffectChecks, referencesTo } from './screening/doubtful-files.ts';
export { withFailingExits } from './screening/early-exits.ts';
export { onlyAddsTests } from './screening/test-edits.ts';
export { landedTaskResult } from './results.ts';
export { ADDED_PENDING_MAX, addedTaskCapacity, whyNotAdded, whyNotCancelled } from './task-edits.ts';
export { sortByDependencies } from './task-order.ts';
export { eligibleAgents, capabilityProblem } from './routing/eligibility.ts';
export { Estimates } from './routing/estimates.ts';
export { chooseRoutes } from './routing/routes.ts';
export { trimProbeResult } from './found-tasks.ts';
export { hasSecret, newAttempt, newProbe, newRun, newTask, withAttempt } from './records.ts';
export { interruptedSpending, type Spending, agentSpending, describeAgentFailure } from './outcomes.ts';
export { RateLimits } from './rate-limits.ts';
export { boundedReasons } from './landing/review.ts';
export { searchTerms, specialCases, type Branch } from './screening/special-cases.ts';
export { asksOnlyForComments, stillFailing } from './landing/task-wording.ts';
export { readPatch } from './screening/patch.ts';
export { sourceViews, type Syntax } from './screening/source-views.ts';
export { withRustTests, withoutLiterals } from './screening/rust-tests.ts';
export { pairTests, testTitle } from './landing/test-names.ts';
export { ONLY_COMMENTS } from './landing/completion.ts';
export { currentTask, hasReply, replyRejectionReason } from './conversation.ts';
export { hasMerge } from './merges.ts';
export { ConflictedText, type Side } from './screening/resolutions.ts';
export { isBusy, isOver } from './records.ts';
