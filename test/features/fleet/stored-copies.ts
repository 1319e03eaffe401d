// How often a payload is stored, and that everything still reads it whole, for any place of a
// fleet.
import { randomBytes } from 'node:crypto';
import { expect, it, vi } from 'vitest';
import { agent, defineContract, fleet, NonRetryableError, Type } from '../../../src/entry/fleet.ts';
import { checkMessageProof } from '../../../src/features/fleet/inspect/proof-check.ts';
import { summarizeFacts } from '../../../src/surfaces/cli/commands/proof-summary.ts';
import { cli, expectVerified } from './erasure.ts';

const schema = Type.Object({ who: Type.String(), n: Type.Integer(), text: Type.String() });
export const Process = defineContract('process', schema, { user: 'who', result: schema });
export const newItem = (who = 'ann') => ({
  who,
  n: 0,
  text: randomBytes(15_000).toString('base64'),
});

/** Three steps return the payload. `last` is a fourth step. */
export function pipeline(last = (): unknown => null) {
  const ran = [];
  const work = agent('work', { offers: [Process] }, async (item, ctx) => {
    for (const name of ['one', 'two', 'three']) {
      item = await ctx.step(
        name,
        () => (ran.push(name), { who: item.who, n: item.n + 1, text: item.text }),
      );
    }
    await ctx.step('last', last);
    return item;
  });
  return { ran, work, definition: fleet({ name: 'shop', agents: [work] }) };
}

/**
 * Sends a payload through the pipeline, and returns it with the results of `count(text)` in flight
 * and after the result.
 */
export async function countCopies(place, count) {
  const [item, reached, gate] = [newItem(), Promise.withResolvers(), Promise.withResolvers()];
  const app = await place.open(pipeline(() => (reached.resolve(null), gate.promise)).definition);
  const result = app.call(Process, item);
  await reached.promise;
  const inFlight = await count(item.text);
  gate.resolve(null);
  expect(await result).toEqual({ ...item, n: 3 });
  return { app, item, inFlight, finished: await count(item.text) };
}

/** `newPlace` resolves with a place from `places.ts` that also has `holders(text)`. */
export function storedCopiesTests(newPlace) {
  it('a value stored once for several steps survives a restart and retries, is shown whole, and is erased with its user', async () => {
    const [place, item] = [await newPlace(), newItem()];
    let failures = 2;
    const { ran, definition } = pipeline(() =>
      (failures -= 1) >= 0 ? Promise.reject(new NonRetryableError('no')) : null,
    );
    const first = await place.open(definition);
    await expect(first.call(Process, item, { id: 'job' })).rejects.toThrow('no');
    await first.close();
    const app = await place.open(definition);
    const retry = async (options?) => {
      await app.retry(
        (await vi.waitUntil(async () => (await app.deadLetters())[0], 30_000)).key,
        options,
      );
      await app.settled();
    };
    await retry({ from: 'three' });
    await retry();
    expect(await app.result('job')).toEqual({ ...item, n: 3 });
    expect(ran).toEqual(['one', 'two', 'three', 'three']);
    await app.call(Process, { ...item, who: 'bob' }, { id: 'of bob' });
    await expectVerified(place);

    const steps = ['one', 'two', 'three'].map((name, n) => ({
      name,
      result: { ...item, who: 'bob', n: n + 1 },
    }));
    const stepsOfBob = async () =>
      (await app.exportUser('bob')).report.messages[0].steps.slice(0, 3);
    expect(await stepsOfBob()).toEqual(steps);
    expect(JSON.stringify(await app.exportUser('bob'))).not.toContain('$skein.shared');
    const shown = `{"who":"bob","n":2,"text":"${item.text.slice(0, 20)}`;
    const { facts } = checkMessageProof((await cli(place, 'proof', 'of bob')).out, null);
    expect(summarizeFacts(facts).join('\n')).toContain(`work step two: ${shown}`);

    await app.forgetUser('ann');
    await expectVerified(place);
    expect(await stepsOfBob()).toEqual(steps);
    await app.forgetUser('bob');
    expect(await place.holders(item.text.slice(100, 140))).toEqual([]);
  });
}
