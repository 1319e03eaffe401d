/** Measures how much of a change the tests pin down: which changed lines run, and which reverted hunks and mutants are caught. */
import type { work } from '../../../../core/contracts/index.ts';
import { InterruptedError } from '../../../../runtime/embedded/activity.ts';
import { type EditableCheckout, inspectsFiles, mayBuild, type VerdictWithSpec } from '../../checks/io/index.ts';
import { clip } from '../../core/record-size.ts';
import { isCode } from '../core/screening/file-roles.ts';
import type { ChangedSource } from '../core/strength/hunks.ts';
import { hasMutationOperators } from '../core/strength/mutants.ts';
import { notMeasured, type Outcome, summarizeLines, summarizeTrials } from '../core/strength/strength-summary.ts';
import { canNotice } from '../core/strength/trial-outcome.ts';
import { canMeasureCoverage, type CoverageRun, runWithCoverage } from '../coverage/line-coverage.ts';
import { type ReproductionFile, writeReproductionFiles } from '../reproduction/reproduction-files.ts';
import type { TrialRuns } from '../trial-runs.ts';
import { type ChangedSources, readChangedSources } from './changed-sources.ts';
import { FaultRunner, judgeRun, type Suite, totalDuration } from './fault-runner.ts';
import { OUT_OF_TIME, SETUP_TOO_SLOW, TimeBudget } from './time-budget.ts';
import { type Faults, listFaults, markUnreached, tryFaults } from './try-faults.ts';

/** A reproduction that passes with the change: its files, and the checks that run it, with their verdicts. */
export interface PassingReproduction {
  readonly files: readonly ReproductionFile[];
  readonly verdicts: readonly VerdictWithSpec[];
}

export const MUTANTS_NEED_SANDBOX = 'without the full sandbox, mutants run only with --evidence full';

const REASON_CHARS_MAX = 160;
const FILES_NAMED = 3;
const NOT_SEEN = 'the tests use the file in a way that coverage does not show';
const TOO_LARGE = 'the change is too large to read in full';

/** Rejects only if it is cancelled. Any other failure is reported in `notMeasured`, because it says nothing about the change. */
export async function measureTestStrength(
  runs: TrialRuns,
  { parent, depth, isDefaultDepth = false }: Omit<work.EvidenceRequest, 'reproduction'>,
  reproduction: PassingReproduction | null,
): Promise<work.TestStrength> {
  if (depth === 'off') return nothingMeasured('it is switched off');
  try {
    const startedAt = performance.now();
    const change = await readChangedSources(runs, parent);
    const shared = sharedVerdicts(runs);
    const checksMs = totalDuration(shared.length > 0 ? shared : runs.accepted.taskChecks);
    const budget = new TimeBudget(depth, checksMs, performance.now() - startedAt);
    // A mutant can turn a test against the user's files, for example by inverting the condition before a deletion.
    const mayMutate = runs.accepted.payload.sandbox === 'full' || (depth === 'full' && !isDefaultDepth);
    return await new Measurement(runs, change, reproduction, budget, mayMutate).run();
  } catch (error) {
    return nothingMeasured(failureReason(error, runs));
  }
}

