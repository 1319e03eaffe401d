/**
 * The tracing span for one side of a memory sync over a stream. It records counts but no scope
 * names, because those can identify an end user.
 */
import { NO_TRACE, parseTrace, type TraceContext } from '../../../core/ports/trace-context.ts';
import {
  activeTrace,
  type Attributes,
  failWith,
  type Span,
  startSpan,
} from '../../../platform/tracing/spans.ts';

export class SyncTrace {
  readonly #startedAt = Date.now();
  #span: Span | null;

  constructor(role: 'asks' | 'serves') {
    this.#span = role === 'asks' ? startSpan('sync memory', 'producer', activeTrace()) : null;
  }

  /** The trace context to send in the greeting. */
  get context(): TraceContext {
    return this.#span?.context ?? NO_TRACE;
  }

  /**
   * Starts the serving side's span in the peer's trace. Call it only after accepting the peer, so
   * that a rejected one cannot turn sampling off.
   */
  join({ traceparent, tracestate }: TraceContext): void {
    const parent =
      typeof traceparent === 'string'
        ? parseTrace(traceparent, typeof tracestate === 'string' ? tracestate : '')
        : null;
    this.#span ??= startSpan('serve memory', 'consumer', parent ?? activeTrace(), this.#startedAt);
  }

  set(attributes: Attributes): void {
    this.#span?.set(
      Object.fromEntries(
        Object.entries(attributes).map(([name, value]) => [`skein.sync.${name}`, value]),
      ),
    );
  }

  fail(error: unknown): void {
    this.join(NO_TRACE);
    if (this.#span !== null) failWith(this.#span, error);
  }

  end(): void {
    this.#span?.end();
  }
}
