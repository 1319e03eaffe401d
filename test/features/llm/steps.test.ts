import { currentStep } from 'skein/ai-sdk';
import { agent, defineContract, fleet, Type } from 'skein/fleet';
import { describe, expect, it } from 'vitest';
import { opened } from '../fleet/running-fleets.ts';
import { modelServer, shop } from './model-server.ts';
import { QUICK, SDKS } from './sdks.ts';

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
});
