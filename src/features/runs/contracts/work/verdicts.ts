/** Check results, and the reasons to reject a change or to hold it for review. */
import type { BlobRef } from '../../../../core/ports/index.ts';
import type { ReviewKind } from '../run-options.ts';

export type TestState = 'pass' | 'fail' | 'skip';

/**
 * The result of one check on one tree. Stored as a blob; records and messages carry the summary.
 */
export interface CheckVerdict {
  readonly check: string;
  /**
   * `green` means passed and `red` failed. `unavailable` means that it could not run, for example
   * because a tool is missing; see `cause`.
   */
  readonly status: 'green' | 'red' | 'timed-out' | 'unavailable';
  readonly cause: string;
  readonly exitCode: number | null;
  /** Named tests with their state, or null when the runner's output names none. */
  readonly tests: Readonly<Record<string, TestState>> | null;
  /**
   * By a test's name, its file relative to the repository. Set when the results are the runner's
   * own events.
   */
  readonly files?: Readonly<Record<string, string>>;
  /**
   * The totals from the runner's summary, or null if it has none. They reveal a vanished test even
   * if tests have no names.
   */
  readonly counts: {
    readonly passed: number;
    readonly failed: number;
    readonly skipped: number;
  } | null;
  /** Set when the results are the runner's own events or a JUnit report, and not console text. */
  readonly report?: RunnerReport;
  /**
   * Diagnostics, or a runner's errors outside any test. They are normalised to `path: message`,
   * without line numbers, sorted, and repeated as often as they occur.
   */
  readonly findings: readonly string[];
  /**
   * Set when the findings were read from SARIF: where each of them is, and the results that the
   * scanner reports as suppressed.
   */
  readonly sarif?: {
    readonly results: readonly ScannerResult[];
    readonly suppressed: readonly ScannerResult[];
  };
  readonly durationMs: number;
  readonly cached: boolean;
  /** The last 4 KiB of output, for display. */
  readonly tail: string;
  readonly output: BlobRef | null;
}

/** What a check left out. It is complete if both lists are empty. */
export interface RunnerReport {
  /** The tests that the runner knew of and did not reach. They are not in the verdict's `tests`. */
  readonly unreached: readonly string[];
  /**
   * What else may not have run, each as a noun phrase such as
   * `the tests after the panic in ./cache`.
   */
  readonly gaps: readonly string[];
}

/** One SARIF result. */
export interface ScannerResult {
  /** Relative to the repository, or '' if the result has no location. */
  readonly path: string;
  /** From 1, or 0 if unknown. */
  readonly line: number;
  /** Level, rule and message, without line numbers. */
  readonly text: string;
  /** A hash of the source line, which identifies the result when the line moves. '' if unknown. */
  readonly code: string;
}

export interface VerdictSummary {
  /** Set if the check wrote an image. */
  readonly takesPictures?: true;
  readonly check: string;
  readonly status: CheckVerdict['status'];
  readonly cause: string;
  readonly passed: number;
  readonly failed: number;
  readonly skipped: number;
  readonly findings: number;
  /** What could hide a new failure. Absent if nothing could. */
  readonly notCompared?: string;
  /** How many tests were skipped, with the runner's reasons and the grant that may let them run. */
  readonly skipNote?: string;
  readonly durationMs: number;
  readonly cached: boolean;
}

/**
 * Why a change may not land. `rule` is a machine-readable code, and `detail` names the file, test
 * or finding.
 */
export interface Violation {
  readonly rule:
    | 'green-turned-red'
    | 'test-failed'
    | 'test-disappeared'
    | 'test-skipped'
    | 'finding-added'
    | 'outside-claim'
    | 'lock-file'
    | 'ci-file'
    | 'suppression-added'
    | 'skip-added'
    | 'conflict-markers'
    | 'work-lost'
    | 'empty-change'
    | 'too-large'
    | 'unsafe-path'
    | 'task-check-failed'
    | 'check-could-not-run'
    | 'not-mended'
    | 'not-reproduced'
    | 'refused-by-judge'
    | 'affected-test-failed'
    | 'repository-touched'
    | 'secret'
    | 'rejected-in-review'
    | 'regeneration-failed'
    | 'upgrade-failed'
    | 'forbidden';
  readonly detail: string;
  /**
   * @internal What failed, if a check reported it. Reports leave it out.
   * - With `test-failed`: an `existing-test`, a `new-test`, or the `test-count` of a runner that
   *   names no tests.
   * - With `task-check-failed`: the task's `own-check`, or the `guard` of a finished task.
   */
  readonly subject?: 'existing-test' | 'new-test' | 'test-count' | 'own-check' | 'guard';
}

/**
 * One reason to hold a change for review. `detail` names the file or test and is the same whenever
 * the same diff is checked.
 */
export interface ReviewReason {
  readonly kind: ReviewKind;
  readonly detail: string;
  /**
   * The name of a check that fails and has no baseline. Only the result of a check has it.
   */
  readonly failingNewCheck?: string;
  /**
   * @internal Set if the change is `incomplete` because it edits only comments. Only the result of
   * screening and an attempt's `review` have it.
   */
  readonly isOnlyComments?: true;
}
