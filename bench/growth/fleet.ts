/**
 * One phase of the growth benchmark in a process of its own: `fill FROM TO`, `wait COUNT` or
 * `open`. Prints its figures as JSON.
 */
import type * as Skein from '../../src/entry/index.ts';

export interface PhaseResult {
  readonly openMs: number;
  readonly rssMb: number;
}

const IN_FLIGHT = 256;

const { agent, defineContract, fleet, Type } = (await import(
  new URL('../../dist/entry/index.js', import.meta.url).href
)) as typeof Skein;
const [home, phase, ...numbers] = process.argv.slice(2) as [string, string, ...string[]];
const schema = Type.Object({ n: Type.Integer(), text: Type.String() });
const Work = defineContract('work', schema);
const Wait = defineContract('wait', schema);
const agents = [
  agent(
    'work',
    { inputs: [Work], concurrency: IN_FLIGHT },
    async ({ n }, ctx) => void (await ctx.step('double', () => 2 * n)),
  ),
  agent(
    'wait',
    { inputs: [Wait], concurrency: IN_FLIGHT },
    async (_, ctx) => void (await ctx.waitForSignal('go')),
  ),
];

const began = performance.now();
const app = await fleet({ name: 'growth', agents }).open({ home });
const openMs = performance.now() - began;
const [from = 0, to = 0] = phase === 'wait' ? [0, Number(numbers[0])] : numbers.map(Number);
let next = from;
const lane = async (): Promise<void> => {
  while (next < to) {
    const n = next++;
    await app.send(
      phase === 'wait' ? Wait : Work,
      { n, text: `order ${n} `.padEnd(100, 'of some ordinary words ') },
      `item-${n}`,
    );
  }
};
await Promise.all(Array.from({ length: IN_FLIGHT }, lane));
if (phase === 'fill') {
  await app.settled();
} else if (phase === 'wait') {
  while ((await app.status()).agents.some(({ waiting, running }) => waiting + running > 0)) {
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
}
const result: PhaseResult = { openMs, rssMb: process.memoryUsage.rss() / 1e6 };
await app.close();
process.stdout.write(JSON.stringify(result));
