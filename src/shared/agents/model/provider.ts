/**
 * Loads the AI SDK and one provider package, from Skein's installation or the user's project, and wraps them in a function that
 * sends one request and collects the streamed response with its tool calls. It runs no tools, and repeats a request only to omit
 * caching fields that the endpoint rejected. Failures are returned as values that indicate whether a retry may help.
 */
import { pathToFileURL } from 'node:url';
import type { JSONSchema7, LanguageModel, LanguageModelUsage, ModelMessage, streamText as StreamText, ToolSet } from 'ai';
import { OPENAI_COMPATIBLE, findPackage, type Model, providerPackageName } from './model-config.ts';
import { type CacheHints, selectCacheHints, type Prompt, withCacheFields, withCacheOptions } from './prompt-cache.ts';
import type { Tool } from './tools.ts';
import { retryAfterMs } from '../../../runtime/embedded/retry-after.ts';

export type { ModelMessage } from 'ai';

export interface ModelToolCall {
  readonly id: string;
  readonly tool: string;
  readonly input: unknown;
  /** The validation error that the SDK has already reported to the model, or null if the call is valid. */
  readonly wrong: string | null;
}

export interface TokenCounts {
  /** All input tokens, including those read from or written to a cache. */
  readonly input: number;
  readonly output: number;
  readonly cacheRead?: number;
  readonly cacheWrite?: number;
}

export type ModelResponse =
  | {
      readonly ok: true;
      readonly text: string;
      readonly calls: readonly ModelToolCall[];
      /** The finish reason: `stop`, `tool-calls`, `length` or `content-filter`. */
      readonly finish: string;
      readonly messages: readonly ModelMessage[];
      /** Null if the endpoint reported no usage. */
      readonly tokens: TokenCounts | null;
    }
  | {
      readonly ok: false;
      readonly what: string;
      readonly retryable: boolean;
      /** The HTTP status, if the endpoint rejected the request. */
      readonly status?: number;
      /** The retry delay that the endpoint requested. */
      readonly retryAfterMs: number | null;
      /**
       * Whether generation may have started and incurred unreported cost. False if the endpoint rejected the request or was
       * unreachable.
       */
      readonly begun: boolean;
    };

export interface ModelRequest {
  readonly instructions: string;
  readonly messages: readonly ModelMessage[];
  readonly tools: Readonly<Record<string, Tool>>;
  /** The request times out if the stream sends nothing for this long. */
  readonly idleMs: number;
  readonly signal: AbortSignal;
}

export type AskModel = (request: ModelRequest) => Promise<ModelResponse>;

/** Options for a connection that serves a whole attempt, as opposed to a single question. */
export interface AttemptOptions {
  /** Sent only to an `openai-compatible` endpoint. */
  readonly headers?: Readonly<Record<string, string>>;
  /** Called when the endpoint rejected the caching fields and then accepted the request without them. */
  readonly onRejected: (why: string) => void;
}

interface Sdk {
  readonly streamText: typeof StreamText;
  readonly jsonSchema: typeof import('ai').jsonSchema;
}

const RESPONSE_CHARS_MAX = 2_000_000; // per response, including tool arguments; above any current model's output limit
const DETAIL_MAX = 500;

/**
 * Returns a function that sends requests to `model`, with `key` as the API key. Packages not installed beside Skein are resolved
 * from the directory `project`. Prompt caching is requested only if `attempt` is given.
 */
