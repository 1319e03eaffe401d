/** W3C Trace Context (https://www.w3.org/TR/trace-context/), as messages carry it. */

const TRACEPARENT =
  /^(?!ff)([\da-f]{2})-((?!0{32})[\da-f]{32}-(?!0{16})[\da-f]{16}-[\da-f]{2})(-.*)?$/;
const TRACESTATE_CHARS_MAX = 512; // the minimum length that the standard requires to be propagated

/** The position of a message in a distributed trace. */
export interface TraceContext {
  /** The W3C `traceparent` of the span that sent it. Absent if it is not part of a trace. */
  readonly traceparent?: string;
  /** The W3C `tracestate`, if the trace has one. */
  readonly tracestate?: string;
}

export const NO_TRACE: TraceContext = Object.freeze({});

/**
 * Parses the `traceparent` and `tracestate` headers. As the standard prescribes, invalid values are
 * dropped, and an overlong `tracestate` loses whole entries from its end.
 */
export function parseTrace(header: string | undefined, state = ''): TraceContext {
  if (header === undefined || header === '') return NO_TRACE;
  const [, version, fields, more] = TRACEPARENT.exec(header.trim()) ?? [];
  if (fields === undefined || (version === '00' && more !== undefined)) return NO_TRACE;
  const traceparent = `00-${fields}`;
  const end =
    state.length <= TRACESTATE_CHARS_MAX
      ? state.length
      : Math.max(0, state.lastIndexOf(',', TRACESTATE_CHARS_MAX));
  const tracestate = state.slice(0, end).trim();
  return /^[\t -~]+$/.test(tracestate) ? { traceparent, tracestate } : { traceparent };
}

/** Returns only the trace context fields of a message. */
export function pickTraceContext({ traceparent, tracestate }: TraceContext): TraceContext {
  return traceparent === undefined
    ? NO_TRACE
    : tracestate === undefined
      ? { traceparent }
      : { traceparent, tracestate };
}

/**
 * Both values in one string, for an envelope, which has one field for them. Empty without a trace.
 */
export function packTrace({ traceparent = '', tracestate }: TraceContext): string {
  return tracestate === undefined ? traceparent : `${traceparent} ${tracestate}`;
}

export function unpackTrace(packed: string): TraceContext {
  const space = packed.indexOf(' ');
  return space === -1
    ? parseTrace(packed)
    : parseTrace(packed.slice(0, space), packed.slice(space + 1));
}

/** The ids in a valid `traceparent`, under the names that OpenTelemetry gives them in logs. */
export function traceIds(traceparent: string | undefined): {
  readonly trace_id?: string;
  readonly span_id?: string;
} {
  return traceparent === undefined
    ? {}
    : { trace_id: traceparent.slice(3, 35), span_id: traceparent.slice(36, 52) };
}

/**
 * Returns `traceIds` if the trace is sampled, and otherwise nothing, so that the ledger stores no
 * ids that a tracing backend never saw.
 */
export function sampledIds({ traceparent }: TraceContext): ReturnType<typeof traceIds> {
  return traceparent !== undefined && Number.parseInt(traceparent.slice(53), 16) % 2 === 1
    ? traceIds(traceparent)
    : {};
}
