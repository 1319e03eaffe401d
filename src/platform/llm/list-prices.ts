/**
 * Finds a model's list price in the data that ships with `@pydantic/genai-prices`, which is loaded
 * on first use and never updated over the network.
 *
 * An address does not tell a user's own server from a gateway, but the model does: one whose
 * weights are not published is paid for wherever it is reached. Any other model has a list price
 * only at a known hosting provider, and counts as local at a private address.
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

export interface ListedRates extends TokenRates {
  /** Set if the model is not listed, so that these are the highest rates of its provider. */
  readonly isHighest?: true;
}

/** The price of a model, or those of all models that it may be like. */
interface Listing {
  readonly prices: readonly Library.ModelPrice[];
  readonly isHighest?: true;
}

/** The provider with the highest rates of all, which stands for an unknown one. */
const DEAREST_PROVIDER = 'openai';
const PRIVATE_HOST =
  /^(?:localhost|.*\.local(?:host)?|host\.docker\.internal|\[::1\]|0\.0\.0\.0|(?:127|10)(?:\.\d+){3}|(?:192\.168|172\.(?:1[6-9]|2\d|3[01]))(?:\.\d+){2})$/;
/** Inference servers. They can serve a local model under any name, also that of a paid one. */
const OWN_SERVER =
  /^(?:ollama(?:[-_]chat)?|llama[-_.]?(?:cpp|file)|lm[-_ ]?studio|(?:hosted_)?vllm|sglang|local-?ai)(?:[./]|$)/;
const OLLAMA_PORT = '11434';
/** An Ollama tag or a file of weights. */
const LOCAL_MODEL = /:(?:latest|[\d.]+b\b.*)$|gguf/;
/**
 * Other servers implement the APIs of these providers, so their names do not say where a model
 * runs.
 */
const PROTOCOL = /openai|anthropic/;
/** A gateway to other providers, which often runs at a private address. */
const GATEWAY = /^litellm/;
/**
 * Models whose weights are not published, with the provider that lists them and its prefix for
 * their ids.
 */
const CLOSED_MODELS: readonly (readonly [model: RegExp, providerId: string, prefix?: string])[] = [
  [/^claude-/, 'anthropic'],
  [/^(?:(?:ft:|chat)?gpt-(?!oss)|o\d\b|codex-|computer-use|text-embedding-(?:3|ada))/, 'openai'],
  [/^gemini-/, 'google'],
  [/^grok-/, 'x-ai'],
  [/^voyage-/, 'voyageai'],
  [/^qwen.*-(?:plus|max|flash|turbo)\b/, 'openrouter', 'qwen/'],
];
/**
 * The rates of Claude models that the library lacks, as Claude Code 2.1.358 counts them. The first
 * match applies.
 */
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
/**
 * A lookup scans the library's models, so its result is kept, but only for a minute: some prices
 * depend on the time of day.
 */
const CACHE = { entriesMax: 1000, ageMsMax: 60_000 };

const cache = new Map<string, { readonly listing: Listing | undefined; readonly at: number }>();
let loaded: typeof Library | undefined;

/**
 * The rates of a request with a prompt of this length. Null if the model is local or free, or if
 * nothing is known about it.
 */
export function listRates(source: ModelSource, promptTokens: number): ListedRates | null {
  const listing = cachedListing(source);
  if (listing === undefined) return null;
  const rate = (key: string): number | undefined => {
    const rates = listing.prices.flatMap(({ [key]: value = [] }) =>
      typeof value === 'object' && 'tiers' in value
        ? (value.tiers.findLast(({ start }) => promptTokens > start)?.price ?? value.base)
        : value,
    );
    return rates.length === 0 ? undefined : Math.max(...rates);
  };
  const rates = {
    input: rate('input_mtok') ?? 0,
    output: rate('output_mtok') ?? 0,
    cacheRead: rate('cache_read_mtok'),
  };
  return listing.isHighest
    ? {
        ...rates,
        isHighest: true,
        cacheWrite: Math.max(rates.input, rate('cache_write_mtok') ?? 0),
      }
    : { ...rates, cacheWrite: rate('cache_write_mtok') };
}

function cachedListing({ model, provider, baseUrl }: ModelSource): Listing | undefined {
  const key = JSON.stringify([model, provider, baseUrl]);
  const known = cache.get(key);
  if (known !== undefined && Date.now() - known.at < CACHE.ageMsMax) return known.listing;
  if (cache.size >= CACHE.entriesMax) cache.clear();
  const listing = findListing(model.toLowerCase(), provider?.toLowerCase() ?? '', baseUrl ?? '');
  cache.set(key, { listing, at: Date.now() });
  return listing;
}

function findListing(model: string, provider: string, baseUrl: string): Listing | undefined {
  const url = URL.parse(baseUrl);
  const isOwnServer =
    OWN_SERVER.test(provider) || OWN_SERVER.test(model) || url?.port === OLLAMA_PORT;
  if (model === '' || isOwnServer || LOCAL_MODEL.test(model) || model.endsWith(':free')) {
    return undefined;
  }

  const host = findHost(provider, baseUrl);
  // Removes what gateways, Bedrock, Vertex AI and Claude Code add to the maker's id.
  const name = model
    .replace(/^.*(?:\/|\banthropic\.)/, '')
    .replace(/(?:-v\d+:\d+|@\w+)?(?:\[\w+\])?$/, '');
  const [, maker, prefix = ''] = CLOSED_MODELS.find(([pattern]) => pattern.test(name)) ?? [];
  const price =
    (host && lookUp(model, host)) ??
    (maker && (lookUp(prefix + name, maker) ?? claudePrice(name) ?? gptPrice(name)));
  if (price && (price['input_mtok'] !== undefined || Object.keys(price).length === 0)) {
    return { prices: [price] };
  }

  const isLocal =
    (maker ?? host) === undefined &&
    !GATEWAY.test(provider) &&
    PRIVATE_HOST.test(url?.hostname ?? '');
  if (isLocal) return undefined;
  const { models } = library().findProvider({ providerId: maker ?? host ?? DEAREST_PROVIDER })!;
  const prices = models.flatMap(({ id, prices: listed }) => {
    if (!id.startsWith(prefix)) return [];
    return Array.isArray(listed) ? listed.map((conditional) => conditional.prices) : [listed];
  });
  return { prices, isHighest: true };
}

/** The id of the hosting provider with this endpoint, or else with this name. */
function findHost(provider: string, baseUrl: string): string | undefined {
  const byUrl = baseUrl === '' ? undefined : library().findProvider({ providerApiUrl: baseUrl });
  if (byUrl !== undefined) return byUrl.id;
  const providerId = provider.replace(/\..*/, '').replace('togetherai', 'together');
  if (providerId === '' || GATEWAY.test(providerId) || PROTOCOL.test(providerId)) return undefined;
  return library().findProvider({ providerId })?.id;
}

function claudePrice(model: string): Library.ModelPrice | undefined {
  const row = CLAUDE_RATES.find(([pattern]) => pattern.test(model));
  if (row === undefined) return undefined;
  const [, input, cacheRead] = row;
  const rate = (base: number): Library.ModelPrice[string] =>
    LONG_PROMPT.model.test(model)
      ? { base, tiers: [{ start: LONG_PROMPT.start, price: base * LONG_PROMPT.factor }] }
      : base;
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

function lookUp(model: string, providerId: string): Library.ModelPrice | undefined {
  return library().calcPrice({}, model, { providerId })?.model_price;
}

function library(): typeof Library {
  return (loaded ??= createRequire(import.meta.url)('@pydantic/genai-prices') as typeof Library);
}
