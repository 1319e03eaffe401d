/**
 * One round of one system: a warm-up, a concurrent batch, then items one at a time. Every result
 * and the step count are checked.
 */
import { median } from '../../tools/bench/figures.ts';
import { cpuSecondsBelow, megabytesBelow } from './resources.ts';
import {
  CONCURRENCY,
  createItem,
  executed,
  type Pipeline,
  STEPS,
  type WorkerResult,
  type Workload,
} from './workload.ts';

const [module, directory, workload, ...ports] = process.argv.slice(2) as [
  string,
  string,
  string,
  ...string[],
];
const { items: batch, textChars, includesPostponed } = JSON.parse(workload) as Workload;
const few = Math.min(200, Math.ceil(batch / 10));
const { open } = (await import(`./systems/${module}.ts`)) as {
  open: (directory: string, ports: readonly number[]) => Promise<Pipeline>;
};
const pipeline = await open(directory, ports.map(Number));
let items = 0;

/** Runs `count` items with `width` in flight, and returns the latency of each in milliseconds. */
async function runItems(width: number, count: number): Promise<number[]> {
  const end = items + count;
  const latencies: number[] = [];
  const lane = async (): Promise<void> => {
    while (items < end) {
      const item = createItem(items++, textChars);
      const start = performance.now();
      const result = await pipeline.run(item);
      if (result.id !== item.id || result.n !== STEPS.length) {
        throw new Error(`wrong result: ${JSON.stringify(result)}`);
      }
      latencies.push(performance.now() - start);
    }
  };
  await Promise.all(Array.from({ length: width }, lane));
  return latencies;
}

await runItems(CONCURRENCY, few);
// The parent's descendants are this process and the server.
const cpuBefore = cpuSecondsBelow(process.ppid);
const start = performance.now();
await runItems(CONCURRENCY, batch);
if (includesPostponed === true) await pipeline.catchUp?.();
const itemsPerSecond = (batch * 1000) / (performance.now() - start);
const cpuMs = ((cpuSecondsBelow(process.ppid) - cpuBefore) * 1000) / batch;
const memoryMb = megabytesBelow(process.ppid);
const ownMemoryMb = process.memoryUsage.rss() / 1e6;
const latencyMs = median(await runItems(1, few));
const steps = (await pipeline.countSteps?.()) ?? executed.steps;
if (steps !== items * STEPS.length) throw new Error(`${steps} steps ran for ${items} items`);
await pipeline.close();
const result: WorkerResult = { itemsPerSecond, cpuMs, latencyMs, memoryMb, ownMemoryMb, items };
process.stdout.write(`RESULT ${JSON.stringify(result)}\n`, () => process.exit(0));
