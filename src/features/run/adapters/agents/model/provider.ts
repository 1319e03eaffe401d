/**
 * Loads the AI SDK and one provider, from beside Skein or from the user's project, and makes of them one question at a time: a streamed
 * answer of the model with the tool calls it asks for. Runs no tool, and repeats a request only to leave out caching fields that
 * the endpoint rejected; every failure is a value that says whether another try makes sense.
 */
import { pathToFileURL } from 'node:url';
import type { JSONSchema7, LanguageModel, LanguageModelUsage, ModelMessage, streamText as StreamText, ToolSet } from 'ai';
import { COMPATIBLE, findPackage, type Model, packageOf } from './choice.ts';
import { type CacheHints, cacheHintsOf, type Prompt, withCacheFields, withCacheOptions } from './prompt-cache.ts';
import type { Tool } from './tools.ts';
import { retryAfterMs } from '../../../../../runtime/embedded/retry-after.ts';

export type { ModelMessage } from 'ai';

export interface Call {
  readonly id: string;
  readonly tool: string;
  readonly input: unknown;
  /** What is wrong with it, where the SDK has already told the model. */
  readonly wrong: string | null;
}

export interface Tokens {
  /** All input tokens, including those read from or written to a cache. */
  readonly input: number;
  readonly output: number;
  readonly cacheRead?: number;
  readonly cacheWrite?: number;
}

export type Answer =
  | {
      readonly ok: true;
      readonly text: string;
      readonly calls: readonly Call[];
      /** `stop`, `tool-calls`, `length`, `content-filter`. */
      readonly finish: string;
      readonly messages: readonly ModelMessage[];
      /** Null = not reported. */
      readonly tokens: Tokens | null;
    }
  | {
      readonly ok: false;
      readonly what: string;
      readonly retryable: boolean;
      /** HTTP status, where the endpoint refused. */
      readonly status?: number;
      /** What the endpoint asked for. */
      readonly retryAfterMs: number | null;
      /** False where the endpoint refused or was not reached; else it may have cost something that nobody reports. */
      readonly begun: boolean;
    };

export interface Question {
  readonly instructions: string;
  readonly messages: readonly ModelMessage[];
  readonly tools: Readonly<Record<string, Tool>>;
  /** Without a word for so long it counts as hanging. */
  readonly idleMs: number;
  readonly signal: AbortSignal;
}

export type Ask = (question: Question) => Promise<Answer>;

export interface AttemptOptions {
  /** Sent only to an `openai-compatible` endpoint. */
  readonly headers?: Readonly<Record<string, string>>;
  /** Called when the endpoint has rejected the caching fields and answered without them. */
  readonly onRejected: (why: string) => void;
}

interface Sdk {
  readonly streamText: typeof StreamText;
  readonly jsonSchema: typeof import('ai').jsonSchema;
}

const ANSWER_CHARS_MAX = 2_000_000; // of one answer with its arguments: larger than every output limit in use
const DETAIL_MAX = 500;

/** `project` is where packages are looked for that do not lie beside Skein. Only for an `attempt` is the provider asked to cache. */
export async function connectModel(model: Model, key: string, project: string, attempt?: AttemptOptions): Promise<Ask> {
  let hints: CacheHints = attempt === undefined ? 'none' : cacheHintsOf(model);
  const isCompatible = model.provider === COMPATIBLE;
  const transformRequestBody = (body: Record<string, unknown>): Record<string, unknown> => withCacheFields(hints, body);
  const load = async (name: string): Promise<Record<string, unknown>> => {
    const found = findPackage(name, project);
    if (found === null) throw new Error(`${name} is not installed: npm install ${name}`);
    return (await import(pathToFileURL(found.path).href)) as Record<string, unknown>;
  };
  const sdk = (await load('ai')) as unknown as Sdk;
  const name = packageOf(model.provider);
  const create = factoryOf(await load(name), model.provider);
  if (create === null) throw new Error(`${name} has no create function that fits its name`);
  const provider = create({
    ...(key === '' ? {} : { apiKey: key }),
    ...(model.baseUrl === null ? {} : { baseURL: model.baseUrl }),
    ...(isCompatible ? { name: COMPATIBLE, includeUsage: true, transformRequestBody, headers: attempt?.headers } : {}),
  });
  const languageModel = provider(model.name);
  const askOnce: Ask = (question) => {
    const prompt = withCacheOptions(isCompatible ? 'none' : hints, model, question.instructions, [...question.messages]);
    return ask(sdk, languageModel, question, prompt);
  };
  return async (question) => {
    const answer = await askOnce(question);
    if (answer.ok || hints === 'none' || (answer.status !== 400 && answer.status !== 422)) return answer;
    hints = 'none';
    const plain = await askOnce(question);
    if (plain.ok) attempt?.onRejected(`continuing without the fields that ask for prompt caching, because ${answer.what}`);
    return plain;
  };
}

type Factory = (settings: Record<string, unknown>) => (model: string) => LanguageModel;

