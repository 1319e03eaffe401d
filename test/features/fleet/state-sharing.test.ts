import { expect, it } from 'vitest';
import { agent, defineContract, fleet, Type } from '../../../src/entry/fleet.ts';
import { newHome, opened } from './running-fleets.ts';

const fields = Type.Object({ from: Type.String(), list: Type.String(), text: Type.Optional(Type.String()) });
const contract = (options) => defineContract('say', fields, { user: 'from', orderingKey: 'list', ...options });
const UNSTATED = /agent notes has state.*"from".*"list".*statePerUser: true.*statePerUser: false/;

/** It declares no state, as JavaScript allows. */
const open = (Say, home) => {
  const notes = agent('notes', { offers: [Say] }, ({ text }, ctx) => (text && ctx.setState(text), ctx.state));
  return opened(fleet({ name: 'help', agents: [notes] }), { home });
};

it.each([{ state: [] }, { state: null }, { stateSchema: Type.Unknown() }, { state: 0, order: 'all' }])(
  'an agent with %o is refused if its users could share an ordering key',
  (options) => {
    expect(() => agent('notes', { inputs: [contract()], ...options }, () => {})).toThrow(UNSTATED);
  },
);

it.each([{ statePerUser: true }, { statePerUser: false }, { orderingKey: 'from' }, { orderingKey: null }, { user: undefined }])(
  'an agent with state accepts a contract with %o',
  (options) => {
    expect(agent('notes', { offers: [contract(options)], state: [] }, () => {}).offers).toHaveLength(1);
  },
);

it('an agent that declares no state works until it sets one', async () => {
  const Say = contract();
  const app = await open(Say, newHome());
  expect(await app.call(Say, { from: 'ada', list: 'default' })).toBeNull();
  await expect(app.call(Say, { from: 'ada', list: 'default', text: '7741' })).rejects.toThrow(UNSTATED);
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
  expect(await (await open(Shared, home)).call(Shared, { from: 'bo', list: 'default' })).toBe('7741');
});
