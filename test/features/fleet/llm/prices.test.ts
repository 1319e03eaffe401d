import { createOpenAICompatible } from '@ai-sdk/openai-compatible';
import * as openai from '@openai/agents';
import { embed, generateObject, generateText, streamText, wrapLanguageModel } from 'ai';
import { MockEmbeddingModelV4 } from 'ai/test';
import * as aiSdk from 'skein/ai-sdk';
import { agent, aiUsage, defineContract, fleet, Type } from 'skein/fleet';
import * as openaiAgents from 'skein/openai-agents';
import { describe, expect, it, onTestFinished } from 'vitest';
import { z } from 'zod';
import { opened } from '../running-fleets.ts';
import { embeddingsServer } from '../../memory/embeddings-server.ts';
import { modelServer } from './model-server.ts';
import { openaiRunner, SDKS } from './sdks.ts';

const Ask = defineContract('ask', Type.String(), { result: Type.String() });
const USAGE = {
  prompt_tokens: 20_000,
  completion_tokens: 500,
  total_tokens: 20_500,
  prompt_tokens_details: { cached_tokens: 8000 },
};
/** The cost of that usage at the list price of gpt-5, and at `CHEAP`. */
const LIST_USD = 0.021;
/** At the prices of o1-pro, and those of gpt-4.5 for cached input. */
const HIGHEST_USD = 2.4;
const CHEAP = { inputPerMillion: 0.1, outputPerMillion: 2 };
const CHEAP_USD = 0.003;
const WAIT = { timeout: 20_000 };

const provider = (reply = {}) =>
  modelServer(() => ({ text: '{ "a": 1 }', usage: USAGE, ...reply }));
const model = (baseURL, id = 'gpt-5') =>
  createOpenAICompatible({
    name: 'gateway',
    baseURL,
    includeUsage: true,
    supportsStructuredOutputs: true,
  })(id);
const sdkAgent = (id = 'gpt-5') => new openai.Agent({ name: 'support', model: id });
const generate = (url, id) => generateText({ model: model(url, id), prompt: 'Hi', maxRetries: 0 });
const budgetOf = async (app) => (await app.status()).budget;

function open(handler, options = { budget: { usd: 5 } }) {
  const support = agent(
    'support',
    { offers: [Ask], concurrency: 20 },
    async (_, ctx) => (await handler(ctx), 'done'),
  );
  return opened(fleet({ name: 'shop', agents: [support], ...options }));
}

async function spent(handler, options) {
  const app = await open(handler, options);
  await app.call(Ask, '');
  const { total, isEstimate, reserved } = await budgetOf(app);
  return { ...total, isEstimate, reserved };
}

const inStep = (run, options) => (ctx) =>
  ctx.step('ask', async (step) => void (await run(ctx, step)), options);

function warnings() {
  const messages = [];
  const listener = ({ message }) => messages.push(message);
  process.on('warning', listener);
  onTestFinished(() => void process.off('warning', listener));
  return messages;
}

describe.each([
  [
    'the AI SDK',
    (url, id, options) => aiSdk.chatAgent('support', { model: model(url, id) }, options),
  ],
  [
    'the OpenAI Agents SDK',
    (url, id, options) =>
      openaiAgents.chatAgent('support', sdkAgent(id), { runner: openaiRunner(url), ...options }),
  ],
])('a chat with %s under a budget in dollars', (_name, chatAgent) => {
  it.each([
    ['the list price, as an estimate', {}, {}, [LIST_USD, true]],
    ['the reported cost', { cost: 0.5 }, {}, [0.5, undefined]],
    ["the user's price", { cost: 0.5 }, { price: CHEAP }, [CHEAP_USD, undefined]],
    ['nothing for a price of 0', { cost: 0.5 }, { price: 0 }, [0, undefined]],
  ])('is charged %s', async (_, reported, options, [usd, estimated]) => {
    const { url } = await provider({ usage: { ...USAGE, ...reported } });
    const support = chatAgent(url, 'gpt-5', { budget: { usd: 5 }, ...options });
    const app = await opened(fleet({ name: 'shop', agents: [support] }));
    await app.call(support.contract, { chat: 'a', text: 'Hi' });
    const { total, isEstimate } = await budgetOf(app);
    expect(total.usd).toEqual(usd);
    expect(isEstimate).toBe(estimated);
  });

  it.each([
    ["nothing for a model on the user's own server", 'gpt-oss-20b', 0],
    ["its maker's highest prices for a model that is not listed", 'gpt-nova', HIGHEST_USD],
  ])('is charged %s', async (_, id, usd) => {
    const { url } = await provider();
    const support = chatAgent(url, id, { budget: { usd: 5 } });
    const app = await opened(fleet({ name: 'shop', agents: [support] }));
    await app.call(support.contract, { chat: 'a', text: 'Hi' });
    expect((await budgetOf(app)).total).toEqual({ tokens: 20_500, usd });
  });
});

