import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { startApi } from './fixture.ts';
import { refusalCases } from './refusal-cases.ts';
import { order, PATIENT, shop } from './search-shop.ts';

async function openShop() {
  const { world, definition } = shop();
  const api = await startApi({ fleets: [definition] });
  return { api, app: api.fleets[0], world };
}

describe('a refused action in an embedded fleet', { timeout: 120_000 }, () => {
  let setting;
  beforeAll(async () => {
    setting = await openShop();
  });
  afterAll(() => setting.api.close());

  refusalCases(() => setting);
});

it('notes no retry for a stopped fleet during a halt', { timeout: 120_000 }, async () => {
  const { api, app } = await openShop();
  onTestFinished(() => api.close());
  await order(app, 'red', 'fail');
  await app.close();
  await api.post('/halts', {});
  const before = (await api.get('/dead-letters')).body.items;

  const [{ host, key }] = before;
  expect(
    (await api.post(`/dead-letters/${encodeURIComponent(host)}/${encodeURIComponent(key)}/retry`))
      .status,
  ).toBe(409);
  expect((await api.get('/dead-letters')).body.items).toEqual(before);
});

it.each([
  [['ship', 'fail'], 'fail', 'failed'],
  [['fail', 'ship'], 'fail', 'failed'],
  [['ship', 'wait'], 'wait', 'waiting'],
  [['ship', 'other'], 'ship', 'completed'],
])(
  'a conversation of %j has the title and the state of one message',
  { timeout: 120_000 },
  async (orders, title, state) => {
    const { api, app } = await openShop();
    onTestFinished(() => api.close());
    for (const does of orders) await order(app, 'cart', does, { email: 'ada' });

    const conversations = async () =>
      (await api.get('/fleets/shop/conversations?user=ada')).body.items;
    await expect
      .poll(conversations, PATIENT)
      .toMatchObject([{ turns: 2, title: `does ${title}`, state }]);
  },
);
