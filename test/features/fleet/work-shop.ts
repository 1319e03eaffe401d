/** A fleet in which an order causes a step in every possible way. */
import { setTimeout as sleep } from 'node:timers/promises';
import { agent, defineContract, fleet, Type } from '../../../src/entry/index.ts';
import { shard } from '../../../src/entry/shards.ts';

const Data = Type.Object({
  what: Type.String(),
  at: Type.Optional(Type.Number()),
  who: Type.Optional(Type.String()),
});
export const Order = defineContract('order', Data, { stableKeys: true, user: 'who' });
const Note = defineContract('note', Data);
const Keyed = defineContract('keyed', Data, { orderingKey: 'what' });
const Wire = defineContract('wire', Data, { risk: 'gated' });
const [Pay, Repair, Vote, Clear, Switch] = ['pay', 'repair', 'vote', 'clear', 'switch'].map(
  (name) => defineContract(name, Data),
);

export const KEYS_PER_ORDER = 24;

/**
 * `keys` gets each effect's idempotency key. With `isReversed`, lists and parallel branches run in
 * the opposite order.
 */
export function workShop(isReversed = false) {
  const keys = {};
  const record = ({ what }, ctx) =>
    ctx.step(
      'effect',
      ({ idempotencyKey }) => void (keys[`${ctx.runtime.name} ${what}`] = idempotencyKey),
    );
  const letters = isReversed ? ['b', 'a'] : ['a', 'b'];
  const desk = agent(
    'desk',
    { inputs: [Order], outputs: [Note, Keyed, Wire] },
    async (order, ctx) => {
      const data = (how) => ({ what: `${order.what} ${how}`, at: ctx.now });
      await record(order, ctx);
      keys[`uuid ${order.what}`] = ctx.uuid();
      ctx.emit(Note, data('first'));
      ctx.emit(Note, data('second'));
      ctx.emit(Wire, data('gated'));
      for (const letter of letters) ctx.emit(Keyed, data(`keyed ${letter}`));
      await ctx.call(Pay, data('call'));
      await ctx.callAll(Pay, [data('all 0'), data('all 1')]);
      await ctx.start(Pay, data('start'));
      await ctx.map(letters, { key: (letter) => letter }, async (letter, item) => {
        await item.call(Pay, data(`item call ${letter}`));
        ctx.emit(Note, data(`item emit ${letter}`));
      });
      await Promise.all(
        ['a', 'b'].map(async (letter) => {
          await ctx.step('wait', () => sleep(30 * letters.indexOf(letter)));
          ctx.emit(Note, data(`branch ${letter}`));
        }),
      );
      await ctx.call(Repair, data('shard'));
      await ctx.call(Clear, data('other fleet'));
      await ctx.gather(Vote, data('gather'));
      await ctx.act(Switch, data('act'), { marginMs: 2000 });
    },
  );
  const commit = ({ what }, _, ctx) => void (keys[what] = ctx.idempotencyKey);
  const agents = [
    desk,
    agent('clerk', { inputs: [Note, Keyed, Wire], offers: [Pay, Vote] }, record),
    agent('audit', { inputs: [Keyed], offers: [Vote] }, record),
    agent('screen', { actions: [Switch] }, { commit }),
    shard('fix', { offers: [Repair] }, record),
  ];
  return {
    keys,
    shop: fleet({ name: 'shop', agents, rules: [{ kind: 'message', name: Wire.type }] }),
    bank: fleet({ name: 'bank', agents: [agent('teller', { offers: [Clear] }, record)] }),
  };
}

/** Three orders that are different work: by their id, and by their user. */
export async function placeOrders(app) {
  await Promise.all([
    app.call(Order, { what: 'kettle', who: 'ann' }, { id: 'order-1' }),
    app.call(Order, { what: 'toaster', who: 'bob' }, { id: 'order-1' }),
    app.call(Order, { what: 'mixer', who: 'ann' }, { key: 'order-2' }),
  ]);
  await app.settled();
}
