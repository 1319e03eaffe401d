/**
 * What racing a signal costs the other awaits of a handler, and how `ctx.map` scales with its
 * number of items.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import {
  agent,
  type Agent,
  type AgentContext,
  defineContract,
  fleet,
  Type,
} from '../src/entry/index.ts';
import type { Measurement } from '../tools/bench/measurement.ts';

const ROUNDS = 5;
const AWAITS = 200_000;

const Job = defineContract('job', Type.Number(), { result: Type.Number() });

/** An agent that returns the microseconds that each `await` takes after `before`. */
function awaitTimingAgent(
  before: (ctx: Pick<AgentContext, 'sleep' | 'race' | 'waitForSignal'>) => Promise<unknown>,
): Agent {
  return agent('work', { offers: [Job] }, async (count, ctx) => {
    await before(ctx);
    const began = performance.now(); // skein-ignore
    for (let n = 0; n < count; n++) await Promise.resolve(n);
    return ((performance.now() - began) * 1000) / count; // skein-ignore
  });
}

const plain = awaitTimingAgent((ctx) => ctx.sleep(1));
const raced = awaitTimingAgent((ctx) =>
  ctx.race({ stop: ctx.waitForSignal('stop'), late: ctx.sleep(1) }),
);
const native = awaitTimingAgent((ctx) => Promise.race([ctx.waitForSignal('stop'), ctx.sleep(1)]));
const mapped = agent('work', { offers: [Job], timeoutMs: Infinity }, async (count, ctx) => {
  const began = performance.now(); // skein-ignore
  const items = Array.from({ length: count }, (_, n) => n);
  await ctx.map(items, { key: (n) => n, concurrency: 64 }, (n, item) => item.step('work', () => n));
  return performance.now() - began; // skein-ignore
});

async function measure(one: Agent, count: number): Promise<number> {
  const home = mkdtempSync(join(process.env.BENCH_DIRECTORY ?? '/var/tmp', 'skein-race-'));
  const app = await fleet({ name: 'bench', agents: [one] }).open({ home });
  try {
    return await app.call(Job, count);
  } finally {
    await app.close();
    rmSync(home, { recursive: true, force: true });
  }
}

async function sample(...cases: readonly (readonly [Agent, number])[]): Promise<number[][]> {
  const samples = cases.map((): number[] => []);
  for (let round = 0; round <= ROUNDS; round++) {
    for (const [index, [one, count]] of cases.entries()) {
      samples[index]!.push(await measure(one, count));
    }
  }
  return samples.map((rounds) => rounds.slice(1)); // the first round is a warm-up
}

export default async function raceBench(): Promise<readonly Measurement[]> {
  const [without, withRace, withPromiseRace] = await sample(
    [plain, AWAITS],
    [raced, AWAITS],
    [native, AWAITS],
  );
  const [short, long] = await sample([mapped, 2_500], [mapped, 5_000]);
  const baseline = { name: 'after a sleep', samples: without! };
  return [
    {
      name: 'An `await` after `ctx.race` on a signal',
      unit: 'µs',
      samples: withRace!,
      baseline,
      target: { ratio: 1.5 },
    },
    {
      name: 'An `await` after `Promise.race` on a signal',
      unit: 'µs',
      samples: withPromiseRace!,
      baseline,
      target: { ratio: 1.5 },
    },
    {
      name: '`ctx.map` of 5,000 steps',
      unit: 'ms',
      samples: long!,
      baseline: { name: '2,500 steps', samples: short! },
      target: { ratio: 2.5 },
    },
  ];
}
