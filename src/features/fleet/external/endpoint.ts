/**
 * Makes the HTTP requests of the `http` and `a2a` handlers. It sends the message's metadata as
 * headers, limits the size of the response, and classifies failures as retryable or final.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import {
  checkArgument,
  InvalidOptionError,
  is,
  errorMessage,
  type OptionRules,
  PAYLOAD_BYTES_MAX,
} from '../../../core/kernel/index.ts';
import { retryAfterMs } from '../../../runtime/embedded/retry-after.ts';
import { NonRetryableError } from '../engine/definition/agent.ts';
import type { AgentContext } from '../engine/index.ts';
import { excerpt, attemptMetadata } from './answer.ts';

/**
 * The 4xx statuses that are retried. A server answers 409 while an earlier request with the same
 * idempotency key is still running.
 */
const RETRYABLE = new Set([408, 409, 425, 429]);
// Capped, because the wait occupies a concurrency slot and counts towards the timeout.
const RETRY_AFTER_MS_MAX = 10_000;

type HeaderValues = Readonly<Record<string, string>>;

/** How to reach an endpoint. */
export interface EndpointOptions {
  /** Additional request headers, such as `authorization`. A function is called for each attempt. */
  readonly headers?: HeaderValues | (() => HeaderValues | Promise<HeaderValues>);
}

export const ENDPOINT_RULES: OptionRules<EndpointOptions> = {
  headers: (value, name) => (typeof value === 'function' ? null : findInvalidHeader(value, name)),
};

/**
 * Describes the first invalid header, or returns null. It never quotes a value, which may be a
 * credential.
 */
function findInvalidHeader(headers: unknown, name: string): string | null {
  if (is.object(headers, name) !== null || Symbol.iterator in (headers as object)) {
    return `"${name}" must be a plain object of strings`;
  }
  const isValid = ([key, value]: [string, unknown]): boolean =>
    /^[\w!#$%&'*+.^`|~-]+$/.test(key) &&
    typeof value === 'string' &&
    /^[\t -~\u0080-\u00ff]*$/.test(value);
  const invalid = Object.entries(headers as object).find((entry) => !isValid(entry));
  return invalid === undefined
    ? null
    : `"${name}.${invalid[0]}" must have a valid header name and a string of one line as its value`;
}

export function parseEndpointUrl(owner: string, url: string | URL): URL {
  const parsed = typeof url === 'string' || url instanceof URL ? URL.parse(String(url)) : null;
  checkArgument(
    owner,
    'url',
    url,
    is.rule('an http or https URL', () => /^https?:$/.test(parsed?.protocol ?? '')),
  );
  if (parsed!.username !== '' || parsed!.password !== '') {
    throw new InvalidOptionError(
      `${owner}: the URL must not contain credentials; pass an authorization header in "headers"`,
    );
  }
  return parsed!;
}

/** Formats a URL for error messages, without the query, which may contain a credential. */
export function describeUrl({ origin, pathname }: URL): string {
  return origin + pathname;
}

export async function buildRequestHeaders(
  ctx: AgentContext,
  { headers = {} }: EndpointOptions,
): Promise<Headers> {
  const { agent, contract, messageId, correlation, idempotencyKey, attempt, ...trace } =
    attemptMetadata(ctx);
  const own = typeof headers === 'function' ? await headers() : headers;
  const problem = findInvalidHeader(own, 'headers');
  if (problem !== null) throw new Error(problem);
  const all = new Headers({
    'idempotency-key': idempotencyKey,
    'skein-agent': agent,
    'skein-contract': contract,
    'skein-message-id': messageId,
    'skein-correlation-id': correlation,
    'skein-attempt': String(attempt),
    ...trace,
  });
  for (const [name, value] of Object.entries(own)) all.set(name, value);
  return all;
}

export interface BufferedResponse {
  readonly response: Response;
  readonly body: Buffer;
}

/**
 * Reads the whole response. Does not follow redirects, which would send the data and credentials
 * elsewhere.
 */
export async function request(
  url: URL,
  init: RequestInit & { readonly signal: AbortSignal },
  onChunk?: (chunk: Uint8Array, response: Response) => void,
): Promise<BufferedResponse> {
  try {
    const response = await fetch(url, { ...init, redirect: 'manual' });
    const chunks: Uint8Array[] = [];
    let bytes = 0;
    for await (const chunk of (response.body ?? []) as AsyncIterable<Uint8Array>) {
      bytes += chunk.length;
      if (bytes > PAYLOAD_BYTES_MAX) {
        throw new NonRetryableError(
          `${describeUrl(url)} answered with more than ${PAYLOAD_BYTES_MAX} bytes`,
        );
      }
      chunks.push(chunk);
      onChunk?.(chunk, response);
    }
    return { response, body: Buffer.concat(chunks) };
  } catch (error) {
    if (init.signal.aborted || error instanceof NonRetryableError) throw error;
    const cause = (error as Error).cause as NodeJS.ErrnoException | undefined;
    throw new Error(
      `the request to ${describeUrl(url)} failed: ${cause?.message || cause?.code || errorMessage(error)}`,
      {
        cause: error,
      },
    );
  }
}

/**
 * The error for a response that is not 2xx. Waits for the `Retry-After` of a retryable one first.
 */
export async function responseError(
  url: URL,
  { response, body }: BufferedResponse,
  signal: AbortSignal,
): Promise<Error> {
  const { status, headers } = response;
  const detail =
    status < 400
      ? 'redirects are not followed, so use the final URL'
      : excerpt(body.subarray(0, 4096).toString());
  const text = `${describeUrl(url)} answered ${status}${detail === '' ? '' : `: ${detail}`}`;
  if (status < 500 && !RETRYABLE.has(status)) return new NonRetryableError(text);
  const waitMs = retryAfterMs(Object.fromEntries(headers));
  if (waitMs !== null) await sleep(Math.min(waitMs, RETRY_AFTER_MS_MAX), undefined, { signal });
  return Object.assign(new Error(text), { status });
}
