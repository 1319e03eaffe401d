/** The promise of a sleep, a call or a wait for a signal, which notices when it is awaited. */

export type Reaction<T, A> = ((value: T) => A | PromiseLike<A>) | null;

/** A wait blocks a handler only once it is awaited: a call may be started early, and other work done meanwhile. */
export class WaitPromise<T> extends Promise<T> {
  onAwait: (() => void) | null = null;

  static override get [Symbol.species](): PromiseConstructor {
    return Promise;
  }

  // oxlint-disable-next-line unicorn/no-thenable -- it is a promise
  override then<A = T, B = never>(onValue?: Reaction<T, A>, onError?: Reaction<unknown, B>): Promise<A | B> {
    this.onAwait?.();
    return super.then(onValue, onError);
  }
}
