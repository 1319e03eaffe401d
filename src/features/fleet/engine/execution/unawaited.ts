/**
 * Finishes what a handler has left behind when it returns. The message completes only after its
 * open steps and calls, and those that they lead to, and fails with one whose error nothing has
 * handled. The losers of races, sleeps and signal waits are cancelled.
 */
import { type EndedEntry, type Leftovers, listNames } from '../core/index.ts';
import type { ActiveRun, StartedOperation } from './execution-types.ts';
import { findRethrown } from './failed-operations.ts';
import { trace } from './lost-branches.ts';
import { observe, offerToRaces, track, usesOf } from './operation-promise.ts';

/**
 * How many open signal waits the actor checks. An outcome has to stay small, and a new wait takes
 * precedence over older ones.
 */
const WAITS_MAX = 256;

interface Rejection {
  readonly promise: Promise<unknown>;
  readonly error: unknown;
  readonly entry: EndedEntry | undefined;
}

/** The runs that have just given a failure to code that their handler did not await. */
const watching = new Set<ActiveRun>();

export class UnawaitedWork {
  readonly #execution: ActiveRun;
  readonly #pending = new Set<StartedOperation>();
  readonly #unwanted: StartedOperation[] = [];
  /** The promises that were rejected before anything had subscribed to them. */
  readonly #earlyRejections: Rejection[] = [];
  #reviewed = 0;
  #isTracing = false;

  constructor(execution: ActiveRun) {
    this.#execution = execution;
  }

  get unusedFailures(): Rejection[] {
    return this.#earlyRejections.filter(({ promise }) => !usesOf(promise)!.isUsed);
  }

  /**
   * Set by a `review` that has to be repeated after the microtasks, before any result is delivered.
   */
  get isTracing(): boolean {
    return this.#isTracing;
  }

  get isWatching(): boolean {
    return watching.has(this.#execution);
  }

  /** Call just before the promise of an operation or of a method of the context is rejected. */
  noteRejection(promise: Promise<unknown>, error: unknown, entry?: EndedEntry): void {
    const uses = usesOf(promise)!;
    uses.settle('rejected');
    // A failure must not end the process before the handler awaits it.
    void observe(promise, undefined, () => {});
    if (!uses.isUsed) this.#earlyRejections.push({ promise, error, entry });
    if (this.#execution.hasReturned && !this.isWatching) this.#watchForUnhandled();
  }

  /**
   * Call after the handler's return and after each later turn. Returns whether the message has to
   * wait for anything.
   */
  review(): boolean {
    const execution = this.#execution;
    this.#isTracing = false;
    for (const operation of execution.created.slice(this.#reviewed)) {
      if (operation.state === 'ended' || operation.state === 'abandoned') continue;
      if (execution.isRelayed || isUnwanted(operation)) {
        this.#unwanted.push(operation);
      } else {
        this.#pending.add(operation);
        if (operation.kind !== 'race') execution.noteAwaited(operation);
        if (operation.wasAwaitedByHandler === true) this.#dropIfLost(operation);
      }
    }
    this.#reviewed = execution.created.length;

    if (this.isTracing) {
      execution.scheduleTick();
      return true;
    }

    // The completion of the message cancels everything, so nothing needs to be stored unless the
    // message stays open.
    if (!this.#hasPending) return this.isWatching;
    for (const operation of this.#unwanted.splice(0)) execution.cancel(operation);
    return true;
  }

  #dropIfLost(operation: StartedOperation): void {
    trace(operation, (end) => {
      if (end !== 'elsewhere') return;
      this.#pending.delete(operation);
      this.#unwanted.push(operation);
    });
    this.#isTracing = true;
  }

  /**
   * The failure may reject an async function that nothing awaits, for which Node would end the
   * process. It fails the message instead.
   */
  #watchForUnhandled(): void {
    if (watching.size === 0) process.on('unhandledRejection', onUnhandledRejection);
    watching.add(this.#execution);
    setImmediate(() => {
      watching.delete(this.#execution);
      if (watching.size === 0) process.off('unhandledRejection', onUnhandledRejection);
      this.#execution.scheduleTick();
    });
  }

  get #hasPending(): boolean {
    for (const operation of this.#pending) {
      if (operation.state !== 'open') this.#pending.delete(operation);
      else if (operation.kind !== 'race' || operation.isDeciding === true) return true;
    }
    return this.#execution.created.length > 0 && this.#execution.items.hasBusyItem;
  }
}

/** Gives the result of an async method of the context the behaviour of an operation's promise. */
export function guardMethod<T>(execution: ActiveRun, promise: Promise<T>): Promise<T> {
  if (usesOf(promise) !== undefined) return promise;
  const guarded = track(promise, (error) => execution.unawaited.noteRejection(guarded, error));
  return guarded;
}

/**
 * Describes the signals that a run has not read, for the flow actor. Returns undefined if there can
 * be none.
 */
export function describeLeftovers({ started, log }: ActiveRun): Leftovers | undefined {
  const unread: string[] = [];
  const waits: Leftovers['waits'][number][] = [];
  for (const { at, kind, name, state, promise } of started.values()) {
    if (kind !== 'signal' || (state === 'ended' && usesOf(promise).isUsed)) continue;

    const logged = log.operations.get(at);
    if (logged?.state === 'ended' && logged.endedWith === 'value') unread.push(name);
    else if (logged?.state === 'begun') waits.push({ at, name, until: logged.until ?? null });
  }

  return unread.length + waits.length === 0
    ? undefined
    : { unread: listNames(unread), waits: waits.slice(-WAITS_MAX) };
}

function isUnwanted({ kind, promise, wrapper = promise }: StartedOperation): boolean {
  if (kind === 'sleep' || kind === 'signal') return true;
  const uses = usesOf(wrapper)!;
  const { races } = uses;
  return uses.hasLostRace || (races !== null && !offerToRaces(races, wrapper));
}

function onUnhandledRejection(reason: unknown): void {
  const execution = [...watching].find(({ log }) => findRethrown(reason, log) !== undefined);
  if (execution !== undefined) execution.failUnhandled(reason);
  // As Node does without a listener.
  else if (process.listenerCount('unhandledRejection') === 1) throw reason;
}
