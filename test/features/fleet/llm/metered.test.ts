import { generateText } from 'ai';
import { durable } from 'skein/ai-sdk';
import { agent, defineContract, fleet, Type } from 'skein/fleet';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { HandlerRuns } from '../../../../src/features/fleet/engine/core/handlers/runs.ts';
import { joined, Vote } from '../mesh/meshes.ts';
import { newHome, opened } from '../running-fleets.ts';
import { site } from './chat-client.ts';
import { defineDesk, listedModel } from './metered-fleet.ts';
import {
  agentStatus,
  budget,
  CALL_USD,
  expectStopped,
  meteredProvider,
  meteredTests,
} from './metered.ts';
import { QUICK } from './sdks.ts';

const POLLING = { timeout: 60_000, interval: 10 };

const Ask = defineContract('ask', Type.String());
const range = (length) => Array.from({ length }, (_, i) => i);

async function openDesk(options, stallsFrom) {
  const meter = await meteredProvider(stallsFrom);
  const { desk, send } = defineDesk({ sdk: 'ai', url: meter.url, budget, ...options });
  const app = await opened(desk);
  const answer = async (count, text) =>
    Promise.all((await send(app, count, text)).map(({ id }) => app.result(id)));
  return { app, meter, send, answer };
}

/** Sends one message whose handler maps `call` over `count` items. */
async function openMap(count, call, options) {
  const meter = await meteredProvider();
  const settings = { model: listedModel(meter.url), prompt: 'Hi' };
  const handler = (_, ctx) =>
    ctx.map(range(count), { key: String }, (_item, item) => call(item, settings));
  const app = await opened(
    fleet({ name: 'desk', agents: [agent('support', { offers: [Ask], ...options }, handler)] }),
  );
  return { app, meter, id: (await app.send(Ask, 'go')).id };
}

const durableCall = async (ctx, settings) => (await generateText(durable(ctx, settings))).text;
const plainCall = (ctx, settings) =>
  ctx.step('ask', async () => (await generateText(settings)).text);

meteredTests(() => {
  const options = { home: newHome() };
  return { options, open: async (definition) => [await opened(definition, options)] };
});

describe('parallel model calls in ctx.map', () => {
  it.each([
    ['durable', durableCall],
    ['a plain step', plainCall],
  ])('stay within the budget in %s', async (_, call) => {
    const { app, meter } = await openMap(100, call, { budget });
    await expectStopped(app, meter);
  });

  it('stay within a per-key budget', async () => {
    const { app, meter, id } = await openMap(100, durableCall, { perKey: { budget } });
    await expect.poll(() => meter.times.length, POLLING).toBeGreaterThanOrEqual(15);
    await expect.poll(async () => (await app.describe(id)).state, POLLING).not.toBe('running');
    expect((await app.describe(id)).waitsFor.map(({ kind }) => kind)).toContain('budget');
    expect(meter.usd).toBeCloseTo(15 * CALL_USD);
  });

  it.each([{ budget }, { perKey: { budget } }, { budget, atMostOnce: true }])(
    "all finish, waiting only for each other's budget reservations, with the options %j",
    async (options) => {
      const { app, id } = await openMap(12, durableCall, options);
      expect(await app.result(id)).toHaveLength(12);
    },
  );
});

describe.each(['ai', '@openai/agents'])('fact extraction on %s', (sdk) => {
  it('stays within the budget, and lets every answered turn end', async () => {
    const { app, meter, send } = await openDesk({ sdk, memory: true });
    await send(app, 12);
    await expectStopped(app, meter);
    await expect
      .poll(async () => (await agentStatus(app)).done, POLLING)
      .toBe(meter.times.length - meter.extractions);
  });

  it('waits for the budget that other model calls have reserved instead of being skipped', async () => {
    const { meter, answer } = await openDesk({ sdk, memory: true });
    await answer(7);
    expect(meter.extractions).toBe(7);
  });
});

