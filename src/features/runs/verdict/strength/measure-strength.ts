/**
 * Measures how much of a change the tests pin down. The lines that ran are known from the checks'
 * own run. Reverted hunks and mutants need further runs, and are tried only at depth `full`.
 * Both are called faults: deliberate edits that good tests would notice.
 */
import type { work } from '../../contracts/index.ts';
import { truncate } from '../../../../core/kernel/truncate.ts';
import { InterruptedError } from '../../../../runtime/embedded/activity.ts';
import {
  inspectsFiles,
  isWithin,
  textCache,
  verdictKey,
  type VerdictWithSpec,
  withPrerequisites,
} from '../../checks/io/index.ts';
import type { ChangedCode } from '../changed-code.ts';
import { hasMutationOperators } from '../core/strength/mutants.ts';
import {
  notMeasured,
  type FaultOutcome,
  summarizeLines,
  summarizeTrials,
} from '../core/strength/strength-summary.ts';
import { canNotice } from '../core/strength/trial-outcome.ts';
import { combineCoverage, type Coverage } from '../coverage/line-coverage.ts';
import {
  type ReproductionFile,
  writeReproductionFiles,
} from '../reproduction/reproduction-files.ts';
import type { TrialRuns } from '../trial-runs.ts';
import { FaultRunner, OUT_OF_TIME, type Suite } from './fault-runner.ts';
import { limitingEachProgram } from './program-limits.ts';
import { type Faults, listFaults, markUnreached, tryFaults } from './try-faults.ts';
import { NEEDS_FULL, NO_TESTS, SWITCHED_OFF } from '../core/evidence-text.ts';

/**
 * A reproduction that passes with the change: its files, and the checks that run it, with their
 * verdicts.
 */
export interface PassingReproduction {
  readonly files: readonly ReproductionFile[];
  readonly verdicts: readonly VerdictWithSpec[];
}

const REASON_CHARS_MAX = 160;
const CHECKS_NAMED = 10;
const NOT_SEEN = 'the tests use the file in a way that coverage does not show';
const TOO_LARGE = 'the change is too large to read in full';

/**
 * Rejects only if it is cancelled. Any other failure is reported in `notMeasured`, because it says
 * nothing about the change.
 */
export async function measureTestStrength(
  runs: TrialRuns,
  { parent, depth }: Omit<work.EvidenceRequest, 'reproduction'>,
  reproduction: PassingReproduction | null,
): Promise<work.TestStrength> {
  if (depth === 'off') return nothingMeasured(SWITCHED_OFF);
  try {
    return await new Measurement(
      runs,
      await runs.changedCode(),
      reproduction,
      depth === 'full',
    ).run(parent);
  } catch (error) {
    return nothingMeasured(failureReason(error, runs));
  }
}

class Measurement {
  readonly #runs: TrialRuns;
  readonly #change: ChangedCode;
  readonly #reproduction: PassingReproduction | null;
  readonly #isFull: boolean;
  readonly #suite: Suite;
  readonly #faults: Faults;
  #coverage: Coverage;

  constructor(
    runs: TrialRuns,
    change: ChangedCode,
    reproduction: PassingReproduction | null,
    isFull: boolean,
  ) {
    this.#runs = runs;
    this.#change = change;
    this.#reproduction = reproduction;
    this.#isFull = isFull;
    this.#suite = selectSuite(runs, reproduction);
    this.#faults = listFaults(change.files);
    this.#coverage = combineCoverage(this.#suite.tests, change.lines);
  }

