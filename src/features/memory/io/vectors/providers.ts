/**
 * The two sources of embeddings, an OpenAI-compatible endpoint and an AI SDK model, and the
 * classification of their failures.
 */
import { parseJsonObject } from '../../../../core/kernel/parse-json.ts';
import { errorMessage } from '../../../../core/kernel/index.ts';

const RESPONSE_BYTES_MAX = 64 * 2 ** 20; // a batch of the largest vectors takes about 10 MB
const DETAIL_CHARS_MAX = 200;
/**
 * HTTP statuses that the input may have caused. llama.cpp answers an input that is too long
 * with 500.
 */
const MAYBE_INPUT: ReadonlySet<number> = new Set([400, 413, 422, 500]);

/** An embedding model of the AI SDK, such as `openai.embedding('text-embedding-3-small')`. */
export interface EmbeddingModel {
  /** The model's name. */
  readonly modelId: string;
  /** How many texts one call may have. */
  readonly maxEmbeddingsPerCall?: PromiseLike<number | undefined> | number | undefined;
  /** Returns one vector for each of `values`, and optionally `usage.tokens`. */
  doEmbed(options: { values: string[]; abortSignal?: AbortSignal }): PromiseLike<{
    readonly embeddings: readonly (readonly number[])[];
    readonly usage?: unknown;
  }>;
}

export interface Provider {
  readonly model: string;
  /** How error messages name the provider. It contains no secret. */
  readonly label: string;
  readonly batchMax: EmbeddingModel['maxEmbeddingsPerCall'];
  /**
   * Returns the vectors as received, without validation. `onUsage` is called with the token count
   * that a billable response reports.
   * @throws EmbeddingError
   */
  embed(
    texts: readonly string[],
    signal: AbortSignal,
    onUsage: (tokens: unknown) => void,
  ): Promise<unknown>;
}

export class EmbeddingError extends Error {
  override readonly name = 'EmbeddingError';
  /** `input` means that one of the texts may be the cause. */
  readonly kind: 'input' | 'timeout' | 'unavailable';
  /**
   * The provider's own explanation. It can quote the input text, so it is shown only if that was a
   * fixed test text and not a user's text.
   */
  readonly detail: string;
  readonly retryAfterMs: number;

  constructor(kind: EmbeddingError['kind'], message: string, detail = '', retryAfterMs = 0) {
    super(message);
    this.kind = kind;
    this.detail = detail
      .replaceAll(/[\s\p{Cc}]+/gu, ' ')
      .trim()
      .slice(0, DETAIL_CHARS_MAX)
      .toWellFormed();
    this.retryAfterMs = retryAfterMs;
  }
}

/** `base` is the API's base URL or the URL of its `/embeddings` route. */
export function endpointProvider(base: string, model: string, apiKey: string): Provider {
  const url = new URL(base);
  const path = url.pathname.replace(/\/+$/, '') || '/v1';
  url.pathname = path.endsWith('/embeddings') ? path : `${path}/embeddings`;
  const label = `the embeddings endpoint at ${url.origin}`;
  const secrets = [apiKey, ...url.searchParams.values()].filter((secret) => secret !== '');
  const headers = {
    'content-type': 'application/json',
    ...(apiKey === '' ? {} : { authorization: `Bearer ${apiKey}` }),
  };
  const post = async (
    input: readonly string[],
    signal: AbortSignal,
  ): Promise<readonly [Response, string]> => {
    const body = JSON.stringify({ model, input, encoding_format: 'float' });
    try {
      // Do not follow redirects, which would send the texts to a server that the user did not name.
      const response = await fetch(url, {
        method: 'POST',
        headers,
        body,
        signal,
        redirect: 'manual',
      });
      return [response, await readBoundedBody(response, label)];
    } catch (error) {
      if (error instanceof EmbeddingError) throw error;
      const { code = 'the connection failed' } = ((error as Error).cause ?? {}) as {
        readonly code?: string;
      };
      throw new EmbeddingError('unavailable', `${label} is unreachable (${code})`);
    }
  };
  return {
    model,
    label,
    batchMax: undefined,
    async embed(texts, signal, onUsage) {
      const [response, text] = await post(texts, signal);
      const body = parseJsonObject(text);
      if (response.ok) {
        const usage = Object(body?.['usage']) as Record<string, unknown>;
        onUsage(usage['total_tokens'] ?? usage['prompt_tokens']);
        return inOrder(body?.['data']);
      }
      const detail = secrets.reduce(
        (rest, secret) => rest.replaceAll(secret, '***'),
        errorExplanation(body),
      );
      throw statusError(label, response.status, detail, response.headers.get('retry-after'));
    },
  };
}

