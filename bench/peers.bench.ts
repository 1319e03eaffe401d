/**
 * A durable pipeline of three steps on Skein and on four peers, all with fsync on. Each round gives every system a fresh directory
 * and server. CPU time and memory include the server. Needs Linux, `npm ci --ignore-scripts` in bench/peers, `redis-server` on PATH
 * and PostgreSQL. `SYSTEMS=Skein,BullMQ` selects some of them.
 */
import { spawn } from 'node:child_process';
import { chmodSync, existsSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { compiled } from '../tools/bench/command.ts';
import { median } from '../tools/bench/figures.ts';
import type { Measurement } from '../tools/bench/measurement.ts';
import { diskBytes } from './peers/resources.ts';
import { type Server, startPostgres, startRedis, startRestate } from './peers/servers.ts';
import type { WorkerResult } from './peers/workload.ts';

interface System {
  readonly name: string;
  readonly module: string;
  readonly startServer?: (directory: string) => Promise<Server>;
  /** Write-ahead logs that are recycled, and diagnostics: they do not grow with the items. */
  readonly notCounted?: readonly string[];
}

type Round = WorkerResult & { readonly diskKb: number };

const ROUNDS = 3;
const TIMEOUT_MS = 300_000;
const HERE = join(import.meta.dirname, 'peers');

const SYSTEMS: readonly System[] = [
  { name: 'Skein', module: 'skein' },
  { name: 'Restate', module: 'restate', startServer: startRestate, notCounted: ['*.log', 'LOG*', 'MANIFEST*', 'OPTIONS*'] },
  { name: 'BullMQ', module: 'bullmq', startServer: startRedis },
  { name: 'LangGraph.js', module: 'langgraph' },
  { name: 'DBOS', module: 'dbos', startServer: startPostgres, notCounted: ['pg_wal'] },
];

const METRICS: readonly (Omit<Measurement, 'samples'> & { readonly key: keyof Round })[] = [
  { key: 'itemsPerSecond', name: 'Throughput', unit: 'items/s', better: 'higher', target: { ratio: 4 } },
  { key: 'cpuMs', name: 'CPU time per item', unit: 'ms' },
  { key: 'latencyMs', name: 'Latency (p50)', unit: 'ms', target: { ratio: 1 } },
  { key: 'diskKb', name: 'Disk per item', unit: 'kB' },
  { key: 'memoryMb', name: 'Memory', unit: 'MB' },
];

export default async function peersBench(): Promise<readonly Measurement[]> {
  if (!existsSync(join(HERE, 'node_modules')))
    throw new Error('install the peers first: npm ci --ignore-scripts --prefix bench/peers');
  compiled();
  const wanted = process.env.SYSTEMS?.split(',');
  const results = SYSTEMS.filter(({ name }) => name === 'Skein' || (wanted?.includes(name) ?? true)).map((system) => ({
    system,
    rounds: [] as Round[],
  }));
  for (let round = 1; round <= ROUNDS; round++) {
    for (const { system, rounds } of results) {
      console.error(`round ${round} of ${ROUNDS}: ${system.name}`);
      rounds.push(await measure(system));
    }
  }
  return METRICS.flatMap(({ key, name, target, ...metric }) => {
    const [skein, ...peers] = results.map(({ system, rounds }) => ({
      name: system.name,
      samples: rounds.map((one) => one[key]),
    }));
    const ranked = peers.toSorted((a, b) => (median(a.samples) - median(b.samples)) * (metric.better === 'higher' ? -1 : 1));
    const comparison = ranked[0] === undefined ? {} : { baseline: ranked[0], ...(target === undefined ? {} : { target }) };
    return [
      { ...metric, ...comparison, name: `**${name}: Skein**`, samples: skein!.samples },
      ...ranked.map((peer) => ({ ...metric, name: `${name}: ${peer.name}`, samples: peer.samples })),
    ];
  });
}

async function measure({ name, module, startServer, notCounted = [] }: System): Promise<Round> {
  // Not the temporary directory, which may be in memory, where fsync costs nothing.
  const top = mkdtempSync(join(process.env.BENCH_DIRECTORY ?? '/var/tmp', 'skein-peers-'));
  const directory = join(top, 'data');
  try {
    chmodSync(top, 0o755); // PostgreSQL may run as another user
    mkdirSync(directory);
    const server = await startServer?.(directory);
    const before = diskBytes(directory, notCounted);
    const env = {
      PATH: process.env.PATH,
      HOME: top,
      NODE_ENV: 'production',
      RESTATE_LOGGING: 'ERROR',
      LANGSMITH_TRACING: 'false',
    };
    const args = [join(HERE, 'worker.ts'), module, directory, ...(server?.ports ?? []).map(String)];
    const worker = spawn(process.execPath, args, { env, cwd: top, stdio: ['ignore', 'pipe', 'inherit'], timeout: TIMEOUT_MS });
    const printed = /^RESULT (.*)/m.exec(await text(worker.stdout))?.[1];
    await server?.stop();
    if (printed === undefined) throw new Error(`${name} failed or timed out`);
    const result = JSON.parse(printed) as WorkerResult;
    return { ...result, diskKb: (diskBytes(directory, notCounted) - before) / result.items / 1000 };
  } finally {
    rmSync(top, { recursive: true, force: true });
  }
}