  async run(parent: string): Promise<work.TestStrength> {
    if (this.#change.files.length === 0 || this.#suite.tests.length === 0) {
      return this.#summarize(NO_TESTS);
    }
    if (!this.#isFull) return this.#summarize(NEEDS_FULL);

    // A fault in code that no test runs is marked as survived without a trial. But coverage can
    // miss code that ran. Files with `caveats` may have run where it is not recorded, so they get
    // no marks. In `unloaded` files no line ran, but a test may have evaluated their text or run a
    // copy, so their hunks are tried despite the marks.
    const { hunks, mutants } = this.#faults;
    const { files, caveats, unloaded } = this.#coverage;
    markUnreached(this.#faults, new Map([...files].filter(([path]) => !caveats.has(path))));
    const pathsToTry = [...hunks, ...mutants].flatMap(({ file, outcome }) =>
      outcome === null || unloaded.has(file.path) ? file.path : [],
    );
    // If nothing is left to try, every fault has an outcome, and the reason is not shown.
    if (pathsToTry.length === 0) return this.#summarize(NEEDS_FULL);

    const { checks, io } = this.#runs;
    const cache = textCache(checks.options.places.verdicts);
    const key = await this.#cacheKey(parent);
    const cached = checks.readsCache ? await cache.get(key) : null;
    if (cached !== null) return JSON.parse(cached) as work.TestStrength;

    try {
      await this.#tryFaults(unloaded);
    } catch (error) {
      return this.#summarize(failureReason(error, this.#runs));
    }

    // A check is not run on faults outside its directory, so the result names such checks.
    const skippedChecks = this.#suite.tests.filter(({ spec }) =>
      pathsToTry.some((path) => !isWithin(path, spec.directory)),
    );
    const otherChecks = skippedChecks.slice(0, CHECKS_NAMED).map(({ check }) => check);
    // `OUT_OF_TIME` labels only the faults that still have no outcome. If the time sufficed, there
    // are none.
    const strength = {
      ...this.#summarize(OUT_OF_TIME),
      ...(otherChecks.length === 0 ? {} : { otherChecks }),
    };
    if (!io.signal.aborted) await cache.put(key, JSON.stringify(strength));
    return strength;
  }

  async #cacheKey(parent: string): Promise<string> {
    const { checks, accepted, io } = this.#runs;
    const { builds, tests, unstable } = this.#suite;
    const specs = [...builds, ...tests].map(({ spec }) => spec);
    return verdictKey([
      'strength full',
      await (await this.#runs.trees()).readTreeId(parent),
      ...(await checks.keys(accepted.payload, specs, io)),
      JSON.stringify([...unstable, ...specs.map(({ name }) => name)]),
      ...(this.#reproduction?.files ?? []).flatMap(({ path, content }) => [
        path,
        Buffer.from(content).toString('base64'),
      ]),
    ]);
  }

