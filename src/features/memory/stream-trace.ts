/** The span of one side of a sync over a stream. It has counts only, because the name of a scope can identify an end user. */
import { NO_TRACE, parseTrace, type TraceContext } from '../../core/ports/trace-context.ts';
import { activeTrace, type Attributes, failWith, type Span, startSpan } from '../../platform/tracing/spans.ts';

export class SyncTrace {
  readonly #startedAt = Date.now();
  #span: Span | null;

  constructor(role: 'asks' | 'serves') {
    this.#span = role === 'asks' ? startSpan('sync memory', 'producer', activeTrace()) : null;
  }

  /** For the greeting. */
  get context(): TraceContext {
    return this.#span?.context ?? NO_TRACE;
  }

  /** The serving side joins the trace of a peer only after accepting it, so a rejected peer cannot turn sampling off. */
  join({ traceparent, tracestate }: TraceContext): void {
    const parent =
      typeof traceparent === 'string' ? parseTrace(traceparent, typeof tracestate === 'string' ? tracestate : '') : null;
    this.#span ??= startSpan('serve memory', 'consumer', parent ?? activeTrace(), this.#startedAt);
  }

  set(attributes: Attributes): void {
    this.#span?.set(Object.fromEntries(Object.entries(attributes).map(([name, value]) => [`skein.sync.${name}`, value])));
  }

  fail(error: unknown): void {
    this.join(NO_TRACE);
    if (this.#span !== null) failWith(this.#span, error);
  }

  end(): void {
    this.#span?.end();
  }
}
