/** List prices of Claude models, to estimate the cost of an attempt that was killed before Claude Code could report it. */
import type { work } from '../../core/contracts/index.ts';
import { type Fields, object, sum } from './json-fields.ts';

export type Prices = Readonly<NonNullable<work.AgentSpec['prices']>>;

/** USD per million tokens. */
interface Price {
  readonly input: number;
  readonly output: number;
  readonly cacheRead?: number;
  readonly cacheWrite?: number;
}

/** Keyed by a substring of the model name. */
export type UserPrices = Readonly<Record<string, Price>>;

/** USD per million input tokens and cache reads, as Claude Code 2.1.358 counts them. The first match applies. */
const LIST_PRICES: readonly (readonly [model: RegExp, input: number, cacheRead: number])[] = [
  [/(?:fable|mythos)-5-1\b/, 10, 0.25],
  [/(?:fable|mythos)-5(?!-\d\b)/, 10, 1],
  [/fable/, 8, 0.2],
  [/opus-4-[5-9]\b|opus-5(?!-\d\b)/, 5, 0.5],
  [/opus-4|3-opus/, 15, 1.5],
  [/sonnet-5(?!-\d\b)/, 2, 0.2],
  [/sonnet-[5-9]\b/, 2, 0.1],
  [/sonnet/, 3, 0.3],
  [/haiku-[5-9]\b/, 0.1, 0.01],
  [/3-5-haiku/, 0.8, 0.08],
  [/haiku/, 1, 0.1],
];
/** The default model's price, which Claude Code also applies to unknown models. */
const DEFAULT_PRICE = [/./, 4, 0.2] as const;
/** For these models, a prompt longer than `tokens` multiplies the price of the whole request by `factor`. */
const LONG_PROMPT = { model: /haiku-[5-9]\b/, tokens: 100_000, factor: 5 };
/** Multiples of the input price. */
const FACTORS = { output: 5, cacheWrite: 1.25, cacheWriteHour: 2, cacheRead: 0.1 };

/** Converts the user's prices to the form that a run stores: micro-USD, with the longest model name first. */
export function modelPrices(prices: UserPrices): Prices[number][] {
  return Object.entries(prices)
    .map(([model, price]) => ({ model, ...inMicros(price) }))
    .toSorted((a, b) => b.model.length - a.model.length);
}

/**
 * Estimates the cost of one response in micro-USD. `outputMin` is a lower bound on its output tokens, needed because the stream
 * reports usage before the output is complete.
 */
export function estimateClaudeCost(model: string, usage: Fields, outputMin: number, prices: Prices = []): number {
  const count = (value: unknown): number => sum(value) ?? 0;
  const input = count(usage.input_tokens);
  const written = count(usage.cache_creation_input_tokens);
  const read = count(usage.cache_read_input_tokens);
  const price = prices.find((row) => model.includes(row.model)) ?? listPrice(model, input + written + read);
  const writtenForHour = count(object(usage.cache_creation)?.ephemeral_1h_input_tokens);
  const total =
    input * price.input +
    (written + writtenForHour * (FACTORS.cacheWriteHour / FACTORS.cacheWrite - 1)) * price.cacheWrite +
    read * price.cacheRead +
    Math.max(count(usage.output_tokens), outputMin) * price.output;
  return Math.round(total / 1e6);
}

function listPrice(model: string, promptTokens: number): Required<Price> {
  const [, input, cacheRead] = LIST_PRICES.find(([pattern]) => pattern.test(model)) ?? DEFAULT_PRICE;
  const factor = LONG_PROMPT.model.test(model) && promptTokens > LONG_PROMPT.tokens ? LONG_PROMPT.factor : 1;
  return inMicros({ input: input * factor, output: input * FACTORS.output * factor, cacheRead: cacheRead * factor });
}

function inMicros({
  input,
  output,
  cacheRead = input * FACTORS.cacheRead,
  cacheWrite = input * FACTORS.cacheWrite,
}: Price): Required<Price> {
  const micros = (usd: number): number => Math.round(usd * 1e6);
  return { input: micros(input), output: micros(output), cacheRead: micros(cacheRead), cacheWrite: micros(cacheWrite) };
}