describe.each([
  ['generateText', generate],
  ['streamText', (url) => streamText({ model: model(url), prompt: 'Hi', onError() {} }).text],
  [
    'generateObject',
    (url) =>
      generateObject({ model: model(url), prompt: 'Hi', schema: z.object({ a: z.number() }) }),
  ],
  ['an OpenAI Agents run', (url) => new openai.Runner(openaiRunner(url)).run(sdkAgent(), 'Hi')],
  [
    'a streamed OpenAI Agents run',
    async (url) =>
      (await new openai.Runner(openaiRunner(url)).run(sdkAgent(), 'Hi', { stream: true }))
        .completed,
  ],
])('%s inside ctx.step, without the durable() wrapper', (_name, call) => {
  it("is charged to the budget once, at the model's list price", async () => {
    const { url } = await provider();
    const warned = warnings();
    expect(await spent(inStep(() => call(url)))).toEqual({
      tokens: 20_500,
      usd: LIST_USD,
      isEstimate: true,
    });
    expect(warned.filter((message) => message.includes('budget'))).toEqual([]);
  });

  it('exceeds a budget by less than one call, although many steps loop at once', async () => {
    const { url, requests } = await provider();
    const loop = async () => {
      for (let round = 0; round < 10; round++) await call(url);
    };
    const app = await open(inStep(loop), { budget: { usd: 0.1 } });
    await Promise.all(Array.from({ length: 10 }, () => app.send(Ask, '')));
    await expect.poll(async () => (await budgetOf(app)).used.usd, WAIT).toBe(0.105);
    await app.drain({ timeoutMs: 50 });
    expect(requests).toHaveLength(5);
  });
});

