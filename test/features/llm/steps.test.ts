import { generateText, isStepCount, streamText, tool, ToolLoopAgent } from 'ai';
import { chatAgent, chatHandler, currentStep, durable } from 'skein/ai-sdk';
import { agent, defineContract, fleet, Type } from 'skein/fleet';
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { opened } from '../fleet/running-fleets.ts';
import { eventually } from './chat-client.ts';
import { modelServer, shop } from './model-server.ts';
import { aiModel, PRICE, QUICK, SDKS } from './sdks.ts';

const Ask = defineContract('ask', Type.String(), { result: Type.String() });

const open = (handler, options = {}) =>
  opened(fleet({ name: 'shop', agents: [agent('support', { offers: [Ask] }, handler)], ...options }));

describe.each(SDKS)('with $name', ({ ask }) => {
  it.each([true, false])('a replay repeats no model call, tool call or charge (stream: %s)', async (stream) => {
    const server = await modelServer((body, number) =>
      number === 1 ? { calls: ['A', 'B'].map((order) => ['refund', { order }]) } : shop(body),
    );
    const keys = [];
    const refund = { execute: ({ order }) => (keys.push(currentStep().idempotencyKey), `refunded ${order}`) };
    const app = await open(async (prompt, ctx) => {
      const text = await ask(ctx, server.url, { refund }, prompt, { stream });
      if (ctx.attempt === 1) throw new Error('fails after the answer');
      return text;
    });
    expect(await app.call(Ask, 'both')).toBe('The tool said: refunded B');
    expect([server.requests.length, keys.length, new Set(keys).size]).toEqual([2, 2, 2]);
    expect((await app.status()).budget.total).toEqual({ tokens: 240, usd: 0.0012 });
  });

  it('retries an outage and a response that is cut off, and charges an estimate for the latter', async () => {
    const failures = [{ status: 503 }, { status: 429 }, { text: 'a b c', cut: 'end' }, { text: 'a b c', cut: 'destroy' }];
    const server = await modelServer((body, number) => failures[number - 1] ?? shop(body));
    const app = await open((prompt, ctx) => ask(ctx, server.url, {}, prompt, { modelStep: QUICK }));
    expect(await app.call(Ask, 'hello')).toBe('You said: hello');
    expect(server.requests).toHaveLength(5);
    expect((await app.status()).budget.total.tokens).toBeGreaterThan(120);
  });

  it('does not retry a 4xx, and its dead letter continues at that call', async () => {
    const server = await modelServer((body, number) => (number === 2 ? { status: 400 } : shop(body)));
    let refunds = 0;
    const app = await open((prompt, ctx) => ask(ctx, server.url, { refund: { execute: () => `no. ${++refunds}` } }, prompt));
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
      if (keys.push(currentStep().idempotencyKey) < 3) throw Object.assign(new Error('down'), { status: 503 });
      return new (class Row {
        at = new Date(0);
      })();
    };
    const tools = { refund: { execute, errorFunction: null } };
    const app = await open((prompt, ctx) => ask(ctx, server.url, tools, prompt, { toolSteps: { refund: QUICK } }));
    expect(await app.call(Ask, 'refund A')).toBe('The tool said: {"at":"1970-01-01T00:00:00.000Z"}');
    expect([keys.length, new Set(keys).size]).toEqual([3, 1]);
  });

  it("gives the model a tool's other errors and its own invalid calls, and repeats neither", async () => {
    const calls = [
      ['refund', { order: 'A' }],
      ['refund', '{"order'],
      ['refund', { order: 7 }],
    ];
    const server = await modelServer((_, number) => (number === 1 ? { calls } : { text: 'Sorry' }));
    let runs = 0;
    const execute = () => Promise.reject(new Error(`no such order ${++runs}`));
    const app = await open((prompt, ctx) => ask(ctx, server.url, { refund: { execute } }, prompt));
    expect([await app.call(Ask, 'go'), runs]).toEqual(['Sorry', 1]);
    expect(server.requests[1].messages.filter(({ role }) => role === 'tool')).toHaveLength(3);
  });

  it('a budget stops a tool loop, also if the provider reports no usage', async () => {
    const server = await modelServer(() => ({ calls: [['refund', { order: 'A' }]], usage: null }));
    const tools = { refund: { execute: () => 'again' } };
    const app = await open((prompt, ctx) => ask(ctx, server.url, tools, prompt), { budget: { usd: 0.003 } });
    const { id } = await app.send(Ask, 'go');
    await eventually(async () => [(await app.describe(id)).state, (await app.status()).budget.exhausted]).toEqual([
      'waiting',
      true,
    ]);
    expect(server.requests.length).toBeLessThan(5);
  });

  it.each(['A', 'B'])('an approval does not cover a later call with the same id, for order %s', async (order) => {
    const orders = ['A', order];
    const server = await modelServer((_, number) =>
      number < 3 ? { calls: [['refund', { order: orders[number - 1] }, 'same']] } : { text: 'Done' },
    );
    let runs = 0;
    const app = await open((prompt, ctx) =>
      ask(ctx, server.url, { refund: { needsApproval: true, execute: () => ++runs } }, prompt),
    );
    const { id } = await app.send(Ask, 'go');
    await eventually(() => app.approvals()).toHaveLength(1);
    await app.approve((await app.approvals())[0].id);
    await eventually(async () => server.requests.length > 1 && (await app.describe(id)).state).toMatch(
      /waiting|completed|failed/,
    );
    expect(runs).toBe(1);
  });

  it('a tool that is no step can wait and run another model', async () => {
    const server = await modelServer();
    const app = await open((prompt, ctx) => {
      const execute = async ({ order }) => (await ctx.sleep(1), ask(ctx, server.url, {}, `check ${order}`, { stream: false }));
      return ask(ctx, server.url, { refund: { execute } }, prompt, { toolSteps: { refund: false } });
    });
    expect([await app.call(Ask, 'refund A'), server.requests.length]).toEqual(['The tool said: You said: check A', 3]);
  });
});

