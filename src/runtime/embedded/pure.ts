/**
 * Runs pure, CPU-heavy functions on a worker thread, so that work such as screening a large change
 * never blocks a host's event loop. The caller supplies a module that exports the functions. If the
 * thread dies, pending calls fail as retryable, and the next call starts a new thread.
 */
import { extname } from 'node:path';
import { Worker } from 'node:worker_threads';
import { ActivityError } from './activity.ts';
import { compileCache } from './compile-cache.ts';
import { threadFlags } from './thread-flags.ts';

export interface PureRequest {
  readonly id: number;
  readonly name: string;
  readonly payload: unknown;
}

export type PureResponse =
  | { readonly id: number; readonly ok: true; readonly value: unknown }
  | { readonly id: number; readonly ok: false; readonly detail: string };

const PENDING_MAX = 1024; // pending calls; a run makes one or two per attempt

export class PureThread {
  readonly #functions: URL;
  readonly #waiting = new Map<
    number,
    { resolve(value: unknown): void; reject(error: Error): void }
  >();
  #worker: Worker | null = null;
  #next = 0;

  /**
   * `functions` is the URL of the module that exports the functions. The thread starts on the first
   * call to `run` or `start`.
   */
  constructor(functions: URL) {
    this.#functions = functions;
  }

  /**
   * `payload` and the result must be structured-cloneable. Rejects with `ActivityError`, not
   * retryable if the function threw.
   */
  run(name: string, payload: unknown): Promise<unknown> {
    if (this.#waiting.size >= PENDING_MAX) {
      return Promise.reject(
        new ActivityError(
          `the computation queue is full (${PENDING_MAX} waiting): try again later`,
          { retryable: true },
        ),
      );
    }
    const id = (this.#next += 1);
    return new Promise((resolve, reject) => {
      this.#waiting.set(id, { resolve, reject });
      this.#thread().postMessage({ id, name, payload } satisfies PureRequest);
    });
  }

  /** Starts the thread early, which saves the first call about 100 ms. */
  start(): void {
    this.#thread();
  }

  async close(): Promise<void> {
    const worker = this.#worker;
    this.#worker = null;
    this.#failAll('the computation was cancelled because its host is closing');
    await worker?.terminate();
  }

  #thread(): Worker {
    if (this.#worker !== null) return this.#worker;
    const worker = new Worker(
      new URL(`./pure-thread${extname(import.meta.url)}`, import.meta.url),
      {
        workerData: this.#functions.href,
        env: { ...process.env, ...compileCache() },
        ...threadFlags(),
      },
    );
    worker.unref(); // the thread must not keep the process alive
    worker.on('message', (response: PureResponse) => {
      const waiting = this.#waiting.get(response.id);
      this.#waiting.delete(response.id);
      if (response.ok) waiting?.resolve(response.value);
      else waiting?.reject(new ActivityError(response.detail, { retryable: false }));
    });
    const onThreadDied = (why: string): void => {
      if (this.#worker !== worker) return;
      this.#worker = null;
      this.#failAll(`the computation thread exited: ${why}`);
    };
    worker.once('error', (error: Error) => onThreadDied(error.message));
    worker.once('exit', (code) => onThreadDied(`exit code ${code}`));
    this.#worker = worker;
    return worker;
  }

  #failAll(detail: string): void {
    const waiting = [...this.#waiting.values()];
    this.#waiting.clear();
    for (const each of waiting) each.reject(new ActivityError(detail, { retryable: true }));
  }
}
