/**
 * Lets a part of a handler replay its stored operations, but begin no step or call, as when it has
 * lost its lease. A replay may still end that part, such as with a stored failure, so its new
 * operations wait until every stored result is delivered.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { COMPENSATIONS } from '../core/index.ts';
import type { StartedOperation } from './execution-types.ts';
import { hasEffect } from './started-operation.ts';

interface Bar {
  readonly error: Error;
  isLifted: boolean;
}

const bars = new AsyncLocalStorage<readonly Bar[]>();

export class BarredWork {
  readonly #barsByOperation = new Map<StartedOperation, readonly Bar[]>();
  readonly #postponed = new Set<StartedOperation>();

  get hasPostponed(): boolean {
    return this.#postponed.size > 0;
  }

  /** Until `work` has ended, the run fails with `error` if `work` begins a step or call. */
  async run<T>(error: Error, work: () => T | Promise<T>): Promise<T> {
    const bar = { error, isLifted: false };
    try {
      return await bars.run([...(bars.getStore() ?? []), bar], work);
    } finally {
      bar.isLifted = true;
    }
  }

  /** Call from the handler's code when it starts an operation. */
  noteStart(started: StartedOperation): void {
    const current = bars.getStore();
    const mayBeBarred =
      hasEffect(started) && started.isReadOnly !== true && started.at < COMPENSATIONS;
    if (current !== undefined && mayBeBarred) this.#barsByOperation.set(started, current);
  }

  /** Returns true if the operation must not begin now. */
  postpone(started: StartedOperation): boolean {
    const isBarred = this.findError(started) !== undefined;
    if (isBarred) this.#postponed.add(started);
    return isBarred;
  }

  takePostponed(): StartedOperation[] {
    const postponed = [...this.#postponed].filter(({ state }) => state === 'open');
    this.#postponed.clear();
    return postponed;
  }

  findError(started: StartedOperation): Error | undefined {
    return this.#barsByOperation.get(started)?.find(({ isLifted }) => !isLifted)?.error;
  }
}
