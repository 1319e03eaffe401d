/** Git, dependency installs and sandbox paths. */
export { withAgentPython } from './environment/agent-python.ts';
export { warmCaches, seedingCaches } from './environment/build-caches.ts';
export {
  credentialPaths,
  localRegistryPorts,
  registryConfiguration,
  withoutSecrets,
  tokenFiles,
} from './environment/credentials.ts';
export {
  childEnv,
  freePort,
  isSecretName,
  userPath,
  toolchainSettings,
} from './environment/env.ts';
export { GRADLE_MANIFESTS, gradleHome } from './environment/gradle-home.ts';
export {
  copyGrantedFiles,
  grantedFiles,
  grantedFilesStamp,
  grantsFiles,
  ignoredMatching,
} from './environment/granted-files.ts';
export {
  formatMissingFilesHint,
  type IgnoredFile,
  listFiles,
  listMissingIgnoredFiles,
  versionFiles,
} from './environment/ignored.ts';
export { table, type Table } from './environment/install/files.ts';
export { parseRequirements } from './environment/install/python-requirements.ts';
export {
  editableHook,
  hookIntoCopy,
  installHookCommand,
} from './environment/languages-editable.ts';
export { writeSitecustomize } from './environment/sitecustomize.ts';
export { dependencyStamp, languageEnv } from './environment/languages.ts';
export {
  checkoutLayer,
  externalLinkTargets,
  moduleLayers,
} from './environment/dependency-layers.ts';
export { copyUserModules } from './environment/install/node.ts';
export { currentCopies, needsCopies } from './environment/private-copies.ts';
export {
  forgetPythonEnvironments,
  directoryAndAncestors,
  projectManager,
  pythonEnvironment,
  type PythonManager,
} from './environment/python-environment.ts';
export { type Env, queryTool } from './environment/query-tool.ts';
export {
  provideDependencies,
  type DependencyProblem,
  type TreeDependencies,
} from './environment/tree-dependencies.ts';
export { splitNul } from './repository/base.ts';
export { excludeRules } from './repository/ignore-rules.ts';
export { saveRemoteLeftOut } from './repository/left-out.ts';
export { checkPartialClone } from './repository/partial-clone.ts';
export {
  bundleRefs,
  findCheckedOutRef,
  isOwnRef,
  writeRefText,
  readRefText,
  ownRefs,
  RESTORING_REF,
  setOwnRefs,
  unbundle,
} from './repository/bundle.ts';
export {
  openCheckoutPool,
  releaseCheckout,
  usingCheckout,
  withdrawCheckout,
} from './repository/checkout-pool.ts';
export { checkOutTree } from './repository/checkout.ts';
export { findCommitHooks, type HookOutcome, withHookCheckout } from './repository/commit-hooks.ts';
export { applyCommitRules } from './repository/commit-rules.ts';
export {
  buildCommit,
  cachedCommit,
  readCommit,
  writeCommit,
  writeTemporaryCommit,
  trailers,
} from './repository/commits.ts';
export { commitTree, mergeTrees, runtimeGit } from './repository/compose.ts';
export {
  compareFingerprints,
  type Fingerprint,
  fingerprint,
  ordinaryChanges,
} from './repository/fingerprint.ts';
export {
  GIT_EMAIL,
  type GitIo,
  git,
  type GitOptions,
  repositoryAt,
  gitOk,
  runtimeDirectory,
  type GitResult,
  gitFailure,
  makeGitDirectory,
  type Repository,
  withRepository,
  objectDirectories,
} from './repository/git.ts';
export {
  applyLand,
  type LandPlan,
  planLand,
  type LandOutline,
  type LandRefusal,
} from './repository/land-on-user-branch.ts';
export { unlandedCommits, derivedCommitMatcher, RunHistory } from './repository/landed.ts';
export {
  landActivity,
  recoverLandings,
  parseLandingKeys,
  type LoggedCommit,
  readLog,
  LAND_STEPS,
  type LandOptions,
  type LandStep,
  parseLanding,
} from './repository/landing.ts';
export { checkUserIdentity, commitAsUser, type UserIdentity } from './repository/user-commits.ts';
export { looseObject, writeObject } from './repository/loose-object.ts';
export {
  contains,
  mergeBase,
  mergeCommits,
  objectStoreOptions,
  type ObjectOptions,
  type ConflictedFile,
} from './repository/merge-commits.ts';
export {
  taskSlug,
  runtimeGitPath,
  changeRef,
  runBranchRef,
  taskDirectory,
} from './repository/names.ts';
export { readBlobTexts, readObjects } from './repository/objects.ts';
export {
  allocateRun,
  ensureBranch,
  gitVersion,
  locateRepository,
  openRepository,
  type OpenRepository,
  resolveCommit,
} from './repository/open.ts';
export { createPack, importPack, listTips } from './repository/packs.ts';
export { type Preview, previewChange } from './repository/preview.ts';
export { readDiffs } from './repository/read-diffs.ts';
export { type ReadTree, readTree, listBlobIds } from './repository/read-tree.ts';
export { deleteRefs, keepRef } from './repository/refs.ts';
export { hideRunBranch, removeRun } from './repository/remove-run.ts';
export { removeTree, removeInBackground } from './repository/remove-tree.ts';
export { resolveConflicts, findTreeEntry } from './repository/resolve-conflicts.ts';
export {
  claimedRuns,
  copyTombstones,
  emptyRunClaimTime,
  readTombstone,
  workingTrees,
  writeTombstone,
} from './repository/run-claims.ts';
export {
  cachedDiffListing,
  fileChanges,
  takeActivity,
  collectTree,
  diffTrees,
  matchesAny,
  changedFolders,
} from './repository/take.ts';
export {
  type Blocked,
  type ReadyCommit,
  type Rebase,
  Transplant,
} from './repository/transplant.ts';
export { listTreeFiles, editTree, type TreeEntry } from './repository/trees.ts';
export {
  discardActivity,
  workspaceActivity,
  baseIndexPath,
  earlierIndexPath,
  readAttemptNumber,
} from './repository/workspace.ts';
export {
  OWN_CODE_PATHS,
  VERSION,
  withSandboxPaths,
  cachedSurveyor,
  type RepositorySurvey,
  sandboxVisibility,
} from './sandbox-paths.ts';
export { withSecretRejection } from './secret-changes.ts';