/** `createOpenAICompatible` of `@ai-sdk/openai-compatible`: the name tells. */
function factoryOf(module: Record<string, unknown>, provider: string): Factory | null {
  const names = Object.keys(module).filter((name) => /^create[A-Z]/.test(name) && typeof module[name] === 'function');
  const wanted = `create${provider.replaceAll('-', '')}`;
  const name = names.find((each) => each.toLowerCase() === wanted) ?? names.find((each) => each.toLowerCase().startsWith(wanted));
  return name === undefined ? null : (module[name] as Factory);
}

async function ask(sdk: Sdk, model: LanguageModel, question: Question, prompt: Prompt): Promise<Answer> {
  const idle = new AbortController();
  let timer = setTimeout(() => idle.abort(), question.idleMs);
  let failure: unknown = null;
  let size = 0;
  let tokens: Tokens | null = null;
  let finish = '';
  const calls: Call[] = [];
  try {
    const result = sdk.streamText({
      model,
      ...prompt,
      tools: toolSet(sdk, question.tools),
      maxRetries: 0, // ours are spread, bounded by the attempt, and written down
      abortSignal: AbortSignal.any([idle.signal, question.signal]),
      telemetry: { isEnabled: false },
      onError: ({ error }) => void (failure ??= error),
    });
    for await (const part of result.stream) {
      clearTimeout(timer);
      timer = setTimeout(() => idle.abort(), question.idleMs);
      if (part.type === 'error') failure ??= part.error;
      if (part.type === 'text-delta' || part.type === 'reasoning-delta') size += part.text.length;
      if (part.type === 'tool-input-delta') size += part.delta.length;
      if (size > ANSWER_CHARS_MAX)
        return failed(`the model's answer exceeded ${ANSWER_CHARS_MAX} characters`, { retryable: false });
      if (part.type === 'tool-call')
        calls.push({
          id: part.toolCallId,
          tool: part.toolName,
          input: part.input,
          wrong: part.invalid === true ? wordsOf(part.error) : null,
        });
      if (part.type === 'finish-step') {
        finish = part.finishReason;
        tokens = tokensOf(part.usage) ?? tokens;
      }
    }
    if (failure !== null) throw failure;
    return { ok: true, text: await result.text, calls, finish, messages: await result.responseMessages, tokens };
  } catch (error) {
    if (question.signal.aborted) return failed('the attempt reached its time limit', { retryable: false });
    if (idle.signal.aborted) return failed(`the endpoint sent nothing for ${question.idleMs / 1000} s`, { retryable: true });
    return failureOf(failure ?? error);
  } finally {
    clearTimeout(timer);
    idle.abort(); // ends a stream that was left in the middle
  }
}

/** Gateways report cache use in fields that the SDK passes on unread. */
function tokensOf({ inputTokens: input, outputTokens: output, inputTokenDetails, raw }: LanguageModelUsage): Tokens | null {
  if (input === undefined || output === undefined) return null;
  const details = raw?.prompt_tokens_details as { readonly cache_write_tokens?: unknown } | null | undefined;
  const first = (...counts: unknown[]): number =>
    counts.find((count): count is number => Number.isSafeInteger(count) && Number(count) > 0) ?? 0;
  return {
    input,
    output,
    cacheRead: first(inputTokenDetails.cacheReadTokens, raw?.cache_read_input_tokens, raw?.prompt_cache_hit_tokens),
    cacheWrite: first(inputTokenDetails.cacheWriteTokens, details?.cache_write_tokens, raw?.cache_creation_input_tokens),
  };
}

function toolSet(sdk: Sdk, tools: Readonly<Record<string, Tool>>): ToolSet {
  return Object.fromEntries(
    Object.entries(tools).map(([name, tool]) => [
      name,
      // Without `execute`: the SDK hands the calls over. Arguments are checked where the tool runs.
      { description: tool.says, inputSchema: sdk.jsonSchema(JSON.parse(JSON.stringify(tool.input)) as JSONSchema7) },
    ]),
  );
}

function failed(
  what: string,
  more: { retryable: boolean; retryAfterMs?: number | null; begun?: boolean },
): Answer & { ok: false } {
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

function failureOf(error: unknown): Answer {
  const what = wordsOf(error);
  // A 200 whose body breaks off or makes no sense is worth another try.
  if (!isApiError(error) || error.statusCode === 200)
    return failed(`the endpoint's response was truncated or malformed: ${what}`, { retryable: true });
  const { statusCode, isRetryable, responseHeaders = {} } = error;
  const answered = statusCode === undefined ? 'the endpoint cannot be reached' : `the endpoint answered ${statusCode}`;
  // Gateways often keep the code and replace the message.
  const code = /"(credit_balance_exhausted|insufficient_quota|context_length_exceeded)"/.exec(error.responseBody ?? '')?.[1];
  const answer = failed(`${answered}: ${what}${code === undefined ? '' : ` (${code})`}`, {
    retryable: isRetryable === true,
    retryAfterMs: retryAfterMs(responseHeaders),
    begun: false,
  });
  return statusCode === undefined ? answer : { ...answer, status: statusCode };
}

export function wordsOf(error: unknown): string {
  const own = typeof error === 'object' && error !== null && 'message' in error ? String(error.message) : JSON.stringify(error);
  const cause = error instanceof Error && error.cause instanceof Error ? ` (${error.cause.message})` : '';
  return `${own}${cause}`.replaceAll(/\s+/g, ' ').slice(0, DETAIL_MAX);
}
