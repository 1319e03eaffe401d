/**
 * Runs the tests in one checkout with one fault at a time, and stops at the first test command that
 * notices.
 */
import { awakeNow } from '../../../../runtime/embedded/awake-clock.ts';
import type { ActivityIo } from '../../../../runtime/embedded/index.ts';
import {
  type EditableCheckout,
  isWithin,
  mayBuild,
  narrowToFiles,
  stopAtFirstFailure,
  type Verdict,
  type VerdictWithSpec,
} from '../../checks/io/index.ts';
import { testCounts } from '../core/landing-rule.ts';
import type { FaultOutcome } from '../core/strength/strength-summary.ts';
import { type TrialResult, trialResult } from '../core/strength/trial-outcome.ts';
import { hasCompileError, missingNames } from '../load-errors.ts';
import { type FileEdit, FileEditor } from './file-edits.ts';

/** The checks that trials run, with their verdicts on the unmodified change. */
export interface Suite {
  /** The checks that may build something for the tests. */
  readonly builds: readonly VerdictWithSpec[];
  readonly tests: readonly VerdictWithSpec[];
  readonly unstable: ReadonlySet<string>;
}

/** A test check's command, or a narrowed form of it. */
interface Stage {
  readonly command: string;
  readonly check: VerdictWithSpec;
  /** Its verdict without a fault. Null for a narrowed command that has not run yet. */
  normal: Verdict | null;
  durationMs: number;
  /** Whether it runs all of the check's tests. */
  isWhole: boolean;
  /** True once it has failed without a fault. */
  isBroken: boolean;
  /** The outcomes of its failures since it last passed. They are void unless it passes again. */
  unconfirmed: FaultOutcome[];
}

const HANG_FACTOR = 5;
const HANG_MS_EXTRA = 5000;
/**
 * No further fault is tried after the time of this many runs of the checks, within these bounds.
 */
const TIME_LIMIT = { runs: 30, msMin: 120_000, msMax: 1_800_000 };
export const OUT_OF_TIME = 'the time budget ran out';
const NO_CHECK = 'it is outside the directories of the test checks';
const NOT_REPEATABLE = 'the tests do not pass when they are run again';

const untried = (why: string): FaultOutcome => ({ result: null, why });

export class FaultRunner {
  readonly #checkout: EditableCheckout;
  readonly #suite: Suite;
  readonly #deadline: number;
  readonly #io: ActivityIo;
  readonly #editor: FileEditor;
  readonly #stages = new Map<string, Stage>();
  /** True while the checkout is exactly like the one that gave the suite's verdicts. */
  #isFresh: boolean;
  /** The edits for which the builds last ran. */
  #builtFor: readonly FileEdit[] | null = null;

  constructor(checkout: EditableCheckout, suite: Suite, io: ActivityIo, isFresh: boolean) {
    this.#checkout = checkout;
    this.#suite = suite;
    const runMs = [...suite.builds, ...suite.tests].reduce(
      (sum, { durationMs }) => sum + durationMs,
      0,
    );
    this.#deadline =
      awakeNow() + Math.min(TIME_LIMIT.msMax, Math.max(TIME_LIMIT.msMin, TIME_LIMIT.runs * runMs));
    this.#io = io;
    this.#editor = new FileEditor(checkout.directory);
    this.#isFresh = isFresh;
  }

  /**
   * Tries one fault against the checks whose directory holds an edited file. The test files
   * `likely` run first where the runner allows it, but the fault survives only if all tests of
   * those checks pass. A failure that reports one of `imports` as missing comes from an incomplete
   * edit, and so counts as unbuildable.
   */
  async try(
    edits: readonly FileEdit[],
    likely: readonly string[],
    imports: ReadonlySet<string> = new Set(),
  ): Promise<FaultOutcome> {
    if (this.isOutOfTime) return untried(OUT_OF_TIME);
    const passed = new Set<Verdict>();
    let unbuildable: FaultOutcome | null = null;
    const stages = this.#stagesFor(
      edits.map(({ file }) => file.path),
      likely,
    );
    if (stages.length === 0) return untried(NO_CHECK);

