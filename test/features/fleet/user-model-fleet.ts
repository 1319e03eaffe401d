/**
 * The fleet of the model test of end users: one agent for each feature that a user's messages can
 * reach.
 */
import { agent, defineContract, fleet, NonRetryableError, Type } from '../../../src/entry/index.ts';

const YEAR_MS = 365 * 86_400_000;
/** How many messages of one user the budget and the rate limit each admit. */
export const ALLOWANCE = 2;

const fields = Type.Object({
  from: Type.String(),
  text: Type.String(),
  request: Type.Optional(Type.Any()),
});
const contract = (name, terms = {}) =>
  defineContract(name, fields, { user: 'from', result: Type.Any(), ...terms });
export const contracts = {
  ...Object.fromEntries(
    ['echo', 'hold', 'parent', 'relay', 'pay', 'refund', 'spend', 'limited', 'learn', 'recall'].map(
      (name) => [name, contract(name)],
    ),
  ),
  order: contract('order', { idempotency: 'text' }),
  note: contract('note', { orderingKey: 'text', statePerUser: true }),
  room: contract('room', { orderingKey: 'text', statePerUser: false }),
  typing: contract('typing', { orderingKey: 'text', statePerUser: true }),
  edit: contract('edit', { orderingKey: 'text' }),
};
/** Names no user, so its messages inherit one. */
const Child = defineContract('child', Type.Object({ text: Type.String() }), {
  idempotency: 'text',
  result: Type.Any(),
});

/**
 * `outside` stands for another service: it records who used each idempotency key, and accepts the
 * payments of `solvent`.
 */
export function modelFleet(outside) {
  const {
    echo,
    order,
    hold,
    parent,
    relay,
    pay,
    refund,
    spend,
    limited,
    learn,
    recall,
    note,
    room,
    typing,
    edit,
  } = contracts;
  const useService = (ctx, act = () => {}) =>
    ctx.step('service', ({ idempotencyKey }) => {
      for (const key of [idempotencyKey, ctx.idempotencyKey]) {
        outside.keys.push({ key, user: ctx.message.user });
      }
      act();
    });
  const answer = async ({ text }, ctx) => {
    await useService(ctx);
    return `${ctx.message.user}: ${text}`;
  };
  const agents = [
    agent('echo', { offers: [echo, order, Child] }, answer),
    agent('hold', { offers: [hold] }, async ({ from, text }, ctx) => {
      await ctx.write(`${from}: ${text}`);
      ctx.setStatus({ from });
      ctx.setAttributes({ kind: 'a' });
      return [from, await ctx.waitForSignal('reply')];
    }),
    agent('parent', { offers: [parent] }, async ({ text }, ctx) => {
      const called = await ctx.call(Child, { text });
      const { id } = await ctx.start(Child, { text }, { attributes: { kind: 'a' } });
      return [called, await ctx.result(id)];
    }),
    agent('relay', { offers: [relay] }, ({ from, text }, ctx) =>
      ctx.sendSignal(text, 'reply', `relayed for ${from}`),
    ),
    agent('pay', { offers: [pay], breaker: false }, async ({ from }, ctx) => {
      await useService(ctx, () => {
        if (!outside.solvent.has(from)) throw new NonRetryableError(`${from} cannot pay`);
      });
      return `${from} paid`;
    }),
    agent('refund', { offers: [refund] }, ({ text }, ctx) =>
      ctx.authorize('refund', { text }, { approval: 'needs a person' }),
    ),
    agent('spend', { offers: [spend], perKey: { budget: { usd: ALLOWANCE } } }, (_, ctx) =>
      ctx.spend({ usd: 1 }),
    ),
    agent(
      'limited',
      {
        offers: [limited],
        perKey: { concurrency: 1, rateLimit: { max: ALLOWANCE, burst: ALLOWANCE, perMs: YEAR_MS } },
      },
      answer,
    ),
    agent('typing', { inputs: [typing, edit], debounce: { ms: YEAR_MS } }, () => {}),
    ...[note, room].map((one, i) =>
      agent(`counter-${i}`, { offers: [one], state: 0 }, (_, ctx) => {
        const count = ctx.state + 1;
        ctx.setState(count);
        return count;
      }),
    ),
    agent('memory', { offers: [learn, recall] }, async ({ text, request }, ctx) => {
      if (ctx.message.type === learn.type) return ctx.learn({ text, ...request });
      return (await ctx.recall({ text, ...request })).map((one) => [
        one.text,
        one.user ?? 'common',
        one.values,
      ]);
    }),
  ];
  return fleet({ name: 'model', agents });
}
