// A fleet with people, and the means to answer for them over the HTTP API.
import { expect } from 'vitest';
import {
  agent,
  Ask,
  defineContract,
  Delegate,
  fleet,
  person,
  Type,
} from '../../../../src/entry/index.ts';

export const Vote = defineContract(
  'vote',
  Type.Object({ who: Type.String(), note: Type.String() }, { title: 'Refund it?' }),
  {
    result: Type.Boolean(),
    user: 'who',
  },
);
export const Price = defineContract('price', Type.Object({ item: Type.String() }), {
  result: Type.Object({
    cents: Type.Integer({ minimum: 1 }),
    currency: Type.Union([Type.Literal('EUR'), Type.Literal('USD')]),
    note: Type.Optional(Type.String()),
  }),
});
export const Decide = defineContract('decide', Vote.schema, {
  result: Type.Unknown(),
  user: 'who',
});
export const Quote = defineContract('quote', Price.schema, { result: Type.Unknown() });

export const office = (options = {}) =>
  fleet({
    name: 'office',
    agents: [
      person('desk'),
      person('reviewer', { offers: [Vote] }),
      person('buyer', { offers: [Price], role: 'approver', people: ['ada'] }),
      agent('bot', { offers: [Vote, Ask, Delegate] }, () => true),
      agent('chair', { offers: [Decide, Quote] }, async (data, ctx) =>
        ctx.message.type === Quote.type
          ? ctx.call(Price, data)
          : (await ctx.gather(Vote, data)).answers.map(({ value }) => value),
      ),
    ],
    ...options,
  });

/** Waits until exactly this many questions are open, and returns them. */
export async function questions(api, count = 1) {
  let items;
  const read = async () => (items = (await api.get('/questions')).body.items);
  await expect.poll(read, { timeout: 60_000, interval: 100 }).toHaveLength(count);
  return items;
}

export function reply(api, { fleet: name, member, id, role }, body, as = role) {
  return api.post(
    `/fleets/${name}/questions/${member}/${id}/${role === 'approver' ? 'decide' : 'answer'}`,
    body,
    { as },
  );
}
