/** The promises of sleeps, calls and signal waits, which notice how they are awaited. */
import { isCalledByRace } from './call-sites.ts';

type Reaction<T, A> = ((value: T) => A | PromiseLike<A>) | null;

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

/**
 * A wait for a signal also knows whether anyone still wants its value, because one that has lost a `Promise.race` must not swallow
 * the next signal. A race passes its own resolve function to `then`, and that function looks at its argument only while the race is
 * undecided (ECMAScript, "Promise Resolve Functions").
 */
export class SignalPromise<T> extends WaitPromise<T> {
  #races: ((value: never) => unknown)[] = [];
  #hasOtherReaders = false;
  #caller: 'race' | 'self' | null = null;

  static {
    // `Promise.resolve` wraps a promise of another class, which would hide the race.
    void Object.defineProperty(this.prototype, 'constructor', {
      get: function readConstructor(this: object): unknown {
        if (!(#caller in this) || this.#caller === 'self' || !isCalledByRace(readConstructor)) return SignalPromise;
        this.#caller = 'race';
        return Promise;
      },
    });
  }

  // oxlint-disable-next-line unicorn/no-thenable -- it is a promise
  override then<A = T, B = never>(onValue?: Reaction<T, A>, onError?: Reaction<unknown, B>): Promise<A | B> {
    if (this.#caller === 'race') {
      this.#caller = null;
      this.#races.push(onValue!);
      // As many turns of the microtask queue as other waits take, so that a race of settled ones has the same winner.
      // oxlint-disable-next-line unicorn/no-thenable -- it stands in for this promise
      const wrapped = Promise.resolve({ then: (ok: Reaction<T, A>, fail: Reaction<unknown, B>) => this.#subscribe(ok, fail) });
      return (wrapped as Promise<unknown> as Promise<T>).then(onValue, onError);
    }
    if (onValue != null) this.#hasOtherReaders = true;
    return this.#subscribe(onValue, onError);
  }

  /** Call just before resolving it: undecided races are resolved with the value. False if it is awaited only by decided ones. */
  offer(value: T): boolean {
    if (this.#hasOtherReaders || this.#races.length === 0) return true;
    let isWanted = false;
    const probe = {
      // oxlint-disable-next-line unicorn/no-thenable -- reading it is the sign of an undecided race
      get then() {
        isWanted = true;
        return (resolve: (value: T) => void): void => resolve(value);
      },
    };
    for (const resolve of this.#races.splice(0)) resolve(probe as never);
    return isWanted;
  }

  #subscribe<A, B>(onValue?: Reaction<T, A>, onError?: Reaction<unknown, B>): Promise<A | B> {
    this.#caller = 'self';
    try {
      return super.then(onValue, onError);
    } finally {
      this.#caller = null;
    }
  }
}