export function sdkProvider(model: EmbeddingModel): Provider {
  const label = `the embedding model ${model.modelId}`;
  return {
    model: model.modelId,
    label,
    batchMax: model.maxEmbeddingsPerCall,
    async embed(texts, abortSignal, onUsage) {
      try {
        const { embeddings, usage } = await model.doEmbed({ values: [...texts], abortSignal });
        onUsage((Object(usage) as { readonly tokens?: unknown }).tokens);
        return embeddings;
      } catch (error) {
        // Do not pass on the SDK's message. It can quote the API key, which is unknown here and so
        // cannot be masked.
        const { name, statusCode, responseHeaders } = Object(error) as SdkError;
        if (typeof statusCode === 'number' && statusCode >= 300) {
          throw statusError(label, statusCode, '', responseHeaders?.['retry-after']);
        }
        const isNetworkError = /^(?:Cannot connect|fetch failed)/.test(errorMessage(error));
        if (isNetworkError) throw new EmbeddingError('unavailable', `${label} is unreachable`);
        throw new EmbeddingError('input', `${label} failed`, typeof name === 'string' ? name : '');
      }
    },
  };
}

interface SdkError {
  readonly name?: unknown;
  readonly statusCode?: unknown;
  readonly responseHeaders?: Readonly<Record<string, string>>;
}

function statusError(
  label: string,
  status: number,
  detail: string,
  retryAfter: string | null | undefined,
): EmbeddingError {
  // Drop the detail, because these responses often quote a part of the key.
  if (status === 401 || status === 403) {
    return new EmbeddingError('unavailable', `${label} refused the API key (HTTP ${status})`);
  }
  const kind = MAYBE_INPUT.has(status) ? 'input' : 'unavailable';
  return new EmbeddingError(
    kind,
    `${label} answered with HTTP ${status}`,
    detail,
    Number(retryAfter) * 1000 || 0,
  );
}

async function readBoundedBody({ body }: Response, label: string): Promise<string> {
  const parts: Uint8Array[] = [];
  let bytes = 0;
  for await (const part of (body ?? []) as AsyncIterable<Uint8Array>) {
    bytes += part.length;
    if (bytes > RESPONSE_BYTES_MAX) {
      throw new EmbeddingError(
        'unavailable',
        `${label} sent more than ${RESPONSE_BYTES_MAX} bytes`,
      );
    }
    parts.push(part);
  }
  return Buffer.concat(parts).toString();
}

function errorExplanation(body: ReturnType<typeof parseJsonObject>): string {
  const error = body?.['error'];
  const candidates = [
    (Object(error) as { readonly message?: unknown }).message,
    error,
    body?.['message'],
  ];
  return candidates.find((candidate) => typeof candidate === 'string') ?? '';
}

/**
 * Returns the embeddings in input order. The entries of `data` may come in any order. Some servers
 * never send `index`, and others omit it when it is 0.
 */
function inOrder(data: unknown): unknown {
  if (!Array.isArray(data)) return null;
  const entries = data.map(
    (entry) => Object(entry) as { readonly index?: unknown; readonly embedding?: unknown },
  );
  if (entries.every(({ index }) => index === undefined)) {
    return entries.map(({ embedding }) => embedding);
  }
  const byIndex = new Map(entries.map(({ index = 0, embedding }) => [index, embedding]));
  return entries.map((_, index) => byIndex.get(index));
}
