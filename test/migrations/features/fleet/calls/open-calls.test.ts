import { expect, it, onTestFinished, vi } from 'vitest';
import * as skein from '../../../../../src/entry/index.ts';
import { runCli } from '../../../../features/fleet/places.ts';
import { newHome, opened } from '../../../../features/fleet/running-fleets.ts';
import { restoreFixture } from '../../stored-files.ts';
import { defineFleets, LARGE_RESULT } from './desk.ts';

/** Restores the fixture, and sets the clock to `afterMs` after it was recorded. */
function restore(killed, afterMs) {
  const home = newHome();
  const facts = restoreFixture(new URL(`0.7.0-${killed}-killed.json.br`, import.meta.url), home);
  const realNow = Date.now;
  const shift = facts.at + afterMs - realNow();
  const clock = vi.spyOn(Date, 'now').mockImplementation(() => realNow() + shift);
  onTestFinished(() => clock.mockRestore());
  const runs = [];
  const fleets = defineFleets(skein, (item, key, _, name) => void runs.push({ item, key, name }));
  return { home, runs, ...facts, ...fleets };
}

it.for([
  ['caller', 'caller'],
  ['caller', 'callee'],
  ['callee', 'caller'],
  ['callee', 'callee'],
])(
  'the open calls of 0.7.0 run once, if the %s was killed first and the %s starts first',
  async ([killed, first]) => {
    const { home, runs, orders, quotes, desk, pricing, depot } = restore(killed, 60_000);
    // This fleet would get every call that was sent again while `pricing` is down.
    await opened(pricing('bargain'), { home });
    await opened(depot, { home });
    const early = first === 'callee' ? await opened(pricing(), { home }) : null;
    await early?.result(quotes.running.id);
    const app = await opened(desk, { home });
    const result = (item) => app.result(orders[item].id);
    expect(await result('unsent')).toMatch(/^unsent by /);
    expect(await result('unoffered')).toBe('unoffered by depot');
    expect(await result('answered')).toBe('answered by pricing');
    expect(await result('answered large')).toBe(LARGE_RESULT);
    await expect(result('refused')).rejects.toThrow('nothing to quote');

    const callee = early ?? (await opened(pricing(), { home }));
    const waiting = ['waiting', 'waiting long', ...(killed === 'callee' ? ['unanswered'] : [])];
    for (const item of waiting) await callee.signal(quotes[item].id, 'go', true);
    for (const item of ['accepted', 'running', 'waiting', 'waiting long', 'unanswered']) {
      expect(await result(item)).toBe(`${item} by pricing`);
    }
    expect(runs.map(({ item }) => item).toSorted()).toEqual([
      'accepted',
      'running',
      'unoffered',
      'unsent',
    ]);
    expect(runs.find(({ item }) => item === 'running').key).toBe(quotes.running.key);

    await Promise.all([app.close(), callee.close()]);
    expect(await runCli(['verify', '--all', '--home', home])).toMatchObject({ code: 0 });
  },
);

it('a call that failed in 0.7.0 because its callee was upgraded first runs once when its dead letter is retried', async () => {
  const { home, runs, orders, quotes, desk, pricing } = restore('only-callee', 60_000);
  await opened(pricing('bargain'), { home });
  const callee = await opened(pricing(), { home });
  await callee.signal(quotes.waiting.id, 'go', true);
  const app = await opened(desk, { home });
  await expect(app.result(orders.waiting.id)).rejects.toThrow('no shard completed');
  for (const { key } of await app.deadLetters()) await app.retry(key);
  await expect
    .poll(() => app.result(orders.waiting.id).catch(String), { timeout: 30_000 })
    .toBe('waiting by pricing');
  expect(runs.map(({ item }) => item)).not.toContain('waiting');
});

it('a cancellation reaches the callee of an open call of 0.7.0', async () => {
  const { home, orders, quotes, desk, pricing } = restore('caller', 60_000);
  const app = await opened(desk, { home });
  await app.cancel(orders.waiting.id);
  const callee = await opened(pricing(), { home });
  await expect(callee.result(quotes.waiting.id)).rejects.toMatchObject({ code: 'cancelled' });
});

it('an open call of 0.7.0 fails instead of running again once its callee may have forgotten its key', async () => {
  const { home, runs, orders, desk, pricing } = restore('caller', 2 * 24 * 3_600_000);
  await opened(pricing(), { home });
  const app = await opened(desk, { home });
  await expect(app.result(orders.unanswered.id)).rejects.toThrow('has not confirmed it for a day');
  expect(runs.map(({ item }) => item)).not.toContain('unanswered');
});
