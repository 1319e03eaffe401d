/**
 * Takes the baseline of `skein check` and `skein land`, after the change has been run. A check that
 * passes all its tests cannot have got worse, so the base runs only the checks that leave a
 * question open, and runs them once.
 */
import type { work } from '../../contracts/index.ts';
import type { ActivityIo } from '../../../../runtime/embedded/activity.ts';
import { seedingCaches } from '../../workspace/io/environment/build-caches.ts';
import { type Base, checksInTree, describeBaseline, isClean, mergeVerdicts } from './baseline.ts';
import type { Checks, Measured } from './checker.ts';
import { lacksKnownTests, rememberTests } from './known-tests.ts';
import { narrowToTests } from './selection/narrow-tests.ts';
import { CheckRuns, runChecks } from './retry.ts';
import { withRunnerCommand } from './selection/runner-command.ts';
import { isStatic } from './selection/static-checks.ts';
import { inspectsFiles } from './detection/script.ts';
import { asTestCheck, summarizeVerdict, testsInState, type Verdict } from './verdicts.ts';

export interface BaseDemand {
  /**
   * The first results on the changed tree. Without them, every check needs a result on the base.
   */
  readonly change?: Measured;
  /** True if even the checks that pass all their tests need one. */
  readonly isNeeded: boolean;
  /** Called if anything has to run. */
  readonly onStart: (() => void) | undefined;
}

export async function baselineOnDemand(
  checks: Checks,
  base: Base,
  { change, isNeeded, onStart }: BaseDemand,
  io: ActivityIo,
): Promise<work.BaselineResult> {
  const specs =
    checks.options.plan === undefined ? base.checks : await checksInTree(checks, base, io);
  const target = { ...base, checks: specs };
  let hasStarted = false;
  const start = (): void => {
    if (!hasStarted) onStart?.();
    hasStarted = true;
  };

  const cached = await checks.cachedVerdicts(await checks.keys(target, specs, io), specs, io, {
    despiteServices: true,
  });
  const known: (Verdict | null)[] = [];
  const uncompared: string[] = [];
  for (const [index, spec] of specs.entries()) {
    const now = change?.results.find((result) => isSameCheck(result.spec, spec))?.verdict;
    const earlier = cached[index] ?? null;
    const hasPassed = now !== undefined && isClean(now);
    const lacksTests = hasPassed && (await lacksKnownTests(checks.options.places, spec, now));
    const mayStandIn = async (verdict: Verdict): Promise<boolean> =>
      // Cargo still runs on a base that is needed, because that fills the cache of its compiled
      // dependencies.
      (isStatic(asTestCheck(spec, verdict)) &&
        verdict.sarif === undefined &&
        !(isNeeded && /\bcargo (?:clippy|check|build)\b/.test(spec.command))) ||
      (!isNeeded &&
        earlier === null &&
        reportsTests(asTestCheck(spec, verdict), verdict) &&
        lacksTests !== true &&
        (await skipsAlike(checks, target, spec, verdict, start, io)));

    // A linter's findings do not vary between runs.
    const isSettled =
      earlier !== null &&
      (isClean(earlier) ||
        (asTestCheck(spec, earlier).kind !== 'tests' && earlier.findings.length > 0));
    // A failure may come from the state of a service, which an earlier result does not reflect.
    if (isSettled && (hasPassed || !checks.usesServices)) known.push(earlier);
    else known.push(hasPassed && (await mayStandIn(now)) ? now : null);
    if (
      hasPassed &&
      known[index] === now &&
      lacksTests === null &&
      summarizeVerdict(now).passed > 0
    ) {
      uncompared.push(spec.name);
    }
  }

  const open = change?.problem == null ? specs.filter((_, index) => known[index] === null) : [];
  if (open.length > 0) start();
  const { verdicts, unstable, notes } = await runBase(checks, target, open, io);

  const all = specs.flatMap((spec, index) => {
    const verdict = known[index] ?? verdicts.get(spec.name);
    return verdict === undefined ? [] : { ...verdict, spec: asTestCheck(spec, verdict) };
  });

  for (const verdict of all) await rememberTests(checks.options.places, verdict.spec, verdict);
  await checks.prune();
  return describeBaseline(
    checks,
    target,
    { verdicts: all, unstable, notes: [...notes, ...uncomparedNotes(uncompared)] },
    io,
  );
}

