/**
 * A durable pipeline of three steps on Skein and on four peers, all with fsync on. Each round gives every system a fresh directory
 * and server. CPU time and memory include the server. Needs Linux, `npm ci --ignore-scripts` in bench/peers, `redis-server` on PATH
 * and PostgreSQL. `SYSTEMS=Skein,BullMQ` selects some of them, and `ROWS` only one group of rows: `http`, `sustained`,
 * `large`, `written` or `idle`.
 */
import { compiled } from '../tools/bench/command.ts';
import { median } from '../tools/bench/figures.ts';
import type { Measurement } from '../tools/bench/measurement.ts';
import { measureIdle } from './peers/idle.ts';
import { measure, requirePeers, type Round, type System } from './peers/round.ts';
import { startPostgres, startRedis, startRestate, startSkein } from './peers/servers.ts';
import { LARGE, SUSTAINED, type Workload } from './peers/workload.ts';
import { measureWritten } from './peers/written.ts';

const ROUNDS = 3;

const OVER_HTTP: System = { name: 'Skein over HTTP', module: 'skein-http', startServer: startSkein };
const SYSTEMS: readonly System[] = [
  { name: 'Skein', module: 'skein' },
  { name: 'Restate', module: 'restate', startServer: startRestate, notCounted: ['*.log', 'LOG*', 'MANIFEST*', 'OPTIONS*'] },
  { name: 'BullMQ', module: 'bullmq', startServer: startRedis },
  { name: 'LangGraph.js', module: 'langgraph' },
  { name: 'DBOS', module: 'dbos', startServer: startPostgres, notCounted: ['pg_wal'] },
];

type Metric = Omit<Measurement, 'samples'> & { readonly key: keyof Round };
type Results = readonly { readonly system: System; readonly rounds: Round[] }[];

const METRICS: readonly Metric[] = [
  { key: 'itemsPerSecond', name: 'Throughput', unit: 'items/s', better: 'higher', target: { ratio: 1 } },
  { key: 'cpuMs', name: 'CPU time per item', unit: 'ms' },
  { key: 'latencyMs', name: 'Latency (p50)', unit: 'ms', target: { ratio: 1 } },
  { key: 'diskKb', name: 'Disk per item', unit: 'kB' },
  { key: 'memoryMb', name: 'Memory', unit: 'MB', target: { value: 200 } },
];

const HTTP_METRICS: readonly Metric[] = [
  { key: 'itemsPerSecond', name: 'Throughput over HTTP', unit: 'items/s', better: 'higher', target: { ratio: 1 } },
  { key: 'latencyMs', name: 'Latency over HTTP (p50)', unit: 'ms', target: { ratio: 1 } },
];
const SUSTAINED_METRIC: Metric = { ...METRICS[0]!, name: 'Sustained throughput' };
const SUSTAINED_HTTP_METRIC: Metric = { ...METRICS[0]!, name: 'Sustained throughput over HTTP', target: { ratio: 1.1 } };
const LARGE_METRICS: readonly Metric[] = [
  { key: 'itemsPerSecond', name: 'Throughput with 20 kB payloads', unit: 'items/s', better: 'higher', target: { ratio: 1 } },
  { key: 'diskKb', name: 'Disk per item with 20 kB payloads', unit: 'kB', target: { value: 70 } },
];

export default async function peersBench(): Promise<readonly Measurement[]> {
  compiled();
  if (process.env.ROWS === 'idle') return measureIdle();
  if (process.env.ROWS === 'written') return measureWritten();
  requirePeers();
  if (process.env.ROWS === 'http') {
    return measureRows(HTTP_METRICS, [OVER_HTTP, ...SYSTEMS.filter(({ name }) => name === 'Restate')]);
  }
  const wanted = process.env.SYSTEMS?.split(',');
  const systems = SYSTEMS.filter(({ name }) => name === 'Skein' || (wanted?.includes(name) ?? true));
  if (process.env.ROWS === 'large') return measureRows(LARGE_METRICS, systems, LARGE);
  if (process.env.ROWS === 'sustained') return measureSustained(systems);

  const small: Results = systems.map((system) => ({ system, rounds: [] }));
  const large: Results = systems.map((system) => ({ system, rounds: [] }));
  const overHttp: Round[] = [];
  for (let round = 1; round <= ROUNDS; round++) {
    console.error(`round ${round} of ${ROUNDS}`);
    for (const { system, rounds } of small) rounds.push(await measure(system));
    overHttp.push(await measure(OVER_HTTP));
    for (const { system, rounds } of large) rounds.push(await measure(system, LARGE));
  }
  const http = [{ system: OVER_HTTP, rounds: overHttp }, ...small.filter(({ system }) => system.name === 'Restate')];
  return [
    ...METRICS.flatMap((metric) => compare(metric, small)),
    ...HTTP_METRICS.map((metric) => compare(metric, http)[0]!),
    ...(await measureSustained(systems)),
    ...LARGE_METRICS.map((metric) => compare(metric, large)[0]!),
    ...(await measureWritten()),
    ...(await measureIdle()),
  ];
}

async function measureRounds(systems: readonly System[], workload?: Workload): Promise<Results> {
  const results: Results = systems.map((system) => ({ system, rounds: [] }));
  for (let round = 1; round <= ROUNDS; round++) {
    for (const { system, rounds } of results) rounds.push(await measure(system, workload));
  }
  return results;
}

async function measureRows(metrics: readonly Metric[], systems: readonly System[], workload?: Workload): Promise<Measurement[]> {
  const results = await measureRounds(systems, workload);
  return metrics.map((metric) => compare(metric, results)[0]!);
}

async function measureSustained(systems: readonly System[]): Promise<Measurement[]> {
  const [overHttp, ...others] = await measureRounds([OVER_HTTP, ...systems], SUSTAINED);
  const restate = others.filter(({ system }) => system.name === 'Restate');
  return [...compare(SUSTAINED_METRIC, others), compare(SUSTAINED_HTTP_METRIC, [overHttp!, ...restate])[0]!];
}

/** Skein's row, with the best peer as its baseline, and then the row of each peer. Skein is the first of `results`. */
function compare({ key, name, target, ...metric }: Metric, results: Results): Measurement[] {
  const [skein, ...peers] = results.map(({ system, rounds }) => ({ name: system.name, samples: rounds.map((one) => one[key]) }));
  const ranked = peers.toSorted((a, b) => (median(a.samples) - median(b.samples)) * (metric.better === 'higher' ? -1 : 1));
  const comparison = ranked[0] === undefined ? {} : { baseline: ranked[0], ...(target === undefined ? {} : { target }) };
  return [
    { ...metric, ...comparison, name: `**${name}: Skein**`, samples: skein!.samples },
    ...ranked.map((peer) => ({ ...metric, name: `${name}: ${peer.name}`, samples: peer.samples })),
  ];
}
