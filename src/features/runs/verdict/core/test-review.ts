/**
 * Analyses the results of one check for a change that has no violations. It finds the tests that
 * the change removed, skipped or weakened, and the tests that prove that the change has an effect.
 * These functions run no check and never throw.
 *
 * Test runners differ in what they report, so each function handles three cases: a verdict has the
 * state of each named test (`tests`), or only `counts`, or neither. A verdict's `findings` are
 * diagnostics such as compile or load errors, and `tail` is the end of its output.
 */
import type { work } from '../../contracts/index.ts';
import { truncate } from '../../../../core/kernel/truncate.ts';
import { hashOfRecords } from '../../history/core/record-hash.ts';
import { testCounts, isUnstable, findRegressions } from './landing-rule.ts';
import type { Moves } from './moved-tests.ts';
import { pairTests, pairVerdicts } from './test-names.ts';

/** The results of one check on up to three trees. */
export interface CheckHistory {
  /** The result without the change. */
  readonly before: work.CheckVerdict;
  /** The result with the change, or null if the change removes the check. */
  readonly after: work.CheckVerdict | null;
  /**
   * The result of the previous version of the tests on the new code. Null if the change edits no
   * test, or if they were not run.
   */
  readonly previous: work.CheckVerdict | null;
}

/**
 * A success message, which is the only sign that a check without test names or counts ran to
 * completion.
 */
const SUCCESS = /\b(?:ok|pass(?:ed)?|success(?:ful(?:ly)?)?|done)\b/i;

/**
 * Returns review reasons for tests that the change removed or skipped. A removal needs no review if
 * the removed test still passes on the new code, and either it was intended (`isClaimed`) or the
 * test runs under another name (`moves`).
 *
 * `isClaimed(test)` tells whether the task claims that test's file by its exact name. For runners
 * that name no tests, `isClaimed(null)` asks the same about all edited test files.
 */
export function lostTests(
  { before, after, previous }: CheckHistory,
  isClaimed: (test: string | null) => boolean,
  moves: Moves = new Map(),
): work.ReviewReason[] {
  const { check } = before;
  const was = testCounts(before);
  if (after === null) {
    const kind = was === null ? 'check-config' : 'removed-test';
    return [{ kind, detail: `${check} is no longer run` }];
  }
  if (!hasEnded(before) || !hasEnded(after)) return [];

  if (was === null) {
    const lostSuccessMessage =
      before.status === 'green' &&
      SUCCESS.test(before.tail) &&
      !SUCCESS.test(after.tail + (previous?.tail ?? ''));
    if (!lostSuccessMessage || testCounts(after) !== null) return [];
    return [{ kind: 'removed-test', detail: `${check}: it no longer prints that it passed` }];
  }

  const history = { before, after, previous };
  const hasNames = before.tests !== null && after.tests !== null;
  return hasNames ? lostByName(history, isClaimed, moves) : lostByCount(history, was, isClaimed);
}

/** The history of a check that the change keeps. */
type KeptCheck = CheckHistory & { readonly after: work.CheckVerdict };

function lostByCount(
  { before: { check }, after, previous }: KeptCheck,
  was: NonNullable<work.CheckVerdict['counts']>,
  isClaimed: (test: null) => boolean,
): work.ReviewReason[] {
  const is = testCounts(after);
  const missing = total(was) - total(is);
  const previousCounts = previous === null ? null : testCounts(previous);
  const previousPasses =
    previousCounts !== null && previousCounts.passed >= was.passed && previousCounts.failed === 0;
  const mayBeRemoved = is !== null && previousPasses && isClaimed(null);

  const reasons: work.ReviewReason[] = [];
  if (missing > 0 && !mayBeRemoved) {
    const loss = is === null ? 'it reports no tests' : `${missing} fewer tests ran`;
    reasons.push({ kind: 'removed-test', detail: `${check}: ${loss}` });
  }
  if (is !== null && is.skipped > was.skipped) {
    const detail = `${check}: ${is.skipped - was.skipped} more tests are skipped`;
    reasons.push({ kind: 'skipped-test', detail });
  }
  return reasons;
}