class Measurement {
  readonly #runs: TrialRuns;
  readonly #change: ChangedSources;
  readonly #reproduction: PassingReproduction | null;
  readonly #budget: TimeBudget;
  readonly #suite: Suite;
  readonly #faults: Faults;
  readonly #mutantRefusal: Outcome | null;
  /** The changed lines of each file that a coverage tool may be able to measure. */
  readonly #coverable: ReadonlyMap<string, ReadonlySet<number>>;
  #coverage: Omit<CoverageRun, 'verdicts'> = {
    files: new Map(),
    unmeasured: new Map(),
    testFiles: new Map(),
    unloaded: new Set(),
  };

  constructor(
    runs: TrialRuns,
    change: ChangedSources,
    reproduction: PassingReproduction | null,
    budget: TimeBudget,
    mayMutate: boolean,
  ) {
    this.#runs = runs;
    this.#change = change;
    this.#reproduction = reproduction;
    this.#budget = budget;
    this.#suite = selectSuite(runs, reproduction);
    this.#faults = listFaults(change.files);
    this.#mutantRefusal = mayMutate ? null : { result: null, why: MUTANTS_NEED_SANDBOX };
    const specs = this.#suite.tests.map(({ spec }) => spec);
    const coverable = change.files.filter((file) => hasChangedCode(file) && canMeasureCoverage(file.path, specs));
    this.#coverable = new Map(coverable.map(({ path, hunks }) => [path, new Set(hunks.flatMap(({ lines }) => lines))]));
  }

  async run(): Promise<work.TestStrength> {
    const { builds, tests } = this.#suite;
    if (this.#change.files.length === 0 || tests.length === 0) return this.#summarize('there is no usable test check');
    const hasCoverage = this.#coverable.size > 0 && totalDuration([...builds, ...tests]) <= this.#budget.leftMs;
    if (!hasCoverage) this.#budget.startTrials();
    if (totalDuration([...builds, tests[0]!]) > this.#budget.leftMs) return this.#summarize(OUT_OF_TIME);
    if (!this.#setupFits(totalDuration([...builds, ...(hasCoverage ? tests : [tests[0]!])])))
      return this.#summarize(SETUP_TOO_SLOW);
    const { checks, accepted, io } = this.#runs;
    const options = { label: 'strength', isPrivate: this.#reproduction !== null };
    try {
      await checks.withEditableCheckout(accepted.payload, options, this.#budget.limit(io), async (checkout) => {
        const files = this.#reproduction?.files ?? [];
        await writeReproductionFiles(checkout.directory, files);
        if (hasCoverage) await this.#measureCoverage(checkout);
        this.#budget.startTrials();
        const runner = new FaultRunner(checkout, this.#suite, this.#budget, io, !hasCoverage && files.length === 0);
        const touched = [...files.map(({ path }) => path), ...this.#change.tests];
        const likely = (path: string): string[] => [...new Set([...touched, ...(this.#coverage.testFiles.get(path) ?? [])])];
        const unloaded = this.#budget.depth === 'full' ? this.#coverage.unloaded : new Set<string>();
        this.#discardCoverage(await tryFaults(this.#faults, runner, likely, unloaded, this.#mutantRefusal));
      });
      return this.#summarize(OUT_OF_TIME);
    } catch (error) {
      return this.#summarize(failureReason(error, this.#runs));
    }
  }

  /** The new checkout runs `setup` again. At depth `quick`, it must be known to leave `testsMs` of the budget. */
  #setupFits(testsMs: number): boolean {
    const { setup } = this.#runs.accepted.payload;
    if (setup === null || this.#budget.depth === 'full') return true;
    return this.#budget.covers((this.#runs.checks.setupDurationMs(setup) ?? Infinity) + testsMs);
  }

  #discardCoverage(paths: ReadonlySet<string>): void {
    const { files, unmeasured } = this.#coverage;
    this.#coverage = {
      ...this.#coverage,
      files: new Map([...files].filter(([path]) => !paths.has(path))),
      unmeasured: new Map([...unmeasured, ...[...paths].map((path) => [path, NOT_SEEN] as const)]),
    };
  }

  async #measureCoverage(checkout: EditableCheckout): Promise<void> {
    const { builds, tests, unstable } = this.#suite;
    const specs = [...builds, ...tests].map(({ spec }) => spec);
    const run = await runWithCoverage(checkout, specs, ({ kind }) => kind === 'tests', this.#coverable);
    for (const [at, normal] of tests.entries()) {
      if ((await judgeRun(this.#runs.io, normal, run.verdicts[at]!, unstable)).result === 'survived') continue;
      // A test that failed early has not reached the lines that it normally runs.
      const why = this.#budget.leftMs <= 0 ? OUT_OF_TIME : 'the tests did not pass with coverage';
      this.#coverage = { ...this.#coverage, unmeasured: new Map([...this.#coverable.keys()].map((path) => [path, why])) };
      return;
    }
    this.#coverage = run;
    markUnreached(this.#faults, run.files);
  }

  /** `why` is the reason for whatever was not attempted. */
  #summarize(why: string): work.TestStrength {
    const { files, notReverted, isPartial } = this.#change;
    const unread = isPartial ? [TOO_LARGE] : [];
    const withOutcomes = <Place>(
      faults: readonly { place: Place; outcome: Outcome | null }[],
      refusal: Outcome | null = null,
    ): { place: Place; outcome: Outcome }[] =>
      faults.map(({ place, outcome }) => ({ place, outcome: outcome ?? refusal ?? { result: null, why } }));
    const reasons = (faults: readonly { outcome: Outcome }[]): string[] =>
      faults.flatMap(({ outcome }) => (outcome.result === null ? [outcome.why] : []));
    const [hunks, mutants] = [withOutcomes(this.#faults.hunks), withOutcomes(this.#faults.mutants, this.#mutantRefusal)];
    const code = files.filter(hasChangedCode).map(({ path }) => path);
    const uncovered = code.filter((path) => !this.#coverage.files.has(path));
    const lineReasons = uncovered.map((path) =>
      this.#coverable.has(path) || this.#suite.tests.length === 0
        ? (this.#coverage.unmeasured.get(path) ?? why)
        : `there is no coverage tool for ${extension(path)} files`,
    );
    const late = uncovered.filter((_, at) => lineReasons[at] === OUT_OF_TIME);
    const unmutated = code.flatMap((path) => (hasMutationOperators(path) ? [] : `${extension(path)} files cannot be mutated`));
    const hasLines = uncovered.length === 0 || uncovered.length < code.length;
    return {
      ...(hasLines ? { lines: summarizeLines(files, this.#coverage.files) } : {}),
      hunks: summarizeTrials(hunks),
      mutants: summarizeTrials(mutants),
      notMeasured: [
        ...notMeasured('lines', [...unread, ...lineReasons.map((one) => (one === OUT_OF_TIME ? outOfTimeFor(late) : one))]),
        ...notMeasured('hunks', [...unread, ...reasons(hunks), ...notReverted]),
        ...notMeasured('mutants', [...unread, ...unmutated, ...reasons(mutants)]),
      ].map((entry) => ({ ...entry, why: clip(entry.why, REASON_CHARS_MAX) })),
    };
  }
}

/** Returns the reproduction's checks, the run's test checks and the task's own, each command once, and the builds before them. */
function selectSuite(runs: TrialRuns, reproduction: PassingReproduction | null): Suite {
  const unstable = new Set(runs.unstable);
  const checks = [...sharedVerdicts(runs), ...runs.accepted.taskChecks];
  const all = [...(reproduction?.verdicts ?? []), ...checks];
  const tests = all.filter(
    (verdict, at) =>
      verdict.spec.kind === 'tests' &&
      !inspectsFiles(verdict.spec.command) &&
      canNotice(verdict, unstable) &&
      all.findIndex(({ spec }) => spec.command === verdict.spec.command && spec.directory === verdict.spec.directory) === at,
  );
  const lastTest = checks.findLastIndex(({ spec }) => spec.kind === 'tests');
  const builds = checks.filter(
    ({ spec, status }, at) =>
      spec.kind !== 'tests' &&
      /^(?:green|red)$/.test(status) &&
      mayBuild(spec.command) &&
      (at < lastTest || (reproduction !== null && spec.kind === 'build')),
  );
  return { builds, tests, unstable };
}

function sharedVerdicts(runs: TrialRuns): VerdictWithSpec[] {
  return runs.accepted.compared.flatMap(({ after }) => after ?? []);
}

/** False for data and configuration, and for a file from which code was only removed. */
function hasChangedCode({ path, after, hunks }: ChangedSource): boolean {
  const isProgram = isCode(path) || OTHER_LANGUAGES.test(path) || after?.startsWith('#!') === true;
  return isProgram && hunks.some(({ lines }) => lines.length > 0);
}

const OTHER_LANGUAGES = /\.(?:clj[sc]?|cr|elm|erl|f90|fs|hs|jl|mm?|ml|nim|pm|ps1|pyx|r|sol|vb|zig)$/i;

const extension = (path: string): string => /\.\w+$/.exec(path)?.[0] ?? 'script';

/** Names the files, because the change's label alone would suggest that the tests run them. */
function outOfTimeFor(paths: readonly string[]): string {
  const more = paths.length > FILES_NAMED ? ` and ${paths.length - FILES_NAMED} more` : '';
  return `${OUT_OF_TIME} for ${paths.slice(0, FILES_NAMED).join(', ')}${more}`;
}

function nothingMeasured(why: string): work.TestStrength {
  return { notMeasured: (['lines', 'hunks', 'mutants'] as const).map((what) => ({ what, why })) };
}

/** Describes an error of the measurement, or rethrows it if the work was stopped from outside. */
function failureReason(error: unknown, { io }: TrialRuns): string {
  if (io.signal.aborted || error instanceof InterruptedError) throw error;
  const message = error instanceof Error ? error.message : String(error);
  return clip(`the measurement failed: ${message.split('\n')[0]}`, REASON_CHARS_MAX);
}