it("keeps the model calls that compact a chat's history within the budget", async () => {
  let compactions = 0;
  const compact = async (turns, { ctx }) => {
    await generateText(
      durable(ctx, { model: listedModel(meter.url), prompt: 'Summarise' }, { stream: false }),
    );
    compactions += 1;
    return turns.slice(-1);
  };
  const { app, meter, send, answer } = await openDesk({ compact, maxHistoryTokens: 800 });
  await answer(5);
  await answer(5);
  await send(app, 5);
  await expectStopped(app, meter);
  expect(compactions).toBeGreaterThan(0);
});

it('charges each model call that times out, once', async () => {
  const modelStep = { ...QUICK, timeoutMs: 2000 };
  const { app, meter, send, answer } = await openDesk({ modelStep, budget: { usd: 0.2 } }, 2);
  await answer(1, 'Yo');
  await send(app, 1);
  await expectStopped(app, meter, 0.05); // each is charged a whole answer, and billed half of one
});

it('admits one call under a tiny budget, and tells the next chat client how long it must wait', async () => {
  const perMs = 1e13;
  const { app, answer } = await openDesk({ budget: { usd: 0.001, perMs } });
  await answer(1);
  const notices = [];
  const page = await site(app).page('ann', { onData: (part) => notices.push(part) });
  const sending = page.sendMessage({ text: 'Hi' });
  await expect
    .poll(() => notices, POLLING)
    .toMatchObject([{ type: 'data-waiting', data: { reason: 'budget', until: perMs } }]);
  await site(app).request('ann', '/main/stop', {});
  await sending;
});

it('notifies the chat client when its turn no longer waits for budget that another model call has reserved', async () => {
  const { app, meter, send } = await openDesk({ budget: { usd: 0.5 } }, 1);
  const [{ id }] = await send(app, 1);
  await expect.poll(() => meter.stalled, POLLING).toBe(1);
  meter.stallsFrom = Infinity;
  const notices = [];
  const page = await site(app).page('ann', { onData: ({ data }) => notices.push(data) });
  const sending = page.sendMessage({ text: 'Hi' });
  await expect.poll(() => notices, POLLING).toHaveLength(1);
  await app.cancel(id);
  await sending;
  expect(notices).toEqual([{ reason: 'budget', until: null }, null]);
  expect(page.status).toBe('ready');
});

it('charges what 100 mesh members spend in one gather even beyond the budget, and refuses the next gather', async () => {
  const app = await opened(
    fleet({ name: 'desk', agents: [agent('support', { offers: [Ask] }, () => {})], budget }),
  );
  let calls = 0;
  const answer = (_, { spend }) => ((calls += 1), spend({ usd: CALL_USD }), 'yes');
  await joined(
    { home: app.home, name: 'desk' },
    { members: range(100).map((i) => `m${i}`), offers: [Vote], answer },
  );
  await app.mesh.gather(Vote, {}, { timeoutMs: 30_000 });
  await expect
    .poll(async () => (await app.status()).budget.total.usd - calls * CALL_USD, POLLING)
    .toBeCloseTo(0);
  await expect(app.mesh.gather(Vote, {})).rejects.toMatchObject({ code: 'over-budget' });
});

// A handler causes commits only through its requests.
it.each([
  [undefined, ['spend', 'store']],
  [budget, ['admit', 'spend', 'settle', 'store']],
])('under the budget %j, a model call makes only the requests %j', async (limit, expected) => {
  const report = vi.spyOn(HandlerRuns.prototype, 'report');
  onTestFinished(() => report.mockRestore());
  const { app, id } = await openMap(1, durableCall, { budget: limit });
  await app.result(id);
  const requests = report.mock.calls
    .map(([request]) => request)
    .filter(({ kind }) => kind !== 'map');
  expect(
    requests.map((request) => request.do).filter((kind) => kind !== 'note' && kind !== 'write'),
  ).toEqual(expected);
});
