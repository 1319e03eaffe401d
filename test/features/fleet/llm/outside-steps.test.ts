/** Model calls that no adapter makes: outside steps, and without tokens. */
import * as openai from '@openai/agents';
import * as ai from 'ai';
import { durable, reportUsage } from 'skein/ai-sdk';
import { agent, defineContract, fleet, Type } from 'skein/fleet';
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { opened } from '../running-fleets.ts';
import { modelServer } from './model-server.ts';
import { aiModel, openaiRunner } from './sdks.ts';

const Ask = defineContract('ask', Type.String(), { result: Type.Any() });
const open = (handler, options = {}) =>
  opened(
    fleet({
      name: 'shop',
      agents: [agent('support', { offers: [Ask], ...options }, (_, ctx) => handler(ctx))],
    }),
  );
const spent = async (app) => (await app.status()).budget?.total;

/** A model of any kind but language, which notes its calls in `requests`. */
function otherModel(requests, provider = 'openai') {
  const response = { timestamp: new Date(0) };
  const answer = (result) => async () => (requests.push(1), { warnings: [], response, ...result });
  return {
    specificationVersion: 'v4',
    provider,
    modelId: 'other',
    doEmbed: answer({ embeddings: [[1]], usage: { tokens: 120 } }),
    doGenerate: answer({ audio: 'AAAA', text: 'Hello', segments: [], durationInSeconds: 120 }),
    doRerank: answer({ ranking: [{ index: 0, relevanceScore: 1 }] }),
  };
}

const TOKEN_CALLS = {
  generateText: ({ url }) => ai.generateText({ model: aiModel(url), prompt: 'hi' }),
  streamText: ({ url }) => ai.streamText({ model: aiModel(url), prompt: 'hi', onError() {} }).text,
  embed: ({ requests }) => ai.embed({ model: otherModel(requests), value: 'hi' }),
  run: ({ url }) =>
    new openai.Runner(openaiRunner(url)).run(
      new openai.Agent({ name: 'clerk', model: 'small' }),
      'hi',
    ),
};
const TOKENLESS_CALLS = {
  generateSpeech: ({ requests, provider }) =>
    ai.generateSpeech({ model: otherModel(requests, provider), text: 'x'.repeat(1000) }),
  transcribe: ({ requests }) =>
    ai.transcribe({ model: otherModel(requests), audio: Uint8Array.of(1) }),
  rerank: ({ requests }) =>
    ai.rerank({ model: otherModel(requests), query: 'hi', documents: ['a'] }),
};

/** Has a model call the tool `look` once. */
async function withTool(execute, options = {}) {
  const { url } = await modelServer((_, number) =>
    number === 1 ? { calls: [['look', {}]] } : { text: 'Done' },
  );
  const tools = {
    look: ai.tool({ inputSchema: z.object({}), execute: async () => void (await execute()) }),
  };
  const settings = { model: aiModel(url), tools, prompt: 'Go', stopWhen: ai.isStepCount(3) };
  return await open(async (ctx) => (await ai.generateText(durable(ctx, settings, options))).text);
}

describe.each(Object.entries({ ...TOKEN_CALLS, ...TOKENLESS_CALLS }))(
  '%s outside a step',
  (_name, call) => {
    it('is refused before its request in a handler that can be replayed, even if the error is caught', async () => {
      const server = await modelServer();
      const app = await open(async (ctx) => {
        await ctx.sleep(1);
        await Promise.resolve(call(server)).catch(() => {});
      });
      await expect(app.call(Ask, '')).rejects.toThrow(
        'is called outside a step, so each replay would pay',
      );
      expect(server.requests).toEqual([]);
    });

    it('is refused before its request in a tool that is no step', async () => {
      const server = await modelServer();
      const app = await withTool(() => call(server), { toolSteps: { look: false } });
      await expect(app.call(Ask, '')).rejects.toThrow('is called outside a step');
      expect(server.requests).toEqual([]);
    });

    it('is refused before its request under a budget', async () => {
      const server = await modelServer();
      const app = await open(async () => void (await call(server)), { budget: { usd: 1 } });
      await expect(app.call(Ask, '')).rejects.toThrow('where the budget cannot reserve for it');
      expect(server.requests).toEqual([]);
    });

    it('is not repeated by a wait that follows it', async () => {
      const server = await modelServer();
      const app = await open(async (ctx) => {
        await call(server);
        await ctx.sleep(1);
      });
      await expect(app.call(Ask, '')).rejects.toThrow(
        'a replay after sleep would pay for it again',
      );
      expect(server.requests).toHaveLength(1);
    });
  },
);

