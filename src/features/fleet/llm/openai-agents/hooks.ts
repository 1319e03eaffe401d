/**
 * Keeps what hooks and `onHandoff` put into the run's context, such as a time or a random value,
 * the same in every replay. `onHandoff` is a step. The SDK does not await a hook, so that runs
 * again, and what it changed the first time is restored.
 */
import type { EventEmitter } from 'node:events';
import { isDeepStrictEqual } from 'node:util';
import type { Handoff, RunContext } from '@openai/agents';
import { hasRefusedOperation } from '../../engine/operations/step-runner.ts';
import {
  claimContext,
  type ContextChanges,
  ContextTracker,
  isReference,
} from '../context-changes.ts';
import { currentStep } from '../durable-calls.ts';
import type { AnyAgent, RunScope } from './scope.ts';
import { predates } from '../../../../migrations/features/fleet/llm/step-log-markers.ts';

export class HookChanges {
  readonly #scope: RunScope;
  readonly #context: unknown;
  #pending: Promise<unknown>[] = [];

  /** `context` is the application's context, or undefined if it has passed none. */
  constructor(scope: RunScope, context: unknown) {
    this.#scope = scope;
    this.#context = scope.predatesGuardrailSteps ? undefined : context;
    claimContext(context, scope.ctx.message.id);
  }

  /**
   * Invokes a handoff as a step. It runs in every replay, like a hook, if no step can stand for it:
   * it uses `ctx`, chooses another agent or makes a change that cannot be stored.
   */
  async handOff(handoff: Handoff, run: RunContext, input: string): Promise<AnyAgent> {
    const scope = this.#scope;
    const name = `handoff ${handoff.toolName.slice(0, 100)}`;
    const invoke = async (): Promise<AnyAgent> => await handoff.onInvokeHandoff(run, input);
    let next: AnyAgent | undefined;
    await this.settled();
    if (!scope.predatesGuardrailSteps && !predates(scope.ctx, 'handoffSteps')) {
      const tracker = new ContextTracker(
        isReference(run.context) ? run.context : {},
        scope.ctx.message.id,
      );
      const stored = await scope.calls.step(name, undefined, async () => {
        tracker.begin();
        const [result] = await Promise.allSettled([scope.withNestedRuns(invoke)]);
        const isRefused = hasRefusedOperation(currentStep());
        const ended = endTracking(tracker, isRefused || result.status === 'rejected');
        if (isRefused) return null;
        if (result.status === 'rejected') throw result.reason;
        next = result.value;
        return { changes: ended?.changes, isRepeated: ended === null || next !== handoff.agent };
      });
      if (stored !== null) {
        next ??= stored.isRepeated ? await invoke() : handoff.agent;
        if (stored.changes !== undefined) tracker.restore(stored.changes);
        return next;
      }
    }
    const done = this.track(name);
    next = await invoke();
    done();
    await this.settled();
    return next;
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

  /**
   * Resolves when the changes of all earlier hooks are in the context. Returns undefined if they
   * already are.
   */
  readonly settled = (): Promise<unknown> | undefined => {
    const waited = [...this.#pending];
    if (waited.length === 0) return undefined;
    return Promise.all(waited).then(
      () => (this.#pending = this.#pending.filter((one) => !waited.includes(one))),
    );
  };

  async #store(name: string, tracker: ContextTracker): Promise<void> {
    const changes = endTracking(tracker, false)?.changes;
    const stored = await this.#scope.ctx.step(name, () => changes);
    if (stored !== undefined && !isDeepStrictEqual(stored.edit, changes?.edit)) {
      tracker.restore(stored);
    }
  }
}

/**
 * Returns null for a change that cannot be stored, such as a new client. The hook itself has to
 * make that again.
 */
function endTracking(
  tracker: ContextTracker,
  mayRepeat: boolean,
): { readonly changes: ContextChanges | undefined } | null {
  try {
    return { changes: tracker.end(mayRepeat) };
  } catch {
    return null;
  }
}
