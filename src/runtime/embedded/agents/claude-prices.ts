/** List prices of Claude models, to estimate the cost of an attempt that was killed before Claude Code could report it. */
import { type Fields, object, sum } from './json-fields.ts';

/** USD per million input tokens, as Claude Code counts them. The first match applies. */
const INPUT_PRICES: readonly (readonly [RegExp, number])[] = [
  [/fable/, 8],
  [/opus-4-[5-9]/, 5],
  [/opus-4|3-opus/, 15],
  [/sonnet-[5-9]/, 2],
  [/sonnet/, 3],
  [/haiku-[5-9]/, 0.1],
  [/haiku/, 1],
];
/** Of the default model, which Claude Code also applies to models that it does not know. */
const DEFAULT_INPUT_PRICE = 4;
/** Multiples of the input price. */
const FACTORS = { output: 5, cacheWrite: 1.25, cacheWriteHour: 2, cacheRead: 0.1 };

/** Micro-USD for one answer. `outputMin`: the stream reports output tokens before they are complete. */
export function estimateClaudeCost(model: string, usage: Fields, outputMin: number): number {
  const price = INPUT_PRICES.find(([pattern]) => pattern.test(model))?.[1] ?? DEFAULT_INPUT_PRICE;
  const count = (value: unknown): number => sum(value) ?? 0;
  const weighted =
    count(usage.input_tokens) +
    count(usage.cache_creation_input_tokens) * FACTORS.cacheWrite +
    count(object(usage.cache_creation)?.ephemeral_1h_input_tokens) * (FACTORS.cacheWriteHour - FACTORS.cacheWrite) +
    count(usage.cache_read_input_tokens) * FACTORS.cacheRead +
    Math.max(count(usage.output_tokens), outputMin) * FACTORS.output;
  return Math.round(weighted * price);
}
