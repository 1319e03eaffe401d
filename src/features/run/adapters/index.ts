/**
 * Entry point of the adapters for git, coding agents and dependency installation. Operations and other features may import this
 * part of the `run` feature.
 */
export { type AgentActivityDependencies, agentActivity, type LoopDetector } from './agents/activity.ts';
export { Meter } from './agents/meter.ts';
export { isInstalled, modelNote, type ModelOptions, chooseModel, DEFAULT_MODEL_OPTIONS } from './agents/model/choice.ts';
export { resolveContextSettings, parseModelArgv } from './agents/model/choice.ts';
export type { Briefing } from './agents/needs.ts';
export { changeLines, quotedPath, resultLines } from './agents/results-text.ts';
export { type AgentResolution, agentsOnPath, type AgentRequest, findOnPath, detectLogin, resolveAgent } from './agents/presets/presets.ts';
export { currentCopies, freshCopies, needsCopies } from './environment/private-copies.ts';
export {
  bundleRefs,
  findCheckedOutRef,
  isOwnRef,
  writeRefText,
  readRefText,
  ownRefs,
  type Refs,
  RESTORING_REF,
  setOwnRefs,
  unbundle,
  allocateRun,
  applyLand,
  checkOutTree,
  claimedRuns,
  compareFingerprints,
  composeActivity,
  discardActivity,
  emptyRunClaimTime,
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
  createPack,
  planLand,
  readDiffs,
  readTree,
  recoverLandings,
  removeRun,
  importPack,
  listTips,
  takeActivity,
  workspaceActivity,
  workingTrees,
} from './repository/index.ts';
export {
  formatMissingFilesHint,
  type ChildEnv,
  childEnv,
  dependencyStamp,
  freePort,
  type IgnoredFile,
  isSecretName,
  languageEnv,
  externalLinkTargets,
  listMissingIgnoredFiles,
  linkNodeModules,
  type LinkedModules,
  userPath,
  toolchainSettings,
} from './environment/index.ts';
export { settingNames } from './agents/agent-variables.ts';
export { presetForAgent, PRESETS } from './agents/presets/preset-table.ts';
export {
  parseTranscriptName,
  transcriptDirectory,
  type TranscriptEvent,
  type TranscriptKey,
  transcriptPath,
} from './agents/transcript/events.ts';
export { recentReader, TranscriptReader } from './agents/transcript/reader.ts';
export { rebuildTranscript } from './agents/transcript/rebuild.ts';
export { withTranscript } from './agents/transcript/recorder.ts';
export { warmCaches, seedingCaches } from './environment/build-caches.ts';
export { credentialPaths, registryConfiguration, withoutSecrets } from './environment/credentials.ts';
export { copyGrantedFiles, grantedFiles, grantedFilesStamp, ignoredMatching } from './environment/granted-files.ts';
export { surveyWorkingTree, type WorkingTreeSurvey } from './environment/survey.ts';
export { provideDependencies, type DependencyProblem } from './environment/tree-dependencies.ts';
export { applyCommitRules } from './repository/commit-rules.ts';
export { buildCommit, readCommit, writeCommit } from './repository/commits.ts';
export {
  baseIndexPath,
  collectTree,
  commitTree,
  listTreeFiles,
  diffTrees,
  matchesAny,
  mergeTrees,
  resolveConflicts,
  runtimeGit,
} from './repository/index.ts';
export { git, type GitOptions, repositoryAt, gitOk, runtimeDirectory, type GitResult } from './repository/git.ts';
export { unlandedCommits } from './repository/landed.ts';
export { taskSlug, runtimeGitPath } from './repository/names.ts';
export { listBlobIds } from './repository/read-tree.ts';
export { parseLandingKeys, type LoggedCommit, readLog } from './repository/landing.ts';
export { withSecretRejection } from './secret-changes.ts';
export { removeTree } from './repository/remove-tree.ts';
export { lineSplitter } from './agents/lines.ts';
export { placeholderNotes } from './agents/shell-line.ts';
export { askModelOnce } from './agents/model/single-turn.ts';
export { openCheckoutPool, releaseCheckout, usingCheckout } from './repository/checkout-pool.ts';
export { removeInBackground } from './repository/remove-tree.ts';
export { gitFailure } from './repository/git.ts';
export { versionFiles } from './environment/ignored.ts';
export { table, type Table } from './environment/install/files.ts';
export { editableHook, hookIntoCopy, installHookCommand } from './environment/languages-editable.ts';
export type { LandRefusal } from './repository/onto.ts';
export { SKEIN_CODE_PATHS, VERSION, withSandboxPaths, cachedSurveyor, type RepositorySurvey, sandboxVisibility } from './sandbox-paths.ts';
export { taskText } from './agents/command.ts';
export { mcpNotes, memoriesText, type MemoryNote } from './agents/memory/access.ts';
export { serveMemoryTools } from './agents/memory/mcp-server.ts';
export { callMemoryTool, PROPOSAL_CHARS_MAX, QUESTION_CHARS_MAX } from './agents/memory/tools.ts';
export type { AskMemory } from './agents/needs.ts';
export { contains, mergeBase, mergeCommits, objectStoreOptions, startMerge } from './repository/merge-commits.ts';
export { resolveCommit } from './repository/open.ts';
export { keepRef } from './repository/refs.ts';
export { changeRef } from './repository/names.ts';
export { derivedCommitMatcher, RunHistory } from './repository/landed.ts';
export type { ObjectOptions } from './repository/merge-commits.ts';
export { type Blocked, type LandedCommit, type Rebase, Transplant } from './repository/transplant.ts';
export { tokenFiles } from './environment/credentials.ts';
