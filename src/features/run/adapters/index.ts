/**
 * Entry point of the adapters for git, coding agents and dependency installation. Operations and other features may import this
 * part of the `run` feature.
 */
export { type AgentNeeds, agentActivity, type LoopDetector } from './agents/activity.ts';
export { Meter } from './agents/meter.ts';
export { isInstalled, modelNote, type ModelWish, chooseModel, NO_WISH } from './agents/model/choice.ts';
export { contextOf, modelOf } from './agents/model/choice.ts';
export type { Briefing } from './agents/needs.ts';
export { changeLines, quotedPath, resultLines } from './agents/results-text.ts';
export { type AgentAnswer, agentsOnPath, type AgentWish, findOnPath, loginOf, resolveAgent } from './agents/presets/presets.ts';
export { currentCopies, freshCopies, needsCopies } from './environment/private-copies.ts';
export {
  bundleRefs,
  checkedOutAmong,
  isOwnRef,
  noteUnder,
  notedUnder,
  ownRefs,
  type Refs,
  RESTORING,
  setOwnRefs,
  unbundle,
  allocateRun,
  applyLand,
  checkOutTree,
  claimedRuns,
  compareFingerprints,
  composeActivity,
  discardActivity,
  emptyClaim,
  ensureBranch,
  fingerprint,
  type GitIo,
  gitVersion,
  type LandPlan,
  landActivity,
  locateRepository,
  openRepository,
  type NoRepository,
  type OpenRepository,
  type ReadTree,
  ordinaryChanges,
  packOf,
  planLand,
  readDiffs,
  readTree,
  recoverLandings,
  removeRun,
  takePack,
  tipsOf,
  takeActivity,
  workspaceActivity,
  workingTrees,
} from './repository/index.ts';
export {
  aboutMissing,
  type ChildEnv,
  childEnv,
  dependencyStamp,
  freePort,
  type IgnoredFile,
  isSecretName,
  languageEnv,
  linkedOutside,
  missingIgnored,
  provide,
  type Provided,
  userPath,
  toolchainSettings,
} from './environment/index.ts';
export { settingNames } from './agents/agent-variables.ts';
export { presetBehind, PRESETS } from './agents/presets/preset-table.ts';
export {
  parseTranscriptName,
  transcriptDirectory,
  type TranscriptEvent,
  type TranscriptKey,
  transcriptPath,
} from './agents/transcript/events.ts';
export { recentReader, TranscriptReader } from './agents/transcript/reader.ts';
export { rebuildTranscript } from './agents/transcript/rebuild.ts';
export { transcribed } from './agents/transcript/recorder.ts';
export { warmCaches, seedingCaches } from './environment/build-caches.ts';
export { credentialPaths, registryConfiguration, withoutSecrets } from './environment/credentials.ts';
export { copyGrantedFiles, grantedFiles, grantedFilesStamp, ignoredMatching } from './environment/granted-files.ts';
export { survey, type Survey } from './environment/survey.ts';
export { provideDependencies, type DependencyProblem } from './environment/tree-dependencies.ts';
export { applyCommitRules } from './repository/commit-rules.ts';
export { commitOf, readCommit, writeCommit } from './repository/commits.ts';
export {
  baseIndexOf,
  collect,
  commitTree,
  filesOf,
  diffOf,
  matchesAny,
  mergeTrees,
  resolveConflicts,
  runtimeGit,
} from './repository/index.ts';
export { git, type GitOptions, repositoryAt, gitOk, runtimeDirectory, type GitResult } from './repository/git.ts';
export { unlandedCommits } from './repository/landed.ts';
export { taskSlug, runtimeGitOf } from './repository/names.ts';
export { blobsOf } from './repository/read-tree.ts';
export { keysIn, type Logged, logOf } from './repository/landing.ts';
export { refusingSecrets } from './secret-changes.ts';
export { removeTree } from './repository/remove-tree.ts';
export { lineSplitter } from './agents/lines.ts';
export { placeholderNotes } from './agents/shell-line.ts';
export { askModelOnce } from './agents/model/single-turn.ts';
export { openCheckoutPool, releaseCheckout, usingCheckout } from './repository/checkout-pool.ts';
export { removeInBackground } from './repository/remove-tree.ts';
export { failure } from './repository/git.ts';
export { versionFiles } from './environment/ignored.ts';
export { table, type Table } from './environment/install/files.ts';
export { editableHook, hookIntoCopy, installHookCommand } from './environment/languages-editable.ts';
export type { LandRefusal } from './repository/onto.ts';
export { OWN_CODE, VERSION, seeing, surveyor, type Surveyed, viewOf } from './sandbox-paths.ts';
export { taskText } from './agents/command.ts';
export { mcpNotes, memoriesText, type MemoryNote } from './agents/memory/access.ts';
export { serveMemoryTools } from './agents/memory/mcp-server.ts';
export { callMemoryTool, PROPOSAL_CHARS_MAX, QUESTION_CHARS_MAX } from './agents/memory/tools.ts';
export type { AskMemory } from './agents/needs.ts';
export { contains, mergeBase, mergeCommits, objectsOf, startMerge } from './repository/merge-commits.ts';
export { commitNamed } from './repository/open.ts';
export { keepRef } from './repository/refs.ts';
export { changeRef } from './repository/names.ts';
export { madeFrom, RunHistory } from './repository/landed.ts';
export type { ObjectOptions } from './repository/merge-commits.ts';
export { type Blocked, type LandedCommit, type Rebase, Transplant } from './repository/transplant.ts';
export { tokenFiles } from './environment/credentials.ts';
