/**
 * The OpenTelemetry spans of a flow: one for each input, for each run (call) of a handler, and for
 * each step that is executed instead of replayed. Names and attributes follow OpenTelemetry's
 * messaging and GenAI conventions, and never include the data of a message.
 */
import {
  type Attributes,
  failWith,
  type Span,
  startSpan,
} from '../../../../platform/tracing/spans.ts';
import { packTrace, type TraceContext, unpackTrace } from '../../../../core/ports/trace-context.ts';
import type { SpendReport } from '../definition/context.ts';
import { type AgentPayload, isSystemAgent, type RunOutcome } from '../core/index.ts';
import type { StepLink } from '../execution/execution-types.ts';

/** Where a flow's spans come from. */
export interface TraceSource {
  /** The name of the fleet or flow. */
  readonly name: string;
  readonly partition: number | undefined;
}

/**
 * Wraps `send` in a producer span, and calls it with the trace context that the message is to
 * carry.
 */
export function traceSend<R extends { readonly id: string }>(
  source: TraceSource | undefined,
  input: TraceContext & { readonly id: string; readonly type: string },
  send: (trace: TraceContext) => Promise<R>,
): Promise<R> {
  const span = source === undefined ? null : startSpan(`send ${input.type}`, 'producer', input);
  if (span === null) return send(input);
  const sent = send(span.context);
  if (!span.isRecording) return sent;
  span.set(messaging(source!, 'send', input.type));
  void sent
    .then(
      ({ id }) =>
        span.set({
          'messaging.message.id': id,
          'skein.duplicate': id === input.id ? undefined : true,
        }),
      (error: unknown) => failWith(span, error),
    )
    .then(() => span.end());
  return sent;
}

/** The span of one run of a handler. */
export class RunTrace {
  /**
   * This span's trace context as a string. The actor stores it as the parent of the messages that
   * the run emits or calls. It is undefined if this span is not recorded and has a parent; those
   * messages then inherit the parent's context.
   */
  readonly packed: string | undefined;
  readonly #span: Span;
  readonly #used: Record<string, number> = {};

  /** Starts the span of a run. Returns null if no tracer provider is registered. */
  static start(source: TraceSource, agent: string, payload: AgentPayload): RunTrace | null {
    const { message, trace, attempt, run, edition: version } = payload;
    const parent = trace === undefined ? message : unpackTrace(trace);
    const isSystem = isSystemAgent(agent);
    const span = isSystem
      ? startSpan(`process ${message.type}`, 'consumer', parent)
      : startSpan(`invoke_agent ${agent}`, 'agent', parent);
    if (span === null) return null;
    if (span.isRecording) {
      span.set({
        ...messaging(source, 'process', message.type),
        'messaging.consumer.group.name': agent,
        'messaging.message.id': message.id,
        'messaging.message.conversation_id': message.correlation,
        'skein.attempt': attempt,
        'skein.run': run,
      });
      if (!isSystem) {
        span.set({
          'gen_ai.operation.name': 'invoke_agent',
          'gen_ai.agent.name': agent,
          'gen_ai.agent.id': `agent:${source.name}/${agent}`,
          'gen_ai.agent.version': version,
        });
      }
    }
    return new RunTrace(span, span.isRecording || parent.traceparent === undefined);
  }

  private constructor(span: Span, isStored: boolean) {
    this.#span = span;
    this.packed =
      isStored && span.context.traceparent !== undefined ? packTrace(span.context) : undefined;
  }

  /**
   * Runs the handler in the span. The span also ends on a timeout or halt that the handler ignores.
   */
  run(
    handler: () => Promise<RunOutcome>,
    link: StepLink,
    signal: AbortSignal,
  ): Promise<RunOutcome> {
    return this.packed === undefined
      ? this.#span.activate(handler)
      : this.#run(handler, link, signal, this.packed);
  }

  async #run(
    handler: () => Promise<RunOutcome>,
    link: StepLink,
    signal: AbortSignal,
    trace: string,
  ): Promise<RunOutcome> {
    const span = this.#span;
    const abort = (): void => {
      failWith(span, signal.reason);
      span.end();
    };
    signal.addEventListener('abort', abort, { once: true });
    try {
      const outcome = await span.activate(handler);
      if ('waiting' in outcome) span.set({ 'skein.waiting': outcome.waiting[0]!.kind });
      return { ...outcome, trace };
    } catch (error) {
      failWith(span, (error as Error).cause ?? error);
      span.end();
      // A failed run has no outcome that could carry its trace context, so send that to the actor
      // separately, for the log.
      if (!signal.aborted) await link.request({ do: 'trace' }, 0).catch(() => {});
      throw error;
    } finally {
      signal.removeEventListener('abort', abort);
      span.end();
    }
  }

  /**
   * Runs the function of a step in its own span. The parent is passed explicitly, because a remote
   * worker starts steps outside the run's asynchronous context.
   */
  step(name: string, run: () => unknown): unknown {
    const span = this.#span.isRecording
      ? startSpan(`step ${name}`, 'internal', this.#span.context)
      : null;
    return span === null ? this.#span.activate(run) : this.#step(span, name, run);
  }

  async #step(span: Span, name: string, run: () => unknown): Promise<unknown> {
    span.set({ 'skein.step': name });
    try {
      return await span.activate(run);
    } catch (error) {
      failWith(span, error);
      throw error;
    } finally {
      span.end();
    }
  }

  /**
   * Adds token usage and cost to the run's span. Step spans do not get them, so that a tracing
   * backend counts them once.
   */
  spend({ tokens, usd, inputTokens, outputTokens, model, provider }: SpendReport): void {
    if (!this.#span.isRecording) return;
    const amounts = {
      'skein.usage.tokens': tokens,
      'skein.usage.usd': usd,
      'gen_ai.usage.input_tokens': inputTokens,
      'gen_ai.usage.output_tokens': outputTokens,
    };
    for (const [name, amount] of Object.entries(amounts)) {
      if (amount !== undefined) this.#used[name] = (this.#used[name] ?? 0) + amount;
    }
    this.#span.set({
      ...this.#used,
      'gen_ai.request.model': model,
      'gen_ai.provider.name': provider,
    });
  }
}

function messaging(
  { name, partition }: TraceSource,
  operation: 'send' | 'process',
  type: string,
): Attributes {
  return {
    'messaging.system': 'skein',
    'messaging.operation.name': operation,
    'messaging.operation.type': operation,
    'messaging.destination.name': type,
    'messaging.destination.partition.id': partition?.toString(),
    'skein.fleet': name,
  };
}
