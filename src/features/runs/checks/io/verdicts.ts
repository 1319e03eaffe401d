/**
 * The stored form of check verdicts, and helpers that summarise and compare them. `Verdict` adds
 * the fields that retries and later comparisons need to the contract's `CheckVerdict`.
 */
import type { work } from '../../contracts/index.ts';
import type { BlobRef } from '../../../../core/ports/index.ts';
import { NO_TEST_RAN } from '../../contracts/completion.ts';
import type { Blobs } from '../../../../runtime/embedded/blobs.ts';
import type { WrittenPictures } from './pictures/written-pictures.ts';
import type { Skips } from './skipped-tests.ts';

const REASONS_SHOWN = 2;

export interface PostinstallResult {
  readonly manifest: string;
  /** A phrase such as "failed offline", or null if the script passed. */
  readonly problem: string | null;
}

export type Obstacle =
  | 'step'
  | 'service'
  | 'setup'
  | 'go-module'
  | 'maven-artifact'
  | 'sarif-report'
  | 'junit-report';

export interface Verdict extends work.CheckVerdict {
  /** For an `unavailable` check: what stopped it, if that has a remedy of its own. */
  readonly obstacle?: Obstacle;
  /** True if a signal ended the check, so that it did not finish. */
  readonly wasKilled?: true;
  /** The results of the project's `postinstall` scripts in the check's checkout. */
  readonly postinstall?: readonly PostinstallResult[];
  /** The images that the check wrote. */
  readonly pictures?: WrittenPictures;
  readonly skips?: Skips;
  /** Set in a baseline: the check's definition in the baseline's tree. */
  readonly spec?: work.CheckSpec;
  /**
   * Lines of a failed check's output that may indicate a cause outside the code. See unusable.ts.
   */
  readonly clues?: readonly string[];
  /** The tests (`check: test`), or the check itself, that both failed and passed on this tree. */
  readonly flaky?: readonly string[];
  /** True if the check's command was changed in order to record coverage. */
  readonly isInstrumented?: boolean;
  /**
   * What a `CoverageProbe` recorded, under the probe's key. It is not complete if fewer tests
   * passed than without the probe.
   */
  readonly coverage?: {
    readonly key: string;
    readonly isComplete: boolean;
    readonly recorded: unknown;
  };
  /** True if the check failed again when it was repeated. */
  readonly confirmed?: boolean;
  /**
   * The names of the failing tests. They are read from text, and compared only if either verdict
   * has no `tests`.
   */
  readonly failing?: readonly string[];
  /**
   * The tests (`check: test`), or the check itself, that were flaky in the baseline and failed in
   * every execution on this tree.
   */
  readonly persistent?: readonly string[];
  /** Set in a baseline: the tree on which the check had this result. */
  readonly tree?: string;
  /** The CPU time of the check's programs, without its services. Absent if it is unknown. */
  readonly cpuMs?: number;
  /**
   * For a cached verdict, the Skein run that produced it and its output blob. Other runs confirm a
   * failure.
   */
  readonly origin?: { readonly run: string; readonly output: BlobRef | null };
  /**
   * Set only on the first verdict of a baseline: the earlier versions of tests that ready changes
   * edited, which later changes must still pass.
   */
  readonly earlier?: readonly EarlierTests[];
}

/**
 * The version of the tests from before a ready change edited them. Later changes are also run
 * against this version, so that an edit cannot weaken the tests unnoticed.
 */
export interface EarlierTests {
  /** The task that edited them. */
  readonly task: string;
  /** The git tree that contains the earlier version of the tests. */
  readonly tree: string;
  /**
   * The texts of the test files, by path, whose expected values gained items that a task named.
   * They replace those of `tree`. A git tree with them would not last, because no ref points to it.
   */
  readonly amended?: Readonly<Record<string, string>>;
  readonly checks: readonly work.CheckSpec[];
  /** The edited scripts that checks run, if they lie among the source files. */
  readonly scripts: readonly string[];
  /**
   * The git tree whose results under these tests a later change is compared with. At first it is
   * the tree of `task`. If a change is accepted although it fails these tests, that change's tree
   * replaces it.
   */
  readonly reference: string;
  /** True once a change that fails these tests has been accepted. */
  readonly isOutdated: boolean;
}

export async function readVerdicts(blobs: Blobs, blob: BlobRef): Promise<Verdict[]> {
  return JSON.parse((await blobs.get(blob)).toString('utf8')) as Verdict[];
}

/**
 * The JSON of a list of verdicts. Coverage is left out, because it describes one change and not the
 * tree.
 */
export function serializeVerdicts(verdicts: readonly Verdict[]): string {
  return JSON.stringify(verdicts.map(({ coverage: _coverage, ...verdict }) => verdict));
}

/**
 * A check whose output names or counts tests is a test check, whatever its name or command
 * suggested.
 */
