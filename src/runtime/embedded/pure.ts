/**
 * Pure functions on a thread of their own, so that judging a large change never holds up a host's loop. Whoever assembles a runtime
 * owns a module whose exports are the functions; here is only the way to it and back.
 * A thread that dies fails what was asked of it as retryable, and the next question starts another.
 */
import { extname } from 'node:path';
import { Worker } from 'node:worker_threads';
import { ActivityError } from './activity.ts';
import { compileCache } from './compile-cache.ts';
import { threadFlags } from './thread-flags.ts';

export interface Question {
  readonly id: number;
  readonly name: string;
  readonly payload: unknown;
}

export type Answer =
  | { readonly id: number; readonly ok: true; readonly value: unknown }
  | { readonly id: number; readonly ok: false; readonly detail: string };

const QUESTIONS_MAX = 1024; // waiting at once; a run asks one or two for each attempt

export class PureThread {
  readonly #functions: URL;
  readonly #waiting = new Map<number, { resolve(value: unknown): void; reject(error: Error): void }>();
  #worker: Worker | null = null;
  #next = 0;

  /** The thread starts with the first question, or with `start`. */
  constructor(functions: URL) {
    this.#functions = functions;
  }

  /** `payload` and the value must be structured-cloneable. Rejects with `ActivityError`: not retryable when the function threw. */
  run(name: string, payload: unknown): Promise<unknown> {
    if (this.#waiting.size >= QUESTIONS_MAX) {
      return Promise.reject(
        new ActivityError(`the computation queue is full (${QUESTIONS_MAX} waiting): try again later`, { retryable: true }),
      );
    }
    const id = (this.#next += 1);
    return new Promise((resolve, reject) => {
      this.#waiting.set(id, { resolve, reject });
      this.#thread().postMessage({ id, name, payload } satisfies Question);
    });
  }

  /** Loads the thread while there is something else to wait for: the first question would wait some 100 ms for it. */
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
    const worker = new Worker(new URL(`./pure-thread${extname(import.meta.url)}`, import.meta.url), {
      workerData: this.#functions.href,
      env: { ...process.env, ...compileCache() },
      ...threadFlags(),
    });
    worker.unref(); // an idle thread keeps no finished program alive
    worker.on('message', (answer: Answer) => {
      const waiting = this.#waiting.get(answer.id);
      this.#waiting.delete(answer.id);
      if (answer.ok) waiting?.resolve(answer.value);
      else waiting?.reject(new ActivityError(answer.detail, { retryable: false }));
    });
    const died = (why: string): void => {
      if (this.#worker !== worker) return;
      this.#worker = null;
      this.#failAll(`the computation thread exited: ${why}`);
    };
    worker.once('error', (error: Error) => died(error.message));
    worker.once('exit', (code) => died(`exit code ${code}`));
    this.#worker = worker;
    return worker;
  }

  #failAll(detail: string): void {
    const waiting = [...this.#waiting.values()];
    this.#waiting.clear();
    for (const each of waiting) each.reject(new ActivityError(detail, { retryable: true }));
  }
}
