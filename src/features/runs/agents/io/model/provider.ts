/**
 * Loads the AI SDK and one provider package, from Skein's installation or the user's project, and
 * wraps them in a function that sends one request and collects the streamed response with its tool
 * calls. It runs no tools, and repeats a request only to omit caching fields or tools that the
 * endpoint rejected. Failures are returned as values that indicate whether a retry may help.
 */
import { pathToFileURL } from 'node:url';
import type {
  JSONSchema7,
  LanguageModel,
  LanguageModelUsage,
  streamText as StreamText,
  ToolSet,
} from 'ai';
import {
  OPENAI_COMPATIBLE,
  findPackage,
  type Model,
  modelInstallCommand,
  providerPackageName,
} from './model-config.ts';
import {
  type CacheHints,
  selectCacheHints,
  type Prompt,
  withCacheFields,
  withCacheOptions,
} from './prompt-cache.ts';
import { isOverflow, refusesTools } from './reply-problems.ts';
import { fromSchemaResponse, toSchemaRequest } from './schema-calls.ts';
import type { SlotCache } from './slot-cache.ts';
import { fetchWithoutTimeouts } from '../../../../../runtime/embedded/proxy/clients.ts';
import type {
  AskModel,
  ModelRequest,
  ModelResponse,
  ModelToolCall,
  TokenCounts,
} from './messages.ts';
import type { Tool } from './tools.ts';
import { retryAfterMs } from '../../../../../runtime/embedded/retry-after.ts';

/** Options for a connection that serves a whole attempt, as opposed to a single question. */
export interface AttemptOptions {
  /** Sent only to an `openai-compatible` endpoint. */
  readonly headers?: Readonly<Record<string, string>>;
  readonly slots?: SlotCache | undefined;
  /**
   * Called when the endpoint has rejected the caching fields or the tools, which later requests
   * omit.
   */
  readonly onRejected: (why: string) => void;
}

interface Sdk {
  readonly streamText: typeof StreamText;
  readonly jsonSchema: typeof import('ai').jsonSchema;
}

// Per response, including tool arguments; above any current model's output limit.
const RESPONSE_CHARS_MAX = 2_000_000;
const DETAIL_MAX = 500;
/**
 * The reasons of Anthropic and Gemini that the SDK, or a gateway, does not tell apart from others.
 */
const FINISH_REASONS = new Map<string | undefined, string>([
  ['model_context_window_exceeded', 'window'],
  ['MALFORMED_FUNCTION_CALL', 'error'],
  ['malformed_function_call', 'error'],
]);

/**
 * Returns a function that sends requests to `model`, with `key` as the API key. Packages not
 * installed beside Skein are resolved from the directory `project`. Prompt caching is requested
 * only if `attempt` is given.
 */
