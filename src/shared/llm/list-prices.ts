/**
 * Finds a model's list price in the data that ships with `@pydantic/genai-prices`, which is loaded on first use and never
 * updated over the network.
 *
 * An address does not tell a user's own server from a gateway, but the model does: one whose weights are not published is paid
 * for wherever it is reached. Any other model has a list price only at a known hosting provider.
 */
import { createRequire } from 'node:module';
import type * as Library from '@pydantic/genai-prices';

/** A model, and what is known about where it runs. */
export interface ModelSource {
  /** The model's id, which may have a gateway's prefix, as in `openai/gpt-5`. */
  readonly model: string;
  /** The provider's name, such as `groq` or the AI SDK's `groq.chat`. */
  readonly provider?: string | null | undefined;
  /** The endpoint, if it is known. */
  readonly baseUrl?: string | null | undefined;
}

/** US dollars per million tokens. The rates for the cache default to `input`. */
export interface TokenRates {
  readonly input: number;
  readonly output: number;
  readonly cacheRead?: number | undefined;
  readonly cacheWrite?: number | undefined;
}

/** Inference servers. They can serve a local model under any name, also that of a paid one. */
const OWN_SERVER = /^(?:ollama(?:[-_]chat)?|llama[-_.]?(?:cpp|file)|lm[-_ ]?studio|(?:hosted_)?vllm|sglang|local-?ai)(?:[./]|$)/;
const OLLAMA_PORT = '11434';
/** An Ollama tag or a file of weights. */
const LOCAL_MODEL = /:(?:latest|[\d.]+b\b.*)$|gguf/;
/** Other servers implement the APIs of these providers, so their names do not say where a model runs. */
const PROTOCOL = /openai|anthropic/;
/** Models whose weights are not published, with the provider that lists them and its prefix for their ids. */
const CLOSED_MODELS: readonly (readonly [model: RegExp, providerId: string, prefix?: string])[] = [
  [/^claude-/, 'anthropic'],
  [/^(?:(?:ft:|chat)?gpt-(?!oss)|o\d\b|codex-|computer-use|text-embedding-(?:3|ada))/, 'openai'],
  [/^gemini-/, 'google'],
  [/^grok-/, 'x-ai'],
  [/^voyage-/, 'voyageai'],
  [/^qwen.*-(?:plus|max|flash|turbo)\b/, 'openrouter', 'qwen/'],
];
/** The rates of Claude models that the library lacks, as Claude Code 2.1.358 counts them. The first match applies. */
const CLAUDE_RATES: readonly (readonly [model: RegExp, input: number, cacheRead: number])[] = [
  [/^claude-mythos-5-1\b/, 10, 0.25],
  [/^claude-mythos-5(?!-\d\b)/, 10, 1],
  [/^claude-fable/, 8, 0.2],
  [/^claude-opus/, 4, 0.2],
  [/^claude-sonnet-[5-9]\b/, 2, 0.1],
  [/^claude-sonnet/, 3, 0.3],
  [/^claude-haiku-[5-9]\b/, 0.1, 0.01],
  [/^claude-haiku/, 1, 0.1],
];
/** For these models, a prompt of more than `start` tokens multiplies all rates by `factor`. */
const LONG_PROMPT = { model: /^claude-haiku-[5-9]\b/, start: 100_000, factor: 5 };
/** The input rates of Codex's models that the library lacks, from the catalogue of pi 1.10.0. */
const GPT_RATES: ReadonlyMap<string, number> = new Map([
  ['gpt-6.1-terra', 1],
  ['gpt-6.2-sol', 2],
  ['gpt-6.2-astra', 8],
  ['gpt-6.3-astra', 8],
]);
const GPT_LONG_PROMPT_TOKENS = 272_000;
/** A lookup scans the library's models, so its result is kept, but only for a minute: some prices depend on the time of day. */
const CACHE = { entriesMax: 1000, ageMsMax: 60_000 };

const cache = new Map<string, { readonly price: Library.ModelPrice | undefined; readonly at: number }>();
let loaded: typeof Library | undefined;

