import { expect, it } from 'vitest';
import {
  agent,
  connectFleet,
  defineContract,
  defineFlag,
  fleet,
  fuzzAgent,
  simulateFleet,
  Type,
} from '../../../src/entry/index.ts';
import { newHome, opened } from './running-fleets.ts';

const Ask = defineContract('ask', Type.Object({ key: Type.String() }), { orderingKey: 'key' });
const Mode = defineFlag('mode', { default: 'safe', values: ['safe', 'fast'] });
const reader = agent('reader', { offers: [Ask] }, (_, ctx) => ctx.flag(Mode));
const shop = fleet({ name: 'shop', agents: [reader], flags: [Mode] });

it('a feature flag change applies to the next message and survives a restart, and a replay reads the recorded values', async () => {
  const home = newHome();
  const app = await opened(shop, { home });
  expect(await app.call(Ask, { key: 'a' })).toBe('safe');
  await (await connectFleet({ home })).setFlag(Mode, 'fast', { by: 'ops', reason: 'trial' });
  expect(await app.call(Ask, { key: 'a' })).toBe('fast');
  await app.close();
  const again = await opened(shop, { home });
  expect(await again.flags()).toMatchObject([
    { name: 'mode', setting: { value: 'fast', by: 'ops', reason: 'trial' } },
  ]);
  expect(await again.call(Ask, { key: 'a' })).toBe('fast');
  await again.resetFlag('mode');
  expect(await again.call(Ask, { key: 'a' })).toBe('safe');
  await again.close();
  expect(await shop.replay({ home })).toMatchObject({ messages: 4, differing: 0, missing: 0 });
});

it('a handler that continues after a wait keeps the flag value that it read, and a new read sees the change', async () => {
  const waiting = Promise.withResolvers();
  const patient = agent('patient', { offers: [Ask] }, async (_, ctx) => {
    const before = await ctx.flag(Mode);
    await ctx.waitForSignal('go');
    return [before, await ctx.flag(Mode)];
  });
  const onEvent = ({ kind }) => kind === 'waiting' && waiting.resolve();
  const app = await opened(fleet({ name: 'shop', agents: [patient], flags: [Mode] }), { onEvent });
  const { id } = await app.send(Ask, { key: 'a' });
  await waiting.promise;
  await app.setFlag(Mode, 'fast');
  await app.signal(id, 'go');
  expect(await app.result(id)).toEqual(['safe', 'fast']);
});

it("a flag's percentage rollout reaches about that share of the keys, and raising the percentage only adds keys", async () => {
  const app = await opened(shop);
  const keys = Array.from({ length: 300 }, (_, i) => `customer-${i}`);
  const inside = async (percent) => {
    await app.setFlag(Mode, 'fast', { percent });
    const modes = await Promise.all(keys.map((key) => app.call(Ask, { key })));
    return keys.filter((_, i) => modes[i] === 'fast');
  };
  const [none, few, many] = [await inside(0), await inside(10), await inside(50)];
  expect(none.length).toBe(0);
  expect(few.length / 300).toEqual(expect.closeTo(0.1, 1));
  expect(many.length / 300).toEqual(expect.closeTo(0.5, 1));
  expect(many).toEqual(expect.arrayContaining(few));
});

it("a stored flag value that new code no longer allows is reported, and the flag's default applies", async () => {
  const home = newHome();
  const app = await opened(shop, { home });
  await app.setFlag(Mode, 'fast');
  await app.close();
  const narrow = await opened(
    fleet({
      name: 'shop',
      agents: [reader],
      flags: [defineFlag('mode', { default: 'safe', values: ['safe'] })],
    }),
    { home },
  );
  expect(await narrow.call(Ask, { key: 'a' })).toBe('safe');
  expect(await narrow.flags()).toMatchObject([{ ignored: true }]);
});

it('invalid feature flag definitions, values and names are refused, and change nothing', async () => {
  expect(() => defineFlag('a b', { default: true })).toThrow('"name" must be');
  expect(() => defineFlag('a', { default: 5, max: 3 })).toThrow('"default" must be a number');
  expect(() => defineFlag('a', { default: 1, values: [1, '2'] })).toThrow('"values[1]" must be');
  expect(() =>
    fleet({ name: 'shop', agents: [reader], flags: [Mode, defineFlag('mode', { default: 1 })] }),
  ).toThrow('two flags');
  const app = await opened(shop);
  for (const value of ['slow', true, NaN, null]) {
    await expect(app.setFlag(Mode, value)).rejects.toThrow('"value" must be');
  }
  await expect(app.setFlag('mood', 'fast')).rejects.toThrow(
    'the fleet has no flag mood: its option "flags" lists mode',
  );
  await expect(app.setFlag(Mode, 'fast', { percent: 101 })).rejects.toThrow('"percent" must be');
  expect(await app.flags()).toMatchObject([{ setting: null }]);
  const forgetful = await opened(fleet({ name: 'shop', agents: [reader] }));
  await expect(forgetful.call(Ask, { key: 'a' })).rejects.toThrow('the fleet has no flag mode');
});

it('a simulation takes values for flags, and the fuzzer uses the defaults', async () => {
  const mode = async (options) =>
    (await simulateFleet(shop, options, (app) => app.call(Ask, { key: 'a' })))[0].value;
  expect(await mode({})).toBe('safe');
  expect(await mode({ flags: { mode: 'fast' } })).toBe('fast');
  await expect(mode({ flags: { mode: 'slow' } })).rejects.toThrow('"flags.mode" must be one of');
  const failing = agent('failing', { inputs: [Ask] }, async (_, ctx) =>
    Promise.reject(new Error(await ctx.flag(Mode))),
  );
  expect((await fuzzAgent(failing, { seed: '1', messages: 1 })).findings).toMatchObject([
    { what: 'safe' },
  ]);
});
