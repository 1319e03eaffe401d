/** Halts and standbys on real hosts: who may act, and what waits meanwhile. */
import { dirname } from 'node:path';
import { expect, it } from 'vitest';
import { main } from '../../../src/surfaces/cli/main.ts';
import { processSurface } from '../../../src/surfaces/cli/process.ts';
import { until } from '../../support/poll.ts';
import { aborted, TIMING, useShards } from './fixture.ts';

const POLLING = { interval: 5 };

const fixture = useShards();
const { shard } = fixture;

/** Runs a command in this process. */
async function skein(...args: string[]): Promise<void> {
  let output = '';
  const stream = { write: (text) => (output += text), isTTY: false, columns: 80, rows: 24, colors: 1 };
  const surface = { ...processSurface(), cwd: dirname(fixture.home), env: {}, stdout: stream, stderr: stream };
  expect(await main(args, surface), output).toBe(0);
}
const resume = () => skein('resume', 'halt/1', '--yes', '--reason', 'test');

it.each(['agent/billing', 'host/fleet/billing', 'all'])(
  'halt %s aborts the work, which waits and is done after the resume',
  async (scope) => {
    const runs = [];
    const quote = ({ signal, idempotencyKey }) => (runs.push(idempotencyKey) === 1 ? aborted(signal) : 7);
    const billing = await shard('billing', { work: { quote } });
    const front = await shard('front');
    const answer = front.need('quote', null, { key: 'ticket 1' });
    await until(() => runs.length === 1, POLLING);
    await skein('halt', scope);
    await until(
      async () => (await front.status()).shards.some(({ name, paused }) => name === 'billing' && paused === 'halted'),
      POLLING,
    );
    const hurried = () => front.need('quote', null, { key: 'ticket 2', withinMs: billing.active ? 60_000 : 300 });
    expect(await hurried()).toMatchObject({ ok: false, code: 'halted' });
    expect(runs).toHaveLength(1);
    await resume();
    expect(await answer).toMatchObject({ ok: true, result: 7 });
    expect(runs[1]).toBe(runs[0]);
    expect(await hurried()).toMatchObject({ ok: true, result: 7 });
  },
);

it('a halted shard requests no work, even after reopening, while other shards continue', async () => {
  const inputs = [];
  const billing = await shard('billing', { work: { quote: ({ input }) => inputs.push(input) } });
  const terms = [];
  const open = () => shard('front', { onActive: ({ signal }) => terms.push(signal) });
  let front = await open();
  await skein('halt', 'agent/front');
  const ask = () => front.need('quote', 'of front', { key: 'k' });
  const first = ask();
  await billing.need('quote', 'of billing');
  await until(() => terms[0].aborted, POLLING);
  await front.close();
  expect(await first).toMatchObject({ ok: false, code: 'closed' });
  front = await open();
  expect(await front.need('quote', 'late', { withinMs: 300 })).toMatchObject({ code: 'halted' });
  expect(inputs).toEqual(['of billing']);
  expect(terms.length).toBe(1);
  await resume();
  expect(await ask()).toMatchObject({ ok: true });
  expect(inputs).toEqual(['of billing', 'of front']);
  expect(terms.length).toBe(2);
});

it('a standby takes over with a higher fencing token only when the active shard stops', async () => {
  const events = [];
  const member = (name, pay) =>
    shard(name, { role: 'payments', work: { pay }, onActive: ({ roleFence }) => events.push(`${name} active ${roleFence}`) });
  const first = await member('first', async ({ signal }) => {
    events.push('first begins');
    await aborted(signal);
    events.push('first stops');
    return 'a result after the loss of the role';
  });
  const second = await member('second', ({ roleFence }) => roleFence);
  const app = await shard('app');
  expect(first.active).toBe(true);
  expect(second.active).toBe(false);
  expect((await second.status()).paused).toBe('standby');
  const answers = Promise.all([app.need('pay'), app.need('pay')]);
  await until(() => events.length === 3, POLLING);
  await first.close();
  expect(await answers).toEqual([1, 2].map(() => ({ ok: true, result: 2, by: second.address })));
  expect(events).toEqual(['first active 1', 'first begins', 'first begins', 'first stops', 'first stops', 'second active 2']);
  expect((await member('first', () => 0)).active).toBe(false);
});

it('halting a shard role also halts the standby shard for that role', async () => {
  const options = { role: 'payments', work: { pay: () => 1 }, timing: TIMING };
  const [first, second] = [await shard('first', options), await shard('second', options)];
  const app = await shard('app');
  await skein('halt', 'agent/payments');
  await first.close();
  expect(await app.need('pay', null, { withinMs: 1500 })).toMatchObject({ code: 'halted' });
  await resume();
  expect(await app.need('pay')).toEqual({ ok: true, result: 1, by: second.address });
});
