/**
 * Hooks and `onHandoff` run again on a replay, so they could put another time or random value into the run's context. What they
 * changed the first time is therefore stored in a step, and restored.
 */
import type { EventEmitter } from 'node:events';
import { isDeepStrictEqual } from 'node:util';
import { claimContext, type ContextChanges, ContextTracker, isReference } from '../context-changes.ts';
import type { AnyAgent, RunScope } from './scope.ts';

export class HookChanges {
  readonly #scope: RunScope;
  readonly #context: unknown;
  #pending: Promise<unknown>[] = [];

  /** `context` is the application's context, or undefined if it has passed none. */
  constructor(scope: RunScope, context: unknown) {
    this.#scope = scope;
    this.#context = scope.isLegacy ? undefined : context;
    claimContext(context, scope.ctx.message.id);
  }

  /** Call before a hook, and call the result after it. */
  track(name: string): () => void {
    if (!isReference(this.#context)) return () => {};
    const tracker = new ContextTracker(this.#context, this.#scope.ctx.message.id);
    tracker.begin();
    return () => {
      const stored = this.#store(name, tracker);
      stored.catch(() => {}); // `settled` reports it
      this.#pending.push(stored);
    };
  }

  /** Tracks the events of an agent that have listeners. */
  trackEvents(wrapper: AnyAgent): void {
    const emit = wrapper.emit.bind(wrapper);
    const listeners = Reflect.get(wrapper, 'eventEmitter') as EventEmitter;
    wrapper.emit = (type, ...args) => {
      const done = listeners.listenerCount(type) > 0 ? this.track(`hook ${type}`) : undefined;
      const result = emit(type, ...args);
      done?.();
      return result;
    };
  }

  /** Resolves when the changes of all earlier hooks are in the context. Returns undefined if they already are. */
  readonly settled = (): Promise<unknown> | undefined => {
    const waited = [...this.#pending];
    if (waited.length === 0) return undefined;
    return Promise.all(waited).then(() => (this.#pending = this.#pending.filter((one) => !waited.includes(one))));
  };

  async #store(name: string, tracker: ContextTracker): Promise<void> {
    let changes: ContextChanges | undefined;
    try {
      changes = tracker.end(false);
    } catch {
      // A change that cannot be stored, such as a new client, is made again by the hook itself.
    }
    const stored = await this.#scope.ctx.step(name, () => changes);
    if (stored !== undefined && !isDeepStrictEqual(stored.edit, changes?.edit)) tracker.restore(stored);
  }
}