describe('a ctx.step that calls a model without the durable() wrapper', () => {
  it.each([
    [CHEAP, { tokens: 41_000, usd: 2 * CHEAP_USD }],
    [
      { inputPerMillion: 0, outputPerMillion: 0 },
      { tokens: 41_000, usd: 0 },
    ],
    [undefined, { tokens: 41_000, usd: 2 * LIST_USD, isEstimate: true }],
  ])(
    'is charged once if it also reports its usage to ctx.spend with the price %j',
    async (price, expected) => {
      const { url } = await provider();
      const run = async (ctx) => {
        for (const { usage } of [await generate(url), await generate(url)]) {
          ctx.spend(aiUsage(usage, price));
        }
      };
      expect(await spent(inStep(run))).toEqual(expected);
    },
  );

  it("is charged the model's list price for each call that it does not report to ctx.spend", async () => {
    const { url } = await provider();
    const run = async (ctx) => {
      ctx.spend(aiUsage((await generate(url)).usage, CHEAP));
      await generate(url);
    };
    expect(await spent(inStep(run), {})).toEqual({ tokens: 41_000, usd: 0.024, isEstimate: true });
  });

  it('is charged once if the handler reports its usage after a wait', async () => {
    const { url } = await provider();
    const handler = async (ctx) => {
      const usage = await ctx.step('ask', async () => (await generate(url, 'small')).usage);
      await ctx.sleep(50);
      ctx.spend(aiUsage(usage, CHEAP));
      await ctx.sleep(50);
    };
    expect(await spent(handler)).toEqual({ tokens: 20_500, usd: CHEAP_USD });
  });

  it("is charged once if the model's middleware forwards the request to another model call", async () => {
    const { url } = await provider();
    const wrapGenerate = async () => {
      const { content, usage } = await generate(url);
      const counts = {
        inputTokens: { total: usage.inputTokens },
        outputTokens: { total: usage.outputTokens },
      };
      return { content, usage: counts, finishReason: { unified: 'stop' }, warnings: [] };
    };
    const router = wrapLanguageModel({ model: model(url), middleware: { wrapGenerate } });
    const total = await spent(
      inStep(() => generateText({ model: router, prompt: 'Hi' })),
      { budget: { usd: 0.1 } },
    );
    expect(total.usd).toBe(LIST_USD);
  });

  it('is not charged for a rejected call, whose reservation does not block the fallback', async () => {
    const broken = await provider({ status: 400 });
    const { url } = await provider();
    const total = await spent(
      inStep(() => generate(broken.url).catch(() => generate(url))),
      { budget: { usd: 0.1 } },
    );
    expect(total.usd).toBe(LIST_USD);
  });

  it('can read its streams in any order under a small budget', async () => {
    const { url } = await provider({ text: 'word '.repeat(200) });
    const run = async () => {
      const streams = [1, 2].map(() => streamText({ model: model(url), prompt: 'Hi' }));
      for (const stream of streams.toReversed()) await stream.text;
    };
    expect((await spent(inStep(run), { budget: { usd: 0.1 } })).usd).toBe(2 * LIST_USD);
  });

  it('is charged its finished call, and an estimate for the one that a cancellation interrupts', async () => {
    const { url, requests } = await provider({ hold: new Promise(() => {}) });
    const app = await open(
      inStep(async (_, { signal }) => {
        await generate(url);
        await streamText({ model: model(url), prompt: 'Hi', abortSignal: signal }).text;
      }),
    );
    const { id } = await app.send(Ask, '');
    await expect.poll(() => requests.length, WAIT).toBe(2);
    await app.cancel(id);
    await expect.poll(async () => (await budgetOf(app)).reserved, WAIT).toBeUndefined();
    expect((await budgetOf(app)).total.usd).toBeCloseTo(0.048, 2);
  });

  it('is charged the list price of its embeddings', async () => {
    const doEmbed = async () => ({ embeddings: [[1]], usage: { tokens: 1e6 }, warnings: [] });
    const embedder = new MockEmbeddingModelV4({ modelId: 'text-embedding-3-small', doEmbed });
    expect(await spent(inStep(() => embed({ model: embedder, value: 'car' })))).toEqual({
      tokens: 1e6,
      usd: 0.02,
      isEstimate: true,
    });
  });

  it.each([
    ['gpt-nova', { usd: HIGHEST_USD, isEstimate: true }],
    ['home-made', { usd: 0 }],
  ])(
    'is charged the highest list price for a hosted model without one, and nothing for a local one: %s',
    async (id, cost) => {
      const { url } = await provider();
      expect(await spent(inStep(() => generate(url, id)))).toEqual({ tokens: 20_500, ...cost });
    },
  );

  it('is charged an estimate for a response without usage', async () => {
    const { url } = await provider({ usage: {} });
    const { usd, isEstimate } = await spent(inStep(() => generate(url)));
    expect(usd).toBeGreaterThan(0);
    expect(isEstimate).toBe(true);
  });

  it.each([
    [{ inputTokens: 1000, outputTokens: 100, model: 'gpt-5' }, 0.00225],
    [{ tokens: 1000 }, 0.15],
    [{ tokens: 1000, usd: 0 }, 0],
    [{ tokens: 1000, model: 'llama3', provider: 'ollama' }, 0],
  ])('is charged for the tokens of the report %j', async (report, usd) => {
    expect((await spent(inStep((ctx) => ctx.spend(report)))).usd).toBeCloseTo(usd, 9);
  });
});

it("a tool can make a nested durable() model call even if one call's reservation takes the whole budget", async () => {
  const outer = await modelServer();
  const { url } = await provider();
  const handler = (ctx) => {
    const execute = async () =>
      (await generateText(aiSdk.durable(ctx, { model: model(url), prompt: 'Hi' }))).text;
    return SDKS[0].ask(ctx, outer.url, { refund: { execute } }, 'refund A');
  };
  expect((await spent(handler, { budget: { usd: 0.1 } })).usd).toBe(0.0222);
});

describe("the embeddings of a fleet's memory", () => {
  async function start(id, usd) {
    const server = await embeddingsServer();
    server.answer = (_, data) => [200, { data, usage: { total_tokens: 1e6 } }];
    const app = await open(() => {}, {
      budget: { usd },
      embeddings: { ...server.embeddings, model: id },
    });
    const memory = await app.memory();
    await memory.learn({ text: 'car parked' });
    await memory.embed();
    return { server, app, memory };
  }

  it('stay within the budget at the list price, although many recalls start at once', async () => {
    const { server, app, memory } = await start('text-embedding-3-small', 0.19);
    await Promise.all(
      Array.from({ length: 30 }, (_, index) => memory.recall({ text: `car ${index}` })),
    );
    await expect
      .poll(() => budgetOf(app), WAIT)
      .toMatchObject({ used: { usd: 0.2 }, isEstimate: true });
    expect(server.requests).toHaveLength(10);
  });

  it('cost nothing on a local server', async () => {
    const { app } = await start('nomic-embed-text', 1);
    await expect.poll(async () => (await budgetOf(app)).used.tokens, WAIT).toBeGreaterThan(0);
    expect((await budgetOf(app)).used.usd).toBe(0);
  });
});
