/**
 * The promise that a handler gets for a sleep, a call or a signal wait. It reports when it is awaited, so that the flow knows
 * when to suspend the handler.
 */
import { markPassive } from '../inference.ts';

type Reaction<T, A> = ((value: T) => A | PromiseLike<A>) | null;

/** A wait blocks a handler only once it is awaited: a call may be started early, and other work done meanwhile. */
export class WaitPromise<T> extends Promise<T> {
  onAwait: (() => void) | null = null;
  /** Whether anything has subscribed to it. */
  isUsed = false;

  static override get [Symbol.species](): PromiseConstructor {
    return Promise;
  }

  /** `await` calls this too. Without `onValue`, as in a `catch`, the new promise is marked as not using the value. */
  // oxlint-disable-next-line unicorn/no-thenable -- it is a promise
  override then<A = T, B = never>(onValue?: Reaction<T, A>, onError?: Reaction<unknown, B>): Promise<A | B> {
    this.isUsed = true;
    this.onAwait?.();
    const derived = super.then(onValue, onError);
    if (onValue == null) markPassive(derived);
    return derived;
  }
}
