/** A fleet whose handlers wait as if for I/O, with a fixed concurrency on each node. */
import { setTimeout as sleep } from 'node:timers/promises';
import type * as Skein from '../../src/entry/index.ts';

const WAIT_MS = 200;
const SLOW_WAIT_MS = 2000;
const CONCURRENCY = 16;

export const skein = (await import(
  new URL('../../dist/entry/index.js', import.meta.url).href
)) as typeof Skein;
const { agent, defineContract, fleet, Type } = skein;

export const Fetch = defineContract('fetch', Type.Object({ n: Type.Integer() }), {
  result: Type.Object({ n: Type.Integer(), pid: Type.Integer(), rssMb: Type.Number() }),
});

const fetcher = agent(
  'fetcher',
  { offers: [Fetch], concurrency: CONCURRENCY },
  async ({ n }, ctx) => {
    await ctx.step('request', () => sleep(WAIT_MS));
    return { n, pid: process.pid, rssMb: process.memoryUsage.rss() / 1e6 };
  },
);

export const Think = defineContract('think', Type.Object({ n: Type.Integer() }), {
  result: Type.Object({ n: Type.Integer(), startedAt: Type.Number(), endedAt: Type.Number() }),
});

const thinker = agent('thinker', { offers: [Think], concurrency: CONCURRENCY }, ({ n }, ctx) =>
  ctx.step('request', async () => {
    const startedAt = Date.now();
    await sleep(SLOW_WAIT_MS);
    return { n, startedAt, endedAt: Date.now() };
  }),
);

export default fleet({ name: 'scale', agents: [fetcher, thinker] });