export function asTestCheck(
  spec: work.CheckSpec,
  { tests, counts }: work.CheckVerdict,
): work.CheckSpec {
  const reportsTests = tests !== null || counts !== null;
  return reportsTests && spec.kind !== 'tests' ? { ...spec, kind: 'tests' } : spec;
}

export function testsInState(verdict: work.CheckVerdict, wanted: work.TestState): string[] {
  return Object.entries(verdict.tests ?? {})
    .filter(([, state]) => state === wanted)
    .map(([test]) => test);
}

/** Lists the failing tests (`check: test`), and the check itself unless it passes. */
export function failureNames(verdict: work.CheckVerdict): string[] {
  const tests = testsInState(verdict, 'fail').map((test) => `${verdict.check}: ${test}`);
  return verdict.status === 'green' ? tests : [verdict.check, ...tests];
}

export function summarizeVerdict(verdict: Verdict): work.VerdictSummary {
  const failed = verdict.counts?.failed ?? testsInState(verdict, 'fail').length;
  const skipped = verdict.counts?.skipped ?? testsInState(verdict, 'skip').length;
  let summary: work.VerdictSummary = {
    check: verdict.check,
    status: verdict.status,
    cause: verdict.cause,
    passed: verdict.counts?.passed ?? testsInState(verdict, 'pass').length,
    failed,
    skipped,
    findings: verdict.findings.length,
    durationMs: verdict.durationMs,
    cached: verdict.cached,
  };

  if (verdict.pictures) summary = { ...summary, takesPictures: true };
  if (testedNothing(verdict)) {
    const notCompared = failed === 0 ? NO_TEST_RAN : 'everything, because no test passed';
    summary = { ...summary, notCompared };
  }
  if (skipped > 0) {
    summary = { ...summary, skipNote: formatSkips(skipped, verdict.skips?.reasons ?? []) };
  }
  return summary;
}

/**
 * Whether the check exits with 0 although its runner reports no passing test. A script that names
 * no tests is no runner.
 */
export function testedNothing(verdict: work.CheckVerdict): boolean {
  const { status, report, counts, tests } = verdict;
  const hasReported = report !== undefined || counts !== null || tests !== null;
  return (
    status === 'green' &&
    hasReported &&
    (counts?.passed ?? testsInState(verdict, 'pass').length) === 0
  );
}

function formatSkips(count: number, reasons: readonly string[]): string {
  const total = count === 1 ? '1 test skipped' : `${count} tests skipped`;
  if (reasons.length === 0) return total;

  const shown = reasons.slice(0, REASONS_SHOWN);
  if (reasons.length > REASONS_SHOWN) shown.push('and other reasons');
  return `${total} (${shown.join('; ')})`;
}

/**
 * A check that reports only failing tests needs review, because a suite that crashed or did not
 * load often looks the same.
 */
export function noPassReason({
  check,
  status,
  passed,
  failed,
}: work.VerdictSummary): work.ReviewReason[] {
  const detail = `${check} reports no passing test. Fix its failures, or make it list the tests that pass (often -v)`;
  return status === 'red' && passed === 0 && failed > 0 ? [{ kind: 'unusable-check', detail }] : [];
}

/** The verdict of a check that was never started. */
export function notRunVerdict(
  cause: string,
  tail: string = '',
  durationMs: number = 0,
): Omit<work.CheckVerdict, 'check'> {
  return {
    exitCode: null,
    tests: null,
    counts: null,
    findings: [],
    cached: false,
    output: null,
    status: 'unavailable',
    cause: cause.slice(0, 500),
    durationMs,
    tail: tail.slice(-4096),
  };
}

/**
 * Lists what differs between two lists of verdicts for the same checks in the same order. An entry
 * is `check: test` if the tests have names, and otherwise the check's name.
 */
export function verdictDifferences(
  a: readonly work.CheckVerdict[],
  b: readonly work.CheckVerdict[],
): readonly string[] {
  const found: string[] = [];
  for (const [index, verdict] of a.entries()) {
    const other = b[index]!;
    const names = differingTests(verdict, other);
    found.push(...names.map((name) => `${verdict.check}: ${name}`));

    const checkDiffers =
      verdict.status !== other.status ||
      (verdict.tests === null) !== (other.tests === null) ||
      JSON.stringify(verdict.counts) !== JSON.stringify(other.counts) ||
      verdict.findings.join('\n') !== other.findings.join('\n');
    if (names.length === 0 && checkDiffers) found.push(verdict.check);
  }
  return found;
}

function differingTests(
  { tests: a }: work.CheckVerdict,
  { tests: b }: work.CheckVerdict,
): string[] {
  if (a === null || b === null) return [];
  const names = new Set([...Object.keys(a), ...Object.keys(b)]);
  return [...names].filter((name) => a[name] !== b[name]);
}

export type VerdictWithSpec = Verdict & { readonly spec: work.CheckSpec };