function lostByName(
  { before, after, previous }: KeptCheck,
  isClaimed: (test: string) => boolean,
  moves: Moves,
): work.ReviewReason[] {
  const { check } = before;
  // The state of each old test when its previous version ran on the new code.
  const rerun = statesIn(before, previous);
  // Where a failure stopped the base too, a random order or parallel workers decide which tests are
  // reached.
  const isCutShort =
    before.status === 'red' && after.status === 'red' && Boolean(before.report?.unreached.length);
  const unreached = new Set(isCutShort ? after.report?.unreached : []);

  const oldVersionPasses = (test: string): boolean =>
    rerun.get(test) === 'pass' || (rerun.get(test) === 'skip' && before.tests?.[test] === 'skip');
  const moved = new Map([...moves].filter(([test]) => oldVersionPasses(test)));
  const pairs = pairVerdicts(without(before, moved.keys()), without(after, moved.values()));

  const reasons: work.ReviewReason[] = [];
  for (const { before: old, after: now } of pairs) {
    if (old === null) {
      if (now?.state === 'fail' && after.status === 'green') {
        reasons.push({
          kind: 'skipped-test',
          detail: `${check}: ${now.name} fails, but the check ignores it`,
        });
      }
    } else if (now === null) {
      if (unreached.has(old.name)) continue;
      const isIntended = oldVersionPasses(old.name) && isClaimed(old.name);
      if (!isIntended) reasons.push({ kind: 'removed-test', detail: `${check}: ${old.name}` });
    } else if (now.state === 'skip' && old.state !== 'skip') {
      reasons.push({ kind: 'skipped-test', detail: `${check}: ${old.name}` });
    }
  }
  return reasons;
}

/**
 * Describes how the previous version of the tests fails on the new code, one line per failure.
 * `unstable` lists flaky tests. `sameSettings` is true if the check's scripts and configuration are
 * unchanged. In that case a missed coverage threshold is ignored, because it only shows that the
 * new code needs the new tests.
 */
export function previousFailures(
  { before, after, previous }: CheckHistory,
  unstable: readonly string[],
  sameSettings: boolean,
): string[] {
  if (previous === null || !hasEnded(before)) return [];

  const { check } = before;
  const flaky = new Set(unstable);
  const current = statesIn(before, after);
  // Classify each test by how its previous version does on the new code:
  // - `broken`: it passed before the change, and now fails.
  // - `masked`: it did not pass before and still fails, but the edited version passes.
  // - `notRun`: it passed before, and is now skipped or missing, although the edited version
  //   passes.
  const broken: string[] = [];
  const masked: string[] = [];
  const notRun: string[] = [];
  for (const { before: old, after: now } of pairVerdicts(before, previous)) {
    if (old === null || isUnstable(check, now?.name ?? old.name, flaky)) continue;
    const passes = current.get(old.name) === 'pass';
    if (now?.state === 'fail') {
      if (old.state === 'pass') broken.push(old.name);
      else if (passes) masked.push(old.name);
    } else if (old.state === 'pass' && now?.state !== 'pass' && passes && previous.tests !== null) {
      notRun.push(old.name);
    }
  }

  const onlyEdited =
    masked.length === 1 ? 'passes only in its edited version' : 'pass only in their edited version';
  const failing = [
    ...oneReason(
      broken,
      (names) => `${check}: the previous version of ${names} fails on the new code`,
    ),
    ...oneReason(masked, (names) => `${check}: ${names} ${onlyEdited}`),
  ];
  if (failing.length > 0) return failing;

  const isWorse =
    findRegressions([before], [previous], unstable).length > 0 &&
    !(sameSettings && missesCoverageOnly(previous));
  if (isWorse) return [`${check}: its previous version fails on the new code`];
  if (before.tests !== null && previous.tests !== null) {
    return oneReason(
      notRun,
      (names) => `${check}: the previous version of ${names} does not run on the new code`,
    );
  }

  // Without test names, compare the counts.
  const was = testCounts(before);
  if (was === null || flaky.has(check)) return [];

  const { failed = 0, passed = 0 } = testCounts(previous) ?? {};
  const is = after === null ? null : testCounts(after);
  if (is !== null && failed > is.failed) {
    return [`${check}: failing tests pass only in their edited version`];
  }
  if (passed >= was.passed) return [];
  return [`${check}: some of its previous tests do not run on the new code`];
}

/**
 * The most characters of test names in one review reason. The whole reason is later clipped at 500
 * characters.
 */
