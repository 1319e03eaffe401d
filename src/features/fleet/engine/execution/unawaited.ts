/**
 * Finishes what a handler has left behind when it returns. The message completes only after its open steps and calls, and those that
 * they lead to, and fails with one whose error nothing has handled. The losers of races, sleeps and signal waits are cancelled.
 */
import { type Leftovers, listNames } from '../core/index.ts';
import type { StartedOperation } from './execution-types.ts';
import type { Execution } from './execution.ts';
import { findRethrown } from './failed-operations.ts';
import { offerToRaces, track, usesOf } from './operation-promise.ts';

/** How many open signal waits the actor checks. An outcome has to stay small, and a new wait takes precedence over older ones. */
const WAITS_MAX = 256;

export class UnawaitedWork {
  readonly #execution: Execution;
  readonly #pending = new Set<StartedOperation>();
  readonly #unwanted: StartedOperation[] = [];
  #reviewed = 0;

  constructor(execution: Execution) {
    this.#execution = execution;
  }

  /** Call after the handler's return and after each later turn. Returns whether the message has to wait for anything. */
  review(): boolean {
    const execution = this.#execution;
    for (const operation of execution.created.slice(this.#reviewed)) {
      if (operation.state === 'ended' || operation.state === 'abandoned') continue;
      if (execution.isRelayed || isUnwanted(operation)) {
        this.#unwanted.push(operation);
      } else {
        this.#pending.add(operation);
        if (operation.kind !== 'race') execution.noteAwaited(operation);
      }
    }
    this.#reviewed = execution.created.length;

    // The completion of the message cancels everything, so nothing needs to be stored unless the message goes on.
    if (!this.#hasPending) return false;
    for (const operation of this.#unwanted.splice(0)) execution.cancel(operation);
    return true;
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
export function guardMethod<T>(execution: Execution, promise: Promise<T>): Promise<T> {
  if (usesOf(promise) !== undefined) return promise;
  const guarded = track(promise, (error) => execution.noteRejection(guarded, error));
  return guarded;
}

/** The runs that have just given a failure to code that their handler did not await. */
const watching = new Set<Execution>();

/**
 * Such a failure may reject an async function that nothing awaits, for which Node would end the process. Until the returned promise
 * resolves, it fails the message instead.
 */
export async function catchUnhandledFailure(execution: Execution): Promise<void> {
  if (watching.has(execution)) return;
  if (watching.size === 0) process.on('unhandledRejection', onUnhandledRejection);
  watching.add(execution);

  await new Promise((resolve) => void setImmediate(resolve));
  watching.delete(execution);
  if (watching.size === 0) process.off('unhandledRejection', onUnhandledRejection);
}

/** Describes the signals that a run has not read, for the flow actor. Returns undefined if there can be none. */
export function describeLeftovers({ started, log }: Execution): Leftovers | undefined {
  const unread: string[] = [];
  const waits: Leftovers['waits'][number][] = [];
  for (const { at, kind, name, state, promise } of started.values()) {
    if (kind !== 'signal' || (state === 'ended' && usesOf(promise).isUsed)) continue;

    const logged = log.operations.get(at);
    if (logged?.state === 'ended' && logged.endedWith === 'value') unread.push(name);
    else if (logged?.state === 'begun') waits.push({ at, name, until: logged.until ?? null });
  }

  return unread.length + waits.length === 0 ? undefined : { unread: listNames(unread), waits: waits.slice(-WAITS_MAX) };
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
  else if (process.listenerCount('unhandledRejection') === 1) throw reason; // as Node does without a listener
}
