/**
 * What the heap limits of `skein up` cost and save: the pipeline of `peers` over HTTP with and
 * without them, and the memory of 100,000 handlers that wait for a signal. `BENCH_ITEMS` and
 * `BENCH_WAITING` set the sizes. Needs Linux.
 */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { compiled } from '../tools/bench/command.ts';
import type { Measurement } from '../tools/bench/measurement.ts';
import { cpuSecondsOf } from './peers/resources.ts';
import { type Server, startSkein } from './peers/servers.ts';
import { open } from './peers/systems/skein-http.ts';
import { CONCURRENCY, createItem, SMALL, STEPS } from './peers/workload.ts';

type Round = Readonly<Record<'itemsPerSecond' | 'cpuMs' | 'peakMb', number>>;

const ITEMS = Number(process.env.BENCH_ITEMS ?? 4000);
const WAITING = Number(process.env.BENCH_WAITING ?? 100_000);
const WARM_UP = 200;
const ROUNDS = 3;
const SENDS_IN_FLIGHT = 256;
/** This is V8's default, but Skein sets no limits in a process that has the flag. */
const NO_LIMITS = '--semi-space-growth-factor=2';

export default async function heapBench(): Promise<readonly Measurement[]> {
  compiled();
  const limited: Round[] = [];
  const unlimited: Round[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    limited.push(await withServer({}, measurePipeline));
    unlimited.push(await withServer({ nodeFlags: [NO_LIMITS] }, measurePipeline));
  }
  const rowWithBaseline = (name: string, unit: string, key: keyof Round): Measurement => ({
    name,
    unit,
    samples: limited.map((round) => round[key]),
    baseline: { name: 'no limits', samples: unlimited.map((round) => round[key]) },
  });
  return [
    {
      ...rowWithBaseline('Throughput of the pipeline', 'items/s', 'itemsPerSecond'),
      better: 'higher',
    },
    rowWithBaseline('CPU time per item', 'ms', 'cpuMs'),
    rowWithBaseline('Peak memory of the pipeline', 'MB', 'peakMb'),
    ...(await withServer({ module: join(import.meta.dirname, 'heap/fleet.ts') }, measureWaiting)),
  ];
}

async function measurePipeline({ pid, ports }: Server, home: string): Promise<Round> {
  const pipeline = await open(home, ports);
  const runItem = async (n: number): Promise<void> => {
    const result = await pipeline.run(createItem(n, SMALL.textChars));
    if (result.n !== STEPS.length) throw new Error(`item ${n} has passed ${result.n} steps`);
  };
  await repeat(WARM_UP, CONCURRENCY, (n) => runItem(ITEMS + n));

  const cpuSeconds = cpuSecondsOf(pid);
  const start = performance.now();
  await repeat(ITEMS, CONCURRENCY, runItem);
  return {
    itemsPerSecond: (ITEMS * 1000) / (performance.now() - start),
    cpuMs: ((cpuSecondsOf(pid) - cpuSeconds) * 1000) / ITEMS,
    peakMb: readMegabytes(pid, 'VmHWM'),
  };
}

async function measureWaiting({ pid }: Server, home: string): Promise<Measurement[]> {
  const { skein, Wait } = await import('./heap/fleet.ts');
  const client = await skein.connectFleet({ home });
  await repeat(WAITING, SENDS_IN_FLIGHT, (n) =>
    client.send(Wait, { n, text: createItem(n, SMALL.textChars).text }, `item-${n}`),
  );
  while ((await client.status()).agents.some(({ waiting, running }) => waiting + running > 0)) {
    await sleep(100);
  }

  const name = `Memory with ${WAITING.toLocaleString('en-US')} waiting handlers`;
  return [
    { name, unit: 'MB', samples: [readMegabytes(pid, 'VmRSS')], target: { value: 400 } },
    { name: 'Peak memory while they arrive', unit: 'MB', samples: [readMegabytes(pid, 'VmHWM')] },
  ];
}

async function withServer<T>(
  options: Parameters<typeof startSkein>[2],
  measure: (server: Server, home: string) => Promise<T>,
): Promise<T> {
  const top = mkdtempSync(join(process.env.BENCH_DIRECTORY ?? '/var/tmp', 'skein-heap-'));
  const home = join(top, 'home');
  const server = await startSkein(home, [], options);
  try {
    return await measure(server, home);
  } finally {
    await server.stop();
    rmSync(top, { recursive: true, force: true });
  }
}

async function repeat(
  count: number,
  inFlight: number,
  run: (n: number) => Promise<unknown>,
): Promise<void> {
  let next = 0;
  const lane = async (): Promise<void> => {
    while (next < count) await run(next++);
  };
  await Promise.all(Array.from({ length: inFlight }, lane));
}

function readMegabytes(pid: number, field: 'VmRSS' | 'VmHWM'): number {
  const kibibytes = new RegExp(`^${field}:\\s+(\\d+)`, 'm').exec(
    readFileSync(`/proc/${pid}/status`, 'utf8'),
  )?.[1];
  return (Number(kibibytes) * 1024) / 1e6;
}
