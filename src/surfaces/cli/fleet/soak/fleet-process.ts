/**
 * Starts and controls one instance of the child process that runs the fleet during `skein soak`.
 * Each restart creates a new instance.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { closeSync, openSync } from 'node:fs';
import { extname, join } from 'node:path';
import type { Outcome } from '../../../../platform/index.ts';
import type { FromFleet, Reading, SoakTarget, ToFleet } from './messages.ts';

export const OUTPUT_FILE = 'output.log';
const ANSWER_MS = 60_000;
const CLOSE_MS = 10_000;

/** The process exited or stopped answering, without having been killed by the test. */
export class ProcessGone extends Error {}

export class FleetProcess {
  readonly #child: ChildProcess;
  /** Resolves with a description of how the process ended. */
  readonly #ended: Promise<string>;
  #onReply: ((answer: FromFleet | ProcessGone) => void) | null = null;
  #gone: ProcessGone | null = null;

  constructor(
    target: SoakTarget,
    cwd: string,
    env: NodeJS.ProcessEnv,
    onMessage: (message: FromFleet) => void,
  ) {
    const output = openSync(join(target.home, OUTPUT_FILE), 'a');
    // Remove the cluster's address, so that a handler that calls Skein reaches the test's temporary
    // fleet, never the user's own.
    const { SKEIN_STORE: _store, SKEIN_NATS: _nats, ...inherited } = env;
    this.#child = fork(
      new URL(`./child${extname(import.meta.url)}`, import.meta.url),
      [JSON.stringify(target)],
      {
        cwd,
        env: { ...inherited, SKEIN_HOME: target.home },
        execArgv: [...process.execArgv, '--expose-gc'],
        stdio: ['ignore', output, output, 'ipc'],
        detached: true, // so that Ctrl-C reaches only the parent
      },
    );
    closeSync(output);
    this.#child.on('message', (message: FromFleet | null) => {
      if (message === null) return; // the user's code may call `process.send` too, with any value
      // These messages are the replies that `opened` and `measure` wait for.
      if (['up', 'unusable', 'measured'].includes(message.is)) this.#onReply?.(message);
      else onMessage(message);
    });
    this.#ended = new Promise<string>((resolve) => {
      this.#child.once('exit', (code, signal) =>
        resolve(signal === null ? `exited with code ${code}` : `was ended by ${signal}`),
      );
      this.#child.on('error', ({ message }) => resolve(`failed: ${message}`));
    });
    void this.#ended.then((how) => {
      this.#gone = new ProcessGone(`the fleet's process ${how}`);
      return this.#onReply?.(this.#gone);
    });
  }

  /**
   * Waits until the fleet is up, and returns its name. Call it immediately after the constructor,
   * or the message may be missed.
   */
  async opened(): Promise<Outcome<string>> {
    const answer = await this.#nextReply<'up' | 'unusable'>();
    return answer.is === 'up'
      ? { ok: true, value: answer.fleet }
      : { ok: false, problem: answer.problem };
  }

  get gone(): ProcessGone | null {
    return this.#gone;
  }

  send(request: ToFleet): void {
    this.#child.send(request, () => {}); // if the process is gone, its exit event reports that
  }

  async measure(): Promise<Reading> {
    this.send({ do: 'measure' });
    return (await this.#nextReply<'measured'>()).reading;
  }

  /**
   * Kills the process. Its undelivered messages are dropped, as they would be on a caller's broken
   * connection.
   */
  async kill(): Promise<void> {
    this.#child.removeAllListeners('message');
    this.#child.kill('SIGKILL');
    await this.#ended;
  }

  async close(): Promise<void> {
    const timer = setTimeout(() => void this.kill(), CLOSE_MS);
    this.send({ do: 'close' });
    await this.#ended;
    clearTimeout(timer);
  }

  async #nextReply<K extends FromFleet['is']>(): Promise<Extract<FromFleet, { is: K }>> {
    if (this.#gone !== null) throw this.#gone;
    const { promise, resolve } = Promise.withResolvers<FromFleet | ProcessGone>();
    const timer = setTimeout(
      () =>
        resolve(new ProcessGone(`the fleet's process did not answer for ${ANSWER_MS / 1000} s`)),
      ANSWER_MS,
    );
    this.#onReply = resolve;
    const answer = await promise;
    clearTimeout(timer);
    if (answer instanceof ProcessGone) throw answer;
    return answer as Extract<FromFleet, { is: K }>;
  }
}
