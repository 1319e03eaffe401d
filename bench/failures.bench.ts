/**
 * What failures and long handlers cost: the latency of healthy messages beside poison messages, and
 * a loop of durable waits.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  agent,
  type Agent,
  defineContract,
  fleet,
  type RunningFleet,
  Type,
} from '../src/entry/index.ts';
import type { Measurement } from '../tools/bench/measurement.ts';

const ROUNDS = 5;
const MESSAGES = 1_000;
const EVERY_MS = 10;
const WORK_MS = 20;

const Job = defineContract('job', Type.Object({ n: Type.Integer(), isPoison: Type.Boolean() }));
const Loop = defineContract('loop', Type.Object({ waits: Type.Integer() }));

const work = agent('work', { offers: [Job] }, async ({ isPoison }, ctx) => {
  await ctx.step('request', async () => {
    await sleep(WORK_MS);
    if (isPoison) throw new Error('bad request');
  });
});
const loop = agent('loop', { offers: [Loop] }, async ({ waits }, ctx) => {
  for (let i = 0; i < waits; i++) await ctx.sleep(1);
});

async function withFleet(
  one: Agent,
  measure: (app: RunningFleet) => Promise<number>,
): Promise<number> {
  const home = mkdtempSync(join(process.env.BENCH_DIRECTORY ?? '/var/tmp', 'skein-failures-'));
  const app = await fleet({ name: 'bench', agents: [one], onAlert: () => {} }).open({ home });
  try {
    return await measure(app);
  } finally {
    await app.close();
    rmSync(home, { recursive: true, force: true });
  }
}

/** Messages arrive at a fixed rate, whether or not earlier ones have finished. */
async function healthyP99(app: RunningFleet, hasPoison: boolean): Promise<number> {
  const latencies: number[] = [];
  const calls: Promise<unknown>[] = [];
  const began = performance.now();
  for (let n = 0; n < MESSAGES; n++) {
    await sleep(Math.max(0, began + n * EVERY_MS - performance.now()));
    const isPoison = hasPoison && n % 10 === 0;
    const sent = performance.now();
    const job = { n, isPoison };
    calls.push(
      isPoison
        ? app.send(Job, job)
        : app.call(Job, job).then(() => latencies.push(performance.now() - sent)),
    );
  }
  await Promise.all(calls);
  return latencies.toSorted((a, b) => a - b)[Math.floor(latencies.length * 0.99)]!;
}

async function loopMs(app: RunningFleet, waits: number): Promise<number> {
  const began = performance.now();
  await app.call(Loop, { waits });
  return performance.now() - began;
}

export default async function failuresBench(): Promise<readonly Measurement[]> {
  const clean: number[] = [];
  const poisoned: number[] = [];
  const short: number[] = [];
  const long: number[] = [];
  await withFleet(loop, (app) => loopMs(app, 500)); // warm-up
  for (let round = 0; round < ROUNDS; round++) {
    clean.push(await withFleet(work, (app) => healthyP99(app, false)));
    poisoned.push(await withFleet(work, (app) => healthyP99(app, true)));
    short.push(await withFleet(loop, (app) => loopMs(app, 1_000)));
    long.push(await withFleet(loop, (app) => loopMs(app, 2_000)));
  }
  return [
    {
      name: 'Latency (p99) of healthy messages, with 10 % poison messages',
      unit: 'ms',
      samples: poisoned,
      baseline: { name: 'without', samples: clean },
      target: { ratio: 2 },
    },
    {
      name: 'A loop of 2,000 waits',
      unit: 'ms',
      samples: long,
      baseline: { name: '1,000 waits', samples: short },
      target: { ratio: 2.5 },
    },
  ];
}
