/**
 * Creates tracing spans with `@opentelemetry/api`. That package is an optional peer dependency, so
 * it is loaded only once a tracer provider is registered, and its types stay inside this file. A
 * provider that throws never fails the work that it traces.
 */
import { createRequire } from 'node:module';
import type * as Otel from '@opentelemetry/api';
import { errorMessage } from '../../core/kernel/index.ts';
import { NO_TRACE, parseTrace, type TraceContext } from '../../core/ports/trace-context.ts';

/**
 * The global under which every 1.x copy of the API registers its provider. Reading it needs no
 * import.
 */
const REGISTRY = Symbol.for('opentelemetry.js.api.1');
/**
 * `agent` is a handler's span. It consumes a message, but the GenAI conventions make an in-process
 * `invoke_agent` internal.
 */
const KINDS = { internal: 0, agent: 0, producer: 3, consumer: 4 } as const;
const STATUS_CHARS_MAX = 1_000;

export type Attributes = Readonly<Record<string, string | number | boolean | undefined>>;

export interface Span {
  /** The context for its children. */
  readonly context: TraceContext;
  /** False if the sampler has dropped it. */
  readonly isRecording: boolean;
  set(attributes: Attributes): void;
  /** Calls a function with this span as the active one. */
  activate<T>(run: () => T): T;
  /** Sets the status to error. */
  fail(type: string, message: string): void;
  /** Only the first call counts. `time` is in milliseconds since the epoch; default: now. */
  end(time?: number): void;
}

interface Loaded {
  readonly api: typeof Otel;
  readonly tracer: Otel.Tracer;
}

let current: { readonly provider: unknown; readonly loaded: Loaded | null } = {
  provider: undefined,
  loaded: null,
};
let hasWarned = false;

/** Whether this process has a tracer provider. */
export function isTracing(): boolean {
  return load() !== null;
}

/** The context of the active span, if there is one. */
export function activeTrace(): TraceContext {
  const span = load()?.api.trace.getActiveSpan();
  return span === undefined ? NO_TRACE : toTraceContext(span);
}

/**
 * Starts a span under `parent`, or returns null if there is no provider. The active span is never
 * used as the parent, because a host runs work in the asynchronous context of unrelated callers.
 */
export function startSpan(
  name: string,
  kind: keyof typeof KINDS,
  parent: TraceContext,
  startTime?: number,
): Span | null {
  const loaded = load();
  if (loaded === null) return null;
  const { api, tracer } = loaded;
  try {
    const { traceparent, tracestate } = parent;
    const remote =
      traceparent === undefined
        ? null
        : api.trace.wrapSpanContext({
            traceId: traceparent.slice(3, 35),
            spanId: traceparent.slice(36, 52),
            traceFlags: Number.parseInt(traceparent.slice(53), 16),
            isRemote: true,
            ...(tracestate === undefined ? {} : { traceState: api.createTraceState(tracestate) }),
          });
    // The lowest bit of `traceFlags` means "sampled". If it is 0, the sampler dropped this trace
    // when the message was sent. Reuse the parent's non-recording span then: asking the sampler
    // again for every handler would only cost time.
    const handlesMessage = kind === 'consumer' || kind === 'agent';
    if (handlesMessage && remote !== null && remote.spanContext().traceFlags % 2 === 0) {
      return new ApiSpan(api, remote);
    }
    const outer = remote === null ? api.ROOT_CONTEXT : api.trace.setSpan(api.ROOT_CONTEXT, remote);
    const options =
      startTime === undefined ? { kind: KINDS[kind] } : { kind: KINDS[kind], startTime };
    return new ApiSpan(api, tracer.startSpan(name, options, outer));
  } catch (error) {
    warnOnce(error);
    return null;
  }
}

/** Flushes the provider's buffered spans, if it supports that. */
export async function flushSpans(): Promise<void> {
  const provider = load()?.api.trace.getTracerProvider() as
    | { getDelegate?(): { forceFlush?(): Promise<void> } }
    | undefined;
  await provider?.getDelegate?.().forceFlush?.();
}

/** Sets the status of a span from what was thrown. */
export function failWith(span: Span, thrown: unknown): void {
  let type = '_OTHER';
  try {
    if (thrown instanceof Error) type = thrown.constructor.name;
  } catch {
    // `instanceof` throws for a revoked proxy. Keep the fallback type.
  }
  span.fail(type, errorMessage(thrown));
}

class ApiSpan implements Span {
  readonly isRecording: boolean;
  readonly #api: typeof Otel;
  readonly #span: Otel.Span;

  constructor(api: typeof Otel, span: Otel.Span) {
    this.isRecording = span.isRecording();
    this.#api = api;
    this.#span = span;
  }

  get context(): TraceContext {
    return toTraceContext(this.#span);
  }

  set(attributes: Attributes): void {
    if (this.#span.isRecording()) this.#span.setAttributes(attributes);
  }

  activate<T>(run: () => T): T {
    const { context, trace, ROOT_CONTEXT } = this.#api;
    return context.with(trace.setSpan(ROOT_CONTEXT, this.#span), run);
  }

  fail(type: string, message: string): void {
    if (!this.#span.isRecording()) return;
    this.#span.setAttribute('error.type', type);
    this.#span.setStatus({
      code: this.#api.SpanStatusCode.ERROR,
      message: message.slice(0, STATUS_CHARS_MAX).toWellFormed(),
    });
  }

  end(time?: number): void {
    try {
      if (this.#span.isRecording()) this.#span.end(time);
    } catch (error) {
      warnOnce(error);
    }
  }
}

function toTraceContext(span: Otel.Span): TraceContext {
  const { traceId, spanId, traceFlags, traceState } = span.spanContext();
  return parseTrace(
    `00-${traceId}-${spanId}-0${(traceFlags & 0xf).toString(16)}`,
    traceState?.serialize(),
  );
}

/**
 * Returns the API and a tracer, or null if no provider is registered. The result is cached until
 * the provider changes.
 */
function load(): Loaded | null {
  const provider = (globalThis as { [REGISTRY]?: { readonly trace?: unknown } })[REGISTRY]?.trace;
  if (provider === current.provider) return current.loaded;
  current = { provider, loaded: null };
  if (provider === undefined) return null;
  try {
    const api = createRequire(import.meta.url)('@opentelemetry/api') as typeof Otel;
    current = { provider, loaded: { api, tracer: api.trace.getTracer('skein') } };
  } catch {
    warnOnce(
      'a tracer provider is registered, but Skein cannot load its API: npm install @opentelemetry/api',
    );
  }
  return current.loaded;
}

function warnOnce(error: unknown): void {
  if (!hasWarned) process.emitWarning(`tracing failed: ${errorMessage(error)}`, 'SkeinWarning');
  hasWarned = true;
}
