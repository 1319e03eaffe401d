/** The abort signal of one run of a handler. It is created on first use, because most handlers never look at it. */
import { CancelledError } from '../../../../core/kernel/index.ts';

export class RunSignal {
  readonly #activity: AbortSignal;
  readonly #isCancelled: () => boolean;
  #controller: AbortController | null = null;

  /** `activity` is aborted by the host. `isCancelled` says whether the reason is that the message was cancelled. */
  constructor(activity: AbortSignal, isCancelled: () => boolean) {
    this.#activity = activity;
    this.#isCancelled = isCancelled;
  }

  get signal(): AbortSignal {
    if (this.#controller !== null) return this.#controller.signal;
    const controller = (this.#controller = new AbortController());
    const abort = (): void =>
      controller.abort(this.#isCancelled() ? new CancelledError('the message was cancelled') : this.#activity.reason);
    if (this.#activity.aborted) abort();
    else this.#activity.addEventListener('abort', abort, { once: true });
    return controller.signal;
  }

  /** Aborts the signal because the run has ended while parts of the handler may still be running. */
  abandon(): void {
    this.#controller?.abort();
  }
}

const GET_SIGNAL = Symbol('getSignal');
const SIGNAL_PROPERTY: PropertyDescriptor = {
  enumerable: true,
  configurable: true,
  get(this: { readonly [GET_SIGNAL]: () => AbortSignal }): AbortSignal {
    return this[GET_SIGNAL]();
  },
};

/**
 * Adds a `signal` property that calls `getSignal`. All objects share one getter: V8 allocates the getter of an object literal in the
 * old generation, from where it would keep the whole run alive until a full collection.
 */
export function withSignal<T extends object>(target: T, getSignal: () => AbortSignal): T & { readonly signal: AbortSignal } {
  Object.defineProperty(target, GET_SIGNAL, { value: getSignal });
  return Object.defineProperty(target, 'signal', SIGNAL_PROPERTY) as T & { readonly signal: AbortSignal };
}
