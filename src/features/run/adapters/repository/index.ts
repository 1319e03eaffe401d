/**
 * Entry point of the git adapter. It creates private workspaces from the user's repository, collects changes from them, and
 * performs all of Skein's writes to that repository.
 */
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
} from './bundle.ts';
export { claimedRuns, emptyRunClaimTime, workingTrees } from './claims.ts';
export { buildCommit, writeCommit } from './commits.ts';
export { commitTree, composeActivity, mergeTrees, runtimeGit } from './compose.ts';
export { resolveConflicts } from './resolve.ts';
export { listTreeFiles } from './trees.ts';
export { compareFingerprints, type Fingerprint, fingerprint, ordinaryChanges } from './fingerprint.ts';
export type { GitIo } from './git.ts';
export { LAND_STEPS, landActivity, type Landing, type LandOptions, type LandStep, recoverLandings } from './landing.ts';
export { attemptDirectory, baseRef, runBranchRef, changeRef, composedRef, taskSlug } from './names.ts';
export { applyCommitRules } from './commit-rules.ts';
export { unlandedCommits } from './landed.ts';
export { applyLand, type LandPlan, type LandRefusal, planLand } from './onto.ts';
export {
  allocateRun,
  ensureBranch,
  gitVersion,
  locateRepository,
  type NoRepository,
  openRepository,
  type OpenRepository,
} from './open.ts';
export { collectTree, diffTrees, matchesAny, takeActivity } from './take.ts';
export { baseIndexPath, discardActivity, workspaceActivity, type WorkspaceOptions } from './workspace.ts';
export { type CheckOut, checkOutTree } from './checkout.ts';
export { removeRun } from './remove.ts';
export { createPack, importPack, listTips } from './packs.ts';
export { readTree, type ReadTree } from './read-tree.ts';
export { readDiffs } from './read-diffs.ts';
