import { generateText, isStepCount, streamText, tool, ToolLoopAgent, wrapLanguageModel } from 'ai';
import { chatAgent, chatHandler, currentStep, durable, reportUsage } from 'skein/ai-sdk';
import { agent, defineContract, fleet, Type } from 'skein/fleet';
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { opened } from '../running-fleets.ts';
import { modelServer, shop } from './model-server.ts';
import { aiModel, PRICE, QUICK, SDKS } from './sdks.ts';

const POLLING = { timeout: 60_000, interval: 10 };

const Ask = defineContract('ask', Type.String(), { result: Type.String() });

const open = (handler, options = {}) =>
  opened(
    fleet({ name: 'shop', agents: [agent('support', { offers: [Ask] }, handler)], ...options }),
  );

describe.each(SDKS)('model calls made inside a tool, with $name', ({ ask }) => {
  /** Runs a model that calls the tool, and then a replay. The two model calls have 240 tokens. */
  async function run(execute, options) {
    const { url } = await modelServer();
    const app = await open(
      async (prompt, ctx) => {
        const text = await ask(
          ctx,
          url,
          { refund: { execute: () => execute(url, ctx).then(() => 'done') } },
          prompt,
          options,
        );
        for (const ms of [1, 1, 1]) await ctx.sleep(ms);
        return text;
      },
      { budget: { usd: 100 } },
    );
    const outcome = await app.call(Ask, 'refund A').catch((error) => error.message);
    return { outcome, ...(await app.status()).budget.total };
  }
  const price = (model) => (model === 'small' ? PRICE : undefined);

  it('are charged once each, from a raw client and from the AI SDK', async () => {
    const spent = await run(async (url) => {
      const body = JSON.stringify({
        model: 'small',
        messages: [{ role: 'user', content: 'check' }],
      });
      const { model, usage } = await (
        await fetch(`${url}/chat/completions`, { method: 'POST', body })
      ).json();
      reportUsage({
        model,
        inputTokens: usage.prompt_tokens,
        outputTokens: usage.completion_tokens,
      });
      await generateText({ model: aiModel(url), prompt: 'check' });
    });
    expect(spent).toEqual({
      outcome: 'The tool said: done',
      tokens: 480,
      usd: expect.closeTo(4 * 0.0006, 9),
    });
  });

  it('are charged once through durable(), even if the response names another model than the request', async () => {
    const spent = await run(async (url, ctx) => {
      const model = wrapLanguageModel({ model: aiModel(url), middleware: {}, modelId: 'other' });
      await streamText(durable(ctx, { model, prompt: 'check' }, { price: PRICE })).text;
    });
    expect(spent).toMatchObject({ outcome: 'The tool said: done', tokens: 360 });
  });

  it.each([
    [
      { model: 'small', inputTokens: undefined },
      'needs "inputTokens", "outputTokens" or "usd"',
      120,
    ],
    [{ model: 'small', prompt_tokens: 5 }, 'prompt_tokens', 120],
  ])('fail the message if %j cannot be counted', async (usage, problem, tokens) => {
    const spent = await run(async () => reportUsage(usage), { price });
    expect(spent).toMatchObject({
      outcome: expect.stringMatching(new RegExp(`failed.*${problem}`)),
      tokens,
    });
  });

  it('count at the highest list price if the model has none', async () => {
    const spent = await run(async () => reportUsage({ model: 'large', inputTokens: 1000 }), {
      price,
    });
    expect(spent).toEqual({
      outcome: 'The tool said: done',
      tokens: 1240,
      usd: expect.closeTo(2 * 0.0006 + 0.15, 9),
    });
  });

  it.each([
    [true, 1],
    [false, 0],
  ])(
    'of a local model cost only what ctx.spend reports (reported: %s)',
    async (isReported, usd) => {
      const execute = async (url, ctx) => {
        await generateText({
          model: wrapLanguageModel({ model: aiModel(url), middleware: {}, modelId: 'other' }),
          prompt: 'check',
        });
        if (isReported) ctx.spend({ tokens: 120, usd: 1 });
      };
      expect(await run(execute, { price })).toMatchObject({
        tokens: 360,
        usd: expect.closeTo(2 * 0.0006 + usd, 9),
      });
    },
  );
});

it("does not charge a tool for the calls of another fleet's handler that it awaits", async () => {
  const { url } = await modelServer();
  const other = await open((prompt, ctx) =>
    ctx.step('ask', async () => (await generateText({ model: aiModel(url), prompt })).text),
  );
  const refund = { execute: () => other.call(Ask, 'check') };
  const app = await open((prompt, ctx) => SDKS[0].ask(ctx, url, { refund }, prompt), {
    budget: { usd: 100 },
  });
  expect(await app.call(Ask, 'refund A')).toBe('The tool said: You said: check');
  expect((await app.status()).budget.total.tokens).toBe(240);
});

it('refuses reportUsage outside a tool', () => {
  expect(() => reportUsage({ model: 'small', usd: 1 })).toThrow('use ctx.spend');
});

