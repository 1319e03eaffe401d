import { expect, test } from 'vitest';
import { estimateClaudeCost, modelPrices } from './claude-prices.ts';

const USAGE = { input_tokens: 1000, output_tokens: 100, cache_read_input_tokens: 100_000, cache_creation_input_tokens: 2000 };

// The expected values follow from the rates at which the real Claude Code priced each kind of token.
test.each([
  ['claude-opus-5-6', 36_000],
  ['claude-opus-5', 70_000],
  ['us.anthropic.claude-opus-5-20260601-v1:0', 70_000],
  ['claude-opus-4-8', 70_000],
  ['claude-sonnet-5-6', 18_000],
  ['claude-sonnet-5', 28_000],
  ['claude-sonnet-4-6', 42_000],
  ['claude-fable-5-2', 52_000],
  ['claude-fable-5-1', 65_000],
  ['claude-mythos-5', 140_000],
  ['claude-haiku-5-5', 7000],
  ['claude-haiku-4-5', 14_000],
  ['claude-unknown-9', 36_000],
])('an answer of %s costs %d micro-USD', (model, cost) => {
  expect(estimateClaudeCost(model, USAGE, 0)).toBe(cost);
});

test('a prompt of up to 100,000 tokens has the lower price', () => {
  expect(estimateClaudeCost('claude-haiku-5-5', { input_tokens: 100_000 }, 0)).toBe(10_000);
});

test("the user's most specific price replaces the list price", () => {
  const prices = modelPrices({ opus: { input: 1, output: 2 }, 'opus-5-6': { input: 2, output: 0, cacheRead: 0, cacheWrite: 3 } });
  const costs = ['claude-opus-5-6', 'claude-opus-5', 'claude-sonnet-5-6'].map((model) =>
    estimateClaudeCost(model, USAGE, 0, prices),
  );
  expect(costs).toEqual([8000, 13_700, 18_000]);
});
