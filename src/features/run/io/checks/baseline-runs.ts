/** The runs that a baseline consists of. Each check is saved as it ends, so that a resumed run continues where it was stopped. */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { work } from '../../../../core/contracts/index.ts';
import type { ActivityIo } from '../../../../runtime/embedded/activity.ts';
import type { Checks, RunChecks } from './checker.ts';
import { mayBuild } from './script.ts';
import { textCache, verdictKey } from './verdict-cache.ts';
import { summary, type Verdict } from './verdicts.ts';

/** `problem` and `notes` are those of the checkout, and are missing until all checks of the pass have ended. */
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

  /** One run of these checks in a fresh checkout, without those that it finished in an earlier session. */
  async pass(label: string, specs: readonly work.CheckSpec[], announces = false): Promise<RunChecks> {
    const store = textCache(this.#directory);
    const key = verdictKey([label, ...(await this.#checks.keys(this.#payload, specs, this.#io))]);
    const saved = JSON.parse((await store.get(key)) ?? '{"verdicts":[]}') as Saved;
    const announce = announces ? this.#checks.options.onVerdict : undefined;
    for (const verdict of saved.verdicts) announce?.(summary(verdict));
    if (saved.notes !== undefined) return saved as RunChecks;

    const done = new Map(saved.verdicts.map((verdict) => [verdict.check, verdict]));
    const needed = specs.filter((spec) => !done.has(spec.name) || mayBeNeeded(spec, done.get(spec.name)!));
    let saving: Promise<unknown> = Promise.resolve();
    const onVerdict = (brief: work.VerdictSummary, verdict: Verdict): void => {
      if (this.#io.signal.aborted || done.has(verdict.check)) return;
      announce?.(brief);
      done.set(verdict.check, verdict);
      // A check that a signal ended has not finished.
      const verdicts = [...done.values()].filter(({ exitCode, status }) => exitCode !== null || status === 'timed-out');
      saving = store.put(key, JSON.stringify({ verdicts }));
    };
    let ran: RunChecks;
    try {
      ran = await this.#checks.fresh(this.#payload, needed, label, this.#io, onVerdict);
    } finally {
      await saving;
    }
    const result = { ...ran, verdicts: specs.map(({ name }) => done.get(name)!) };
    await store.put(key, JSON.stringify(result));
    return result;
  }

  /** From now on the run's record holds the baseline. If it is measured again, that is because something has changed. */
  discard(): Promise<void> {
    return rm(this.#directory, { recursive: true, force: true });
  }
}

/** The new checkout lacks what a finished check built. If a later check misses what a test run left, its repeat alone corrects that. */
function mayBeNeeded({ command }: work.CheckSpec, { counts }: Verdict): boolean {
  return mayBuild(command) && counts === null && !/test|spec/i.test(command);
}