    for (const stage of stages) {
      if (passed.has(stage.check)) continue;
      // A narrowed command must first pass without a fault.
      if (stage.normal === null && !stage.isBroken) await this.#runUnmodified(stage);
      if (stage.normal === null) continue;
      if (stage.isBroken) return untried(NOT_REPEATABLE);
      const outcome = await this.#tryStage(stage, edits, imports);
      if (outcome.result === 'survived') {
        if (stage.isWhole) passed.add(stage.check);
      } else if (outcome.result === 'unbuildable' && this.#builtFor === edits) {
        // Another check's tests may still load, and notice.
        unbuildable = outcome;
        passed.add(stage.check);
      } else {
        return outcome;
      }
    }
    return unbuildable ?? { result: 'survived' };
  }

  get isOutOfTime(): boolean {
    return awakeNow() > this.#deadline;
  }

  /**
   * A run that leaves files behind can make every later run fail, whatever the fault. So a command
   * whose last run failed runs once more without a fault. Returns the outcomes that do not hold,
   * each with its replacement.
   */
  async findVoidOutcomes(): Promise<Map<FaultOutcome, FaultOutcome>> {
    const replaced = new Map<FaultOutcome, FaultOutcome>();
    for (const stage of this.#stages.values()) {
      if (!stage.isBroken && stage.unconfirmed.length > 0) await this.#runUnmodified(stage);
      for (const outcome of stage.unconfirmed) replaced.set(outcome, untried(NOT_REPEATABLE));
    }
    return replaced;
  }

  async #tryStage(
    stage: Stage,
    edits: readonly FileEdit[],
    imports: ReadonlySet<string>,
  ): Promise<FaultOutcome> {
    const wasFresh = this.#isFresh;
    const limitMs = hangLimit(stage);
    const verdict = await this.#editor.withEdits(edits, () => this.#run(stage, edits));
    if (verdict === null) return untried(`${edits[0]!.file.path} cannot be edited in the checkout`);
    if ('result' in verdict) return verdict;
    if (verdict.status === 'timed-out') {
      // It hung only if the machine is still fast enough to finish well within the limit without
      // the fault.
      const isNormal = (await this.#runUnmodified(stage)) && stage.durationMs * 2 < limitMs;
      return isNormal ? { result: 'caught' } : untried('the duration of the tests varies too much');
    }

    const { result, output } = await judgeRun(
      this.#io,
      stage.normal!,
      verdict,
      this.#suite.unstable,
    );
    if (result === null) {
      return untried(
        `${stage.check.check} gave no result${verdict.status === 'unavailable' ? `: ${verdict.cause}` : ''}`,
      );
    }
    const lacksImport =
      result === 'caught' && missingNames(output).some((name) => imports.has(name));
    const outcome: FaultOutcome = { result: lacksImport ? 'unbuildable' : result };
    if (result === 'survived') stage.unconfirmed = [];
    else if (!wasFresh) stage.unconfirmed.push(outcome);
    return outcome;
  }

  /** Runs the stage without a fault, and returns whether it passes. */
  async #runUnmodified(stage: Stage): Promise<boolean> {
    const verdict = await this.#run(stage, []);
    stage.isBroken =
      'result' in verdict ||
      (stage.normal === null
        ? verdict.status !== 'green'
        : (await judgeRun(this.#io, stage.normal, verdict, this.#suite.unstable)).result !==
          'survived');
    if ('result' in verdict || stage.isBroken) return false;

    stage.unconfirmed = [];
    stage.normal ??= verdict;
    stage.durationMs = verdict.durationMs;
    const [own, all] = [verdict, stage.check].map((one) => testCounts(one)?.passed);
    // A narrowed command that passes as many tests as its check has left none out.
    stage.isWhole ||= own !== undefined && own === all;
    return true;
  }

  /**
   * Builds if necessary, and runs the stage. Returns an outcome instead of a verdict if the build
   * fails.
   */
  async #run(stage: Stage, edits: readonly FileEdit[]): Promise<Verdict | FaultOutcome> {
    this.#isFresh = false;
    if (this.#builtFor !== edits) {
      this.#builtFor = null;
      for (const build of this.#suite.builds) {
        const verdict = (await this.#checkout.run([build.spec]))[0]!;
        if (verdict.status === 'timed-out') return untried(`${build.check} timed out`);
        if (verdict.status === 'green' || build.status !== 'green') continue;
        // A linter's complaint does not keep the tests from running, but a compiler may have left
        // stale output.
        if (build.spec.kind === 'build' || hasCompileError(verdict.tail)) {
          return { result: 'unbuildable' };
        }
      }
      this.#builtFor = edits;
    }

    const mayStopEarly = this.#mayStopEarly(stage.check);
    const spec = {
      ...stage.check.spec,
      command: stage.command,
      timeout: hangLimit(stage),
      mayStopEarly,
    };
    return (await this.#checkout.run([spec]))[0]!;
  }

  /** A known failure would stop the run before the test that notices. */
  #mayStopEarly(check: Verdict): boolean {
    return check.status === 'green' && this.#suite.unstable.size === 0;
  }

  #stagesFor(paths: readonly string[], likely: readonly string[]): Stage[] {
    const tests = this.#suite.tests.filter(({ spec }) =>
      paths.some((path) => isWithin(path, spec.directory)),
    );
    const pairs = tests.map((check) => {
      const mayStop = this.#mayStopEarly(check);
      const narrowed = narrowToFiles(check.spec, likely, mayStop);
      return {
        narrowed: narrowed === null ? [] : [this.#stage(check, narrowed, false)],
        whole: this.#stage(
          check,
          mayStop ? stopAtFirstFailure(check.spec.command) : check.spec.command,
          true,
        ),
      };
    });

    // Keep the order of the checks if one may build something for the next.
    if (tests.slice(0, -1).some(({ spec }) => mayBuild(spec.command))) {
      return pairs.flatMap((pair) => [...pair.narrowed, pair.whole]);
    }
    const first = pairs.flatMap(({ narrowed, whole }, at) =>
      narrowed.length === 0 && at === 0 ? [whole] : narrowed,
    );
    return [...new Set([...first, ...pairs.map(({ whole }) => whole)])];
  }

  #stage(check: VerdictWithSpec, command: string, isWhole: boolean): Stage {
    const key = JSON.stringify([check.check, command, isWhole]);
    const stage = this.#stages.get(key) ?? {
      command,
      check,
      normal: isWhole ? check : null,
      durationMs: check.durationMs,
      isWhole,
      isBroken: false,
      unconfirmed: [],
    };
    this.#stages.set(key, stage);
    return stage;
  }
}

/** Compares a run with the normal one. `output` is the run's whole output if it failed. */
async function judgeRun(
  io: ActivityIo,
  normal: Verdict,
  now: Verdict,
  unstable: ReadonlySet<string>,
): Promise<{ result: TrialResult | null; output: string }> {
  if (now.status === 'green') return { result: 'survived', output: '' };
  // A cached verdict may refer to the output of a run that has since been pruned.
  const read = async ({ output, tail }: Verdict): Promise<string> =>
    output === null ? tail : io.blobs.get(output).then(String, () => tail);
  const output = await read(now);
  const known = new Set((await read(normal)).split('\n'));
  // A failing test's name or description may mention such an error, so its line must not be one
  // that is printed anyway.
  const added = output
    .split('\n')
    .filter((line) => !known.has(line) && !/\.\.\. (?:FAIL|ERROR)$/.test(line));
  return { result: trialResult(normal, now, hasCompileError(added.join('\n')), unstable), output };
}

/**
 * Based on at least the check's duration, because a run without a fault may be answered from a
 * cache, as `go test` does.
 */
function hangLimit({ check, durationMs }: Stage): number {
  return Math.ceil(HANG_FACTOR * Math.max(check.durationMs, durationMs) + HANG_MS_EXTRA);
}
