/** Work: a run of tasks from its baseline to its last landed commit. */
export { type WorkQuestion, WorkRoom, type WorkView } from './work-room.ts';
export { agentScopes } from './held.ts';
export { hashOfRecords, hashOfRequest } from './record-hash.ts';
/** The room `work`: what a task is, what the plan is, what may land. */
export { judge, judgeTaskChecks } from './landing-rule.ts';
export { screen, type Change, needsContent, type Screening } from './screen.ts';
export { templateProblem, verdictText } from './commit-message.ts';
export {
  type ParsedTasks,
  parseTasks,
  taskFromMessage,
  type TaskProblem,
  tasksFromMessages,
  type CsvReader,
} from './task-file.ts';
export { type Durations, makePlan, type Plan, type PlanInput, type PlanResult, type PlanRow, spell } from './plan.ts';
export { editsText, FAILURE_MAX, type FailureInput, failureText } from './failure-text.ts';
export { allot, type Attempted, type Spender, usedUp, wordsOfOver } from './allowance.ts';
export { type Loop, LoopDetector } from './loop.ts';
export { compiledAmong, HEAD_CHARS, isHandWritten, type Linguist, linguistOf, type LinguistSays } from './hand-written.ts';
export { type CheckCommand, type CheckUse, definesCheck, traceChecks } from './check-scripts.ts';
export { compileClaims } from './claims.ts';
export { baseName, isCode, isDocument, isLockFile, isManifest, isTestData, isTestFile } from './file-roles.ts';
export type { Versions } from './manifest-changes.ts';
export { type Mixer, mixerOf } from './mixed-files.ts';
export { type CheckHistory, lostTests, missesCoverageOnly, previousFailures, proofOf } from './test-review.ts';
export { isReadByTests, mayBeCode, mayJudge, referencesTo } from './doubtful-files.ts';
export { withFailingExits } from './early-exits.ts';
export { onlyAddsTests } from './test-edits.ts';
export { recordedResult } from './found-tasks.ts';
export { hasSecret, newAttempt, newProbe, newRun, newTask, withAttempt } from './records.ts';
