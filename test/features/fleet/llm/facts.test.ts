import { learnFacts } from 'skein/ai-sdk';
import { agent, defineContract, fleet, Type } from 'skein/fleet';
import { simulateFleet } from 'skein/testing';
import { expect, it, onTestFinished, vi } from 'vitest';
import { SimulatedMemories } from '../../../../src/features/fleet/testing/memories.ts';
import { parseAnswer } from '../../../../src/platform/llm/facts-format.ts';
import { isRelevant } from '../../../../src/features/runs/agents/context/relevant-notes.ts';
import { filesWith } from '../erasure.ts';
import { opened } from '../running-fleets.ts';
import { modelServer } from './model-server.ts';
import { aiModel, PRICE } from './sdks.ts';

const Say = defineContract('say', Type.Object({ who: Type.String(), text: Type.String() }), {
  user: 'who',
});

it('extracted facts are charged once, belong to their user and supersede earlier values', async () => {
  const job = (value, since) => ({
    facts: [{ text: `Ann works at ${value}`, subject: 'Employer', value, since }],
  });
  const answers = [job('Acme', '2020-01-01'), job('Globex', null), { facts: 7 }];
  const server = await modelServer((_, number) => ({ text: JSON.stringify(answers[number - 1]) }));
  const desk = agent('desk', { offers: [Say] }, async ({ text }, ctx) => {
    if (text.startsWith('?')) {
      return (await ctx.recall({ text: 'works', ...JSON.parse(text.slice(1)) })).map(
        ({ object }) => object,
      );
    }
    await learnFacts(ctx, [{ role: 'user', content: text }], {
      model: aiModel(server.url),
      price: PRICE,
    });
    if (ctx.attempt === 1) throw new Error('fails after the extraction');
    return null;
  });
  const app = await opened(fleet({ name: 'shop', agents: [desk] }));
  const say = (who, text) =>
    app.call(Say, { who, text }).then(async (result) => (await app.settled(), result));
  await say('ann', 'I have been at Acme since 2020');
  await say('ann', 'Today is my first day at Globex');
  expect(JSON.stringify(server.requests[1])).toContain('employer');
  expect((await app.status()).budget.total.tokens).toBe(240);
  const earlier = `?{"validAt":${Date.UTC(2021, 0)}}`;
  expect(await say('ann', '?{}')).toEqual(['Globex']);
  expect(await say('ann', earlier)).toEqual(['Acme']);
  expect(await say('bob', '?{}')).toEqual([]);
  await expect(say('ann', 'nonsense')).rejects.toThrow('valid list of facts');
});

it("the model can replace only the user's own facts, and an invalid fact does not drop the others", async () => {
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
  onTestFinished(() => warn.mockRestore());
  let facts;
  const server = await modelServer(() => ({ text: JSON.stringify({ facts }) }));
  const desk = agent('desk', { offers: [Say] }, async ({ text }, ctx) =>
    text === '?'
      ? ctx.recall({ limit: 20 })
      : learnFacts(ctx, text, { model: aiModel(server.url), price: PRICE }),
  );
  const app = await opened(fleet({ name: 'shop', agents: [desk] }));
  const say = async (...extracted) => {
    facts = extracted;
    await app.call(Say, { who: 'ann', text: 'pizza' });
    await app.settled();
    return app.call(Say, { who: 'ann', text: '?' });
  };
  const common = await (await app.memory()).learn({ text: 'We sell pizza', scope: 'universal' });
  const first = await say(
    { text: 'Loves pizza' },
    { text: 'Short way', subject: 'way', value: 'left' },
  );
  const loves = first.find(({ text }) => text === 'Loves pizza').id;
  const long = 'left and right, '.repeat(20).trim();
  const second = await say(
    null,
    { text: 'x'.repeat(20_000) },
    { text: 'Dislikes pizza', replaces: [loves, common, 'made up'] },
    { text: long, subject: 'way', value: long },
    { text: 'In Lyon', subject: 'city', value: 'Lyon' },
    { text: 'In Ghent', subject: 'city', value: 'Ghent', since: 'soon' },
  );
  expect(second.map(({ text }) => text).toSorted()).toEqual([
    'Dislikes pizza',
    'In Ghent',
    'We sell pizza',
    long,
  ]);
  expect(JSON.stringify(server.requests[1])).toContain(loves);
  expect(JSON.stringify(server.requests[1])).not.toContain(common);
  const { messages } = await app.find({ attributes: { memory: 'partly-learned' } });
  expect(messages.map(({ attributes }) => attributes.memoryReason)).toEqual([
    '2 facts were left out, the first because it has no text',
  ]);
  expect(warn.mock.calls.filter(([text]) => String(text).includes('left out'))).toEqual([]);
});

