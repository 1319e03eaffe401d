/**
 * Tells whether a handler still wants the value of a wait, because one that has lost a `Promise.race` must not take the next signal.
 *
 * That depends on the promises between the wait and the race: those of `then`, of async functions and of combinators. JavaScript hides
 * them, so V8's promise hooks are on from the start of a wait until the microtasks have run. The promises that they reveal get a
 * prototype that reports later subscribers. A subscriber that cannot be followed counts as wanting the value.
 */
import { inspect } from 'node:util';
import { promiseHooks } from 'node:v8';
import { afterMicrotasks, type Caller, findCaller } from './call-sites.ts';
import { type Reaction, WaitPromise } from './wait-promise.ts';

type AnyPromise = Promise<unknown> & { readonly [NODE]?: PromiseNode };
type Then = (this: AnyPromise, onValue?: Reaction<unknown, unknown>, onError?: Reaction<unknown, unknown>) => AnyPromise;

interface PromiseNode {
  /** What it gets its value from, and what gets its value from it. */
  readonly sources: PromiseNode[];
  readonly followers: AnyPromise[];
  /** It comes from a `catch`, which does not look at the value. */
  isCatch?: boolean;
  /** Only the wait itself has one. */
  onAwait?: () => void;
}

/** What the hooks have seen since they were turned on. */
interface Recording {
  /** The followers of promises that are not tracked. */
  readonly followers: Map<AnyPromise, AnyPromise[]>;
  /** The promise of the async function, by the promise in which its `await` wraps a tracked one. */
  readonly awaiting: Map<AnyPromise, AnyPromise>;
  /** The promises that `Promise.race`, `any`, `all` and `allSettled` have returned. */
  readonly combined: AnyPromise[];
  /** The promise whose job is running, and the number of jobs so far. */
  running: AnyPromise | null;
  jobs: number;
  /** The running job has started an operation, so it is a handler's. */
  isInHandler: boolean;
  /** A handler continues in one of the next jobs, and may race a wait that it started earlier. */
  isAfterResult: boolean;
  /** The caller that is about to wrap a tracked promise. */
  wrapper: Caller | null;
}

