/**
 * Finds what a handler has left behind when it returns: steps that it did not wait for, and signals that it did not read.
 * An operation that has lost a race is abandoned on purpose, so doubtful cases are not reported.
 */
import { COMPENSATIONS, type Leftovers, listNames, type StepLog } from '../core/index.ts';
import type { StartedOperation } from './execution-types.ts';
import { unrecorded } from '../inference.ts';
import { WaitPromise } from '../operations/wait-promise.ts';

/** How many open signal waits the actor checks. An outcome has to stay small, and a new wait takes precedence over older ones. */
const WAITS_MAX = 256;

interface Run {
  readonly log: StepLog;
  readonly started: ReadonlyMap<number, StartedOperation>;
  readonly abandoned: readonly StartedOperation[];
  failedMethods: { readonly name: string; readonly promise: Promise<unknown> }[] | undefined;
}

/**
 * The promise of a step, which notes how it is used. It does so with getters that return the native members, because an
 * overridden `then` would add microtasks and stack frames, and so could reorder the operations of a replay.
 */
export class StepPromise<T> extends Promise<T> {
  /** Whether anything has subscribed to it. `await` and `then` both read `constructor`. */
  isUsed = false;
  /** The subscriptions through `then`, which is how a race subscribes. `catch` and `finally` call `then`, and do not count. */
  chains = 0;

  static {
    const observe = (
      name: 'constructor' | 'then' | 'catch' | 'finally',
      note: (promise: StepPromise<unknown>) => unknown,
    ): void =>
      void Object.defineProperty(StepPromise.prototype, name, {
        get(this: StepPromise<unknown>): unknown {
          note(this);
          return Reflect.get(Promise.prototype, name);
        },
        set(this: object, value: unknown): void {
          Object.defineProperty(this, name, { value, writable: true, configurable: true });
        },
      });
    observe('constructor', (promise) => (promise.isUsed = true));
    observe('then', (promise) => (promise.chains += 1));
    for (const name of ['catch', 'finally'] as const) observe(name, (promise) => (promise.chains -= 1));
  }
}

/**
 * Keeps the failure of an async method of the context from ending the process before the handler awaits it. The guard is added only
 * on failure, because a second subscriber would cut the asynchronous stack that identifies the method's branch.
 */
export function guardMethod<T>(execution: Run, name: string, promise: Promise<T>): Promise<T> {
  if (promise instanceof WaitPromise) return promise;
  const subscribe = (resolve: (value: T) => void, reject: (error: unknown) => void): void =>
    void promise.then(resolve, (error: unknown) => {
      const wasUsed = guarded.isUsed;
      guarded.catch(() => {});
      guarded.isUsed = wasUsed;
      if (!wasUsed) (execution.failedMethods ??= []).push({ name, promise: guarded });
      reject(error);
    });
  const guarded = unrecorded(() => new StepPromise(subscribe));
  return guarded;
}

/**
 * Returns the operations that the handler has abandoned. Call it at the moment of the return. `turn` identifies the current
 * stretch of handler code: nothing can have won a race against a step that was started within it.
 */
export function findAbandoned(started: Iterable<StartedOperation>, log: StepLog, turn: number): StartedOperation[] {
  const abandoned: StartedOperation[] = [];
  for (const operation of started) {
    const { promise, state, kind, at } = operation;
    const isStepOrRequest = kind === 'step' || operation.isRequest === true;
    if (at >= COMPENSATIONS || operation.isRaced === true || !isStepOrRequest) continue;
    const hasNoRival = promise instanceof StepPromise && promise.chains === 0 && operation.turn === turn;
    const hasFailed = log.operations.get(at)?.endedWith === 'error';
    if (state === 'ended' ? !isUsed(promise) && hasFailed : !isUsed(promise) || hasNoRival) abandoned.push(operation);
  }
  return abandoned;
}

/**
 * Describes the leftovers of a run for the flow actor, or returns undefined if there are none. Call it once the run's requests
 * have been answered. An operation that is only a request to the actor, such as `ctx.start`, has then taken effect.
 */
export function describeLeftovers({ abandoned, failedMethods = [], started, log }: Run): Leftovers | undefined {
  const unawaited = abandoned.flatMap(({ at, name, isRequest }) => {
    const logged = log.operations.get(at);
    return isRequest === true && logged?.state === 'ended' && logged.endedWith !== 'error' ? [] : [name];
  });
  for (const { name, promise } of failedMethods) if (!isUsed(promise)) unawaited.push(`ctx.${name}`);

  const unread: string[] = [];
  const waits: Leftovers['waits'][number][] = [];
  for (const { at, kind, name, state, promise } of started.values()) {
    if (kind !== 'signal' || state === 'dormant' || state === 'abandoned') continue;
    const wasRead = state === 'ended' && isUsed(promise);
    if (wasRead) continue;

    const logged = log.operations.get(at);
    if (logged?.state === 'ended' && logged.endedWith === 'value') unread.push(name);
    else if (logged?.state === 'begun') waits.push({ at, name, until: logged.until ?? null });
  }

  if (unawaited.length + unread.length + waits.length === 0) return undefined;
  return { unawaited: listNames(unawaited), unread: listNames(unread), waits: waits.slice(-WAITS_MAX) };
}

function isUsed(promise: Promise<unknown>): boolean {
  return (promise instanceof StepPromise || promise instanceof WaitPromise) && promise.isUsed;
}