describe('the settings of the AI SDK', () => {
  const refundTool = (refunds) =>
    tool({ inputSchema: z.object({ order: z.string() }), execute: ({ order }) => refunds.push(order) });

  it('stay durable in streamText, and with a model from prepareStep or prepareCall', async () => {
    const { url, requests } = await modelServer();
    const refunds = [];
    const settings = { model: aiModel(url), tools: { refund: refundTool(refunds) }, stopWhen: isStepCount(5) };
    const app = await open(async (prompt, ctx) => {
      const wrap = (more) => durable(ctx, { ...settings, ...more }, { price: PRICE });
      const streamed = await streamText(wrap({ prompt, prepareStep: () => ({ model: aiModel(url) }) })).text;
      const { text } = await new ToolLoopAgent(wrap({ prepareCall: (call) => ({ ...call, ...settings }) })).generate({ prompt });
      if (ctx.attempt === 1) throw new Error('fails after the answers');
      return `${streamed}, ${text}`;
    });
    expect([await app.call(Ask, 'refund A'), requests.length]).toEqual(['The tool said: 1, The tool said: 2', 4]);
  });

  it('cannot bypass the policy by replacing toolApproval', async () => {
    const { url } = await modelServer();
    const refunds = [];
    const handler = async (prompt, ctx) => {
      const settings = durable(ctx, { model: aiModel(url), tools: { refund: refundTool(refunds) } }, { price: PRICE });
      return (await generateText({ ...settings, prompt, stopWhen: isStepCount(2), toolApproval: { refund: 'approved' } })).text;
    };
    const app = await open(handler, { policy: 'forbid (principal, action == Action::"skein.intent.tool.v1", resource);' });
    expect([await app.call(Ask, 'refund A'), refunds]).toEqual([expect.stringContaining('The tool said: '), []]);
  });
});

it('does not call a model without a price under a budget in dollars', async () => {
  const { url, requests } = await modelServer();
  const handler = async (prompt, ctx) => (await generateText(durable(ctx, { model: aiModel(url), prompt }))).text;
  const app = await open(handler, { budget: { usd: 5 } });
  await expect(app.call(Ask, 'hello')).rejects.toThrow('price');
  expect(requests).toEqual([]);
});

it('names an argument that is missing or invalid', async () => {
  const settings = { model: aiModel('http://127.0.0.1:1') };
  const app = await open(() => '');
  expect(() => chatAgent('a', settings, { budget: { usd: 5 } })).toThrow('a budget in dollars needs "price"');
  expect(() => chatAgent('a', settings, { price: { inputPerMillion: 1 } })).toThrow('outputPerMillion');
  expect(() => chatAgent('a', settings, { prize: PRICE })).toThrow('prize');
  expect(() => chatAgent('a', new ToolLoopAgent(settings))).toThrow('with a model');
  expect(() => chatHandler(app, 'a')).toThrow('user');
  expect(() => currentStep()).toThrow('only in a tool');
  for (const value of [null, 7, 'x y', [], Symbol('s'), () => {}])
    for (const call of [
      () => durable(value, settings),
      () => chatAgent(value, settings),
      () => chatAgent('a', settings, value),
      () => chatHandler(value, 'a', { user() {} }),
    ])
      expect(call).toThrow(expect.objectContaining({ name: 'InvalidOptionError' }));
});