function uncomparedNotes(checks: readonly string[]): string[] {
  const unknown = `the base did not run, and no earlier list of tests is known for ${checks.join(', ')}`;
  return checks.length === 0
    ? []
    : [`${unknown}: --require verified also shows whether tests have vanished`];
}

function isSameCheck(a: work.CheckSpec, b: work.CheckSpec): boolean {
  return a.name === b.name && a.command === b.command && a.directory === b.directory;
}

/**
 * False if the changed code may have ended a test check before its tests, which only the base can
 * show.
 */
function reportsTests({ kind, command }: work.CheckSpec, verdict: Verdict): boolean {
  if (kind !== 'tests' || inspectsFiles(command)) return true;
  // node:test reports a file that exits before its tests as one passing test.
  return (
    summarizeVerdict(verdict).passed > 0 &&
    !testsInState(verdict, 'pass').some((name) => /^\S+\.[cm]?[jt]s$/.test(name))
  );
}

/**
 * Whether the tests that are skipped with the change are known to be skipped on the base too. Only
 * they are run there.
 */
async function skipsAlike(
  checks: Checks,
  target: Base,
  spec: work.CheckSpec,
  now: Verdict,
  onRun: () => void,
  io: ActivityIo,
): Promise<boolean> {
  if (summarizeVerdict(now).skipped === 0) return true;
  const narrowed = narrowToTests(await withRunnerCommand(spec, target, io), now, 'skip');
  if (narrowed === null) return false;
  const specs = target.checks.map((check) => (check === spec ? narrowed : check));
  const request = {
    checks: specs,
    wants: (check: work.CheckSpec) => check === narrowed,
    serial: false,
  };
  const [result] = (
    await runChecks(checks, target, { ...request, unstable: [], blames: () => false }, io)
  ).results;
  if (result?.verdict.cached === false) onRun();
  return testsInState(now, 'skip').every((test) => result?.verdict.tests?.[test] === 'skip');
}

interface BaseResults {
  readonly verdicts: ReadonlyMap<string, Verdict>;
  readonly unstable: readonly string[];
  readonly notes: readonly string[];
}

async function runBase(
  checks: Checks,
  target: Base,
  open: readonly work.CheckSpec[],
  baseIo: ActivityIo,
): Promise<BaseResults> {
  if (open.length === 0) return { verdicts: new Map(), unstable: [], notes: [] };
  // The base is the user's own commit, so its build output may fill the caches.
  const io = seedingCaches(baseIo);
  const wants = ({ name }: work.CheckSpec): boolean => open.some((spec) => spec.name === name);
  const runs = await CheckRuns.start(
    checks,
    target,
    { checks: target.checks, wants, serial: false },
    io,
  );
  if (runs.measured.problem !== null) {
    // As in a run's baseline, the packages of the working tree stand in for those that cannot be
    // installed.
    const { verdicts, notes } = await checks.runFresh(target, target.checks, 'base', io);
    return {
      verdicts: new Map(verdicts.map((verdict) => [verdict.check, verdict])),
      unstable: [],
      notes,
    };
  }
  // A test that fails here protects nothing, so its failure must recur.
  const first = runs.measured.results;
  const blames = (verdict: Verdict): boolean =>
    summarizeVerdict(verdict).failed > 0 && verdict.flaky === undefined;
  const { results, notes } = await runs.settle({ unstable: [], blames });
  const verdicts = results.map(({ verdict }, index) =>
    verdict.flaky === undefined || verdict.cached
      ? verdict
      : mergeVerdicts(verdict, first[index]!.verdict),
  );
  return {
    verdicts: new Map(verdicts.map((verdict) => [verdict.check, verdict])),
    unstable: results.flatMap(({ verdict }) => verdict.flaky ?? []),
    notes,
  };
}
