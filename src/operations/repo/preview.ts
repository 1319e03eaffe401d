/**
 * Runs the preview of a task, with the settings in the user's own `skein.yaml`, and restarts it
 * whenever the task has a new change. The run's ledger records each start.
 */
import { errorMessage } from '../../core/kernel/errors.ts';
import { skeinFile } from '../../features/runs/config/read.ts';
import { storeVersion } from '../../features/runs/history/reputation/archive.ts';
import {
  type Preview,
  type PreviewEnding,
  type PreviewLog,
  startPreview,
} from '../../features/runs/preview/preview.ts';
import { previewedChange } from '../../features/runs/preview/previewed-change.ts';
import { ProblemError, unwrap } from '../../platform/problem.ts';
import { checkRecordable, recordSent } from './land.ts';
import { runAccess, type Site } from './run-records.ts';
import { storedSandboxProblem } from './stored-sandbox.ts';

/**
 * How the served commit relates to its task. It is `sent-back` while the task has no ready or held
 * change, and `replaced` from when it has another one until that has started.
 */
type Standing = 'current' | 'sent-back' | 'replaced';

export interface PreviewListener {
  readonly log: PreviewLog;
  /** Called for the first change, and for each later one. Each has a URL of its own. */
  readonly onStart: (started: Pick<Preview, 'commit' | 'command' | 'url'>) => void;
}

export interface TaskPreview {
  /** Resolves once the last application has ended. It never rejects. */
  readonly ended: Promise<PreviewEnding>;
  /** Compares the served commit with the task now, instead of at the next periodic check. */
  refresh(): Promise<Standing>;
  stop(): void;
}

interface Subject {
  readonly site: Site;
  readonly run: string;
  readonly task: string;
}

const REFRESH_MS = 1000;

/** @throws ProblemError if the preview cannot start. */
export async function previewTask(
  site: Site,
  run: string,
  task: string,
  listener: PreviewListener,
): Promise<TaskPreview> {
  const subject = { site, run, task };
  return new FollowingPreview(subject, listener, await startApplication(subject, listener.log));
}

async function startApplication({ site, run, task }: Subject, log: PreviewLog): Promise<Preview> {
  const { view } = unwrap(await runAccess(site, run).read());
  const problem = await storedSandboxProblem(site, view.run.spec);
  if (problem !== null) throw new ProblemError(problem);
  unwrap(await checkRecordable(site, run, 'a preview'));
  const { preview = {} } = unwrap(await skeinFile(site.repository));
  const started = await startPreview(
    site,
    view,
    task,
    typeof preview === 'string' ? { command: preview } : preview,
    log,
  );

  const warnings = await recordSent(site, run, [{ sent: 'preview', task, commit: started.commit }]);
  for (const warning of warnings) log(`skein: ${warning}\n`);
  return started;
}

class FollowingPreview implements TaskPreview {
  readonly ended: Promise<PreviewEnding>;
  readonly #subject: Subject;
  readonly #listener: PreviewListener;
  #application: Preview;
  #standing: Standing = 'current';
  /** The version of the run's store at the last comparison. */
  #version = '';
  #isStopped = false;

  constructor(subject: Subject, listener: PreviewListener, first: Preview) {
    this.#subject = subject;
    this.#listener = listener;
    this.#application = first;
    const timer = setInterval(() => void this.refresh(), REFRESH_MS);
    this.ended = this.#follow()
      .catch((error: unknown): PreviewEnding => {
        const isHalted = error instanceof ProblemError && error.problem.kind === 'policy';
        return {
          reason: isHalted ? 'halted' : 'failed',
          detail: `the task's new change did not start: ${errorMessage(error)}`,
        };
      })
      .finally(() => clearInterval(timer));
  }

  async refresh(): Promise<Standing> {
    const { site, run, task } = this.#subject;
    const application = this.#application;
    const version = storeVersion(site.places.store(run));
    if (version === this.#version) return this.#standing;

    // A failed read is repeated at the next check.
    const now = await runAccess(site, run)
      .read()
      .then((read) => previewedChange(unwrap(read).view, task))
      .catch(() => null);
    if (now === null || application !== this.#application || this.#standing === 'replaced') {
      return this.#standing;
    }

    this.#version = version;
    if (now.commit === undefined) this.#standing = 'sent-back';
    else this.#standing = now.commit === application.commit ? 'current' : 'replaced';
    if (this.#standing === 'replaced') application.stop();
    return this.#standing;
  }

  stop(): void {
    this.#isStopped = true;
    this.#application.stop();
  }

  async #follow(): Promise<PreviewEnding> {
    const { log, onStart } = this.#listener;
    for (;;) {
      if (this.#isStopped) this.#application.stop();
      else onStart(this.#application);
      const ending = await this.#application.ended;
      if (this.#isStopped || this.#standing !== 'replaced') return ending;

      log('skein: the task has a new change, so the preview restarts\n');
      this.#application = await startApplication(this.#subject, log);
      this.#standing = 'current';
      this.#version = '';
    }
  }
}
