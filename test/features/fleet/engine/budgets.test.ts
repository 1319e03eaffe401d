import { join } from 'node:path';
import { generateText } from 'ai';
import { MockLanguageModelV4 } from 'ai/test';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import {
  BUDGET_TIMER,
  Budgets,
  findInvalidBudget,
  findInvalidSpend,
} from '../../../../src/features/fleet/engine/core/limits/budgets.ts';
import { agent } from '../../../../src/features/fleet/engine/index.ts';
import { aiUsage } from '../../../../src/features/fleet/engine/definition/usage.ts';
import { ALERT_INTERVAL } from '../../../../src/core/governance/index.ts';
import { eventually } from '../../../support/poll.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';
import { Job, Note, open, outputsOf } from '../external/fleets.ts';

describe('budget accounts', () => {
  function accounts(own, whole = null, now = 0, records = new Map()) {
    const timers = new Map();
    const ledger = [];
    const out = {
      put: (_, key, value) => records.set(key, value),
      timer: (key, at) => timers.set(key, at),
      audit: ({ body }) => ledger.push(body),
    };
    const budgets = new Budgets([{ name: 'a', budget: own }, { name: 'b' }], whole);
    for (const [key, value] of records) budgets.load(key, value);
    budgets.loaded(now, out);
    const paused = (at: number) =>
      ['a', 'b', 'skein-memory'].filter((name) => budgets.isPaused(name, at, out));
    return {
      records,
      ledger,
      timers,
      paused,
      status: () => budgets.status().get('a'),
      spend: (spend, at = 0, who = 'a') => budgets.spend(`${who}/1`, spend, at, out),
    };
  }

  it('add fractions of a dollar exactly, and pause at the limit', () => {
    const { spend, paused } = accounts({ usd: 1 });
    for (let n = 0; n < 9; n++) spend({ usd: 0.1 });
    expect(paused(0)).toEqual([]);
    spend({ usd: 0.1 });
    expect(paused(1e12)).toEqual(['a']);
  });

  it('record in the ledger only the spend that exhausts a budget', () => {
    const { spend, ledger } = accounts({ tokens: 10, perMs: 1000 });
    for (let n = 0; n < 3; n++) spend({ tokens: 6 });
    expect(ledger).toMatchObject([
      { budget_exhausted: 'a', limit: { tokens: 10 }, used: { tokens: 12 }, resumes_at: 1000 },
    ]);
  });

  it("pause all non-system agents when the fleet's budget is exhausted", () => {
    const { spend, paused } = accounts(undefined, { tokens: 10 });
    spend({ tokens: 5 });
    spend({ tokens: 5 }, 0, 'b');
    expect(paused(0)).toEqual(['a', 'b']);
  });

  it('continue when the window ends, also across a restart', () => {
    const budget = { tokens: 10, perMs: 1000 };
    const first = accounts(budget);
    first.spend({ tokens: 12 }, 1500);
    expect(first.status()).toMatchObject({ exhausted: true, resumesAt: 2000 });
    expect(accounts(budget, null, 2500, new Map(first.records)).paused(2500)).toEqual([]);
    const second = accounts(budget, null, 1600, first.records);
    expect(second.timers.get(BUDGET_TIMER)).toBe(2000);
    expect(second.paused(1999)).toEqual(['a']);
    expect(second.paused(2000)).toEqual([]);
    expect(second.status()).toMatchObject({
      used: { tokens: 0 },
      total: { tokens: 12 },
      resumesAt: null,
    });
  });

  it('start nothing with a budget of zero', () =>
    expect(accounts({ usd: 0, perMs: 1000 }).paused(5000)).toEqual(['a']));

  it('reject an invalid budget or amount with the cause', () => {
    expect(
      [{}, { usd: -1 }, { token: 1 }, { usd: 1, perMs: 0 }, 5].map(findInvalidBudget),
    ).not.toContain(null);
    expect(
      [{ tokens: 0.5 }, { usd: Number.NaN }, { usd: '1' }, null].map(findInvalidSpend),
    ).not.toContain(null);
    expect(findInvalidSpend({ tokens: undefined, usd: 0.5 })).toBeNull();
  });
});

