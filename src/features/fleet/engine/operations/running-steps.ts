/**
 * Keeps a step from running beside itself. JavaScript cannot stop a function that ignores its abort
 * signal, so an attempt may continue after its time limit, a halt or a reload. The next attempt in
 * this process waits for it.
 */
import { HighChurnMap, SkeinError } from '../../../../core/kernel/index.ts';
import type { Pause } from '../execution/execution-types.ts';

/** The part of `RunEnvironment` with which a run waits. */
interface WaitingRun {
  readonly io: { readonly signal: AbortSignal };
  now(): number;
  extend(ms: number): () => void;
  readonly pause: Pause;
}

interface RunningAttempt {
  readonly result: Promise<unknown>;
  /** When its time limit ends or has ended, and the length of that limit. */
  readonly deadline: number;
  readonly limitMs: number;
}

export class RunningSteps {
  /** By idempotency key. */
  readonly #attempts = new HighChurnMap<string, RunningAttempt>();

  has(key: string): boolean {
    return this.#attempts.get(key) !== undefined;
  }

  add(key: string, attempt: RunningAttempt): void {
    const remove = (): void => {
      if (this.#attempts.get(key) === attempt) this.#attempts.delete(key);
    };
    this.#attempts.set(key, attempt);
    attempt.result.then(remove, remove);
  }

  /**
   * Resolves once the earlier attempt has ended, or the run is aborted.
   *
   * @throws SkeinError if it outlives a second time limit. It is then forgotten, so that a person
   *   can decide to retry.
   */
  async waitFor(key: string, name: string, environment: WaitingRun): Promise<void> {
    const attempt = this.#attempts.get(key);
    const { signal } = environment.io;
    if (attempt === undefined || signal.aborted) return;

    const { promise: hasEnded, resolve } = Promise.withResolvers<boolean>();
    const end = (): void => resolve(true);
    const waitMs = Math.max(0, attempt.deadline - environment.now()) + attempt.limitMs;
    const cancel =
      waitMs === Infinity
        ? environment.extend(Infinity)
        : environment.pause(waitMs, () => resolve(false));
    attempt.result.then(end, end);
    signal.addEventListener('abort', end, { once: true });

    const isInTime = await hasEnded;
    signal.removeEventListener('abort', end);
    if (isInTime) return cancel();
    this.#attempts.delete(key);
    throw new SkeinError(
      'outcome-unknown',
      `the outcome of step "${name}" is unknown: it has ignored its abort signal, and is still running after twice its time limit of ${attempt.limitMs} ms; check whether it took effect, then retry or drop the dead letter`,
    );
  }
}
