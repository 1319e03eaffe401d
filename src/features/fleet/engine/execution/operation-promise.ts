/**
 * The promise that a handler gets for an operation. It records who subscribes to it, which tells
 * whether the handler waits for it, and whether it has lost a race. That rests on three rules of
 * ECMA-262:
 *
 * - `await` reads a promise's `constructor`, and calls no `then` if that is `Promise`.
 * - `Promise.race` and `Promise.any` give the same resolve function to the `then` of every
 *   contestant.
 * - A resolve function reads the `then` of its argument only the first time that it is called.
 *
 * It adds no microtask and no second subscriber. The first could reorder the operations of a
 * replay, and the second would cut the asynchronous stack that labels a branch.
 */
import { builtInCaller } from './call-sites.ts';

type Reaction<T, A> = ((value: T) => A | PromiseLike<A>) | null;
type Callback = (value: never) => unknown;
type Outcome = 'fulfilled' | 'rejected';

/** One call of `then`. */
interface Subscription {
  /**
   * The built-in functions that it was given, such as the resolve and reject functions of a race.
   */
  readonly builtIn?: {
    readonly fulfilled: Callback;
    readonly rejected: Callback | null | undefined;
  };
  /**
   * Whether the first of them resolves a promise, unlike the function with which `Promise.all`
   * collects a value.
   */
  readonly resolves?: boolean;
  /** For other callbacks: the uses of the promise that `then` has returned. */
  readonly next?: PromiseUses;
  /** Whether such a callback receives the value, which those of `catch` and `finally` do not. */
  readonly readsValue?: boolean;
}

const COMBINATORS: ReadonlySet<unknown> = new Set(['all', 'allSettled', 'any', 'race']);
/** The built-in callbacks that have been called, or are about to be. */
const called = new WeakSet<Callback>();
/** Set while this file subscribes, because the native `then` reads `constructor` too. */
let isOwnSubscription = false;

export class PromiseUses {
  /** Whether anything has subscribed to the promise. */
  isUsed = false;
  /** Whether it has been passed to `Promise.all`, `Promise.race` or one of their kind. */
  isContestant = false;
  /** Called for each new subscriber, also of a promise that `then` has derived from this one. */
  onUse: (() => void) | null = null;
  #awaits = 0;
  #subscriptions: Subscription[] | undefined;
  /** The promises that settle as this one does. */
  #followers: PromiseUses[] | undefined;
  #outcome: Outcome | undefined;
  readonly #source: PromiseUses | undefined;

  constructor(source?: PromiseUses) {
    this.#source = source;
  }

  /**
   * Whether its value can only go to races that are decided, or to a `Promise.all` that has failed.
   */
  get isLost(): boolean {
    return this.#endsOnlyIn(({ builtIn }) => isDecided(builtIn!));
  }

  get hasLostRace(): boolean {
    return this.#endsOnlyIn(({ builtIn, resolves }) => resolves === true && isDecided(builtIn!));
  }

  /** The resolve functions of the races that it is in. Null if it has any other use, or none. */
  get races(): Callback[] | null {
    const active = this.#active;
    const isOnlyRaced =
      this.#awaits === 0 && active.length > 0 && active.every(({ resolves }) => resolves === true);
    return isOnlyRaced ? active.map(({ builtIn }) => builtIn!.fulfilled) : null;
  }

