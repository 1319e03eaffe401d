/**
 * Executes the passes of a baseline. The first runs the checks on the unchanged tree, and later
 * ones repeat its failures. Each check's verdict is saved when it finishes, so a resumed run
 * continues where it stopped.
 */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { work } from '../../contracts/index.ts';
import type { ActivityIo } from '../../../../runtime/embedded/activity.ts';
import type { Checks, RunChecks } from './checker.ts';
import { mayBuild } from './detection/script.ts';
import { withPrerequisites } from './selection/static-checks.ts';
import { textCache, verdictKey } from './verdict-cache.ts';
import { summarizeVerdict, type Verdict } from './verdicts.ts';

/**
 * The saved state of a pass. `problem` and `notes` describe the checkout, and are absent until all
 * its checks have finished.
 */
interface Saved extends Partial<RunChecks> {
  readonly verdicts: readonly Verdict[];
}

export class BaselineRuns {
  readonly #checks: Checks;
  readonly #payload: work.BaselinePayload;
  readonly #io: ActivityIo;
  readonly #directory: string;

  constructor(checks: Checks, payload: work.BaselinePayload, io: ActivityIo) {
    this.#checks = checks;
    this.#payload = payload;
    this.#io = io;
    this.#directory = join(checks.options.places.workspaces(payload.run), 'baseline');
  }

  /**
   * Runs the checks once in a fresh checkout, skipping those that the pass named `label` finished
   * in an earlier session. The first pass has the `cached` verdict of each check, or null, and
   * reports the others to the `onVerdict` listener. Any other runs alone.
   */
  async pass(
    label: string,
    specs: readonly work.CheckSpec[],
    cached?: readonly (Verdict | null)[],
  ): Promise<RunChecks> {
    if (cached?.every((verdict) => verdict !== null)) {
      return { verdicts: cached, notes: [], problem: null };
    }

    const store = textCache(this.#directory);
    const key = verdictKey([label, ...(await this.#checks.keys(this.#payload, specs, this.#io))]);
    const saved = JSON.parse((await store.get(key)) ?? '{"verdicts":[]}') as Saved;
    const announce = cached && this.#checks.options.onVerdict;
    for (const verdict of saved.verdicts) announce?.(summarizeVerdict(verdict));
    if (saved.notes !== undefined) return saved as RunChecks;

    const known = [...(cached ?? []).flatMap((verdict) => verdict ?? []), ...saved.verdicts];
    const done = new Map(known.map((verdict) => [verdict.check, verdict]));
    const needed = await this.#neededChecks(specs, done);
    let saving: Promise<unknown> = Promise.resolve();
    const onVerdict = (brief: work.VerdictSummary, verdict: Verdict): void => {
      if (this.#io.signal.aborted || done.has(verdict.check)) return;
      announce?.(brief);
      done.set(verdict.check, verdict);
      // Do not save a check that was killed by a signal, since it did not finish.
      const verdicts = [...done.values()].filter(
        (each) => !each.cached && (each.exitCode !== null || each.status === 'timed-out'),
      );
      saving = store.put(key, JSON.stringify({ verdicts }));
    };
    let ran: RunChecks;
    try {
      ran = await this.#checks.runFresh(
        { ...this.#payload, serial: cached === undefined },
        needed,
        label,
        this.#io,
        onVerdict,
      );
    } finally {
      await saving;
    }
    const result = { ...ran, verdicts: specs.map(({ name }) => done.get(name)!) };
    await store.put(key, JSON.stringify(result));
    return result;
  }

  /**
   * Returns the checks without a verdict, and those that they may need. A job runs whole, unless
   * its tests are cached and it only lacks an optional step, such as an upload that never works
   * here.
   */
  async #neededChecks(
    specs: readonly work.CheckSpec[],
    done: ReadonlyMap<string, Verdict>,
  ): Promise<work.CheckSpec[]> {
    const open = specs.filter(({ name }) => !done.has(name));
    const hasCachedTests = (job: string): boolean =>
      specs.some(
        ({ name, step, kind }) =>
          step?.job === job && kind === 'tests' && done.get(name)?.cached === true,
      );
    const wholeJobs = open.flatMap(({ step, optional }) =>
      step === undefined || (optional && hasCachedTests(step.job)) ? [] : step.job,
    );
    const prerequisites = await withPrerequisites(
      specs,
      (spec) => open.includes(spec),
      this.#payload,
      this.#io,
    );
    return specs.filter((spec) => {
      if (open.includes(spec)) return true;
      if (spec.step !== undefined) {
        return wholeJobs.includes(spec.step.job) || prerequisites.includes(spec);
      }
      return prerequisites.includes(spec) && mayBeNeeded(spec, done.get(spec.name)!);
    });
  }

  /**
   * Deletes the saved passes, once the baseline is complete. The baseline is only taken again if
   * something has changed, so the passes must not be reused.
   */
  discard(): Promise<void> {
    return rm(this.#directory, { recursive: true, force: true });
  }
}

/**
 * Whether a finished check must run again, because it may have built files that later checks need
 * and that the new checkout lacks. A check that ran tests (it has `counts`, or its command says so)
 * is not repeated. If a later check needed its output and fails, baseline.ts corrects that when it
 * reruns the failing checks.
 */
function mayBeNeeded({ command }: work.CheckSpec, { counts }: Verdict): boolean {
  return mayBuild(command) && counts === null && !/test|spec/i.test(command);
}