export async function connectModel(
  model: Model,
  key: string,
  project: string,
  attempt?: AttemptOptions,
): Promise<AskModel> {
  let cacheHints: CacheHints = attempt === undefined ? 'none' : selectCacheHints(model);
  const isCompatible = model.provider === OPENAI_COMPATIBLE;
  let usesSchema = model.server?.hasTools === false;
  const load = async (name: string): Promise<Record<string, unknown>> => {
    const found = findPackage(name, project);
    if (found === null) {
      throw new Error(`${name} is not installed: ${modelInstallCommand(model.provider, project)}`);
    }
    return (await import(pathToFileURL(found.path).href)) as Record<string, unknown>;
  };
  const sdk = (await load('ai')) as unknown as Sdk;
  const name = providerPackageName(model.provider);
  const create = findProviderFactory(await load(name), model.provider);
  if (create === null) throw new Error(`${name} has no create function that fits its name`);

  const send = (
    request: ModelRequest,
    hints: CacheHints,
    fields: object,
  ): Promise<ModelResponse> => {
    const transformRequestBody = (body: Record<string, unknown>): Record<string, unknown> => ({
      ...withCacheFields(hints, model.server?.kind === 'Ollama' ? withOllamaReasoning(body) : body),
      max_tokens: request.outputTokensMax,
      ...fields,
      ...model.request,
    });
    const provider = create({
      fetch: fetchWithoutTimeouts,
      ...(key === '' ? {} : { apiKey: key }),
      ...(model.baseUrl === null ? {} : { baseURL: model.baseUrl }),
      ...(isCompatible
        ? {
            name: OPENAI_COMPATIBLE,
            includeUsage: true,
            transformRequestBody,
            headers: attempt?.headers,
          }
        : {}),
    });
    // An `openai-compatible` endpoint gets its fields from `transformRequestBody` instead.
    const prompt = withCacheOptions(isCompatible ? 'none' : hints, model, request.instructions, [
      ...request.messages,
    ]);
    return streamResponse(
      sdk,
      provider(model.name),
      request,
      isCompatible ? prompt : withCallSettings(prompt, model),
    );
  };

  const askOnce = async (request: ModelRequest, hints: CacheHints): Promise<ModelResponse> => {
    const arranged = {
      ...request,
      ...attempt?.slots?.arrange(request.instructions, request.messages),
    };
    const constrained = usesSchema ? toSchemaRequest(arranged) : null;
    const answer = await send(constrained?.request ?? arranged, hints, constrained?.fields ?? {});
    if (answer.ok && answer.tokens !== null) attempt?.slots?.observe(answer.tokens);
    return constrained === null ? answer : fromSchemaResponse(answer);
  };

  return async (request) => {
    const answer = await askOnce(request, cacheHints);
    if (answer.ok || attempt === undefined) return answer;
    if (isCompatible && !usesSchema && refusesTools(answer)) {
      usesSchema = true;
      attempt.onRejected(
        `continuing with tool calls through JSON-schema output, because ${answer.what}`,
      );
      return await askOnce(request, cacheHints);
    }

    const mayRejectCaching =
      cacheHints !== 'none' &&
      (answer.status === 400 || answer.status === 422) &&
      !isOverflow(answer);
    if (!mayRejectCaching) return answer;
    const withoutCaching = await askOnce(request, 'none');
    if (withoutCaching.ok) {
      cacheHints = 'none';
      attempt.onRejected(
        `continuing without the fields that ask for prompt caching, because ${answer.what}`,
      );
    }
    return withoutCaching;
  };
}

/** Ollama reads the reasoning of earlier replies under another name than other servers. */
function withOllamaReasoning(body: Record<string, unknown>): Record<string, unknown> {
  const messages = body.messages as readonly Record<string, unknown>[];
  return {
    ...body,
    messages: messages.map(({ reasoning_content: reasoning, ...message }) => ({
      ...message,
      reasoning,
    })),
  };
}

/**
 * Gives the user's common request fields the SDK's names. The others are options of the provider's
 * package.
 */
function withCallSettings(prompt: Prompt, { provider, request }: Model): Prompt {
  if (request === undefined) return prompt;
  const {
    temperature,
    seed,
    top_p: topP,
    top_k: topK,
    max_tokens: maxOutputTokens,
    reasoning_effort: reasoning,
    ...own
  } = request;
  const providerOptions = {
    ...prompt.providerOptions,
    [provider]: { ...prompt.providerOptions?.[provider], ...own },
  };
  return {
    ...prompt,
    temperature,
    seed,
    topP,
    topK,
    maxOutputTokens,
    reasoning,
    providerOptions,
  } as Prompt;
}

type Factory = (settings: Record<string, unknown>) => (model: string) => LanguageModel;

/**
 * Finds a provider package's factory function by its name, such as `createOpenAICompatible` in
 * `@ai-sdk/openai-compatible`.
 */
function findProviderFactory(module: Record<string, unknown>, provider: string): Factory | null {
  const names = Object.keys(module).filter(
    (name) => /^create[A-Z]/.test(name) && typeof module[name] === 'function',
  );
  const wanted = `create${provider.replaceAll('-', '')}`;
  const name =
    names.find((each) => each.toLowerCase() === wanted) ??
    names.find((each) => each.toLowerCase().startsWith(wanted));
  return name === undefined ? null : (module[name] as Factory);
}

