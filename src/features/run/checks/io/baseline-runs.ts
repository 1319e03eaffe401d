/**
 * Executes the passes of a baseline. A pass runs the checks once on the unchanged tree, and a baseline needs several passes to
 * detect flaky results. Each check's verdict is saved when it finishes, so a resumed run continues where it stopped.
 */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { work } from '../../../../core/contracts/index.ts';
import type { ActivityIo } from '../../../../runtime/embedded/activity.ts';
import type { Checks, RunChecks } from './checker.ts';
import { mayBuild } from './detection/script.ts';
import { textCache, verdictKey } from './verdict-cache.ts';
import { summarizeVerdict, type Verdict } from './verdicts.ts';

/** The saved state of a pass. `problem` and `notes` describe the checkout, and are absent until all its checks have finished. */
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
   * Runs the checks once in a fresh checkout, skipping those that the pass named `label` finished in an earlier session. If
   * `announces` is set, each verdict is reported to the `onVerdict` listener.
   */
  async pass(label: string, specs: readonly work.CheckSpec[], announces = false): Promise<RunChecks> {
    const store = textCache(this.#directory);
    const key = verdictKey([label, ...(await this.#checks.keys(this.#payload, specs, this.#io))]);
    const saved = JSON.parse((await store.get(key)) ?? '{"verdicts":[]}') as Saved;
    const announce = announces ? this.#checks.options.onVerdict : undefined;
    for (const verdict of saved.verdicts) announce?.(summarizeVerdict(verdict));
    if (saved.notes !== undefined) return saved as RunChecks;

    const done = new Map(saved.verdicts.map((verdict) => [verdict.check, verdict]));
    const isOpen = (spec: work.CheckSpec): boolean =>
      specs.some((other) => (other === spec || (other.step && other.step.job === spec.step?.job)) && !done.has(other.name));
    const needed = specs.filter((spec) => isOpen(spec) || (spec.step === undefined && mayBeNeeded(spec, done.get(spec.name)!)));
    let saving: Promise<unknown> = Promise.resolve();
    const onVerdict = (brief: work.VerdictSummary, verdict: Verdict): void => {
      if (this.#io.signal.aborted || done.has(verdict.check)) return;
      announce?.(brief);
      done.set(verdict.check, verdict);
      // Do not save a check that was killed by a signal, since it did not finish.
      const verdicts = [...done.values()].filter(({ exitCode, status }) => exitCode !== null || status === 'timed-out');
      saving = store.put(key, JSON.stringify({ verdicts }));
    };
    let ran: RunChecks;
    try {
      ran = await this.#checks.runFresh(this.#payload, needed, label, this.#io, onVerdict);
    } finally {
      await saving;
    }
    const result = { ...ran, verdicts: specs.map(({ name }) => done.get(name)!) };
    await store.put(key, JSON.stringify(result));
    return result;
  }

  /**
   * Deletes the saved passes, once the baseline is complete. The baseline is only taken again if something has changed, so the
   * passes must not be reused.
   */
  discard(): Promise<void> {
    return rm(this.#directory, { recursive: true, force: true });
  }
}

/**
 * Whether a finished check must run again, because it may have built files that later checks need and that the new checkout
 * lacks. A check that ran tests (it has `counts`, or its command says so) is not repeated. If a later check needed its output and
 * fails, baseline.ts corrects that when it reruns the failing checks.
 */
function mayBeNeeded({ command }: work.CheckSpec, { counts }: Verdict): boolean {
  return mayBuild(command) && counts === null && !/test|spec/i.test(command);
}
