/** A fleet whose handler waits as if for I/O, with a fixed concurrency on each node. It answers with its process and that one's memory. */
import { setTimeout as sleep } from 'node:timers/promises';
import type * as Skein from '../../src/entry/index.ts';

const WAIT_MS = 200;
const CONCURRENCY = 16;

export const skein = (await import(new URL('../../dist/entry/index.js', import.meta.url).href)) as typeof Skein;
const { agent, defineContract, fleet, Type } = skein;

export const Fetch = defineContract('fetch', Type.Object({ n: Type.Integer() }), {
  result: Type.Object({ n: Type.Integer(), pid: Type.Integer(), rssMb: Type.Number() }),
});

const fetcher = agent('fetcher', { offers: [Fetch], concurrency: CONCURRENCY }, async ({ n }, ctx) => {
  await ctx.step('request', () => sleep(WAIT_MS));
  return { n, pid: process.pid, rssMb: process.memoryUsage.rss() / 1e6 };
});

export default fleet({ name: 'scale', agents: [fetcher] });
