/** Entry point for detecting a repository's checks, running them and parsing their output. */
export { baselineActivity } from './baseline.ts';
export { type Accepted, checkActivity, type CheckRules, type Examined } from './candidate.ts';
export { type CheckActivities, Checks, type RunChecks, type TreeOfRun } from './checker.ts';
export { type ChangedFile, type FileVersion, TreeEditor } from './mixed-trees.ts';
export { runChecks } from './retry.ts';
export { checksStyle, inspectsFiles } from './script.ts';
export { type VerdictWithSpec, verdictDifferences, readVerdicts, summarizeVerdict, testsInState, type Verdict } from './verdicts.ts';
export {
  type Affected,
  affectedTests,
  type ModuleGraph,
  moduleGraph,
  type ModuleNode,
  narrow,
  type Narrowing,
  runnerOf,
  testFiles,
} from './affected.ts';
export { type ChecksConfig, detectChecks, NO_CHECKS, type Detection } from './detect.ts';
export type { PackageManager } from './packages.ts';
export { onPath, type Unavailable } from './tools.ts';
export type { Tree } from './tree.ts';
export { isSetAside } from './unusable.ts';
export { readFindings, readTests } from './parse/index.ts';
export { type Checkout, runCheck, type RunCheckOptions } from './run.ts';
export { textCache, type TextCache, verdictCache, type VerdictCache, verdictKey } from './verdict-cache.ts';