async function streamResponse(
  sdk: Sdk,
  model: LanguageModel,
  request: ModelRequest,
  prompt: Prompt,
): Promise<ModelResponse> {
  const idle = new AbortController();
  let timer: NodeJS.Timeout | undefined;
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
      if (part.type === 'error') failure ??= part.error;
      if (part.type === 'text-delta' || part.type === 'reasoning-delta') size += part.text.length;
      if (part.type === 'tool-input-delta') size += part.delta.length;
      clearTimeout(timer);
      if (size > 0) timer = setTimeout(() => idle.abort(), request.idleMs);
      if (size > RESPONSE_CHARS_MAX) {
        return failed(`the model's answer exceeded ${RESPONSE_CHARS_MAX} characters`, {
          retryable: false,
        });
      }
      if (part.type === 'tool-call') {
        calls.push({
          id: part.toolCallId,
          tool: part.toolName,
          input: part.input,
          wrong: part.invalid === true ? formatModelError(part.error) : null,
        });
      }
      if (part.type === 'finish-step') {
        finish = FINISH_REASONS.get(part.rawFinishReason) ?? part.finishReason;
        tokens = extractTokenCounts(part.usage) ?? tokens;
      }
    }
    if (failure !== null) throw failure;
    const [text, reasoning, messages] = await Promise.all([
      result.text,
      result.reasoningText,
      result.responseMessages,
    ]);
    return { ok: true, text, reasoning, calls, finish, messages, tokens };
  } catch (error) {
    if (request.signal.aborted) {
      return failed('the attempt reached its time limit', { retryable: false });
    }
    if (idle.signal.aborted) {
      return failed(`the endpoint sent nothing for ${request.idleMs / 1000} s`, {
        retryable: true,
      });
    }
    return responseFromError(failure ?? error);
  } finally {
    clearTimeout(timer);
    idle.abort(); // closes a stream that was not read to the end
  }
}

/**
 * Extracts token counts. Gateways report cache usage in raw fields that the SDK does not interpret.
 */
function extractTokenCounts({
  inputTokens: input,
  outputTokens: output,
  inputTokenDetails,
  raw,
}: LanguageModelUsage): TokenCounts | null {
  if (input === undefined || output === undefined) return null;
  const details = raw?.prompt_tokens_details as
    | { readonly cache_write_tokens?: unknown }
    | null
    | undefined;
  const firstPositive = (...counts: unknown[]): number =>
    counts.find((count): count is number => Number.isSafeInteger(count) && Number(count) > 0) ?? 0;
  return {
    input,
    output,
    cacheRead: firstPositive(
      inputTokenDetails.cacheReadTokens,
      raw?.cache_read_input_tokens,
      raw?.prompt_cache_hit_tokens,
    ),
    cacheWrite: firstPositive(
      inputTokenDetails.cacheWriteTokens,
      details?.cache_write_tokens,
      raw?.cache_creation_input_tokens,
    ),
  };
}

function toolSet(sdk: Sdk, tools: Readonly<Record<string, Pick<Tool, 'says' | 'input'>>>): ToolSet {
  return Object.fromEntries(
    Object.entries(tools).map(([name, tool]) => [
      name,
      // Without `execute`, the SDK returns the calls instead of running them. Each tool validates
      // its own arguments.
      {
        description: tool.says,
        inputSchema: sdk.jsonSchema(JSON.parse(JSON.stringify(tool.input)) as JSONSchema7),
      },
    ]),
  );
}

function failed(
  what: string,
  more: { retryable: boolean; retryAfterMs?: number | null; begun?: boolean },
): ModelResponse & { ok: false } {
  return {
    ok: false,
    what,
    retryable: more.retryable,
    retryAfterMs: more.retryAfterMs ?? null,
    begun: more.begun ?? true,
  };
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
  if (!isApiError(error) || error.statusCode === 200) {
    return failed(`the endpoint's response was truncated or malformed: ${what}`, {
      retryable: true,
    });
  }
  const { statusCode, isRetryable, responseHeaders = {} } = error;
  const statusText =
    statusCode === undefined
      ? 'the endpoint cannot be reached'
      : `the endpoint answered ${statusCode}`;
  // Gateways often keep the provider's error code but replace its message.
  const code = /"(credit_balance_exhausted|insufficient_quota|context_length_exceeded)"/.exec(
    error.responseBody ?? '',
  )?.[1];
  const answer = failed(`${statusText}: ${what}${code === undefined ? '' : ` (${code})`}`, {
    retryable: isRetryable === true,
    retryAfterMs: retryAfterMs(responseHeaders),
    begun: false,
  });
  return statusCode === undefined ? answer : { ...answer, status: statusCode };
}

export function formatModelError(error: unknown): string {
  const message =
    typeof error === 'object' && error !== null && 'message' in error
      ? String(error.message)
      : JSON.stringify(error);
  const cause =
    error instanceof Error && error.cause instanceof Error ? ` (${error.cause.message})` : '';
  return `${message}${cause}`.replaceAll(/\s+/g, ' ').slice(0, DETAIL_MAX);
}
