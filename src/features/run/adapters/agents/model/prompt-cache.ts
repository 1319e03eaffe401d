/**
 * Asks a provider to cache the prompt, in that provider's own way. Strict servers reject fields that they do not know, so a field is
 * sent only where the provider, the model's name or the user says that it is understood. Pure.
 */
import { createHash } from 'node:crypto';
import type { ModelMessage, SystemModelMessage } from 'ai';
import { type CacheStyle, COMPATIBLE, contextOf, type Model } from './choice.ts';

type ProviderOptions = NonNullable<ModelMessage['providerOptions']>;

/** The arguments of one request that caching changes. */
export interface Prompt {
  readonly instructions: string | SystemModelMessage;
  readonly messages: ModelMessage[];
  readonly providerOptions?: ProviderOptions;
}

export type CacheHints = Exclude<CacheStyle, 'auto'> | 'gateway';

const EPHEMERAL = { type: 'ephemeral' } as const;

export function cacheHintsOf(model: Model): CacheHints {
  const { provider, name, baseUrl } = model;
  const { cache } = contextOf(model);
  if (cache !== 'auto') return cache;
  if (provider === 'anthropic' || provider === 'gateway') return provider;
  const isOpenAi = baseUrl === null ? provider === 'openai' : URL.parse(baseUrl)?.hostname === 'api.openai.com';
  if (isOpenAi) return 'openai';
  return provider === COMPATIBLE && /claude|anthropic/i.test(name) ? 'anthropic' : 'none';
}

/** For a provider with a package of its own. `openai-compatible` uses `withCacheFields`. */
export function withCacheOptions(hints: CacheHints, model: Model, instructions: string, messages: ModelMessage[]): Prompt {
  const system = (providerOptions: ProviderOptions): SystemModelMessage => ({
    role: 'system',
    content: instructions,
    providerOptions,
  });
  if (hints === 'gateway') return { instructions, messages, providerOptions: { gateway: { caching: 'auto' } } };
  if (hints === 'openai') {
    const breakpoint = { openai: { promptCacheBreakpoint: { mode: 'explicit' } } };
    return {
      instructions: hasBreakpoints(model.name) ? system(breakpoint) : instructions,
      messages,
      providerOptions: { openai: { promptCacheKey: cacheKey(instructions) } },
    };
  }
  if (hints !== 'anthropic') return { instructions, messages };
  // One breakpoint ends what all tasks share, and one the conversation so far.
  const marked = { anthropic: { cacheControl: EPHEMERAL } };
  return { instructions: system(marked), messages: [...messages.slice(0, -1), { ...messages.at(-1)!, providerOptions: marked }] };
}

interface ChatMessage {
  readonly role: string;
  readonly content: unknown;
}

/** The body of a Chat Completions request with the fields that ask for caching. */
export function withCacheFields(hints: CacheHints, body: Record<string, unknown>): Record<string, unknown> {
  const messages = body.messages as readonly ChatMessage[];
  if (hints === 'llama.cpp') return { ...body, cache_prompt: true };
  if (hints === 'openai') return { ...body, prompt_cache_key: cacheKey(JSON.stringify(messages[0]?.content ?? '')) };
  if (hints !== 'anthropic') return body;
  // Gateways take the breakpoint on a content part, not on the message. An empty part would be rejected.
  const marked = messages.map((message, i) =>
    (i === 0 || i === messages.length - 1) && typeof message.content === 'string' && message.content !== ''
      ? { ...message, content: [{ type: 'text', text: message.content, cache_control: EPHEMERAL }] }
      : message,
  );
  return { ...body, messages: marked };
}

/** Requests with the same key go to the same machine, so it names the shared prefix and not the task. */
function cacheKey(prefix: string): string {
  return `skein-${createHash('sha256').update(prefix).digest('hex').slice(0, 32)}`;
}

/** From GPT-5.6 on, the automatic breakpoint is at the last message, so the end of a shared prefix must be marked. */
function hasBreakpoints(name: string): boolean {
  const [, major = '0', minor = '0'] = /^gpt-(\d)(?!\d)(?:\.(\d+))?/.exec(name) ?? [];
  return Number(major) > 5 || (major === '5' && Number(minor) >= 6);
}
