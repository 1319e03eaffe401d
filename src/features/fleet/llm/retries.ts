/** Which failures of a model or a tool are worth another attempt. */
import { classifyOutage, httpStatus } from '../../../core/kernel/outages.ts';
import type { StepOptions } from '../engine/definition/context.ts';

/**
 * The default retry policy of a model or tool step. With jitter, the pauses add up to at least 61
 * s.
 */
export const STEP_DEFAULTS: StepOptions = {
  maxAttempts: 8,
  backoff: { initialMs: 1000, maxMs: 60_000 },
  timeoutMs: 600_000,
};

const CAUSES_MAX = 5;
const ABORTED = /^(?:TimeoutError|AbortError)$/;
/** The MCP SDK's codes for a request that got no response, in its versions 2 and 1. */
const MCP_LOST_CODES: ReadonlySet<unknown> = new Set([
  'CONNECTION_CLOSED',
  'REQUEST_TIMEOUT',
  -32_000,
  -32_001,
]);
const CONFLICT = 409; // providers use it for a lock timeout, and both SDKs retry it

/**
 * The error for a response whose connection ended early. Unlike a response that ends at its token
 * limit, it is retried.
 */
export function brokenResponse(model: string): Error {
  return Object.assign(new Error(`the response of ${model} ended before it was complete`), {
    isRetryable: true,
  });
}

/**
 * A model call costs money, so it is repeated only if the connection failed, or the provider or the
 * SDK calls it retryable.
 */
export function isModelRetryable(error: unknown): boolean {
  const chain = causeChain(error);
  const status = httpStatus(error);
  const isOutage = classifyOutage(error) !== null;
  // The connection has failed before a response, or during one that had begun well.
  if (isOutage && (status === undefined || status < 300)) return true;

  for (const { headers, isRetryable } of chain) {
    const advice = headers instanceof Headers ? headers.get('x-should-retry') : null;
    if (advice === 'true' || advice === 'false') return advice === 'true';
    if (typeof isRetryable === 'boolean') return isRetryable;
  }
  if (status !== undefined) return status === CONFLICT || isOutage;
  // Inside a response, some providers give a status as the code.
  return chain.some(({ code }) => classifyOutage({ status: Number(code) }) !== null);
}

/** Whether the provider accepted the request of a failed call, and therefore bills it. */
export function wasAccepted(error: unknown): boolean {
  const status = httpStatus(error);
  return status !== undefined && status >= 200 && status < 300;
}

/** A tool's error is usually an answer, such as "no such order", so only an outage is retried. */
export function isToolRetryable(error: unknown): boolean {
  const chain = causeChain(error);
  const status = httpStatus(error);
  if (status !== undefined) return classifyOutage({ status }) !== null;
  if (chain.some(({ isRetryable }) => isRetryable === true)) return true;
  // The model may have chosen the host, so one that does not exist is an answer too.
  return classifyOutage(error) !== null && !chain.some(({ code }) => code === 'ENOTFOUND');
}

/** Whether a tool's error leaves open what the service has done with the request. */
export function isResponseLost(error: unknown): boolean {
  const isLost = (cause: Fields): boolean =>
    (httpStatus(cause) === undefined && classifyOutage(cause) !== null) ||
    ABORTED.test(String(cause.name)) ||
    MCP_LOST_CODES.has(cause.code) ||
    // The AI SDK's client has a code or a status whenever the server has answered.
    (cause.name === 'MCPClientError' && (cause.code ?? cause.statusCode) === undefined);
  return isToolRetryable(error) || causeChain(error).some(isLost);
}

/** Whether a request failed before it had a connection. */
export function hasNotConnected(error: unknown): boolean {
  return classifyOutage(error) === 'unconnected';
}

type Fields = Readonly<Record<string, unknown>>;

function causeChain(error: unknown): Fields[] {
  const chain: Fields[] = [];
  for (
    let one = error;
    typeof one === 'object' && one !== null && chain.length < CAUSES_MAX;
    one = (one as Fields).cause
  ) {
    chain.push(one as Fields);
  }
  return chain;
}
