/**
 * The routes that the model proxy forwards, and how it extracts the prompt from a request for
 * cache-aware routing. The parts of a prompt are listed in the order in which servers feed them to
 * the model. The request itself is forwarded unchanged.
 */
import { createHash } from 'node:crypto';
import type { IncomingHttpHeaders } from 'node:http';
import { unescape } from 'node:querystring';

interface Route {
  /**
   * `counts`: only the tokenizer runs. `reads`: the model reads the input. `generates`: it also
   * writes a response.
   */
  readonly kind: 'counts' | 'reads' | 'generates';
  /**
   * The body fields that form the prompt, in order. Chat templates put the tools before the
   * conversation.
   */
  readonly fields: readonly string[];
}

const routes = (
  kind: Route['kind'],
  fields: readonly string[],
  ...paths: readonly string[]
): (readonly [string, Route])[] => paths.map((path) => [path, { kind, fields }]);

/**
 * The stateless JSON routes of llama.cpp, vLLM and SGLang. Routes that administer one server are
 * left out on purpose.
 */
const ROUTES: ReadonlyMap<string, Route> = new Map([
  ...routes('generates', ['tools', 'messages'], '/v1/chat/completions', '/chat/completions'),
  ...routes('generates', ['prompt'], '/v1/completions', '/completions', '/completion'),
  ...routes('generates', ['instructions', 'tools', 'input'], '/v1/responses', '/responses'),
  ...routes('generates', ['tools', 'system', 'messages'], '/v1/messages'),
  ...routes('generates', ['input_extra', 'input_prefix', 'input_suffix', 'prompt'], '/infill'),
  ...routes('generates', ['text', 'input_ids'], '/generate'),
  ...routes(
    'reads',
    ['input', 'content', 'messages'],
    '/v1/embeddings',
    '/embeddings',
    '/embedding',
    '/pooling',
  ),
  ...routes('reads', ['input', 'text', 'messages'], '/v1/classify', '/classify'),
  ...routes(
    'reads',
    ['query', 'documents', 'texts'],
    '/v1/rerank',
    '/v2/rerank',
    '/rerank',
    '/v1/reranking',
    '/reranking',
  ),
  ...routes('reads', ['query', 'items', 'text_1', 'text_2'], '/v1/score', '/score'),
  ...routes(
    'counts',
    [],
    '/v1/messages/count_tokens',
    '/v1/responses/input_tokens',
    '/v1/chat/completions/input_tokens',
  ),
  ...routes(
    'counts',
    [],
    '/v1/tokenize',
    '/tokenize',
    '/v1/detokenize',
    '/detokenize',
    '/apply-template',
  ),
]);

export const PATHS: readonly string[] = [...ROUTES.keys()];

const BATCH_FIELDS = ['prompt', 'text', 'input_ids'];
const OUTPUT_FIELDS = [
  'max_completion_tokens',
  'max_tokens',
  'max_output_tokens',
  'n_predict',
  'max_new_tokens',
];
const OUTPUT_TOKENS = 1_024; // assumed for a request that sets no limit

export interface Prompt {
  readonly kind: Route['kind'];
  readonly model: string;
  /** JSON texts, one for each message or tool. */
  readonly parts: readonly string[];
  /** Identifies the caller for fair queueing: a hash of its API key and `client`. */
  readonly caller: string;
  /**
   * The client's name: the `x-skein-client` header, which may be percent-encoded, or else the
   * `user` field.
   */
  readonly client: string;
  readonly isStream: boolean;
  /**
   * Whether the request's inputs are separate sequences, such as texts to embed, which need not be
   * in the server's KV cache together.
   */
  readonly isBatch: boolean;
  /** The maximum number of tokens in the response. */
  readonly outputTokens: number;
}

/** Extracts the prompt from a request. Returns null if the body is not a JSON object. */
export function parsePrompt(
  path: string,
  headers: IncomingHttpHeaders,
  body: Buffer,
): Prompt | null {
  const { kind, fields } = ROUTES.get(path)!;
  let request: Readonly<Record<string, unknown>>;
  let parts: string[];
  try {
    request = JSON.parse(body.toString('utf8')) as typeof request;
    if (typeof request !== 'object' || request === null || Array.isArray(request)) return null;
    // Serialize each message separately: one string would be a second copy of the whole
    // conversation.
    parts = fields.flatMap((field) =>
      [request[field] ?? []].flat().map((part) => JSON.stringify(part)),
    );
  } catch {
    return null; // also for JSON that is nested too deeply to serialize again
  }
  const { model, user, stream } = request;
  const batch = batchSize(fields, request);
  const key = headers.authorization ?? headers['x-api-key'] ?? '';
  const named = typeof user === 'string' ? user : '';
  const client = unescape(String(headers['x-skein-client'] ?? ''));
  return {
    kind,
    model: typeof model === 'string' ? model : '',
    parts,
    caller: createHash('sha256')
      .update(JSON.stringify([key, client || named]))
      .digest('base64'),
    client: client || named,
    isStream: stream === true,
    isBatch: kind === 'reads' || batch > 0,
    outputTokens: kind === 'generates' ? maxOutputTokens(request, Math.max(1, batch)) : 0,
  };
}

/**
 * Returns the credits that the client bids for skipping the queue, from the `x-skein-bid` header.
 * Returns 0 without the header, and null if it is not a number.
 */
export function parseBid(headers: IncomingHttpHeaders): number | null {
  const text = String(headers['x-skein-bid'] ?? '0');
  return /^\d{1,15}(?:\.\d+)?$/.test(text) ? Number(text) : null;
}

/**
 * The number of prompts in a batch request, otherwise 0. A list of token ids is a single prompt.
 */
function batchSize(fields: readonly string[], request: Readonly<Record<string, unknown>>): number {
  const list =
    BATCH_FIELDS.map((field) => fields.includes(field) && request[field]).find(Array.isArray) ?? [];
  return list.some((each) => typeof each === 'number') ? 0 : list.length;
}

/**
 * Returns the most tokens that the response can have: the request's limit, times its prompts, times
 * the completions for each (`n`).
 */
function maxOutputTokens(request: Readonly<Record<string, unknown>>, prompts: number): number {
  const nested = request['sampling_params'];
  const settings: Readonly<Record<string, unknown>> =
    typeof nested === 'object' ? { ...request, ...nested } : request;
  const isCount = (value: unknown): value is number =>
    Number.isSafeInteger(value) && (value as number) >= 0;
  const limit = OUTPUT_FIELDS.map((field) => settings[field]).find(isCount) ?? OUTPUT_TOKENS;
  return Math.min(
    2 ** 31,
    prompts * limit * (isCount(settings['n']) ? Math.max(1, settings['n']) : 1),
  );
}