/** The rates of a request with a prompt of this length, or null if the model has no list price in tokens. */
export function listRates(source: ModelSource, promptTokens: number): TokenRates | null {
  const price = cachedPrice(source);
  const rate = (key: string): number | undefined => {
    const value = price?.[key];
    return typeof value === 'object' ? (value.tiers.findLast(({ start }) => promptTokens > start)?.price ?? value.base) : value;
  };
  const input = rate('input_mtok');
  if (input === undefined) return null;
  return { input, output: rate('output_mtok') ?? 0, cacheRead: rate('cache_read_mtok'), cacheWrite: rate('cache_write_mtok') };
}

function cachedPrice({ model, provider, baseUrl }: ModelSource): Library.ModelPrice | undefined {
  const key = JSON.stringify([model, provider, baseUrl]);
  const known = cache.get(key);
  if (known !== undefined && Date.now() - known.at < CACHE.ageMsMax) return known.price;
  if (cache.size >= CACHE.entriesMax) cache.clear();
  const price = findPrice(model.toLowerCase(), provider?.toLowerCase() ?? '', baseUrl ?? '');
  cache.set(key, { price, at: Date.now() });
  return price;
}

function findPrice(model: string, provider: string, baseUrl: string): Library.ModelPrice | undefined {
  const isOwnServer = OWN_SERVER.test(provider) || OWN_SERVER.test(model) || URL.parse(baseUrl)?.port === OLLAMA_PORT;
  if (isOwnServer || LOCAL_MODEL.test(model)) return undefined;
  return hostedPrice(model, provider, baseUrl) ?? (model.endsWith(':free') ? undefined : makerPrice(model));
}

function hostedPrice(model: string, provider: string, baseUrl: string): Library.ModelPrice | undefined {
  if (baseUrl !== '') return lookUp(model, { providerApiUrl: baseUrl });
  const providerId = provider.replace(/\..*/, '').replace('togetherai', 'together');
  // For LiteLLM, which is a gateway, the library would guess a provider from the model's name.
  if (providerId === '' || providerId === 'litellm' || PROTOCOL.test(providerId)) return undefined;
  return lookUp(model, { providerId });
}

function makerPrice(model: string): Library.ModelPrice | undefined {
  // Removes what gateways, Bedrock, Vertex AI and Claude Code add to the maker's id.
  const name = model.replace(/^.*(?:\/|\banthropic\.)/, '').replace(/(?:-v\d+:\d+|@\w+)?(?:\[\w+\])?$/, '');
  const [, providerId, prefix = ''] = CLOSED_MODELS.find(([pattern]) => pattern.test(name)) ?? [];
  return providerId === undefined ? undefined : (lookUp(prefix + name, { providerId }) ?? claudePrice(name) ?? gptPrice(name));
}

function claudePrice(model: string): Library.ModelPrice | undefined {
  const row = CLAUDE_RATES.find(([pattern]) => pattern.test(model));
  if (row === undefined) return undefined;
  const [, input, cacheRead] = row;
  const rate = (base: number): Library.ModelPrice[string] =>
    LONG_PROMPT.model.test(model) ? { base, tiers: [{ start: LONG_PROMPT.start, price: base * LONG_PROMPT.factor }] } : base;
  return {
    input_mtok: rate(input),
    output_mtok: rate(input * 5),
    cache_read_mtok: rate(cacheRead),
    cache_write_mtok: rate(input * 1.25),
  };
}

function gptPrice(model: string): Library.ModelPrice | undefined {
  const input = GPT_RATES.get(model);
  if (input === undefined) return undefined;
  const rate = (base: number, factor = 2): Library.ModelPrice[string] => ({
    base,
    tiers: [{ start: GPT_LONG_PROMPT_TOKENS, price: base * factor }],
  });
  return {
    input_mtok: rate(input),
    output_mtok: rate(input * 5, 1.5),
    cache_read_mtok: rate(input / 20),
    cache_write_mtok: rate(input * 1.25),
  };
}

function lookUp(model: string, options: Library.PriceOptions): Library.ModelPrice | undefined {
  loaded ??= createRequire(import.meta.url)('@pydantic/genai-prices') as typeof Library;
  return loaded.calcPrice({}, model, options)?.model_price;
}
