/**
 * The abort signal of one run of a handler. It is created on first use, because most handlers never
 * look at it.
 */
import { CancelledError } from '../../../../core/kernel/index.ts';

export class RunSignal {
  readonly #activity: AbortSignal;
  readonly #isCancelled: () => boolean;
  #controller: AbortController | null = null;

  /**
   * `activity` is aborted by the host. `isCancelled` says whether the reason is that the message
   * was cancelled.
   */
  constructor(activity: AbortSignal, isCancelled: () => boolean) {
    this.#activity = activity;
    this.#isCancelled = isCancelled;
  }

  get signal(): AbortSignal {
    if (this.#controller !== null) return this.#controller.signal;
    const controller = (this.#controller = new AbortController());
    const abort = (): void =>
      controller.abort(
        this.#isCancelled()
          ? new CancelledError('the message was cancelled')
          : this.#activity.reason,
      );
    if (this.#activity.aborted) abort();
    else this.#activity.addEventListener('abort', abort, { once: true });
    return controller.signal;
  }

  /**
   * Aborts the signal because the run has ended while parts of the handler may still be running.
   */
  abandon(): void {
    this.#controller?.abort();
  }
}

/** Adds a `signal` property that calls `getSignal`. */
export const withSignal: <T extends object>(
  target: T,
  getSignal: () => AbortSignal,
) => T & { readonly signal: AbortSignal } = sharedGetter('signal');

export const withAttempt: <T extends object>(
  target: T,
  getAttempt: () => number,
) => T & { readonly attempt: number } = sharedGetter('attempt');

/**
 * All objects share one getter: V8 allocates the getter of an object literal in the old generation,
 * from where it would keep the whole run alive until a full collection.
 */
function sharedGetter<Name extends string, Value>(
  name: Name,
): <T extends object>(target: T, read: () => Value) => T & Record<Name, Value> {
  const reader = Symbol(name);
  const property: PropertyDescriptor = {
    enumerable: true,
    configurable: true,
    get(this: Record<symbol, () => Value>): Value {
      return this[reader]!();
    },
  };
  return <T extends object>(target: T, read: () => Value) => {
    Object.defineProperty(target, reader, { value: read });
    return Object.defineProperty(target, name, property) as T & Record<Name, Value>;
  };
}