  /** Call when the promise is resolved or rejected. */
  settle(outcome: Outcome): void {
    this.#outcome = outcome;
    for (const { builtIn } of this.#subscriptions ?? []) markCalled(builtIn?.[outcome]);
    for (const follower of this.#followers?.splice(0) ?? []) follower.settle(outcome);
  }

  noteAwait(): void {
    this.#awaits += 1;
    this.#noteUse();
  }

  /** `caller` is the built-in function that has subscribed, if any. */
  addBuiltIn(builtIn: NonNullable<Subscription['builtIn']>, caller: () => string | null): void {
    // A combinator has just read `constructor`, like an `await`.
    const combinator = this.#awaits > 0 ? caller() : null;
    if (COMBINATORS.has(combinator)) {
      this.#awaits -= 1;
      this.isContestant = true;
    }
    const resolves =
      combinator === null ? this.#awaits === 0 : combinator === 'race' || combinator === 'any';

    (this.#subscriptions ??= []).push({ builtIn, resolves });
    if (this.#outcome !== undefined) markCalled(builtIn[this.#outcome]);
    this.#noteUse();
  }

  /** Returns the uses of the derived promise. */
  addCallback(readsValue: boolean): PromiseUses {
    const next = new PromiseUses(this);
    (this.#subscriptions ??= []).push({ next, readsValue });
    this.#noteUse();
    return next;
  }

  /**
   * Call with what a callback has returned for this derived promise. Of a foreign promise, the
   * outcome stays unknown.
   */
  follow(result: unknown): void {
    const leader = usesOf(result);
    if (leader === undefined) {
      return result instanceof Promise ? undefined : this.settle('fulfilled');
    }
    if (leader.#outcome === undefined) (leader.#followers ??= []).push(this);
    else this.settle(leader.#outcome);
  }

  /** Leaves out clean-up beside the promise: a `catch` or `finally` whose result nothing uses. */
  get #active(): Subscription[] {
    return (
      this.#subscriptions?.filter(
        ({ next, readsValue }) => next === undefined || readsValue === true || next.isUsed,
      ) ?? []
    );
  }

  #endsOnlyIn(test: (subscription: Subscription) => boolean): boolean {
    const active = this.#active;
    if (this.#awaits > 0 || active.length === 0) return false;
    return active.every((subscription) =>
      subscription.next === undefined ? test(subscription) : subscription.next.#endsOnlyIn(test),
    );
  }

  #noteUse(): void {
    this.isUsed = true;
    this.onUse?.();
    if (this.#source !== undefined) this.#source.#noteUse();
  }
}

export class OperationPromise<T> extends Promise<T> {
  readonly uses: PromiseUses = new PromiseUses();

  static {
    void Object.defineProperty(OperationPromise.prototype, 'constructor', {
      get(this: unknown): PromiseConstructor {
        if (!isOwnSubscription) usesOf(this)?.noteAwait();
        return Promise;
      },
    });
  }

  // oxlint-disable-next-line unicorn/no-thenable -- it is a promise
  override then<A = T, B = never>(
    onValue?: Reaction<T, A>,
    onError?: Reaction<unknown, B>,
  ): Promise<A | B> {
    if (!isBuiltIn(onValue)) return derive(this, typeof onValue === 'function', onValue, onError);
    this.uses.addBuiltIn({ fulfilled: onValue, rejected: onError }, () =>
      // oxlint-disable-next-line typescript/unbound-method -- it only marks a place in the stack
      builtInCaller(OperationPromise.prototype.then),
    );
    return observe(this, onValue, onError);
  }

  override finally(onSettled?: (() => unknown) | null): Promise<T> {
    if (typeof onSettled !== 'function') return this.then();
    return derive(
      this,
      false,
      (value) => Promise.resolve(onSettled()).then(() => value),
      (error) => Promise.resolve(onSettled()).then(() => Promise.reject(error)),
    );
  }
}

/**
 * Undefined for anything but the promise of an operation, or one that `then` has derived from it.
 */
export function usesOf<T>(promise: OperationPromise<T>): PromiseUses;
export function usesOf(promise: unknown): PromiseUses | undefined;
export function usesOf(promise: unknown): PromiseUses | undefined {
  return promise instanceof OperationPromise ? promise.uses : undefined;
}

/** Subscribes to a promise without counting as a use by the handler. */
export function observe<T, A, B>(
  promise: Promise<T>,
  onValue?: Reaction<T, A>,
  onError?: Reaction<unknown, B>,
): Promise<A | B> {
  isOwnSubscription = true;
  const derived = Promise.prototype.then.call(promise, onValue, onError);
  isOwnSubscription = false;
  return derived as Promise<A | B>;
}

/**
 * Offers the outcome of `winner` to races, and returns whether any takes it. One that is decided
 * does not, whatever its other contestants were.
 */
export function offerToRaces(races: readonly Callback[], winner: PromiseLike<unknown>): boolean {
  let isTaken = false;
  const offer = {
    // oxlint-disable-next-line unicorn/no-thenable -- reading it is the signal
    get then(): unknown {
      isTaken = true;
      return winner.then.bind(winner);
    },
  };
  for (const resolve of races) {
    if (!called.has(resolve)) resolve(offer as never);
    called.add(resolve);
  }
  return isTaken;
}

/** Derives a promise that records its subscribers from one that does not. */
export function track<T>(
  promise: Promise<T>,
  onRejected: (error: unknown) => void,
): OperationPromise<T> {
  const uses = new PromiseUses();
  const fulfil = (value: T): T => {
    uses.settle('fulfilled');
    return value;
  };
  const reject = (error: unknown): never => {
    onRejected(error);
    throw error;
  };
  return withUses(promise.then(fulfil, reject), uses);
}

function derive<T, A, B>(
  source: OperationPromise<T>,
  readsValue: boolean,
  onValue: Reaction<T, A> | undefined,
  onError: Reaction<unknown, B> | undefined,
): Promise<A | B> {
  const next = source.uses.addCallback(readsValue);
  const react = <V, R>(callback: (value: V) => R, value: V): R => {
    try {
      const result = callback(value);
      next.follow(result);
      return result;
    } catch (error) {
      next.settle('rejected');
      throw error;
    }
  };

  const derived = observe(
    source,
    (value) =>
      react(typeof onValue === 'function' ? onValue : (same): A => same as unknown as A, value),
    (error) => react(typeof onError === 'function' ? onError : rethrow, error),
  );
  return withUses(derived, next);
}

/**
 * A derived promise is created natively, because V8 follows the asynchronous stack only through
 * such promises.
 */
function withUses<T>(promise: Promise<T>, uses: PromiseUses): OperationPromise<T> {
  return Object.assign(
    Object.setPrototypeOf(promise, OperationPromise.prototype) as OperationPromise<T>,
    { uses },
  );
}

function rethrow(error: unknown): never {
  throw error;
}

/** The functions that the language creates for promises have no name and no source. */
function isBuiltIn<F extends Function>(callback: F | null | undefined): callback is F {
  return (
    typeof callback === 'function' &&
    callback.name === '' &&
    Function.prototype.toString.call(callback).endsWith('{ [native code] }')
  );
}

function markCalled(callback: Callback | null | undefined): void {
  if (typeof callback === 'function') called.add(callback);
}

function isDecided({ fulfilled, rejected }: NonNullable<Subscription['builtIn']>): boolean {
  return called.has(fulfilled) || (isBuiltIn(rejected) && called.has(rejected));
}
