/**
 * Adds provider-specific prompt caching fields to a model request. Strict servers reject unknown
 * fields, so a field is sent only if the provider, the model name or the user's setting indicates
 * support. Does no I/O.
 */
import { createHash } from 'node:crypto';
import type { ModelMessage, SystemModelMessage } from 'ai';
import {
  type CacheStyle,
  OPENAI_COMPATIBLE,
  resolveContextSettings,
  type Model,
} from './model-config.ts';

type ProviderOptions = NonNullable<ModelMessage['providerOptions']>;

/** The arguments of one request that caching changes. */
export interface Prompt {
  readonly instructions: string | SystemModelMessage;
  readonly messages: ModelMessage[];
  readonly providerOptions?: ProviderOptions;
}

/** The provider whose caching fields are sent. `gateway` is the AI SDK's gateway provider. */
export type CacheHints = Exclude<CacheStyle, 'auto'> | 'gateway';

const EPHEMERAL = { type: 'ephemeral' } as const;

export function selectCacheHints(model: Model): CacheHints {
  const { provider, name, baseUrl } = model;
  const { cache } = resolveContextSettings(model);
  if (cache !== 'auto') return cache;
  if (provider === 'anthropic' || provider === 'gateway') return provider;
  const isOpenAi =
    baseUrl === null ? provider === 'openai' : URL.parse(baseUrl)?.hostname === 'api.openai.com';
  if (isOpenAi) return 'openai';
  return provider === OPENAI_COMPATIBLE && /claude|anthropic/i.test(name) ? 'anthropic' : 'none';
}

/**
 * Adds caching options for a provider that has its own SDK package. `openai-compatible` uses
 * `withCacheFields` instead. A "breakpoint" tells the provider to cache the prompt up to that
 * point.
 */
export function withCacheOptions(
  hints: CacheHints,
  model: Model,
  instructions: string,
  messages: ModelMessage[],
): Prompt {
  const system = (providerOptions: ProviderOptions): SystemModelMessage => ({
    role: 'system',
    content: instructions,
    providerOptions,
  });
  if (hints === 'gateway') {
    return { instructions, messages, providerOptions: { gateway: { caching: 'auto' } } };
  }
  if (hints === 'openai') {
    const breakpoint = { openai: { promptCacheBreakpoint: { mode: 'explicit' } } };
    return {
      instructions: hasBreakpoints(model.name) ? system(breakpoint) : instructions,
      messages,
      providerOptions: { openai: { promptCacheKey: cacheKey(instructions) } },
    };
  }
  if (hints !== 'anthropic') return { instructions, messages };
  // Set one breakpoint after the instructions, which all tasks share, and one after the latest
  // message.
  const marked = { anthropic: { cacheControl: EPHEMERAL } };
  return {
    instructions: system(marked),
    messages: [...messages.slice(0, -1), { ...messages.at(-1)!, providerOptions: marked }],
  };
}

interface ChatMessage {
  readonly role: string;
  readonly content: unknown;
}

/** Adds caching fields to the body of a Chat Completions request. */
export function withCacheFields(
  hints: CacheHints,
  body: Record<string, unknown>,
): Record<string, unknown> {
  const messages = body.messages as readonly ChatMessage[];
  if (hints === 'llama.cpp') return { ...body, cache_prompt: true };
  if (hints === 'openai') {
    return { ...body, prompt_cache_key: cacheKey(JSON.stringify(messages[0]?.content ?? '')) };
  }
  if (hints !== 'anthropic') return body;
  // Gateways that relay to Anthropic expect the breakpoint on a content part, not on the message.
  // They reject an empty part.
  const marked = messages.map((message, i) =>
    (i === 0 || i === messages.length - 1) &&
    typeof message.content === 'string' &&
    message.content !== ''
      ? { ...message, content: [{ type: 'text', text: message.content, cache_control: EPHEMERAL }] }
      : message,
  );
  return { ...body, messages: marked };
}

/**
 * Returns OpenAI's prompt cache key. OpenAI routes requests with the same key to the same machine,
 * so the key is derived from the shared prefix rather than the task.
 */
function cacheKey(prefix: string): string {
  return `skein-${createHash('sha256').update(prefix).digest('hex').slice(0, 32)}`;
}

/**
 * Whether an OpenAI model takes explicit cache breakpoints. From GPT-5.6 on, the automatic
 * breakpoint is at the last message, so the end of a shared prefix must be marked.
 */
function hasBreakpoints(name: string): boolean {
  const [, major = '0', minor = '0'] = /^gpt-(\d)(?!\d)(?:\.(\d+))?/.exec(name) ?? [];
  return Number(major) > 5 || (major === '5' && Number(minor) >= 6);
}