export async function connectModel(model: Model, key: string, project: string, attempt?: AttemptOptions): Promise<AskModel> {
  let cacheHints: CacheHints = attempt === undefined ? 'none' : selectCacheHints(model);
  const isCompatible = model.provider === OPENAI_COMPATIBLE;
  const transformRequestBody = (body: Record<string, unknown>): Record<string, unknown> => withCacheFields(cacheHints, body);
  const load = async (name: string): Promise<Record<string, unknown>> => {
    const found = findPackage(name, project);
    if (found === null) throw new Error(`${name} is not installed: npm install ${name}`);
    return (await import(pathToFileURL(found.path).href)) as Record<string, unknown>;
  };
  const sdk = (await load('ai')) as unknown as Sdk;
  const name = providerPackageName(model.provider);
  const create = findProviderFactory(await load(name), model.provider);
  if (create === null) throw new Error(`${name} has no create function that fits its name`);
  const provider = create({
    ...(key === '' ? {} : { apiKey: key }),
    ...(model.baseUrl === null ? {} : { baseURL: model.baseUrl }),
    ...(isCompatible ? { name: OPENAI_COMPATIBLE, includeUsage: true, transformRequestBody, headers: attempt?.headers } : {}),
  });
  const languageModel = provider(model.name);
  const askOnce: AskModel = (request) => {
    // An `openai-compatible` endpoint gets its caching fields from `transformRequestBody` instead.
    const prompt = withCacheOptions(isCompatible ? 'none' : cacheHints, model, request.instructions, [...request.messages]);
    return streamResponse(sdk, languageModel, request, prompt);
  };
  return async (request) => {
    const answer = await askOnce(request);
    if (answer.ok || cacheHints === 'none' || (answer.status !== 400 && answer.status !== 422)) return answer;
    // The endpoint may have rejected the caching fields. Repeat the request without them, and omit them from now on.
    cacheHints = 'none';
    const answerWithoutCaching = await askOnce(request);
    if (answerWithoutCaching.ok)
      attempt?.onRejected(`continuing without the fields that ask for prompt caching, because ${answer.what}`);
    return answerWithoutCaching;
  };
}

type Factory = (settings: Record<string, unknown>) => (model: string) => LanguageModel;

/** Finds a provider package's factory function by its name, such as `createOpenAICompatible` in `@ai-sdk/openai-compatible`. */
function findProviderFactory(module: Record<string, unknown>, provider: string): Factory | null {
  const names = Object.keys(module).filter((name) => /^create[A-Z]/.test(name) && typeof module[name] === 'function');
  const wanted = `create${provider.replaceAll('-', '')}`;
  const name = names.find((each) => each.toLowerCase() === wanted) ?? names.find((each) => each.toLowerCase().startsWith(wanted));
  return name === undefined ? null : (module[name] as Factory);
}

async function streamResponse(sdk: Sdk, model: LanguageModel, request: ModelRequest, prompt: Prompt): Promise<ModelResponse> {
  const idle = new AbortController();
  let timer = setTimeout(() => idle.abort(), request.idleMs);
  let failure: unknown = null;
  let size = 0;
  let tokens: TokenCounts | null = null;
  let finish = '';
  const calls: ModelToolCall[] = [];
  try {
    const result = sdk.streamText({
      model,
      ...prompt,
      tools: toolSet(sdk, request.tools),
      maxRetries: 0, // the caller retries, with jitter, a deadline and logging
      abortSignal: AbortSignal.any([idle.signal, request.signal]),
      telemetry: { isEnabled: false },
      onError: ({ error }) => void (failure ??= error),
    });
    for await (const part of result.stream) {
      clearTimeout(timer);
      timer = setTimeout(() => idle.abort(), request.idleMs);
      if (part.type === 'error') failure ??= part.error;
      if (part.type === 'text-delta' || part.type === 'reasoning-delta') size += part.text.length;
      if (part.type === 'tool-input-delta') size += part.delta.length;
      if (size > RESPONSE_CHARS_MAX)
        return failed(`the model's answer exceeded ${RESPONSE_CHARS_MAX} characters`, { retryable: false });
      if (part.type === 'tool-call')
        calls.push({
          id: part.toolCallId,
          tool: part.toolName,
          input: part.input,
          wrong: part.invalid === true ? formatModelError(part.error) : null,
        });
      if (part.type === 'finish-step') {
        finish = part.finishReason;
        tokens = extractTokenCounts(part.usage) ?? tokens;
      }
    }
    if (failure !== null) throw failure;
    return { ok: true, text: await result.text, calls, finish, messages: await result.responseMessages, tokens };
  } catch (error) {
    if (request.signal.aborted) return failed('the attempt reached its time limit', { retryable: false });
    if (idle.signal.aborted) return failed(`the endpoint sent nothing for ${request.idleMs / 1000} s`, { retryable: true });
    return responseFromError(failure ?? error);
  } finally {
    clearTimeout(timer);
    idle.abort(); // closes a stream that was not read to the end
  }
}