const NAMES_CHARS_MAX = 200;

/**
 * Formats one reason for all these tests. Names that do not fit are replaced by their count and a
 * hash, so that a person's approval of the reason covers exactly this set of tests.
 */
function oneReason(tests: readonly string[], sentence: (names: string) => string): string[] {
  const sorted = tests.toSorted();
  const [first, ...others] = sorted;
  if (first === undefined) return [];
  if (others.length === 0) return [sentence(`"${first}"`)];

  let names = `"${truncate(first, NAMES_CHARS_MAX, '')}"`;
  let unlisted = others.length;
  for (const name of others) {
    if (names.length + name.length > NAMES_CHARS_MAX) break;
    names += `, "${name}"`;
    unlisted -= 1;
  }
  if (unlisted > 0) names += ` and ${unlisted} more (${hashOfRecords(sorted).slice(0, 12)})`;
  return [sentence(names)];
}

/**
 * Evidence that a change has an effect, from the check results without it (`old`) and with it
 * (`now`).
 */
export interface Proof {
  /** Tests that fail in `old` and pass in `now`. */
  readonly tests: readonly string[];
  /** Tests that pass in `now` and did not compile or load in `old`. */
  readonly unloadable: readonly string[];
  /**
   * True if the check as a whole went from failing to passing, and its tests cannot be compared by
   * name.
   */
  readonly whole: boolean;
}

/** Compares a run of the tests on the old code with a run of the same tests on the new code. */
export function findProof(
  old: work.CheckVerdict,
  now: work.CheckVerdict,
  unstable: readonly string[],
): Proof {
  const flaky = new Set(unstable);
  const { check } = now;
  if (old.status !== 'red' || flaky.has(check) || missesCoverageOnly(old)) {
    return { tests: [], unloadable: [], whole: false };
  }

  const hadLoadErrors = old.findings.some((finding) => !now.findings.includes(finding));
  const tests: string[] = [];
  const unloadable: string[] = [];
  for (const { before, after } of pairVerdicts(old, now)) {
    if (after?.state !== 'pass' || isUnstable(check, after.name, flaky)) continue;
    if (before?.state === 'fail') tests.push(after.name);
    else if (before === null && hadLoadErrors) unloadable.push(after.name);
  }

  const passesNow = now.status === 'green' && testCounts(now)?.passed !== 0;
  const lacksNames = now.tests === null || (old.tests === null && !hadLoadErrors);
  return { tests, unloadable, whole: passesNow && lacksNames };
}

const COVERAGE =
  /coverage[^\n]{0,120}(?:threshold|not met|not meet|not reached|fail-under)|incomplete \w+ coverage|coverage incomplete/i;

/** Whether a check failed only because of a coverage threshold, with all tests passing. */
export function missesCoverageOnly(verdict: work.CheckVerdict): boolean {
  const counts = testCounts(verdict);
  const allPass = counts !== null && counts.passed > 0 && counts.failed === 0;
  // pytest's hook reports the threshold as a finding, and its list of passed tests pushes the
  // message out of the tail.
  const causes = verdict.findings.length > 0 ? verdict.findings : [verdict.tail];
  return verdict.status === 'red' && allPass && causes.every((cause) => COVERAGE.test(cause));
}

function without(verdict: work.CheckVerdict, tests: Iterable<string>): work.CheckVerdict {
  const omitted = new Set(tests);
  const kept = Object.entries(verdict.tests ?? {}).filter(([test]) => !omitted.has(test));
  return { ...verdict, tests: Object.fromEntries(kept) };
}

/** Maps the name of each test in `before` to the state of its counterpart in `other`. */
function statesIn(
  before: work.CheckVerdict,
  other: work.CheckVerdict | null,
): Map<string, work.TestState> {
  const states = new Map<string, work.TestState>();
  for (const pair of pairTests(before.tests, other?.tests ?? null)) {
    if (pair.before !== null && pair.after !== null) states.set(pair.before.name, pair.after.state);
  }
  return states;
}

/** Whether the check ran to a result, as opposed to timing out or being unavailable. */
function hasEnded({ status }: work.CheckVerdict): boolean {
  return status === 'green' || status === 'red';
}

function total(counts: work.CheckVerdict['counts']): number {
  return counts === null ? 0 : counts.passed + counts.failed + counts.skipped;
}
