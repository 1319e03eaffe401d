/** Which failures of a model or a tool are worth another attempt. */
import type { StepOptions } from '../fleet/engine/definition/context.ts';

/** The default retry policy of a model or tool step. With jitter, the pauses add up to at least 61 s. */
export const STEP_DEFAULTS: StepOptions = { maxAttempts: 8, backoff: { initialMs: 1000, maxMs: 60_000 }, timeoutMs: 600_000 };

const CAUSES_MAX = 5;
const TRANSIENT_STATUSES = new Set([408, 429]);
const NETWORK_CODE = /^(?:ECONN|ETIMEDOUT|EPIPE|EAI_AGAIN|ENETUNREACH|EHOSTUNREACH|UND_ERR_(?:SOCKET|\w+_TIMEOUT))/;
const UNCONNECTED_CODE = /^(?:ECONNREFUSED|EAI_AGAIN|ENOTFOUND|UND_ERR_CONNECT_TIMEOUT)$/;
const ABORTED = /^(?:TimeoutError|AbortError)$/;
/** The MCP SDK's codes for a request that got no response, in its versions 2 and 1. */
const MCP_LOST_CODES: ReadonlySet<unknown> = new Set(['CONNECTION_CLOSED', 'REQUEST_TIMEOUT', -32_000, -32_001]);
const CONFLICT = 409; // providers use it for a lock timeout, and both SDKs retry it
const CONNECTION_ERROR = /^APIConnection(?:Timeout)?Error$/; // the classes of the `openai` client
/** The codes with which providers report an outage inside a response, where there is no HTTP status. */
const OUTAGE_CODES: ReadonlySet<unknown> = new Set([
  'api_error',
  'overloaded_error',
  'rate_limit_error',
  'rate_limit_exceeded',
  'server_error',
  'server_is_overloaded',
]);

/** The error for a response whose connection ended early. Unlike a response that ends at its token limit, it is retried. */
export function brokenResponse(model: string): Error {
  return Object.assign(new Error(`the response of ${model} ended before it was complete`), { isRetryable: true });
}

/** A model call costs money, so it is repeated only if the connection failed, or the provider or the SDK calls it retryable. */
export function isModelRetryable(error: unknown): boolean {
  const chain = causeChain(error);
  if (chain.some(isConnectionError)) return true;
  for (const { headers, isRetryable } of chain) {
    const advice = headers instanceof Headers ? headers.get('x-should-retry') : null;
    if (advice === 'true' || advice === 'false') return advice === 'true';
    if (typeof isRetryable === 'boolean') return isRetryable;
  }
  const status = httpStatus(chain);
  if (status !== undefined) return status === CONFLICT || isOutage(status);
  return chain.some(({ code, type }) => OUTAGE_CODES.has(code) || OUTAGE_CODES.has(type) || isOutage(Number(code)));
}

/** Whether the provider accepted the request of a failed call, and therefore bills it. */
export function wasAccepted(error: unknown): boolean {
  const status = httpStatus(causeChain(error));
  return status !== undefined && status >= 200 && status < 300;
}

/** A tool's error is usually an answer, such as "no such order", so only an outage is retried. */
export function isToolRetryable(error: unknown): boolean {
  const chain = causeChain(error);
  const status = httpStatus(chain);
  if (status !== undefined) return isOutage(status);
  return chain.some(({ code, isRetryable }) => isRetryable === true || NETWORK_CODE.test(String(code)));
}

/** Whether a tool's error leaves open what the service has done with the request. */
export function isResponseLost(error: unknown): boolean {
  const isLost = (cause: Fields): boolean =>
    isConnectionError(cause) ||
    ABORTED.test(String(cause.name)) ||
    MCP_LOST_CODES.has(cause.code) ||
    // The AI SDK's client has a code or a status whenever the server has answered.
    (cause.name === 'MCPClientError' && (cause.code ?? cause.statusCode) === undefined);
  return isToolRetryable(error) || causeChain(error).some(isLost);
}

/** Whether a request failed before it had a connection. Node aggregates the errors of a host's several addresses. */
export function hasNotConnected(error: unknown): boolean {
  const isUnconnected = ({ code, syscall }: Fields): boolean => syscall === 'connect' || UNCONNECTED_CODE.test(String(code));
  return causeChain(error).some((cause) =>
    cause instanceof AggregateError && cause.errors.length > 0
      ? cause.errors.every((each) => causeChain(each).some(isUnconnected))
      : isUnconnected(cause),
  );
}

type Fields = Readonly<Record<string, unknown>>;

function isOutage(status: number): boolean {
  return (status >= 500 && status < 600) || TRANSIENT_STATUSES.has(status);
}

function isConnectionError(error: Fields): boolean {
  return NETWORK_CODE.test(String(error.code)) || CONNECTION_ERROR.test(error.constructor?.name);
}

function httpStatus(chain: readonly Fields[]): number | undefined {
  return chain
    .flatMap(({ statusCode, status, response }) => [statusCode, status, (response as Fields | undefined)?.status])
    .find((one) => typeof one === 'number');
}

function causeChain(error: unknown): Fields[] {
  const chain: Fields[] = [];
  for (let one = error; typeof one === 'object' && one !== null && chain.length < CAUSES_MAX; one = (one as Fields).cause) {
    chain.push(one as Fields);
  }
  return chain;
}
