/**
 * Exports of the deterministic core of a run, which makes every decision from the baseline checks
 * to the last ready commit.
 */
export { WorkActor, type WorkView } from './work-actor.ts';
export { agentScopes } from '../agents/core/halted-agents.ts';
export { hashOfRecords, hashOfRequest } from '../history/core/record-hash.ts';
export { findRegressions, testCounts, isUnstable } from '../verdict/core/landing-rule.ts';
export {
  screen,
  type Change,
  needsContent,
  type Screening,
  screenNewCode,
  type NewCodeFindings,
} from '../verdict/core/screening/screen.ts';
export { unfinishedSince } from './resume-stages.ts';
export {
  commitBody,
  reworded,
  wrapBody,
  commitMessage,
  defuseTrailers,
  IDENTITY_TRAILER,
  templateProblem,
  verdictTrailer,
  verdictText,
  completionTrailer,
} from '../delivery/core/commit-message.ts';
export { EARLIER_FAILURE } from '../tasks/core/earlier-failure.ts';
export { isOutage, attemptVerdict } from '../history/core/attempt-verdict.ts';
export { ATTEMPTS_MAX } from './record-size.ts';
export { withStandings } from '../history/core/standings.ts';
export { flagChange } from '../verdict/core/screening/screen.ts';
export { droppedObjects, schemaDifferences } from '../verdict/core/schema-differences.ts';
export { newSuppressions } from '../verdict/core/scanner-results.ts';
export {
  type ParsedTasks,
  parseTasks,
  taskFromFields,
  type TaskProblem,
  tasksFromMessages,
  type CsvReader,
  parseFolder,
} from '../tasks/core/task-file.ts';
export {
  type ReadOptions,
  RECORDS_MAX,
  type State,
  type TaskOrigin,
  TASKS_MAX,
  TEXT_MAX,
} from '../tasks/core/draft.ts';
export {
  collapse,
  identityName,
  NO_NAME,
  parseIdentity,
  type TaskIdentity,
  withIdentities,
  withoutPosition,
} from '../tasks/core/identity.ts';
export type { Folder, FolderFile } from '../tasks/core/folder.ts';
export type { ListedTask, TaskListing } from '../tasks/core/listing.ts';
export { type Durations, makePlan, type Plan } from '../plan/core/plan.ts';
export { failureText } from '../verdict/core/failure-text.ts';
export {
  findCompiledOutput,
  isHandWritten,
  parseLinguistAttributes,
} from '../verdict/core/screening/hand-written.ts';
export {
  type CheckCommand,
  type CheckUse,
  definesCheck,
  traceChecks,
} from '../verdict/core/screening/check-scripts.ts';
export { isPerson } from '../agents/core/revisions.ts';
export {
  holdsTestCases,
  renameTestFile,
  replaceIdentifiers,
} from '../verdict/core/rename-test-file.ts';
export { compileClaims } from '../verdict/core/screening/claims.ts';
export {
  baseName,
  isCode,
  isDocument,
  isLockFile,
  isMigration,
  isMigrationSnapshot,
  isManifest,
  isTestData,
  isTestFile,
  parentDirectory,
  isCiFile,
  isMedia,
  isRepositoryConfig,
} from '../verdict/core/screening/file-roles.ts';
export type { Versions } from '../verdict/core/screening/manifest-changes.ts';
export { type Mixer, mixerForPath } from '../verdict/core/screening/mixed-files.ts';
export {
  type CheckHistory,
  lostTests,
  missesCoverageOnly,
  previousFailures,
  findProof,
} from '../verdict/core/test-review.ts';
export {
  containsTestCases,
  isReadByTests,
  mayBeCode,
  mayAffectChecks,
  referencesTo,
} from '../verdict/core/screening/ambiguous-files.ts';
export { withFailingExits } from '../verdict/core/screening/early-exits.ts';
export { onlyAddsTests } from '../verdict/core/screening/test-edits.ts';
export { isToolConfig } from '../verdict/core/screening/tool-config.ts';
export { earlierField, readyTaskResult, withoutDecisions, withoutFiles } from './results.ts';
export {
  ADDED_PENDING_MAX,
  addedTaskCapacity,
  whyNotAdded,
  whyNotCancelled,
} from '../tasks/core/task-edits.ts';
export { sortByDependencies } from '../tasks/core/task-order.ts';
export { eligibleAgents, capabilityProblem } from '../plan/core/routing/eligibility.ts';
export { Estimates } from '../plan/core/routing/estimates.ts';
export { chooseRoutes } from '../plan/core/routing/routes.ts';
export { trimProbeResult } from '../tasks/core/found-tasks.ts';
export { hasSecret, newAttempt, newProbe, newRun, newTask, withAttempt } from './records.ts';
export {
  interruptedSpending,
  type Spending,
  agentSpending,
  describeAgentFailure,
  flatEstimate,
} from './outcomes.ts';
export { usageLimitWait } from './usage-limit-wait.ts';
export { describeRefusal, RateLimits } from '../agents/core/rate-limits.ts';
export {
  allReviewReasons,
  boundedReasons,
  mayInstallOnline,
  pendingReasons,
  isAllowed,
} from '../verdict/core/review.ts';
export { heldFlags } from '../verdict/core/holds.ts';
export { shortfallReasons } from '../verdict/core/shortfalls.ts';
export { toTipBaseline, unusableOutputLines } from '../verdict/core/tip-baseline.ts';
export { escapeMarkdown, fenced, oneLine } from '../verdict/core/markdown-text.ts';
export { searchTerms, specialCases, type Branch } from '../verdict/core/screening/special-cases.ts';
export { asksOnlyForComments, stillFailing } from '../verdict/core/task-wording.ts';
export { readPatch } from '../verdict/core/screening/patch.ts';
export {
  blank,
  sourceViews,
  type Syntax,
  syntaxForPath,
} from '../verdict/core/screening/source-views.ts';
export { withRustTests, withoutLiterals } from '../verdict/core/screening/rust-tests.ts';
export { pairTests, pairVerdicts, testTitle } from '../verdict/core/test-names.ts';
export { withGainedItems } from '../verdict/core/gained-items.ts';
export { findMoves, type Moves } from '../verdict/core/moved-tests.ts';
export { namesItem } from '../verdict/core/task-wording.ts';
export {
  assessedEvidence,
  completionEvidence,
  missingReproduction,
  missingResult,
} from '../verdict/core/completion.ts';
export {
  differenceLines,
  type EvidenceDetail,
  evidenceLines,
  evidenceMarkdown,
  evidenceWarnings,
  NEEDS_FULL,
  NO_TESTS,
  NOT_MEASURED,
  SWITCHED_OFF,
  uncheckedLines,
  reviewerLines,
  describeObjections,
  objectionSections,
} from '../verdict/core/evidence-text.ts';
export { currentTask, hasReply, replyRejectionReason } from '../agents/core/conversation.ts';
export { imageNames, textWithImages } from '../verdict/core/task-content.ts';
export { hasMerge, isPick, literalClaim, amendingPicks } from '../delivery/core/merges.ts';
export { isBusy, isContender, isOver } from './records.ts';
export { evidenceLabel, formatLineRange, missingEvidence } from '../verdict/core/evidence-label.ts';
export {
  type Failure,
  asCommitted,
  failuresWithoutChange,
  remainingFailures,
  type ReproductionRun,
  findInconclusive,
} from '../verdict/core/reproduction-rules.ts';
export { attemptCounts } from '../plan/core/attempt-counts.ts';
export { findShortfall, type Shortfall } from '../plan/core/next-attempt.ts';
export { pendingRejection } from '../agents/core/revisions.ts';
export {
  type ChangedSource,
  type Edit,
  type FileTexts,
  findHunks,
  splitLines,
  hunkRange,
  revertCode,
  revertEdits,
  changedImportNames,
  type Hunk,
} from '../verdict/core/strength/hunks.ts';
export {
  type FaultOutcome,
  summarizeTrials,
  notMeasured,
  summarizeLines,
  type FileCoverage,
  neverRan,
} from '../verdict/core/strength/strength-summary.ts';
export {
  type TrialResult,
  trialResult,
  canNotice,
} from '../verdict/core/strength/trial-outcome.ts';
export {
  applyMutant,
  chooseMutants,
  MUTANTS_MAX,
  hasMutationOperators,
  type Mutant,
} from '../verdict/core/strength/mutants.ts';
export { attemptsInOrder, progressOf, withRunningLanes } from './lanes.ts';
export { usableReproduction } from '../agents/core/turns.ts';
export { RECHECKED_TRAILER } from '../delivery/core/commit-message.ts';
export { correctionConcerns, type TestFile } from '../verdict/core/corrections.ts';
export {
  namesOfTest,
  requirementResults,
  type TestOutcomes,
} from '../verdict/core/requirements.ts';
export { allowedKinds } from '../verdict/core/review.ts';
export { FILES_IN_RECORD, VIOLATIONS_MAX } from './actor/bounds.ts';
export {
  reproductionPaths,
  fileListText,
  pendingReproduction,
  taskContent,
  taskLeftOut,
  taskLabel,
  type Labelled,
  type TaskContent,
} from '../verdict/core/task-content.ts';
export { listedRequirements } from '../verdict/core/evidence-text.ts';
export { isPlainMerge, withoutTests, workSoFar } from '../verdict/core/earlier-work.ts';
export { defuseClosing, inlineProse, proseMarkdown } from '../verdict/core/markdown-prose.ts';
export {
  isJudgedByTests,
  isProse,
  findLostTests,
  type LostTests,
} from '../delivery/core/combinations.ts';
export { type LineMerge, mergeLines, type LineEdit } from '../delivery/core/line-merge.ts';
export {
  combinedField,
  FAILS_ON_TIP,
  REJECTED_COMBINATION,
  UNVERIFIED_COMBINATION,
} from '../delivery/core/conflicts.ts';
export { hasLabelledMarkers, leavesMarkers } from '../delivery/core/markers.ts';
export type { checksForAgent } from './payloads.ts';
export type {
  objectionReasons,
  readReview,
  requirementsLeft,
  reviewerEvidence,
} from '../verdict/core/objections.ts';
export type { quoteFailingLines } from '../verdict/core/failing-lines.ts';
export { checkSlots } from '../delivery/core/batches.ts';