describe.each(Object.entries(TOKEN_CALLS))('%s', (_name, call) => {
  it('runs and is counted in a handler without durable operations', async () => {
    const server = await modelServer();
    const app = await open(async (ctx) => {
      await call(server);
      await ctx.write('half');
      await call(server);
    });
    await app.call(Ask, '');
    expect((await spent(app)).tokens).toBe(240);
  });

  it('runs and is counted between the waits of an at-most-once handler', async () => {
    const server = await modelServer();
    const handler = async (ctx) => {
      await ctx.sleep(1);
      await call(server);
      await ctx.sleep(1);
    };
    const app = await open(handler, { atMostOnce: true });
    await app.call(Ask, '');
    expect((await spent(app)).tokens).toBe(120);
  });
});

it.each([
  [false, 360],
  [true, 250],
])(
  "counts an OpenAI Agents SDK run in an AI SDK's tool once (reported: %s)",
  async (isReported, tokens) => {
    const server = await modelServer();
    const app = await withTool(async () => {
      await TOKEN_CALLS.run(server);
      if (isReported) reportUsage({ model: 'small', inputTokens: 10 });
    });
    await app.call(Ask, '');
    expect((await spent(app)).tokens).toBe(tokens);
  },
);

it('says what to write in place of a call outside a step', async () => {
  const server = await modelServer();
  const budget = { usd: 1 };
  const refused = await open(() => TOKEN_CALLS.generateText(server), { budget });
  const { message } = await refused.call(Ask, '').catch((error) => error);
  expect(message).toContain('generateText(durable(ctx, { model, prompt }))');
  expect(message).toContain('durableRun(ctx, agent, input)');
  expect(message).toContain("ctx.step('model', async () => ...)");

  const handler = async (ctx) => {
    await ai.generateText(durable(ctx, { model: aiModel(server.url), prompt: 'hi' }));
    await ctx.step('model', async () => (await TOKEN_CALLS.generateText(server)).text);
  };
  await (await open(handler, { budget })).call(Ask, '');
  expect(server.requests).toHaveLength(2);
});

it('refuses reportUsage outside a step, and counts that report', async () => {
  const app = await withTool(() => reportUsage({ model: 'search', usd: 1 }), {
    toolSteps: { look: false },
  });
  await expect(app.call(Ask, '')).rejects.toThrow('search is reported outside a step');
  expect((await spent(app)).usd).toBe(1);
});

describe('a call without tokens in a step', () => {
  it.each([
    ['generateSpeech', 0.3],
    ['transcribe', 0.06],
    ['rerank', 0.005],
  ])('%s is charged an estimate', async (name, usd) => {
    const app = await open((ctx) =>
      ctx.step('call', async () => void (await TOKENLESS_CALLS[name]({ requests: [] }))),
    );
    await app.call(Ask, '');
    expect((await app.status()).budget).toMatchObject({ total: { usd }, isEstimate: true });
  });

  it('is charged only the cost that the step reports', async () => {
    const speak = (ctx) => async () => {
      await TOKENLESS_CALLS.generateSpeech({ requests: [] });
      ctx.spend({ usd: 0.01 });
    };
    const app = await open((ctx) => ctx.step('call', speak(ctx)));
    await app.call(Ask, '');
    expect((await spent(app)).usd).toBe(0.01);
  });

  it('stops parallel steps at the budget', async () => {
    const requests = [];
    const speak = async () => void (await TOKENLESS_CALLS.generateSpeech({ requests }));
    const items = Array.from({ length: 20 }, (_, i) => i);
    const app = await open(
      (ctx) => ctx.map(items, { key: String }, (_, item) => item.step('call', speak)),
      {
        budget: { usd: 0.9 },
      },
    );
    await app.send(Ask, '');
    await expect
      .poll(async () => (await app.status()).agents[0].budget.exhausted, { timeout: 30_000 })
      .toBe(true);
    expect(requests).toHaveLength(3);
  });
});
