/**
 * The events that a hook in a test runner reports. Each invocation of a runner writes its own file,
 * with one JSON value per line.
 */
import type { work } from '../../../contracts/index.ts';

export type Runner = 'jest' | 'vitest' | 'mocha' | 'ava' | 'node' | 'pytest' | 'unittest' | 'go';

/** `file` is absolute, or '' if unknown. For Go, it is the package's import path. */
export type RunnerEvent =
  /**
   * The first event. `directory` is the runner's working directory, and `package` the npm package
   * whose script it is.
   */
  | {
      readonly type: 'start';
      readonly runner: Runner;
      readonly directory: string;
      readonly package?: string;
    }
  /** `name` is the name that the runner displays. A suite has a result, but is not counted. */
  | {
      readonly type: 'test';
      readonly file: string;
      readonly name: string;
      readonly state: work.TestState | 'unreached';
      readonly isSuite?: boolean;
      /** Why the test was skipped. */
      readonly reason?: string;
    }
  /**
   * A file or suite that was skipped before its tests were declared. It counts as one skipped test.
   */
  | { readonly type: 'skipped-group'; readonly file: string; readonly reason: string }
  /** A file or package whose tests did not compile or load. */
  | { readonly type: 'load-error'; readonly file: string }
  /** Any other failure outside a test. */
  | { readonly type: 'error'; readonly file: string; readonly message: string }
  /** Tests that did not run and have no known names, as a noun phrase. */
  | { readonly type: 'gap'; readonly what: string }
  /** The hook does not fit this runner, so the check's text is read instead. */
  | { readonly type: 'unsupported' }
  /** The last event. It is missing if the runner died. */
  | { readonly type: 'end' };

/**
 * A hook sets this variable in its runner, and reports nothing if it is already set: a test has
 * then started that runner.
 */
export const INSIDE_RUNNER = 'SKEIN_INSIDE_RUNNER';

/**
 * Writes a hook into the empty `directory`, and returns shell commands that activate it. It creates
 * its files in `events`. With `runsAll`, it turns off any setting that stops its runners at a
 * failure.
 */
export type InstallHook = (directory: string, events: string, runsAll: boolean) => Promise<string>;
