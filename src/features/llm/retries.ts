/** Which failures of a model or a tool are worth another attempt. */
import { errorMessage } from '../../core/kernel/index.ts';
import type { StepOptions } from '../flow/context.ts';
import { NonRetryableError } from '../flow/open.ts';

/** The default retry policy of a model or tool step. With jitter, the pauses add up to at least 61 s. */
export const STEP_DEFAULTS: StepOptions = { maxAttempts: 8, backoff: { initialMs: 1000, maxMs: 60_000 }, timeoutMs: 600_000 };

const CAUSES_MAX = 5;
const TRANSIENT_STATUSES = new Set([408, 429]);
const NETWORK_CODE = /^(?:ECONN|ETIMEDOUT|EPIPE|EAI_AGAIN|ENETUNREACH|EHOSTUNREACH|UND_ERR_(?:SOCKET|\w+_TIMEOUT))/;
const SETUP_ERROR = /^(?:AI_(?:Load|InvalidArgument|InvalidPrompt|NoSuch|Unsupported)|UserError|GatewayAuthentication)/;

/** A model call has no effect but its cost, so it is repeated unless the request itself is at fault. */
export function isModelRetryable(error: unknown): boolean {
  const chain = causeChain(error);
  if (chain.some(({ name }) => SETUP_ERROR.test(String(name)))) return false;
  const status = httpStatus(chain);
  return status === undefined || status < 400 || isOutage(status);
}

/** A tool's error is usually an answer, such as "no such order", so only an outage is retried. */
export function isToolRetryable(error: unknown): boolean {
  const chain = causeChain(error);
  const status = httpStatus(chain);
  if (status !== undefined) return isOutage(status);
  return chain.some(({ code, isRetryable }) => isRetryable === true || NETWORK_CODE.test(String(code)));
}

export function notRetried(error: unknown): NonRetryableError {
  return new NonRetryableError(errorMessage(error), { cause: error });
}

type Fields = Readonly<Record<string, unknown>>;

function isOutage(status: number): boolean {
  return status >= 500 || TRANSIENT_STATUSES.has(status);
}

function httpStatus(chain: readonly Fields[]): number | undefined {
  return chain
    .flatMap(({ statusCode, status, response }) => [statusCode, status, (response as Fields | undefined)?.status])
    .find((one) => typeof one === 'number');
}

function causeChain(error: unknown): Fields[] {
  const chain: Fields[] = [];
  for (let one = error; typeof one === 'object' && one !== null && chain.length < CAUSES_MAX; one = (one as Fields).cause)
    chain.push(one as Fields);
  return chain;
}