  /** The hunks of the `unloaded` files are tried although no test seems to run them. */
  async #tryFaults(unloaded: ReadonlySet<string>): Promise<void> {
    const { checks, accepted, io } = this.#runs;
    const options = { label: 'strength', isPrivate: this.#reproduction !== null, mayOverlap: true };
    const limited = {
      ...io,
      exec: limitingEachProgram(io.exec, checks.options.eachAllowance ?? {}),
    };
    const specs = [...this.#suite.builds, ...this.#suite.tests].map(({ spec }) => spec);
    const needed = await withPrerequisites(
      specs,
      ({ kind }) => kind === 'tests',
      accepted.payload,
      io,
    );
    const builds = this.#suite.builds.filter(({ spec }) => needed.includes(spec));

    const reached = await checks.withEditableCheckout(
      accepted.payload,
      options,
      limited,
      async (checkout) => {
        const files = this.#reproduction?.files ?? [];
        await writeReproductionFiles(checkout.directory, files);
        const runner = new FaultRunner(
          checkout,
          { ...this.#suite, builds },
          io,
          files.length === 0,
        );
        const touched = [...files.map(({ path }) => path), ...this.#change.tests];
        const likely = (path: string): string[] => [
          ...new Set([...touched, ...(this.#coverage.testFiles.get(path) ?? [])]),
        ];
        return tryFaults(this.#faults, runner, likely, unloaded);
      },
    );

    // A test caught a fault in the `reached` files, so their coverage was wrong and is withdrawn.
    const { files, unmeasured } = this.#coverage;
    this.#coverage = {
      ...this.#coverage,
      files: new Map([...files].filter(([path]) => !reached.has(path))),
      unmeasured: new Map([
        ...unmeasured,
        ...[...reached].map((path) => [path, NOT_SEEN] as const),
      ]),
    };
  }

  /** `untriedReason` is reported for each fault that has no outcome, and is otherwise unused. */
  #summarize(untriedReason: string): work.TestStrength {
    const { files, lines, notReverted, isPartial } = this.#change;
    const unread = isPartial ? [TOO_LARGE] : [];
    const withOutcomes = <Place>(
      faults: readonly { place: Place; outcome: FaultOutcome | null }[],
    ): { place: Place; outcome: FaultOutcome }[] =>
      faults.map(({ place, outcome }) => ({ place, outcome: outcome ?? untried(untriedReason) }));
    const reasons = (faults: readonly { outcome: FaultOutcome }[]): string[] =>
      faults.flatMap(({ outcome }) => (outcome.result === null ? [outcome.why] : []));

    const hunks = withOutcomes(this.#faults.hunks);
    const mutants = withOutcomes(this.#faults.mutants);
    const { unmeasured, caveats } = this.#coverage;
    const lineReasons =
      this.#suite.tests.length === 0
        ? [...unmeasured].map(() => NO_TESTS)
        : [...unmeasured.values(), ...caveats.values()];
    const unmutated = [...lines.keys()].flatMap((path) =>
      hasMutationOperators(path) || !this.#isFull
        ? []
        : `${extension(path)} files cannot be mutated`,
    );
    const hasLines = unmeasured.size === 0 || unmeasured.size < lines.size;

    return {
      ...(hasLines ? { lines: summarizeLines(files, this.#coverage.files) } : {}),
      hunks: summarizeTrials(hunks),
      mutants: summarizeTrials(mutants),
      notMeasured: [
        ...notMeasured('lines', [...unread, ...lineReasons]),
        ...notMeasured('hunks', [...unread, ...reasons(hunks), ...notReverted]),
        ...notMeasured('mutants', [...unread, ...unmutated, ...reasons(mutants)]),
      ].map((entry) => ({ ...entry, why: truncate(entry.why, REASON_CHARS_MAX, '') })),
    };
  }
}

/**
 * Returns the reproduction's checks, the run's test checks and the task's own, each command once,
 * and the builds before them.
 */
function selectSuite(runs: TrialRuns, reproduction: PassingReproduction | null): Suite {
  const unstable = new Set(runs.unstable);
  // `compared` has the verdicts of each of the run's checks before and after the change. `after` is
  // null if the change removes the check.
  const checks = [
    ...runs.accepted.compared.flatMap(({ after }) => after ?? []),
    ...runs.accepted.taskChecks,
  ];
  const all = [...(reproduction?.verdicts ?? []), ...checks];
  const tests = all.filter(
    (verdict, at) =>
      verdict.spec.kind === 'tests' &&
      !inspectsFiles(verdict.spec.command) &&
      canNotice(verdict, unstable) &&
      all.findIndex(
        ({ spec }) =>
          spec.command === verdict.spec.command && spec.directory === verdict.spec.directory,
      ) === at,
  );

  const lastTest = checks.findLastIndex(({ spec }) => spec.kind === 'tests');
  const builds = checks.filter(
    ({ spec, status }, at) =>
      spec.kind !== 'tests' &&
      /^(?:green|red)$/.test(status) &&
      (at < lastTest || (reproduction !== null && spec.kind === 'build')),
  );
  return { builds, tests, unstable };
}

const untried = (why: string): FaultOutcome => ({ result: null, why });
const extension = (path: string): string => /\.\w+$/.exec(path)?.[0] ?? 'script';

function nothingMeasured(why: string): work.TestStrength {
  return { notMeasured: (['lines', 'hunks', 'mutants'] as const).map((what) => ({ what, why })) };
}

/** Describes an error of the measurement, or rethrows it if the work was stopped from outside. */
function failureReason(error: unknown, { io }: TrialRuns): string {
  if (io.signal.aborted || error instanceof InterruptedError) throw error;
  const message = error instanceof Error ? error.message : String(error);
  return truncate(`the measurement failed: ${message.split('\n')[0]}`, REASON_CHARS_MAX, '');
}
