import { expect, onTestFinished, test } from 'vitest';
import { agent, defineContract, fleet, NonRetryableError, Type } from '../../../src/entry/fleet.ts';
import { shop, visit } from '../../features/fleet/erasure.ts';
import { startApi, withKey } from './fixture.ts';
import { take } from './shop.ts';

const schema = Type.Object({ amount: Type.Integer(), card: Type.String() });
const Pay = defineContract('shop.intent.pay.v1', schema, { encrypted: ['card'] });
const Paid = defineContract('shop.event.paid.v1', schema);
const CARD = '4111111111111111';

test('no route gives an encrypted field to a viewer', async () => {
  const pay = agent('pay', { offers: [Pay], outputs: [Paid] }, async (data, ctx) => {
    if (data.amount === 0) throw new NonRetryableError('declined');
    ctx.setStatus(data);
    await ctx.write(data);
    ctx.emit(Paid, data);
    return data;
  });
  const policy =
    '@approval("large") forbid (principal, action == Action::"shop.intent.pay.v1", resource) when { context.input.amount > 50 };';
  const api = await startApi({
    fleets: [fleet({ name: 'shop', agents: [pay], policy })],
    open: withKey(),
  });
  onTestFinished(() => api.close());
  for (const amount of [0, 100]) await api.fleets[0].send(Pay, { amount, card: CARD });
  await api.fleets[0].call(Pay, { amount: 1, card: CARD }, { id: 'paid', attributes: { n: 1 } });
  const first = async (path) => {
    await expect.poll(async () => (await api.get(path)).body.items).toHaveLength(1);
    return (await api.get(path)).body.items[0];
  };
  const [letter, held] = [await first('/dead-letters'), await first('/approvals')];
  const read = (path) => (as) => api.get(path, { as }).then(({ body }) => body);
  const follow = (path) => (as) => take(api.events(path, { as }), 1);
  const routes = [
    read('/inbox'),
    read('/approvals'),
    follow('/approvals'),
    read(`/approvals/${encodeURIComponent(held.id)}`),
    read(`/dead-letters/${encodeURIComponent(letter.host)}/${encodeURIComponent(letter.key)}`),
    read('/fleets/shop/messages/paid'),
    read('/fleets/shop/messages/paid/result'),
    read(`/fleets/shop/search?attributes=${encodeURIComponent('{"n":1}')}`),
    follow('/fleets/shop/messages/paid/stream'),
    follow('/fleets/shop/outputs?after=0'),
  ];
  for (const [i, route] of routes.entries()) {
    expect(JSON.stringify(await route('approver')), `route ${i}`).toContain(CARD);
    expect(JSON.stringify(await route('viewer')), `route ${i}`).toMatch(
      new RegExp(`^(?!.*${CARD}).*"card":"\\[encrypted]"`),
    );
  }
});

test('only an operator exports and erases a user', async () => {
  const api = await startApi({ fleets: [shop()] });
  onTestFinished(() => api.close());
  await visit(api.fleets[0], 'a/b', 'Quixobar');
  const post = (action, as) => api.post(`/fleets/shop/users/${action}`, { user: 'a/b' }, { as });
  for (const action of ['export', 'forget']) {
    expect((await post(action, 'viewer')).status).toBe(403);
  }
  expect(JSON.stringify((await post('export', 'operator')).body)).toContain('step Quixobar');
  expect((await post('forget', 'operator')).body).toMatchObject({ memories: 2, unreached: [] });
  expect(JSON.stringify((await post('export', 'operator')).body)).not.toContain('Quixobar');
});
