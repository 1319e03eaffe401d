/** Detects a repository's checks, runs them and parses their output. */
export { baselineOnDemand } from './base-on-demand.ts';
export { baselineActivity } from './baseline.ts';
export { deferringBaseline } from './deferred-baseline.ts';
export {
  checkActivity,
  type Accepted,
  type Examined,
  type CheckRules,
  type Stage,
} from './candidate.ts';
export { Checks, type CoverageProbe, type EditableCheckout, type TreeOfRun } from './checker.ts';
export { checkConditions, queryNodeVersion } from './conditions.ts';
export { type ChecksConfig, detectChecks, NO_CHECKS } from './detection/detect.ts';
export { entryPoints } from './detection/built-packages.ts';
export { omissionLines, type PlannedJob } from './jobs/accounts.ts';
export { sharedServices } from './jobs/job-runner.ts';
export {
  type Observation,
  ObservationError,
  type ObservedStep,
  observeJob,
  type ObserveRequest,
} from './jobs/observed-job.ts';
export { EDIT_JEST_CONFIG } from './events/jest-config.ts';
export { preloadInPython } from './events/python.ts';
export { shimPrograms } from './events/shims.ts';
export { type ChangedFile, type FileVersion, TreeEditor } from './mixed-trees.ts';
export {
  affectedTests,
  type ModuleGraph,
  moduleGraph,
  narrow,
  plain,
  readTests,
  runnerOf,
  testFiles,
} from './for-programs.ts';
export { isStatic, withPrerequisites } from './selection/static-checks.ts';
export { grepTree } from './tree-search.ts';
export {
  filesOfTests,
  loadedTestFiles,
  narrowToFiles,
  narrowToTests,
  stopAtFirstFailure,
} from './selection/narrow-tests.ts';
export { isWithin } from './detection/projects.ts';
export { plainChecks, withRunnerCommand } from './selection/runner-command.ts';
export { detectForRun } from './detection/preflight.ts';
export { findOldFlakes } from './old-flakes.ts';
export { runChecks } from './retry.ts';
export { runPostinstall } from './postinstall.ts';
export { runCheck, runInCheckout, type Checkout, type RunCheckOptions } from './run.ts';
export {
  checksStyle,
  inspectsFiles,
  mayBuild,
  mayRunTests,
  expandScript,
  programArgs,
} from './detection/script.ts';
export { isSetAside } from './unusable.ts';
export { textCache, verdictKey } from './verdict-cache.ts';
export {
  type VerdictWithSpec,
  testsInState,
  type Verdict,
  readVerdicts,
  noPassReason,
} from './verdicts.ts';
export { readRegularFile } from './reports/regular-file.ts';
export {
  type RecordedSourceMap,
  type V8Report,
  V8Reports,
  type V8Script,
  wasExecuted,
} from './reports/v8-reports.ts';
export { withServices } from './service-locks.ts';
export {
  agentJob,
  agentServicesText,
  findExposedServer,
  serviceNotes,
} from './services/agent-job.ts';
export { findServer, installCommand } from './services/installed-servers.ts';
export { appliesMigrations, projectJob } from './services/jobs.ts';
export { serviceTitle } from './services/service-table.ts';
export { withJob } from './services/with-job.ts';
export { withSpecs } from '../../../../migrations/features/runs/checks/io/stored-checks.ts';
