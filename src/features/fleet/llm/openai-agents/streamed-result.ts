/**
 * Collects the events of a streamed run across its interruptions, and passes them to the
 * application.
 */
import { setImmediate } from 'node:timers/promises';
import { awaitOwnIo } from '../../engine/execution/context-services.ts';
import type { RunStreamEvent, StreamedRunResult } from '@openai/agents';
import { unwrapFields } from './agents.ts';
import type { OnEvent } from './nested-runs.ts';
import type { AnyAgent, RunScope } from './scope.ts';
import { sdk } from './sdk.ts';

type StreamedResult = StreamedRunResult<unknown, AnyAgent>;
type SdkInternals = {
  _addItem(event: RunStreamEvent): void;
  _revealFinalOutput(): void;
  _done(): void;
};

export class RunEvents {
  readonly #scope: RunScope;
  readonly #onEvent: OnEvent | undefined;
  readonly #waitsForGuardrail: boolean;
  readonly #events: RunStreamEvent[] = [];

  /** If a guardrail may block the answer, `onEvent` gets nothing before the run has passed it. */
  constructor(scope: RunScope, onEvent: OnEvent | undefined, waitsForGuardrail: boolean) {
    this.#scope = scope;
    this.#onEvent = onEvent;
    this.#waitsForGuardrail = waitsForGuardrail;
  }

  async add(original: RunStreamEvent): Promise<void> {
    const event = unwrappedCopy(original);
    if ('item' in event) event.item = unwrappedCopy(event.item);
    this.#events.push(event);
    if (!this.#waitsForGuardrail) await this.#onEvent?.(event);
  }

  /** Returns a finished result that yields all events. */
  async finish(lastSegment: StreamedResult): Promise<StreamedResult> {
    const result = new (sdk().StreamedRunResult)({ state: lastSegment.state }) as StreamedResult &
      SdkInternals;
    result.maxTurns = lastSegment.maxTurns;
    // The SDK has no public way to fill a result.
    for (const event of this.#events) {
      if (this.#waitsForGuardrail) await this.#onEvent?.(event);
      result._addItem(event);
    }
    result._revealFinalOutput();
    result._done();
    // A pipe must get the text before `completed` resolves, or what the handler prints next comes
    // first.
    const completed = (): Promise<void> => awaitOwnIo(this.#scope.ctx, setImmediate());
    return Object.defineProperty(result, 'completed', { get: completed });
  }
}

/**
 * The application must see its own objects instead of Skein's wrappers, which the run still needs
 * in the original.
 */
function unwrappedCopy<T extends object>(original: T): T {
  const copy = Object.assign(
    Object.create(Object.getPrototypeOf(original) as object) as T,
    original,
  );
  unwrapFields(copy);
  return copy;
}
