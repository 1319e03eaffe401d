import { expect, it } from 'vitest';
import { agent, defineContract, fleet, Type } from '../../../../src/entry/fleet.ts';
import { newHome, opened } from '../running-fleets.ts';

const Use = defineContract('use', Type.Any());
const desk = (name, memory) =>
  fleet({
    name,
    memory,
    agents: [
      agent('desk', { offers: [Use] }, ({ learn }, ctx) =>
        learn ? ctx.learn(learn) : ctx.recall('limit'),
      ),
    ],
  });
const limit = (object) => ({
  learn: { text: `the limit is ${object}`, subject: 'limit', relation: 'is', object },
});
const values = async (app) => (await app.call(Use, {})).map(({ object }) => object);

it('a fleet\'s memory with the conflict rule "newest" keeps the later of two values of a fact, and refuses an unknown rule', async () => {
  expect(() => desk('a', { conflicts: { value: 'loudest' } })).toThrow('unknown rule loudest');
  const app = await opened(desk('a', { conflicts: { value: 'newest', belief: 'newest' } }));
  for (const object of ['100', '200']) await app.call(Use, limit(object)).then(() => app.settled());
  await expect.poll(() => values(app)).toEqual(['200']);
});

it('fleets in a consensus group recall the agreed value and dead-letter the losing one', async () => {
  const home = newHome();
  const members = [];
  for (const name of ['a', 'b']) {
    const alone = await opened(desk(name), { home });
    members.push((await alone.memory()).card);
    await alone.close();
  }
  const [a, b] = [
    await opened(desk('a', { consensus: { protocol: 'paxos', members } }), { home }),
    await opened(desk('b', { consensus: { protocol: 'paxos', members } }), { home }),
  ];
  await a.call(Use, limit('100')).then(() => a.settled());
  await b.call(Use, limit('200'));
  await expect.poll(async () => JSON.stringify(await b.deadLetters())).toContain('was not agreed');
  for (const app of [a, b]) await expect.poll(() => values(app)).toEqual(['100']);
});