const PENDING = /^[^{]*\{\s*<pending>/;
// oxlint-disable-next-line typescript/unbound-method -- it is called with a promise
const nativeThen: Then = Promise.prototype.then;
const NODE: unique symbol = Symbol('node'); // not a WeakMap, whose values survive every minor collection
let recording: Recording | null = null;
let isSubscribing = false;

/** With this prototype, neither `await` nor a combinator subscribes to a promise without reading its `then`. */
const TRACKED: object = Object.create(Promise.prototype, {
  constructor: { get: readConstructor },
  // oxlint-disable-next-line unicorn/no-thenable -- it is a promise
  then: { get: readThen, set: overrideThen },
});

/** `onAwait` is called for each subscriber of the wait or of a promise that follows from it. */
export function trackWait(promise: AnyPromise, onAwait: () => void): void {
  recording?.followers.delete(promise); // its subscribers so far are Skein's own
  track(promise).onAwait = onAwait;
}

/** False if every use of the value leads to a promise that has settled, such as that of a decided race. */
export function isWanted(promise: AnyPromise, path: readonly AnyPromise[] = []): boolean {
  if (path.includes(promise)) return false;
  if (!PENDING.test(inspect(promise, { depth: 0, customInspect: false, maxStringLength: 0 }))) return false;
  const uses = track(promise).followers.filter((each) => track(each).isCatch !== true || track(each).followers.length > 0);
  return uses.length === 0 || uses.some((each) => isWanted(each, [...path, promise]));
}

/** Records how promises are combined until the microtasks have run. */
export function recordPromises(cause?: 'operation' | 'result'): Recording {
  if (recording === null) {
    const stop = promiseHooks.createHook({ init: onInit, before: onBefore });
    recording = {
      followers: new Map(),
      awaiting: new Map(),
      combined: [],
      running: null,
      jobs: 0,
      isInHandler: false,
      isAfterResult: false,
      wrapper: null,
    };
    afterMicrotasks(() => {
      stop();
      recording = null;
    });
  }
  recording.isInHandler ||= cause === 'operation';
  recording.isAfterResult ||= cause === 'result';
  return recording;
}

function track(promise: AnyPromise): PromiseNode {
  const node: PromiseNode = promise[NODE] ?? { sources: [], followers: [] };
  if (promise[NODE] === node) return node;
  Reflect.defineProperty(promise, NODE, { value: node });
  // The subscribers of a subclass or a frozen promise cannot be seen.
  if (Object.getPrototypeOf(promise) !== Promise.prototype || !Reflect.setPrototypeOf(promise, TRACKED))
    node.followers.push(new Promise(() => {}));
  for (const follower of recording?.followers.get(promise) ?? []) link(promise, follower);
  return node;
}

function link(source: AnyPromise, follower: AnyPromise): void {
  track(source).followers.push(follower);
  track(follower).sources.push(track(source));
  const upstream = new Set([track(source)]);
  for (const node of upstream) {
    node.onAwait?.();
    for (const each of node.sources) upstream.add(each);
  }
}

/** A combinator wraps a wait, as it does a sleep, but no other promise, so that a race of settled ones keeps its winner. */
function readConstructor(this: AnyPromise): unknown {
  if (isSubscribing) return Promise;
  const caller = findCaller(readConstructor);
  if (caller !== 'new' && caller !== 'resumed' && this[NODE]?.onAwait === undefined) return Promise;
  recordPromises().wrapper = caller;
  return WaitPromise;
}

/** User code and combinators call it at once. A resolve function calls it later, in a job of the promise that it resolves. */
function readThen(): Then {
  const caller = findCaller(readThen);
  const seen = recordPromises();
  const { jobs } = seen;
  return function (onValue, onError) {
    let follower = caller === 'race' || caller === 'all' ? seen.combined.at(-1) : undefined;
    if (seen.jobs !== jobs && seen === recording) {
      const adopter = seen.awaiting.get(seen.running!) ?? seen.running!;
      // The promise of a function that has already returned it may have subscribers that were not seen.
      follower = caller !== 'resumed' || NODE in adopter ? adopter : undefined;
    }
    isSubscribing = true;
    try {
      const derived = nativeThen.call(this, onValue, onError);
      if (follower === undefined) track(derived).isCatch = onValue == null;
      link(this, follower ?? derived);
      return derived;
    } finally {
      isSubscribing = false;
    }
  };
}

function overrideThen(this: AnyPromise, value: unknown): void {
  // oxlint-disable-next-line unicorn/no-thenable -- it is a promise
  void Object.defineProperty(this, 'then', { value, writable: true, configurable: true });
}

function onInit(promise: AnyPromise, parent: AnyPromise | undefined): void {
  if (isSubscribing) return;
  const seen = recording!;
  const { wrapper, combined } = seen;
  seen.wrapper = null;
  const caller = seen.isInHandler || seen.isAfterResult ? findCaller(onInit) : null; // reading the stack is slow
  if (parent === undefined) {
    if (caller === 'race' || caller === 'all') combined.push(promise);
  } else if (wrapper === 'new' || wrapper === 'resumed') {
    seen.awaiting.set(promise, parent);
    if (wrapper === 'new') track(parent); // before the function returns it
  } else {
    const isCombined = caller === 'then in race' || caller === 'then in all';
    if (isCombined && combined.at(-1) === parent) void combined.pop(); // it only wraps an element
    const follower = (isCombined ? combined.at(-1) : undefined) ?? promise;
    // An async function may enter a race first, and start its wait later.
    if (NODE in parent || (caller === 'then in race' && seen.isInHandler)) link(parent, follower);
    else seen.followers.set(parent, [...(seen.followers.get(parent) ?? []), follower]);
  }
}

function onBefore(promise: AnyPromise): void {
  const seen = recording!;
  seen.running = promise;
  seen.jobs += 1;
  seen.isInHandler = false;
  seen.wrapper = null;
  seen.combined.length = 0;
}
