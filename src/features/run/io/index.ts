/** Entry point of the adapters that only runs use: checks, goal probes and the connection to remote workers. */
export { probeActivity, type ProbeDependencies, sharedDirectory, vetActivity } from './probes/activities.ts';
export { type Services, createServices } from './probes/services.ts';
export { ConcurrentRuns } from './neighbours.ts';
export { type ChecksConfig, detectChecks, NO_CHECKS } from './checks/detect.ts';
export { MachineConnection } from './machine-line.ts';
export { baselineActivity } from './checks/baseline.ts';
export { checkActivity } from './checks/candidate.ts';
export { Checks } from './checks/checker.ts';
export {
  type Accepted,
  type ChangedFile,
  checksStyle,
  runCheck,
  type TreeOfRun,
  type Examined,
  inspectsFiles,
  type VerdictWithSpec,
  isSetAside,
  testsInState,
  type Verdict,
  type CheckRules,
  runChecks,
} from './checks/index.ts';
export { type FileVersion, TreeEditor } from './checks/mixed-trees.ts';
export {
  type ModuleGraph,
  narrow,
  plain,
  readTests,
  runnerOf,
  moduleGraph,
  testFiles,
  affectedTests,
} from './checks/for-programs.ts';
