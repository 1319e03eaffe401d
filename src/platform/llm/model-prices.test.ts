import { calcPrice, waitForUpdate } from '@pydantic/genai-prices';
import { expect, test } from 'vitest';
import { isUnlisted, priceCall } from './model-prices.ts';

const tokens = { input: 103_000, output: 100, cacheRead: 100_000, cacheWrite: 2000 };
const LOOPBACK = 'http://127.0.0.1:8000/v1';

// The expected values follow from the rates at which the real Claude Code priced each kind of
// token.
test.each([
  ['claude-opus-5-6', 0.036],
  ['claude-opus-5', 0.07],
  ['claude-opus-5[1m]', 0.07],
  ['us.anthropic.claude-opus-5-20260601-v1:0', 0.07],
  ['anthropic/claude-opus-4.8', 0.07],
  ['claude-sonnet-5-6', 0.018],
  ['claude-sonnet-5', 0.028],
  ['claude-sonnet-4-6', 0.042],
  ['claude-fable-5-2', 0.052],
  ['claude-fable-5-1', 0.065],
  ['claude-mythos-5', 0.14],
  ['claude-haiku-5-5', 0.007],
  ['claude-haiku-5-6', 0.007],
  ['claude-haiku-4-5', 0.014],
])('estimates a cached answer of %s at %d USD', (model, usd) => {
  expect(priceCall({ model, tokens })).toEqual({ usd: expect.closeTo(usd, 9), isEstimate: true });
});

test("prefers the user's rates to the reported cost, and that to the list price", () => {
  const call = { model: 'gpt-5', tokens, reportedUsd: 7 };
  expect(priceCall({ ...call, rates: { input: 1, output: 10 } })).toEqual({
    usd: 0.104,
    isEstimate: false,
  });
  expect(priceCall({ ...call, rates: { input: 0, output: 0 } })).toEqual({
    usd: 0,
    isEstimate: false,
  });
  expect(priceCall(call)).toEqual({ usd: 7, isEstimate: false });
  expect(priceCall({ ...call, reportedUsd: -1 }).isEstimate).toBe(true);
});

test('applies the rates of long prompts to one request, and not to a total', () => {
  const call = { model: 'gemini-2.5-pro', tokens: { input: 1e6, output: 0 } };
  expect(priceCall(call).usd).toBe(2.5);
  expect(priceCall({ ...call, isTotal: true }).usd).toBe(1.25);
});

test('charges twice the input rate for a cache write that lasts an hour', () => {
  const written = { input: 1e6, output: 0, cacheWrite: 1e6, cacheWriteHour: 1e6 };
  expect(priceCall({ model: 'claude-opus-5', tokens: written }).usd).toBe(10);
});

test.each([
  { model: 'gpt-5', provider: 'gateway.chat', baseUrl: LOOPBACK },
  { model: 'openai/text-embedding-3-small' },
  { model: 'models/gemini-2.5-pro' },
  { model: 'qwen3-coder-plus' },
  { model: 'deepseek-chat', provider: 'deepseek.chat' },
  { model: 'deepseek-chat', provider: 'deepseek.chat', baseUrl: LOOPBACK },
  {
    model: 'openai/gpt-oss-120b',
    provider: 'openai.chat',
    baseUrl: 'https://api.groq.com/openai/v1',
  },
])('finds a list price for a call to the model %j', (source) => {
  expect(priceCall({ ...source, tokens })).toEqual({ usd: expect.any(Number), isEstimate: true });
});

test.each([
  { model: 'gpt-oss-20b', provider: 'openai.chat', baseUrl: LOOPBACK },
  { model: 'llama3', baseUrl: 'http://192.168.1.20:8080/v1' },
  { model: 'deepseek/deepseek-r1:free', provider: 'openrouter' },
  { model: 'gpt-4o', provider: 'ollama.chat' },
  { model: 'gpt-4o', baseUrl: 'http://127.0.0.1:11434/v1' },
  { model: 'ollama/gpt-4o' },
  { model: 'claude-sonnet-4-5:latest' },
  { model: 'qwen3-claude-opus-distilled', baseUrl: 'http://localhost:8080' },
  { model: '' },
])('has no cost for a call to the local, free or unnamed model %j', (source) => {
  expect(priceCall({ ...source, tokens })).toBeNull();
});

test.each([
  [{ model: 'claude-nova-1' }, 15 + 75],
  [{ model: 'gemini-nova-1', baseUrl: LOOPBACK }, 15 + 75],
  [{ model: 'grok-99' }, 5 + 25],
  [{ model: 'nova', provider: 'groq.chat' }, 1 + 4],
  [{ model: 'nova', provider: 'openai.chat', baseUrl: 'https://api.groq.com/openai/v1' }, 1 + 4],
])("counts the unlisted model %j at its provider's highest prices", (source, usd) => {
  const cost = priceCall({ ...source, tokens: { input: 1e6, output: 1e6 }, isTotal: true });
  expect(cost).toEqual({ usd, isEstimate: true, isHighest: true });
});

test.each([
  { model: 'nova' },
  { model: 'nova', provider: 'acme', baseUrl: 'https://10.0.0.1.acme.example/v1' },
  { model: 'smart', provider: 'litellm', baseUrl: LOOPBACK },
])('counts the model %j of an unknown provider at the highest prices of all', async (source) => {
  const models = (await waitForUpdate()).flatMap((provider) => provider.models);
  const prices = models.flatMap((model) =>
    Array.isArray(model.prices) ? model.prices.map((one) => one.prices) : model.prices,
  );
  const highest = (key) => Math.max(...prices.map((price) => price[key]?.base ?? price[key] ?? 0));
  const cost = priceCall({ ...source, tokens: { input: 1e6, output: 1e6 }, isTotal: true });
  expect(cost.usd).toBe(highest('input_mtok') + highest('output_mtok'));
});

test("agrees with the pricing library's own calculation for models served by their makers", async () => {
  const makers = (await waitForUpdate()).filter(({ id }) =>
    ['anthropic', 'openai', 'google'].includes(id),
  );
  const models = makers.flatMap((maker) => maker.models.map(({ id }) => id));
  const known = models.filter((model) => !isUnlisted({ model }) && calcPrice({}, model) !== null);
  expect(known.length).toBeGreaterThan(100);
  for (const model of known) {
    const usage = {
      input_tokens: 300_000,
      output_tokens: 100,
      cache_read_tokens: 100_000,
      cache_write_tokens: 2000,
    };
    const { usd } = priceCall({ model, tokens: { ...tokens, input: 300_000 } });
    expect(usd, `model ${model}`).toEqual(expect.closeTo(calcPrice(usage, model).total_price, 9));
  }
});