describe('a fleet with a budget', { timeout: 60_000 }, () => {
  it('counts failed attempts, pauses without using attempts, and continues when the budget is raised', async () => {
    const home = join(temporaryDirectory('fleet'), '.skein');
    const attempts = [];
    const start = (tokens: number) => {
      const spender = agent(
        'spender',
        { inputs: [Job], budget: { tokens }, maxAttempts: 3 },
        (_, ctx) => {
          attempts.push(ctx.attempt);
          ctx.spend({ tokens: 10 });
          if (ctx.attempt < 3) throw new Error('the model refused');
        },
      );
      return open({ agents: [spender] }, home);
    };
    const first = await start(20);
    await first.send(Job, { text: '' });
    const paused = [
      { waiting: 1, failed: 2, budget: { exhausted: true, used: { tokens: 20 }, resumesAt: null } },
    ];
    await eventually(async () => expect((await first.status()).agents).toMatchObject(paused));
    await first.close();
    const second = await start(20);
    expect((await second.status()).agents).toMatchObject(paused);
    await second.close();
    const third = await start(100);
    await third.settled();
    expect(await third.deadLetters()).toEqual([]);
    expect(attempts).toEqual([1, 2, 3]);
  });

  it('raises an alert for the account that is exhausted', async () => {
    vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
    onTestFinished(() => void vi.useRealTimers());
    const alerts = [];
    const spender = agent('spender', { inputs: [Job], budget: { usd: 0 } }, () => {});
    await open({ agents: [spender], budget: { usd: 1 }, onAlert: (alert) => alerts.push(alert) });
    vi.advanceTimersByTime(ALERT_INTERVAL);
    await eventually(() =>
      expect(alerts).toMatchObject([
        {
          rule: 'budget-exhausted',
          state: 'firing',
          labels: '{class="spender"}',
          detail: expect.stringMatching(/^the budget of the agent spender is/),
        },
      ]),
    );
  });

  it('handles one message per budget window if each message spends the whole limit', async () => {
    const windows = [];
    const spender = agent('spender', { inputs: [Job], concurrency: 1 }, (_, ctx) => {
      windows.push(Math.floor(ctx.now / 100));
      ctx.spend({ usd: 1 });
    });
    const app = await open({ agents: [spender], budget: { usd: 1, perMs: 100 } });
    await Promise.all(['a', 'b', 'c'].map((text) => app.send(Job, { text })));
    await app.settled();
    expect((await app.status()).budget.total.usd).toBe(3);
    expect(new Set(windows).size).toBe(3);
  });

  it('counts the usage of an AI SDK call once, although the handler runs again after a sleep', async () => {
    const model = new MockLanguageModelV4({
      doGenerate: async () => ({
        content: [{ type: 'text', text: 'Hello' }],
        finishReason: { unified: 'stop', raw: undefined },
        usage: {
          inputTokens: { total: 1000, noCache: 600, cacheRead: 400, cacheWrite: 0 },
          outputTokens: { total: 200, text: 200, reasoning: 0 },
        },
        warnings: [],
      }),
    });
    const writer = agent('writer', { inputs: [Job], outputs: [Note] }, async (job, ctx) => {
      const draft = await ctx.step('draft', async () => {
        const { text, totalUsage } = await generateText({
          model,
          prompt: job.text,
          abortSignal: ctx.signal,
        });
        ctx.spend(
          aiUsage(totalUsage, {
            inputPerMillion: 3,
            outputPerMillion: 15,
            cacheReadPerMillion: 0.3,
          }),
        );
        return text;
      });
      ctx.spend({ tokens: 1 });
      await ctx.sleep(200);
      ctx.emit(Note, { text: draft });
    });
    const app = await open({ agents: [writer] });
    await app.send(Job, { text: 'Greet' });
    expect(await outputsOf(app)).toEqual([{ text: 'Hello' }]);
    expect((await app.status()).agents[0].budget.total).toEqual({ tokens: 1201, usd: 0.00492 });
  });
});

it('aiUsage treats missing counts as zero and rejects invalid usage', () => {
  expect(aiUsage({ inputTokens: undefined, outputTokens: 5 })).toEqual({
    tokens: 5,
    usd: 0,
    inputTokens: 0,
    outputTokens: 5,
  });
  expect(() => aiUsage(Promise.resolve({}))).toThrow('await');
  expect(() => aiUsage({ inputTokens: 1 }, { input: 3 })).toThrow('inputPerMillion');
});
