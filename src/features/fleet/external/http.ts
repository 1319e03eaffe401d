/** A handler that passes each message to an HTTP endpoint. */
import { checkOptions } from '../../../core/kernel/index.ts';
import { NonRetryableError } from '../engine/definition/agent.ts';
import {
  applyAnswer,
  expectsAnswer,
  external,
  type ExternalHandler,
  parseAnswer,
  requestSignature,
} from './answer.ts';
import {
  ENDPOINT_RULES,
  type EndpointOptions,
  responseError,
  buildRequestHeaders,
  describeUrl,
  request,
  parseEndpointUrl,
} from './endpoint.ts';

/** The options of `http`. */
export type HttpOptions = EndpointOptions;

/**
 * A handler that posts the data of each message as JSON, with an `Idempotency-Key` header, and
 * takes the response as its answer. Network errors, 408, 409, 425, 429 and 5xx are retried; any
 * other status that is not 2xx makes the message a dead letter at once.
 *
 * @throws InvalidOptionError if the URL or an option is invalid.
 * @example
 * const quote = agent('quote', { offers: [Quote] }, http('http://localhost:8080/quote'));
 */
export function http(url: string | URL, options: HttpOptions = {}): ExternalHandler {
  checkOptions<HttpOptions>('http', options, ENDPOINT_RULES);
  const target = parseEndpointUrl('http', url);
  const label = describeUrl(target);
  return external(async (data, ctx) => {
    const { signal } = ctx;
    const headers = await buildRequestHeaders(ctx, options);
    for (const name of ['content-type', 'accept']) {
      if (!headers.has(name)) headers.set(name, 'application/json');
    }
    const signature = requestSignature(data, ctx, false);
    for (const [name, value] of Object.entries(signature?.fields ?? {})) {
      headers.set(`skein-${name}`, value);
    }
    const answered = await request(target, {
      method: 'POST',
      headers,
      body: JSON.stringify(data),
      signal,
    });
    if (!answered.response.ok) throw await responseError(target, answered, signal);
    const { response, body } = answered;
    const answer = expectsAnswer(ctx) ? parseAnswer(label, body) : undefined;
    const header = response.headers.get('skein-signature');
    await signature?.accept(
      label,
      header === null
        ? null
        : { presented: parseSignature(label, header), json: body, value: answer ?? null },
    );
    return expectsAnswer(ctx) ? applyAnswer(label, answer, ctx) : undefined;
  });
}

function parseSignature(label: string, header: string): unknown {
  try {
    return JSON.parse(Buffer.from(header, 'base64').toString());
  } catch {
    throw new NonRetryableError(
      `the result of ${label} was refused: its skein-signature header is not JSON in base 64`,
    );
  }
}
