import { learnFacts } from 'skein/ai-sdk';
import { agent, defineContract, fleet, Type } from 'skein/fleet';
import { expect, it } from 'vitest';
import { opened } from '../fleet/running-fleets.ts';
import { modelServer } from './model-server.ts';
import { aiModel, PRICE } from './sdks.ts';

const Say = defineContract('say', Type.Object({ who: Type.String(), text: Type.String() }), { user: 'who' });

it('extracted facts are paid once, belong to their user, and end earlier values', async () => {
  const job = (value, since) => ({ facts: [{ text: `Ann works at ${value}`, subject: 'Employer', value, since }] });
  const answers = [job('Acme', '2020-01-01'), job('Globex', null), { facts: [{ text: 7 }] }];
  const server = await modelServer((_, number) => ({ text: JSON.stringify(answers[number - 1]) }));
  const desk = agent('desk', { offers: [Say] }, async ({ text }, ctx) => {
    if (text.startsWith('?'))
      return (await ctx.recall({ text: 'works', ...JSON.parse(text.slice(1)) })).map(({ object }) => object);
    await learnFacts(ctx, [{ role: 'user', content: text }], { model: aiModel(server.url), price: PRICE });
    if (ctx.attempt === 1) throw new Error('fails after the extraction');
    return null;
  });
  const app = await opened(fleet({ name: 'shop', agents: [desk] }));
  const say = (who, text) => app.call(Say, { who, text }).then(async (result) => (await app.settled(), result));
  await say('ann', 'I have been at Acme since 2020');
  await say('ann', 'Today is my first day at Globex');
  expect(JSON.stringify(server.requests[1])).toContain('employer');
  expect((await app.status()).budget.total.tokens).toBe(240);
  const earlier = `?{"validAt":${Date.UTC(2021, 0)}}`;
  expect([await say('ann', '?{}'), await say('ann', earlier), await say('bob', '?{}')]).toEqual([['Globex'], ['Acme'], []]);
  await expect(say('ann', 'nonsense')).rejects.toThrow('valid list of facts');
});