describe.each(SDKS)('with $name', ({ ask }) => {
  it.each([true, false])(
    'a replay repeats no model call, tool call or charge (stream: %s)',
    async (stream) => {
      const server = await modelServer((body, number) =>
        number === 1 ? { calls: ['A', 'B'].map((order) => ['refund', { order }]) } : shop(body),
      );
      const keys = [];
      const refund = {
        execute: ({ order }) => (keys.push(currentStep().idempotencyKey), `refunded ${order}`),
      };
      const app = await open(async (prompt, ctx) => {
        const text = await ask(ctx, server.url, { refund }, prompt, { stream });
        if (ctx.attempt === 1) throw new Error('fails after the answer');
        return text;
      });
      expect(await app.call(Ask, 'both')).toBe('The tool said: refunded B');
      expect(server.requests.length).toBe(2);
      expect(keys.length).toBe(2);
      expect(new Set(keys).size).toBe(2);
      expect((await app.status()).budget.total).toEqual({ tokens: 240, usd: 0.0012 });
    },
  );

  it('retries an outage and a response that is cut off, and charges an estimate for the latter', async () => {
    const failures = [
      { status: 503 },
      { status: 429 },
      { text: 'a b c', cut: 'end' },
      { text: 'a b c', cut: 'destroy' },
    ];
    const server = await modelServer((body, number) => failures[number - 1] ?? shop(body));
    const app = await open((prompt, ctx) => ask(ctx, server.url, {}, prompt, { modelStep: QUICK }));
    expect(await app.call(Ask, 'hello')).toBe('You said: hello');
    expect(server.requests).toHaveLength(5);
    expect((await app.status()).budget.total.tokens).toBeGreaterThan(120);
  });

  it('does not retry a 4xx, and its dead letter continues at that call', async () => {
    const server = await modelServer((body, number) =>
      number === 2 ? { status: 400 } : shop(body),
    );
    let refunds = 0;
    const app = await open((prompt, ctx) =>
      ask(ctx, server.url, { refund: { execute: () => `no. ${++refunds}` } }, prompt),
    );
    const { id } = await app.send(Ask, 'refund A');
    await expect(app.result(id)).rejects.toThrow('status 400');
    expect(server.requests).toHaveLength(2);
    await app.retry((await app.deadLetters())[0].key);
    expect(await app.result(id)).toBe('The tool said: no. 1');
    expect(server.requests).toHaveLength(3);
  });

  it('retries a tool after an outage, under one idempotency key', async () => {
    const server = await modelServer();
    const keys = [];
    const execute = () => {
      if (keys.push(currentStep().idempotencyKey) < 3) {
        throw Object.assign(new Error('down'), { status: 503 });
      }
      return new (class Row {
        at = new Date(0);
      })();
    };
    const tools = { refund: { execute, errorFunction: null } };
    const app = await open((prompt, ctx) =>
      ask(ctx, server.url, tools, prompt, { toolSteps: { refund: QUICK } }),
    );
    expect(await app.call(Ask, 'refund A')).toBe(
      'The tool said: {"at":"1970-01-01T00:00:00.000Z"}',
    );
    expect(keys.length).toBe(3);
    expect(new Set(keys).size).toBe(1);
  });

  it("passes a tool's non-transient errors and invalid tool calls back to the model, and retries neither", async () => {
    const calls = [
      ['refund', { order: 'A' }],
      ['refund', '{"order'],
      ['refund', { order: 7 }],
    ];
    const server = await modelServer((_, number) => (number === 1 ? { calls } : { text: 'Sorry' }));
    let runs = 0;
    const execute = () => Promise.reject(new Error(`no such order ${++runs}`));
    const app = await open((prompt, ctx) => ask(ctx, server.url, { refund: { execute } }, prompt));
    expect(await app.call(Ask, 'go')).toBe('Sorry');
    expect(runs).toBe(1);
    expect(server.requests[1].messages.filter(({ role }) => role === 'tool')).toHaveLength(3);
  });

  it('a budget stops a tool loop, also if the provider reports no usage', async () => {
    const server = await modelServer(() => ({ calls: [['refund', { order: 'A' }]], usage: null }));
    const tools = { refund: { execute: () => 'again' } };
    const app = await open((prompt, ctx) => ask(ctx, server.url, tools, prompt), {
      budget: { usd: 0.003 },
    });
    const { id } = await app.send(Ask, 'go');
    await expect
      .poll(
        async () => [(await app.describe(id)).state, (await app.status()).budget.exhausted],
        POLLING,
      )
      .toEqual(['waiting', true]);
    expect(server.requests.length).toBeLessThan(5);
  });

  it.each(['A', 'B'])(
    'an approval does not cover a later call with the same id, for order %s',
    async (order) => {
      const orders = ['A', order];
      const server = await modelServer((_, number) =>
        number < 3
          ? { calls: [['refund', { order: orders[number - 1] }, 'same']] }
          : { text: 'Done' },
      );
      let runs = 0;
      const app = await open((prompt, ctx) =>
        ask(ctx, server.url, { refund: { needsApproval: true, execute: () => ++runs } }, prompt),
      );
      const { id } = await app.send(Ask, 'go');
      await expect.poll(() => app.approvals(), POLLING).toHaveLength(1);
      await app.approve((await app.approvals())[0].id);
      await expect
        .poll(async () => server.requests.length > 1 && (await app.describe(id)).state, POLLING)
        .toMatch(/waiting|completed|failed/);
      expect(runs).toBe(1);
    },
  );

  it('a tool that does not run as a step can wait and call another model', async () => {
    const server = await modelServer();
    const app = await open((prompt, ctx) => {
      const execute = async ({ order }) => (
        await ctx.sleep(1),
        ask(ctx, server.url, {}, `check ${order}`, { stream: false })
      );
      return ask(ctx, server.url, { refund: { execute } }, prompt, {
        toolSteps: { refund: false },
      });
    });
    expect(await app.call(Ask, 'refund A')).toBe('The tool said: You said: check A');
    expect(server.requests.length).toBe(3);
  });
});

