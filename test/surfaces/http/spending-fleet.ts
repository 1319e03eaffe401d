// A shop whose messages spend what they say, may ask for a tool's approval, and may fail, and
// checks for its figures.
import { expect } from 'vitest';
import { agent, defineContract, fleet, NonRetryableError, Type } from '../../../src/entry/index.ts';
import { allPages } from './fleets-desk.ts';

export const WAIT = { timeout: 60_000, interval: 100 };

export const Ask = defineContract(
  'shop.event.ask.v1',
  Type.Object({
    customer: Type.String(),
    text: Type.String(),
    usd: Type.Optional(Type.Number()),
    model: Type.String(),
  }),
  { user: 'customer', orderingKey: 'text' },
);

export function shop(options = {}) {
  const courier = { isDown: true };
  const clerk = agent('clerk', { inputs: [Ask] }, async ({ text, usd, model }, ctx) => {
    ctx.spend({ tokens: 100, usd, model });
    if (text.startsWith('wait')) await ctx.waitForSignal('go');
    if (text.startsWith('refund')) {
      await ctx.authorize('refund', { text }, { approval: 'a refund needs a person' });
    }
    if (text.startsWith('ship') && courier.isDown) throw new NonRetryableError('no courier');
  });
  return { courier, definition: fleet({ name: 'shop', agents: [clerk], ...options }) };
}

export const costs = ({ items }) => Object.fromEntries(items.map(({ name, usd }) => [name, usd]));

/** Waits until the fleet's counters have these values, and compares every counter with its list. */
export async function expectCounters(api, expected: object) {
  await expect
    .poll(async () => (await api.get('/fleets/shop')).body, WAIT)
    .toMatchObject({ queued: 0, running: 0, ...expected });
  const [detail, [row]] = [
    (await api.get('/fleets/shop')).body,
    (await api.get('/fleets')).body.items,
  ];
  for (const state of ['queued', 'running', 'waiting', 'approval', 'completed', 'failed']) {
    const listed = await allPages(api, `/fleets/shop/messages?state=${state}`);
    const ofClerk = await allPages(api, `/fleets/shop/messages?state=${state}&agent=clerk`);
    expect(detail[state], state).toEqual(listed.length);
    expect(row[state], state).toEqual(listed.length);
    expect(detail.agents[0][state], state).toEqual(ofClerk.length);
  }
  const inbox = async () => {
    const { total, counts, items } = (await api.get('/inbox')).body;
    const listed = (kind) => items.filter((item) => item.kind === kind).length;
    return [
      total - items.length,
      ...Object.keys(counts).map((kind) => counts[kind] - listed(kind)),
      counts.approval - detail.approval,
    ];
  };
  await expect.poll(async () => new Set(await inbox()), WAIT).toEqual(new Set([0]));
}

/**
 * Takes a new fleet through failures, a retry, a drop, an approval, a restart and an erasure.
 * `open` opens it.
 */
export async function spendAndCount(api, open, courier) {
  let running = await open();
  const send = (customer, text, usd, model = 'large') =>
    running.send(Ask, { customer, text, model, ...(usd && { usd }) });
  const spending = async (query = '') => (await api.get(`/spending?${query}`)).body;
  try {
    await send('ada@example.com', 'hello', 0.1);
    await send('ada@example.com', 'ship one', 0.2, 'small');
    await send('bob', 'ship two', 0.4);
    await send('bob', 'refund', 0.8);
    await send('', 'wait', 1.6);
    await send('cy', 'unpriced', undefined, 'local');
    await expectCounters(api, { completed: 2, failed: 2, approval: 1, waiting: 2 });
    expect(await spending()).toMatchObject({
      timeZone: 'UTC',
      total: { usd: 3.1, tokens: 600, unpricedTokens: 100 },
      notes: [],
    });

    await running.close();
    await expectCounters(api, {
      state: 'stopped',
      completed: 2,
      failed: 2,
      approval: 1,
      waiting: 2,
    });
    expect((await spending()).total.usd).toBe(3.1);
    running = await open();

    // A retry spends again. A replay, after the approval, does not.
    courier.isDown = false;
    const letter = async (user) =>
      (await api.get(`/fleets/shop/messages?state=failed&user=${user}`)).body.items[0].deadLetter;
    expect(
      (await api.post('/dead-letters/retry', { letters: [await letter('ada@example.com')] }))
        .status,
    ).toBe(200);
    await expectCounters(api, { completed: 3, failed: 1 });
    const [{ id }] = (await api.get('/approvals')).body.items;
    expect((await api.post(`/approvals/${encodeURIComponent(id)}/approve`, {})).status).toBe(200);
    await expectCounters(api, { completed: 4, failed: 1, approval: 0, waiting: 1 });
    expect((await api.post('/dead-letters/drop', { letters: [await letter('bob')] })).status).toBe(
      200,
    );
    await expectCounters(api, { completed: 4 });

    const all = await spending();
    expect(all.total.usd).toBe(3.3);
    expect(all.days.length).toBe(30);
    expect(all.days.reduce((sum, { tokens }) => sum + tokens, 0)).toBe(700);
    expect(all.agents.items).toMatchObject([{ name: 'clerk', fleet: 'shop', usd: 3.3 }]);
    expect(costs(all.models)).toEqual({ large: 2.9, small: 0.4, local: 0 });
    expect(costs(all.users)).toEqual({ null: 1.6, bob: 1.2, 'ada@example.com': 0.5, cy: 0 });
    expect((await api.get('/fleets/shop')).body.budget.total.usd).toBe(all.total.usd);
    const ada = await spending('user=ada@example.com');
    expect(ada.total.usd).toBe(0.5);
    expect(costs(ada.models)).toEqual({ small: 0.4, large: 0.1 });
    expect((await spending('limit=1')).users).toMatchObject({
      items: [{ usd: 1.6 }],
      others: { count: 3, usd: 1.7 },
    });
    expect(costs((await spending('model=small')).users)).toEqual({ 'ada@example.com': 0.4 });

    await send('ada@example.com', 'last words', 0.05);
    await expectCounters(api, { completed: 5 });
    const { records } = await running.exportUser('ada@example.com');
    expect(records['user-spending'].reduce((sum, { value }) => sum + value.tokens, 0)).toBe(400);
    expect((await running.forgetUser('ada@example.com')).unreached).toEqual([]);
    const erased = await spending();
    expect(erased.total.usd).toBe(3.35);
    expect(costs(erased.users)).toEqual({ null: 2.15, bob: 1.2, cy: 0 });
    expect((await spending('user=ada@example.com')).total.tokens).toBe(0);
    // A user who comes back starts from nothing.
    await send('eve', 'hi', 0.25);
    await expect.poll(async () => (await spending('user=eve')).total.usd, WAIT).toBe(0.25);
    await running.forgetUser('eve');
    await send('eve', 'hi again', 0.75);
    await expect.poll(async () => (await spending('user=eve')).total.usd, WAIT).toBe(0.75);
    return running;
  } catch (error) {
    await running.close();
    throw error;
  }
}