/** Extracts token counts. Gateways report cache usage in raw fields that the SDK does not interpret. */
function extractTokenCounts({
  inputTokens: input,
  outputTokens: output,
  inputTokenDetails,
  raw,
}: LanguageModelUsage): TokenCounts | null {
  if (input === undefined || output === undefined) return null;
  const details = raw?.prompt_tokens_details as { readonly cache_write_tokens?: unknown } | null | undefined;
  const firstPositive = (...counts: unknown[]): number =>
    counts.find((count): count is number => Number.isSafeInteger(count) && Number(count) > 0) ?? 0;
  return {
    input,
    output,
    cacheRead: firstPositive(inputTokenDetails.cacheReadTokens, raw?.cache_read_input_tokens, raw?.prompt_cache_hit_tokens),
    cacheWrite: firstPositive(inputTokenDetails.cacheWriteTokens, details?.cache_write_tokens, raw?.cache_creation_input_tokens),
  };
}

function toolSet(sdk: Sdk, tools: Readonly<Record<string, Tool>>): ToolSet {
  return Object.fromEntries(
    Object.entries(tools).map(([name, tool]) => [
      name,
      // Without `execute`, the SDK returns the calls instead of running them. Each tool validates its own arguments.
      { description: tool.says, inputSchema: sdk.jsonSchema(JSON.parse(JSON.stringify(tool.input)) as JSONSchema7) },
    ]),
  );
}

function failed(
  what: string,
  more: { retryable: boolean; retryAfterMs?: number | null; begun?: boolean },
): ModelResponse & { ok: false } {
  return { ok: false, what, retryable: more.retryable, retryAfterMs: more.retryAfterMs ?? null, begun: more.begun ?? true };
}

interface ApiError {
  readonly message: string;
  readonly statusCode?: number;
  readonly isRetryable?: boolean;
  readonly responseBody?: string;
  readonly responseHeaders?: Readonly<Record<string, string>>;
}

const isApiError = (error: unknown): error is ApiError =>
  typeof error === 'object' && error !== null && 'isRetryable' in error && 'message' in error;

function responseFromError(error: unknown): ModelResponse {
  const what = formatModelError(error);
  // A 200 response with a truncated or malformed body is worth retrying.
  if (!isApiError(error) || error.statusCode === 200)
    return failed(`the endpoint's response was truncated or malformed: ${what}`, { retryable: true });
  const { statusCode, isRetryable, responseHeaders = {} } = error;
  const statusText = statusCode === undefined ? 'the endpoint cannot be reached' : `the endpoint answered ${statusCode}`;
  // Gateways often keep the provider's error code but replace its message.
  const code = /"(credit_balance_exhausted|insufficient_quota|context_length_exceeded)"/.exec(error.responseBody ?? '')?.[1];
  const answer = failed(`${statusText}: ${what}${code === undefined ? '' : ` (${code})`}`, {
    retryable: isRetryable === true,
    retryAfterMs: retryAfterMs(responseHeaders),
    begun: false,
  });
  return statusCode === undefined ? answer : { ...answer, status: statusCode };
}

export function formatModelError(error: unknown): string {
  const message =
    typeof error === 'object' && error !== null && 'message' in error ? String(error.message) : JSON.stringify(error);
  const cause = error instanceof Error && error.cause instanceof Error ? ` (${error.cause.message})` : '';
  return `${message}${cause}`.replaceAll(/\s+/g, ' ').slice(0, DETAIL_MAX);
}