it.each([
  [undefined, false],
  [true, true],
])(
  'the fact extraction prompt is stored only if recordPrompts is set (recordPrompts: %s, stored: %s)',
  async (recordPrompts, isStored) => {
    const server = await modelServer(() => ({ text: '{"facts":[]}' }));
    const instructions = 'These rules are only in the prompt';
    const desk = agent('desk', { offers: [Say] }, ({ text }, ctx) =>
      learnFacts(ctx, text, {
        model: aiModel(server.url),
        price: PRICE,
        instructions,
        recordPrompts,
      }),
    );
    const app = await opened(fleet({ name: 'shop', agents: [desk] }));
    await app.call(Say, { who: 'ann', text: 'Hello' });
    await app.settled();
    expect(JSON.stringify(server.requests[0])).toContain(instructions);
    expect(filesWith(app.home, instructions).length > 0).toBe(isStored);
  },
);

it('newer facts supersede older ones in a simulation too', async () => {
  const desk = agent('desk', { offers: [Say] }, async ({ text }, ctx) => {
    const known = await ctx.recall({});
    if (text === '?') return known.map((one) => one.text);
    ctx.learn({ text: `in ${text}`, subject: 'city', relation: 'is', object: text });
    ctx.learn({
      text: `loves ${text}`,
      replaces: known.filter(({ subject }) => subject === null).map(({ id }) => id),
    });
    return null;
  });
  await simulateFleet(fleet({ name: 'shop', agents: [desk] }), { seeds: 2 }, async (app) => {
    for (const text of ['Lyon', 'Ghent']) {
      await app.call(Say, { who: 'ann', text }).then(() => app.settled());
    }
    expect((await app.call(Say, { who: 'ann', text: '?' })).toSorted()).toEqual([
      'in Ghent',
      'loves Ghent',
    ]);
  });
});

it("an extracted fact, such as a car's new colour, replaces the old value but no other fact about the same subject", async () => {
  const facts = [{ text: 'The car is blue', subject: 'car', value: 'blue' }];
  const server = await modelServer(() => ({ text: JSON.stringify({ facts }) }));
  const desk = agent('desk', { offers: [Say] }, ({ text }, ctx) =>
    learnFacts(ctx, text, { model: aiModel(server.url), price: PRICE }),
  );
  const app = await opened(fleet({ name: 'shop', agents: [desk] }));
  const memory = await app.memory();
  for (const [relation, object] of Object.entries({ is: 'red', needs: 'diesel' })) {
    await memory.learn(
      { text: `The car ${relation} ${object}`, subject: 'car', relation, object },
      { user: 'ann' },
    );
  }
  await app.call(Say, { who: 'ann', text: 'My car is blue now' });
  await app.settled();
  const { memories } = await memory.forUser('ann').list();
  expect(memories.map(({ text }) => text)).toEqual(['The car is blue', 'The car needs diesel']);
});

it('a simulated memory selects coding notes by relevance and by tag', async () => {
  const store = new SimulatedMemories(() => 1);
  const learn = (text, tags) =>
    store.learn({ text, tags }, { agent: 'agent:shop/desk', idempotencyKey: text }, 0);
  const [parser, theme] = [
    await learn('The parser is strict', []),
    await learn('Add the theme last', ['rule']),
  ];
  const text = 'Add the parser';
  expect(await store.search({ text }, { accepts: (why) => isRelevant(why, text, text) })).toEqual([
    { id: parser },
  ]);
  expect(await store.search({ tags: ['rule'] }, {})).toEqual([{ id: theme }]);
});

it("extraction uses the last complete answer anywhere in the model's text", () => {
  const answer = { facts: [{ text: 'Writes "}", {"facts":[]}, ``` and </think>' }], forget: [] };
  const json = JSON.stringify(answer, null, 1);
  for (const text of [
    json,
    `A 5" { draft: {"facts":[]}\n${json}\nDone {"ok":1}`,
    JSON.stringify({ why: '', ...answer }),
  ]) {
    expect(parseAnswer(text)).toEqual(answer);
  }
  for (const text of ['', `<think>${json}`, `${json} No: {"facts":[{"text":"cut`]) {
    expect(() => parseAnswer(text)).toThrow('valid list of facts');
  }
});

it('a handler that has forgotten a fact replays, and does not learn it again', async () => {
  const answer = { facts: [{ text: 'Takes warfarin' }, { text: 'Has a dog' }], forget: [] };
  const server = await modelServer(() => ({ text: JSON.stringify(answer) }));
  const desk = agent('desk', { offers: [Say] }, async ({ text }, ctx) => {
    await learnFacts(ctx, text, { model: aiModel(server.url), price: PRICE });
    await ctx.step('later', () => null);
    if (ctx.attempt === 1) throw new Error('fails after the erasure');
    return null;
  });
  const app = await opened(fleet({ name: 'shop', agents: [desk] }));
  const ann = (await app.memory()).forUser('ann');
  answer.forget = (await ann.add('Takes warfarin')).map(({ id }) => id);
  await app.call(Say, { who: 'ann', text: 'Forget that' });
  await app.settled();
  expect((await ann.list({ all: true })).memories.map(({ text }) => text)).toEqual(['Has a dog']);
});
