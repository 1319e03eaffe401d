import { describe, expect, it } from 'vitest';
import { agent, defineContract, fleet, Type } from '../../../src/entry/fleet.ts';
import { newHome, opened } from './running-fleets.ts';

const fields = Type.Object({
  from: Type.String(),
  list: Type.String(),
  text: Type.Optional(Type.String()),
});
const contract = (options) =>
  defineContract('say', fields, { user: 'from', orderingKey: 'list', ...options });
const UNSTATED = /agent notes has state.*"from".*"list".*statePerUser: true.*statePerUser: false/;

/** It declares no state, as JavaScript allows. */
const open = (Say, home) => {
  const notes = agent(
    'notes',
    { offers: [Say] },
    ({ text }, ctx) => (text && ctx.setState(text), ctx.state),
  );
  return opened(fleet({ name: 'help', agents: [notes] }), { home });
};

it.each([
  { state: [] },
  { state: null },
  { stateSchema: Type.Unknown() },
  { state: 0, order: 'all' },
])('an agent with %o is refused if its users could share an ordering key', (options) => {
  expect(() => agent('notes', { inputs: [contract()], ...options }, () => {})).toThrow(UNSTATED);
});

it.each([
  { statePerUser: true },
  { statePerUser: false },
  { orderingKey: 'from' },
  { orderingKey: null },
  { user: undefined },
])('an agent with state accepts a contract with %o', (options) => {
  expect(agent('notes', { offers: [contract(options)], state: [] }, () => {}).offers).toHaveLength(
    1,
  );
});

it('an agent that declares no state works until it sets one', async () => {
  const Say = contract();
  const app = await open(Say, newHome());
  expect(await app.call(Say, { from: 'ada', list: 'default' })).toBeNull();
  await expect(app.call(Say, { from: 'ada', list: 'default', text: '7741' })).rejects.toThrow(
    UNSTATED,
  );
});

it('a stored state is not read until the contract says that users share it', async () => {
  const home = newHome();
  const [Shared, Unstated] = [contract({ statePerUser: false }), contract()];
  const before = await open(Shared, home);
  await before.call(Shared, { from: 'ada', list: 'default', text: '7741' });
  await before.close();
  const unstated = await open(Unstated, home);
  await expect(unstated.call(Unstated, { from: 'bo', list: 'default' })).rejects.toThrow(UNSTATED);
  await unstated.close();
  expect(await (await open(Shared, home)).call(Shared, { from: 'bo', list: 'default' })).toBe(
    '7741',
  );
});

it('two senders who leave the user field empty do not share the state of that key', async () => {
  const Say = contract({ orderingKey: 'from' });
  const app = await open(Say, newHome());
  await app.call(Say, { from: '', list: 'default', text: '7741' });
  await expect(app.call(Say, { from: '', list: 'default' })).rejects.toThrow(
    'another user has written the state',
  );
});

describe('a contract without a user field', () => {
  const inheriting = (options) => contract({ user: undefined, ...options });
  const say = (app, Say, user, data) =>
    app.forUser(user).call(Say, { from: '', list: 'default', ...data });
  const SHARED =
    /another user has written the state of agent notes for this "list".*statePerUser: true.*statePerUser: false/;

  it("refuses a user who would read another's state, and nobody else", async () => {
    const Say = inheriting();
    const app = await open(Say, newHome());
    await app.call(Say, { from: '', list: 'default', text: 'a template' });
    expect(await say(app, Say, 'ada', {})).toBe('a template');
    await say(app, Say, 'ada', { text: '7741' });
    await say(app, Say, 'bo', { list: 'mine', text: '1234' });

    await expect(say(app, Say, 'bo', {})).rejects.toThrow(SHARED);
    expect(await say(app, Say, 'ada', {})).toBe('7741');
    expect(await say(app, Say, 'bo', { list: 'mine' })).toBe('1234');

    await app.forgetUser('bo');
    await say(app, Say, 'cy', { list: 'mine', text: '9' });
    expect(await say(app, Say, 'cy', { list: 'mine' })).toBe('9');
  });

  it('says what to write for a counter that users share, which then continues', async () => {
    const counter = (options) => {
      const Vote = defineContract('vote', fields, {
        orderingKey: 'list',
        result: Type.Number(),
        ...options,
      });
      const tally = agent(
        'tally',
        { offers: [Vote], state: 0 },
        (_, { state, setState }) => (setState(state + 1), state + 1),
      );
      return { Vote, definition: fleet({ name: 'help', agents: [tally] }) };
    };
    const home = newHome();
    const unstated = counter({});
    const before = await opened(unstated.definition, { home });
    await say(before, unstated.Vote, 'ada');
    const remedy =
      /in the options of defineContract for app\.event\.vote\.v1, write .*statePerUser: false.*skein dlq retry/;
    await expect(say(before, unstated.Vote, 'bo')).rejects.toThrow(remedy);
    await before.close();

    const shared = counter({ statePerUser: false });
    const app = await opened(shared.definition, { home });
    const [letter] = await app.deadLetters();
    await app.retry(letter.key);
    await app.settled();
    expect(await say(app, shared.Vote, 'cy')).toBe(3);
  });

  it('refuses that also if the user comes from the calling message', async () => {
    const Say = inheriting();
    const Ask = defineContract('ask', fields, { user: 'from' });
    const notes = agent(
      'notes',
      { offers: [Say], state: '' },
      ({ text }, ctx) => (text && ctx.setState(text), ctx.state),
    );
    const front = agent('front', { offers: [Ask] }, (data, ctx) => ctx.call(Say, data));
    const app = await opened(fleet({ name: 'help', agents: [front, notes] }), { home: newHome() });
    await app.call(Ask, { from: 'ada', list: 'default', text: '7741' });
    await expect(app.call(Ask, { from: 'bo', list: 'default' })).rejects.toThrow(SHARED);
  });

  it.each([
    [false, '7741'],
    [true, null],
  ])(
    'with statePerUser: %s added later, gives a second user %s',
    async (statePerUser, expected) => {
      const home = newHome();
      const before = await open(inheriting(), home);
      await say(before, inheriting(), 'ada', { text: '7741' });
      await before.close();
      const Say = inheriting({ statePerUser });
      expect(await say(await open(Say, home), Say, 'bo', {})).toBe(expected);
    },
  );
});
