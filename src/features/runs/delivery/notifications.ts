/**
 * Notifies a person, through a command or a webhook, that a task needs input or review. A marker
 * file prevents duplicates after a resume.
 */
import { appendFileSync, existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { work } from '../contracts/index.ts';
import { errorMessage } from '../../../core/kernel/index.ts';
import { shellWord } from '../../../core/kernel/shell-quote.ts';
import { Halts } from '../../../platform/halt/halts.ts';
import { repositoryPlaces } from '../../../runtime/embedded/places.ts';
import type { RunView } from '../types.ts';
import { asUser } from './as-user.ts';

const TIMEOUT_MS = 10_000;

export class Notifier {
  /**
   * The notifications that were sent, for the ledger. They omit the command and the URL, which may
   * contain a secret.
   */
  readonly sent: Extract<work.OutwardAction, { sent: 'notification' }>[] = [];
  readonly #repository: string;
  readonly #target: string;
  readonly #marker: string;
  readonly #seen: Set<string>;
  readonly #failures = new Set<string>();
  #sending: Promise<void> = Promise.resolve();

  /** `target` is an http or https URL, or a shell command. Either receives one JSON document. */
  constructor(repository: string, run: string, target: string) {
    this.#repository = repository;
    this.#target = target;
    this.#marker = join(repositoryPlaces(repository).runDirectory(run), 'notified');
    this.#seen = new Set(
      existsSync(this.#marker) ? readFileSync(this.#marker, 'utf8').split('\n') : [],
    );
  }

  /**
   * Sends notifications for the tasks that newly need a person. Call it with every new state of the
   * run.
   */
  update({ run, tasks }: RunView): void {
    for (const task of tasks) {
      if (task.state !== 'needs-input' && task.state !== 'held') continue;
      // `step` counts the task's activities, so a task that later needs a person again gets a new
      // notification.
      const key = JSON.stringify([task.spec.id, task.step]);
      if (this.#seen.has(key)) continue;
      this.#seen.add(key);
      this.#sending = this.#sending
        .then(async () => {
          const halted = await new Halts(repositoryPlaces(this.#repository)).refusal([
            `run/${run.spec.run}`,
            ...(run.spec.scopes ?? []),
          ]);
          if (halted !== null) throw new Error(halted.what);
          const via = /^https?:\/\//i.test(this.#target) ? 'webhook' : 'command';
          await this.#send(via, JSON.stringify(this.#buildPayload(run.spec.run, task)));
          this.sent.push({ sent: 'notification', task: task.spec.id, state: task.state, via });
          appendFileSync(this.#marker, `${key}\n`);
        })
        .catch(
          (error: unknown) =>
            void this.#failures.add(
              `a notification failed, and is sent again on a resume: ${errorMessage(error)}`,
            ),
        );
    }
  }

  /** Waits for pending notifications, and returns a message for each failure. */
  async close(): Promise<readonly string[]> {
    await this.#sending;
    return [...this.#failures];
  }

  /**
   * Builds the JSON payload. Chat services show `text` and interpret markup in it, so the agent's
   * output goes only in `message`.
   */
  #buildPayload(run: string, { spec, state, detail, messages = [] }: work.TaskRecord): object {
    const task = shellWord(spec.id);
    const isHeld = state === 'held';
    const next = isHeld ? `skein review ${run} ${task}` : `skein reply ${run} ${task} -m TEXT`;
    return {
      schema: 'skein.notification.v1',
      text: `Task ${spec.id} of run ${run} needs ${isHeld ? 'review' : 'input'}: ${next}`,
      repository: this.#repository,
      run,
      task: spec.id,
      title: spec.title,
      state,
      message: isHeld ? detail : (messages.at(-1)?.text ?? detail),
      next,
    };
  }

  async #send(via: 'webhook' | 'command', body: string): Promise<void> {
    if (via === 'command') {
      const { exitCode, ended, stderr } = await asUser(
        this.#repository,
        ['sh', '-c', this.#target],
        body,
        TIMEOUT_MS,
      );
      if (exitCode !== 0) {
        throw new Error(
          `the command ended with ${exitCode ?? ended}: ${stderr.toString().trim().slice(-200)}`,
        );
      }
      return;
    }
    const request = {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body,
      signal: AbortSignal.timeout(TIMEOUT_MS),
    };
    // Discard the error of fetch, because it may quote the URL, which is often the webhook's
    // secret.
    const response = await fetch(this.#target, { ...request, redirect: 'manual' }).catch(
      () => null,
    );
    await response?.body?.cancel();
    if (response?.ok !== true) {
      throw new Error(
        response === null
          ? 'the webhook could not be reached'
          : `the webhook answered ${response.status}`,
      );
    }
  }
}