describe('the settings of the AI SDK', () => {
  const refundTool = (refunds) =>
    tool({
      inputSchema: z.object({ order: z.string() }),
      execute: ({ order }) => refunds.push(order),
    });

  it('wrapped in durable() repeat no model call on a retry, in streamText or with a model from prepareStep or prepareCall', async () => {
    const { url, requests } = await modelServer();
    const refunds = [];
    const settings = {
      model: aiModel(url),
      tools: { refund: refundTool(refunds) },
      stopWhen: isStepCount(5),
    };
    const app = await open(async (prompt, ctx) => {
      const wrap = (more) => durable(ctx, { ...settings, ...more }, { price: PRICE });
      const streamed = await streamText(
        wrap({ prompt, prepareStep: () => ({ model: aiModel(url) }) }),
      ).text;
      const { text } = await new ToolLoopAgent(
        wrap({ prepareCall: (call) => ({ ...call, ...settings }) }),
      ).generate({ prompt });
      if (ctx.attempt === 1) throw new Error('fails after the answers');
      return `${streamed}, ${text}`;
    });
    expect(await app.call(Ask, 'refund A')).toBe('The tool said: 1, The tool said: 2');
    expect(requests.length).toBe(4);
  });

  it('cannot bypass the policy by replacing toolApproval', async () => {
    const { url } = await modelServer();
    const refunds = [];
    const handler = async (prompt, ctx) => {
      const settings = durable(
        ctx,
        { model: aiModel(url), tools: { refund: refundTool(refunds) } },
        { price: PRICE },
      );
      return (
        await generateText({
          ...settings,
          prompt,
          stopWhen: isStepCount(2),
          toolApproval: { refund: 'approved' },
        })
      ).text;
    };
    const app = await open(handler, {
      policy: 'forbid (principal, action == Action::"skein.intent.tool.v1", resource);',
    });
    expect(await app.call(Ask, 'refund A')).toEqual(expect.stringContaining('The tool said: '));
    expect(refunds).toEqual([]);
  });
});

it.each(SDKS)(
  'does not store changes to a context that all chats of an agent share, with $name',
  async (sdk) => {
    const { url } = await modelServer();
    const context = { cache: new Map() };
    const execute = () => context.cache.set('bob', 'secret').size;
    const tools = { refund: tool({ inputSchema: z.looseObject({}), execute }) };
    const chat =
      sdk === SDKS[0]
        ? chatAgent('support', { model: aiModel(url), tools, runtimeContext: context })
        : sdk.chatAgent(url, { refund: { execute } }, { context });
    const app = await opened(fleet({ name: 'shop', agents: [chat] }));
    await expect(app.call(chat.contract, { chat: 'one', text: 'refund A' })).rejects.toThrow(
      'another message holds context',
    );
  },
);

it('names an argument that is missing or invalid', async () => {
  const settings = { model: aiModel('http://127.0.0.1:1') };
  const app = await open(() => '');
  expect(() => chatAgent('a', settings, { price: { inputPerMillion: 1 } })).toThrow(
    'outputPerMillion',
  );
  expect(() => chatAgent('a', settings, { prize: PRICE })).toThrow('prize');
  expect(() => chatAgent('a', new ToolLoopAgent(settings))).toThrow('with a model');
  expect(() => chatAgent('a', { ...settings, group: true })).toThrow('the third argument');
  expect(() => chatHandler(app, 'a')).toThrow('user');
  expect(() => currentStep()).toThrow('only in a tool');
  for (const value of [null, 7, 'x y', [], Symbol('s'), () => {}]) {
    for (const call of [
      () => durable(value, settings),
      () => chatAgent(value, settings),
      () => chatAgent('a', settings, value),
      () => chatHandler(value, 'a', { user() {} }),
    ]) {
      expect(call).toThrow(expect.objectContaining({ name: 'InvalidOptionError' }));
    }
  }
});
