/** Verdicts as they are stored, and the comparisons between two runs of the same tree. */
import type { work } from '../../../../core/contracts/index.ts';
import type { BlobRef } from '../../../../core/ports/index.ts';
import type { Blobs } from '../../../../runtime/embedded/blobs.ts';

export interface Verdict extends work.CheckVerdict {
  /** In a baseline: the check as the baseline's tree defines it. */
  readonly spec?: work.CheckSpec;
  /** Lines of a failed check's output that may show a cause outside the code; see unusable.ts. */
  readonly clues?: readonly string[];
  /** Tests (`check: test`), or the check, that failed and passed on this tree. */
  readonly flaky?: readonly string[];
  /** True when a second run failed in the same way. */
  readonly confirmed?: boolean;
  /** Of a failed check whose output names only the tests that fail: those names. */
  readonly failing?: readonly string[];
  /** Tests (`check: test`), or the check, that were unstable at the baseline and failed in every run on this tree. */
  readonly persistent?: readonly string[];
  /** Of a failure in the cache: the run that saw it, which alone may reuse it, and its output among that run's blobs. */
  readonly origin?: { readonly run: string; readonly output: BlobRef | null };
  /** In the first verdict of a baseline: tests that landed changes have edited, which later changes must still pass. */
  readonly earlier?: readonly EarlierTests[];
}

/** The tests of the tree that a landed change stood on. */
export interface EarlierTests {
  /** The task that edited them. */
  readonly task: string;
  /** The tree that holds them. */
  readonly tree: string;
  readonly checks: readonly work.CheckSpec[];
  /** Edited check scripts that lie among the code. */
  readonly scripts: readonly string[];
  /** The tree whose code they are compared with: that of the task, or of the last change that was accepted although it fails them. */
  readonly reference: string;
  /** True once such a change was accepted. */
  readonly isOutdated: boolean;
}

export async function readVerdicts(blobs: Blobs, blob: BlobRef): Promise<Verdict[]> {
  return JSON.parse((await blobs.get(blob)).toString('utf8')) as Verdict[];
}

export function testsIn(verdict: work.CheckVerdict, wanted: work.TestState): string[] {
  return Object.entries(verdict.tests ?? {}).flatMap(([test, state]) => (state === wanted ? [test] : []));
}

export function summary(verdict: work.CheckVerdict): work.VerdictSummary {
  return {
    check: verdict.check,
    status: verdict.status,
    cause: verdict.cause,
    passed: verdict.counts?.passed ?? testsIn(verdict, 'pass').length,
    failed: verdict.counts?.failed ?? testsIn(verdict, 'fail').length,
    skipped: verdict.counts?.skipped ?? testsIn(verdict, 'skip').length,
    findings: verdict.findings.length,
    durationMs: verdict.durationMs,
    cached: verdict.cached,
  };
}

/** The verdict of a check that was never started. */
export function notRun(cause: string, tail: string = '', durationMs: number = 0): Omit<work.CheckVerdict, 'check'> {
  const nothing = { exitCode: null, tests: null, counts: null, findings: [], cached: false, output: null };
  return { ...nothing, status: 'unavailable', cause: cause.slice(0, 500), durationMs, tail: tail.slice(-4096) };
}

/** What disagrees between two runs of the same tree: `check: test` where tests have names, else the check. */
export function differences(a: readonly work.CheckVerdict[], b: readonly work.CheckVerdict[]): readonly string[] {
  const found: string[] = [];
  for (const [index, one] of a.entries()) {
    const other = b[index]!;
    const names =
      one.tests === null || other.tests === null
        ? []
        : [...new Set([...Object.keys(one.tests), ...Object.keys(other.tests)])].filter(
            (name) => one.tests![name] !== other.tests![name],
          );
    found.push(...names.map((name) => `${one.check}: ${name}`));
    const whole =
      one.status !== other.status ||
      (one.tests === null) !== (other.tests === null) ||
      JSON.stringify(one.counts) !== JSON.stringify(other.counts) ||
      one.findings.join('\n') !== other.findings.join('\n');
    if (names.length === 0 && whole) found.push(one.check);
  }
  return found;
}

export type Described = Verdict & { readonly spec: work.CheckSpec };
