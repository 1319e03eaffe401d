/** The third argument of `send` and `call`. */
import { checkArgument, checkOptions, is } from '../../core/kernel/index.ts';
import { activeTrace } from '../../platform/tracing/spans.ts';
import { NO_TRACE, parseTrace, type TraceContext } from '../../core/ports/trace-context.ts';

/** The options of `send` and `call`. A string in their place is the `key`. */
export interface SendOptions {
  /** The idempotency key. */
  readonly key?: string | undefined;
  /** The W3C `traceparent` to continue. An invalid one starts a new trace. Default: the active OpenTelemetry span, if any. */
  readonly traceparent?: string | undefined;
  /** The W3C `tracestate` that came with `traceparent`. */
  readonly tracestate?: string | undefined;
  /** @internal Who sends it, for the ledger. */
  readonly person?: string | undefined;
}

/** The last argument of `signal` and `cancel`, for the command socket. An object, so that `ids.map(flow.cancel)` names nobody. */
export interface OnBehalf {
  readonly person?: string | undefined;
}

const RULES = { key: is.string, traceparent: is.string, tracestate: is.string, person: is.string };

/** Validates the argument. `isTraced`: whether the active span counts, which it must not in a simulation. */
export function acceptSendOptions(
  given: string | SendOptions | undefined,
  isTraced = true,
): { readonly key: string | undefined; readonly trace: TraceContext } {
  const isObject = typeof given === 'object' && given !== null;
  if (isObject) checkOptions<SendOptions>('send', given, RULES);
  else checkArgument('send', 'key', given, is.optional(is.string));
  const { key, traceparent, tracestate }: SendOptions = isObject ? given : { key: given };
  return { key, trace: traceparent !== undefined ? parseTrace(traceparent, tracestate) : isTraced ? activeTrace() : NO_TRACE };
}
