import { expect, test } from 'vitest';
import { usageReader } from '../usage.ts';
import { agentPricing, isUnpriced } from './agent-pricing.ts';
import { priceUsage } from './attempt-cost.ts';
import { CallTally, storedOwnPrice, storedPrices } from './call-tally.ts';
import { priceNotes } from './price-notes.ts';

const ENV = { HOME: '/nonexistent' };
const agent = (line, usage, more = {}) => ({
  name: 'a',
  kind: 'preset',
  argv: line.split(' '),
  usage,
  attemptPrice: null,
  ...more,
});
function priced(spec, event, hasSucceeded = true) {
  const reader = usageReader(spec.usage, { pricing: agentPricing(spec, ENV) });
  reader.feed(JSON.stringify(event));
  return priceUsage(spec, reader.usage(), new CallTally().totals, hasSucceeded);
}
const OWN = { prices: storedOwnPrice({ input: 2e6, output: 4e6 }) };
const TABLE = {
  prices: storedPrices({ gpt: { input: 9, output: 9 }, 'gpt-5': { input: 1, output: 1 } }),
};
const TURN = {
  type: 'turn.completed',
  usage: { input_tokens: 1e6, cached_input_tokens: 8e5, output_tokens: 1e5 },
};

test.each([
  ['list prices', 'gpt-5', {}, 1_350_000, /^$/],
  ['its own token price', 'private', OWN, 2_400_000, /^$/],
  [
    'the most specific of the prices, which has no discount for the cache',
    'gpt-5',
    TABLE,
    1_100_000,
    /^$/,
  ],
  [
    'a price for the cache',
    'gpt-5',
    { prices: storedPrices({ gpt: { input: 1, output: 1, cacheRead: 0.1 } }) },
    380_000,
    /^$/,
  ],
  ['a flat price before the prices', 'gpt-5', { ...TABLE, attemptPrice: 500_000 }, null, /^$/],
  [
    'a flat price that is far too low',
    'gpt-5',
    { attemptPrice: 100_000 },
    null,
    /charged \$0.10.*about \$1.35/,
  ],
  ['a price of 0', 'gpt-5', { attemptPrice: 0 }, null, /^$/],
  [
    'no list price',
    'private',
    {},
    120_000_000,
    /highest prices: private is not in the price list.*price: \{ input/,
  ],
  ["no price on the user's server", 'gpt-5 --oss', {}, null, /does not cover/],
])(
  "estimates an attempt's cost from its tokens, or leaves it unknown, for an agent with %s",
  (_, model, settings, cost, note) => {
    const usage = priced(agent(`codex -m ${model}`, 'codex-jsonl', settings), TURN);
    expect(usage.cost).toBe(cost);
    expect(usage.isEstimate).toBe(cost === null ? undefined : true);
    expect(usage.priceNote ?? '').toMatch(note);
  },
);

test.each([
  [{ attemptPrice: 1 }, 70_000],
  [TABLE, 70_000],
  [OWN, 2400],
])(
  'the cost that an agent reports is overridden only by a token price configured for that agent: %j',
  (settings, cost) => {
    const used = { 'gpt-5': { inputTokens: 1000, outputTokens: 100, costUSD: 0.07 } };
    const result = { type: 'result', model_usage_since_last_result: used };
    expect(priced(agent('claude', 'claude-stream-json', settings), result).cost).toBe(cost);
  },
);

// The expected values follow from the rates at which the real Claude Code priced each kind of
// token.
test.each([
  ['claude-opus-5-6', 36_000],
  ['us.anthropic.claude-opus-5-20260601-v1:0', 70_000],
  ['claude-sonnet-4-6', 42_000],
  ['claude-haiku-5-5', 7000],
  ['claude-unknown-9', 36_000],
])(
  'the cost of a killed Claude Code attempt on %s is estimated from its tokens, even with a flat price configured',
  (model, cost) => {
    const usage = {
      input_tokens: 1000,
      output_tokens: 100,
      cache_read_input_tokens: 100_000,
      cache_creation_input_tokens: 2000,
    };
    const spec = agent('claude', 'claude-stream-json', { attemptPrice: 1 });
    expect(priced(spec, { type: 'assistant', message: { model, usage } }, false)).toMatchObject({
      cost,
      isEstimate: true,
    });
  },
);

test("prices reasoning tokens as output, and a model that is not listed at its maker's highest prices", () => {
  const used = { input_tokens: 1000, output_tokens: 10, total_tokens: 1100 };
  const cost = (models) =>
    priced(agent('gemini', 'gemini-json'), { type: 'result', stats: { models } }).cost;
  expect(cost({ 'gemini-2.5-pro': used })).toBe(2250);
  expect(
    cost({ 'gemini-2.5-pro': used, 'gemini-nova': { input_tokens: 9000, total_tokens: 9000 } }),
  ).toBe(2250 + 9000 * 15);
});

test.each([
  [agent('codex', 'codex-jsonl'), false, /estimated from its tokens.*price: 0/],
  [agent('codex -c model="private"', 'codex-jsonl'), false, /highest prices: private is not/],
  [agent('gemini -m flash', 'gemini-json'), false, /estimated/],
  [agent('qwen -m private', 'qwen-stream-json', OWN), false, /^$/],
  [agent('codex', 'codex-jsonl', { attemptPrice: 500_000 }), false, /only between attempts/],
  [agent('some-agent', 'acp-jsonl', { kind: 'acp' }), false, /only between attempts/],
  [agent('sh -c x', 'none', { kind: 'shell' }), true, /limits on attempts and time.*price: 0.50/],
  [agent('sh -c x', 'none', { kind: 'shell', attemptPrice: 0 }), false, /^$/],
  [agent('claude', 'claude-stream-json'), false, /^$/],
])(
  "a run's plan notes any caveat about enforcing the cost limit for the agent $argv",
  (spec, isUnknown, note) => {
    expect(isUnpriced(spec, ENV)).toBe(isUnknown);
    expect(priceNotes([spec], ENV).join()).toMatch(note);
  },
);
