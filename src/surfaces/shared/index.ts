/** What the surfaces share: JSON documents, text formatting, flags and calls to the CLI. */
export {
  ProblemDocument,
  RunSummary,
  SCHEMAS,
  PlanDocument,
  RunEvent,
  schemaText,
  DoctorDocument,
  InitDocument,
  Comparison,
  CheckDocument,
  type RehearsalDocument,
} from './schema.ts';
export { evidenceDocument } from './evidence-schema.ts';
export { NextStep } from './next-step-schema.ts';
export {
  type Surface,
  type Terminal,
  type ExitCode,
  emit,
  fail,
  EXIT,
  hideLogins,
  wantsJson,
  wantsPipedText,
  conclude,
  problemDocument,
  type Reply,
  skeinFile,
  streamStyle,
} from './surface.ts';
export { type Call, Calls, cliArguments, encodeTasks, runFlagArguments } from './calls.ts';
export {
  DAILY_BUDGET,
  ACCESS,
  CHECK_SETTINGS,
  HOME,
  KEY,
  READ_AS,
  REMOTE,
  EVIDENCE,
  FAIL_ON,
  type Flag,
  type Flags,
  LIMITS,
  LISTEN,
  type Parsed,
  RUN,
  YES,
  usage,
  parseFlags,
  COMMON,
  NO_SUBCOMMAND,
  forSubcommands,
  checkSubcommandFlags,
  CLUSTER,
  MESSAGE_ONLY_FLAGS,
  ON_CLUSTER,
  ON_CLUSTER_FLEET,
} from './flags.ts';
export {
  type FlagType,
  DECIMAL,
  number,
  integer,
  oneOf,
  custom,
  COUNT,
  POSITIVE_NUMBER,
  PORT,
  type Address,
  LOOPBACK,
  ADDRESS,
  HTTP_URL,
  DELAY,
  timeout,
  DATE,
  type TargetTime,
  TARGET_TIME,
  SHARE,
  type Quorum,
  QUORUM,
  type Pair,
  ATTRIBUTE,
  LABEL,
} from './flag-types.ts';
export {
  bytes,
  clean,
  type Cell,
  type Style,
  symbol,
  table,
  wrap,
  beside,
  pad,
  clock,
  clip,
  styleFor,
  type Tone,
  money,
  costAmount,
} from './terminal.ts';
export { formatAuthority, hasToken } from './token.ts';
export { resolveHome, locationFromFlags, openState, isHomeNamed } from './home.ts';
export { contractShortName, typeNamed } from './contract-names.ts';
export { hint } from './nearest.ts';
export {
  failOnOpenText,
  liftCommand,
  formatHalt,
  verdictDocument,
  planDocument,
  conflictField,
  taskDocument,
  attemptCost,
  summarise,
  maxAttemptCount,
  findingDocument,
  estimateSwarm,
} from './summary.ts';
export { iso } from './iso-time.ts';
export { withIsoRejections } from './rejections.ts';
export { readRun, type RunStatus } from './reading.ts';
export {
  costText,
  continueCommands,
  continueSteps,
  type RunStep,
  readyStatusText,
  tipVerdicts,
  unfinishedText,
  type Task,
  type Verdict,
  outcomeText,
  stopReasonText,
  checkStatusText,
  stateWord,
} from './summary-text.ts';
export { titleBeside } from './titles.ts';
export {
  attemptCountText,
  attemptName,
  attemptRole,
  byNumber,
  isRejected,
  newlySentBack,
} from './attempt-text.ts';
export {
  attemptMarks,
  withoutShifted,
  type DiffMark,
  diffMarks,
  type LineMark,
  markLegend,
  shownCommit,
} from './diff-marks.ts';
export { evidenceStepText, isHeldForReproduction, taskEvidenceLines } from './summary-text.ts';
export {
  attemptEvidence,
  attemptEvidenceLines,
  attemptLabel,
  fleetTaskLabel,
  type Labelled,
  taskLabel,
} from './task-evidence.ts';
export {
  changeNotes,
  combinedNotes,
  conflictNotes,
  conflictText,
  PENDING_TESTS_NOTE,
} from './change-notes.ts';
export { errorLines } from './error-text.ts';
export { type Activity, activityText, ActivityWatch, type AgentStep } from './agent-activity.ts';
export { heldTasks, namedTasks } from './held-tasks.ts';
export {
  awaitsPerson,
  checkResultText,
  concernsUser,
  hasCheckPassed,
  stateText,
} from './summary-text.ts';
export {
  explanationDocument,
  haltDocument,
  learnedDocument,
  membersDocument,
  noMemoriesDocument,
  recalledDocument,
  runsDocument,
  verificationDocument,
} from './documents.ts';
export {
  flowDocument,
  readShownRun,
  runStatusDocument,
  statusDocument,
} from './status-document.ts';
export {
  listMessages,
  readReview,
  type Review,
  reviewDocument,
  waitingMessages,
} from './review.ts';
export { activeUsageLimits, usageLimitDocument, usageLimitText } from './usage-limits.ts';
export { waitingLines } from './waiting-tasks.ts';
export { readDiff } from './diff/diff.ts';
export { diffPage } from './diff/diff-page.ts';
export { FILE_ROLES, fileRole, isFolded } from './folded-files.ts';
export { haltsCoveringRun } from './summary.ts';
export { taskConversation } from './task-conversation.ts';
export { deliveredTasks, wholeTaskDocument, wholeTaskDocuments } from './whole-tasks.ts';
export { collapsedLines, groupTasks, type TaskGroups } from './collapsed-tasks.ts';
export { readText } from './text-file.ts';
