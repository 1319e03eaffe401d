// The memory and the dead letters of a fleet through `connectFleet`. `newPlace` returns one of
// `places.ts`.
import { expect, it } from 'vitest';
import { agent, defineContract, fleet, NonRetryableError, Type } from '../../../src/entry/fleet.ts';
import { MemoryRefused } from '../../../src/entry/memory.ts';

const Job = defineContract('job', Type.String());
const Ask = defineContract('ask', Type.Object({ user: Type.String(), text: Type.String() }), {
  user: 'user',
});

export function clientOperationTests(newPlace) {
  const connected = async (handler, offered = Job) => {
    const place = await newPlace();
    const app = await place.open(
      fleet({ name: 'desk', agents: [agent('worker', { offers: [offered] }, handler)] }),
    );
    return { app, client: await place.connect() };
  };

  it('lists the same dead letters to a client, also large ones', async () => {
    const { app, client } = await connected(() => Promise.reject(new NonRetryableError('broken')));
    await Promise.allSettled(
      Array.from({ length: 40 }, (_, index) => client.call(Job, `${index} `.repeat(6_000))),
    );

    const letters = await client.deadLetters();

    expect(letters).toHaveLength(40);
    expect(letters).toEqual(await app.deadLetters());
    expect(await client.deadLetters(letters[37].key)).toEqual(letters.slice(38));
  });

  it.for([
    [undefined, ['reserve', 'pay', 'pay']],
    [{ restart: true }, ['reserve', 'pay', 'reserve', 'pay']],
  ])('lets a client retry a dead letter with %j', async ([options, expected]) => {
    const steps = [];
    const { client } = await connected(async (_, ctx) => {
      await ctx.step('reserve', () => void steps.push('reserve'));
      return ctx.step('pay', () =>
        steps.push('pay') === 2 ? Promise.reject(new NonRetryableError('broken')) : 'paid',
      );
    });
    await expect(client.call(Job, '', { id: 'job' })).rejects.toThrow('broken');
    const [{ key }] = await client.deadLetters();

    await client.retry(key, options);

    expect(await client.result('job')).toBe('paid');
    expect(steps).toEqual(expected);
    expect(await client.deadLetters()).toEqual([]);
    await expect(client.retry(key)).rejects.toThrow(key);
    await expect(client.retry(key, { again: true })).rejects.toThrow('again');
  });

  it("lets a client read and write the handlers' memory, for each user apart", async () => {
    const { client } = await connected(
      async ({ text }, ctx) => (await ctx.recall(text)).map((found) => found.text),
      Ask,
    );
    const memory = await client.memory();

    const id = await memory.learn({ text: 'the shop opens at nine' });
    await memory.forUser('ann').add('likes green tea');

    expect(await client.call(Ask, { user: 'bob', text: 'shop' })).toEqual([
      'the shop opens at nine',
    ]);
    expect(await client.call(Ask, { user: 'ann', text: 'tea' })).toContain('likes green tea');
    expect((await memory.forUser('bob').search('tea')).memories).toEqual([]);
    expect((await memory.recall({ text: 'shop' })).found[0].id).toBe(id);
    await memory.erase(id, 'outdated');
    expect(await client.call(Ask, { user: 'bob', text: 'shop' })).toEqual([]);
    await expect(memory.revise(id, { text: 'x' })).rejects.toBeInstanceOf(MemoryRefused);
    await expect(memory.learn({ text: 'private' }, { user: undefined })).rejects.toThrow(
      '"user" is undefined',
    );
  });
}
