/**
 * Helpers for a goal's programs (probes, judges and agents): parsing check output, and the import
 * graph. They are published as `skein/checks`, separately from `skein`, because these programs
 * start hundreds of times and must not load the whole runtime.
 */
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
} from './selection/affected.ts';
export { plain, readFindings, readTests, type TestReport } from './parse/index.ts';
