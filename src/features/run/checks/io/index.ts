/** Detects a repository's checks, runs them and parses their output. */
export { type Affected, affectedTests, type ModuleGraph, moduleGraph, type ModuleNode, narrow, type Narrowing, runnerOf, testFiles } from './affected.ts';
export { baselineActivity } from './baseline.ts';
export { checkActivity, type Accepted, type Examined, type CheckRules } from './candidate.ts';
export { Checks, type TreeOfRun, type CheckActivities, type RunChecks } from './checker.ts';
export { type ChecksConfig, detectChecks, NO_CHECKS, type Detection } from './detect.ts';
export { type ModuleGraph, narrow, plain, readTests, runnerOf, moduleGraph, testFiles, affectedTests } from './for-programs.ts';
export { type ChangedFile, type FileVersion, TreeEditor } from './mixed-trees.ts';
export type { PackageManager } from './packages.ts';
export { readFindings, readTests } from './parse/index.ts';
export { runChecks } from './retry.ts';
export { runCheck, type Checkout, type RunCheckOptions } from './run.ts';
export { checksStyle, inspectsFiles } from './script.ts';
export { onPath, type Unavailable } from './tools.ts';
export type { Tree } from './tree.ts';
export { isSetAside } from './unusable.ts';
export { textCache, type TextCache, verdictCache, type VerdictCache, verdictKey } from './verdict-cache.ts';
export { type VerdictWithSpec, testsInState, type Verdict, verdictDifferences, readVerdicts, summarizeVerdict } from './verdicts.ts';
