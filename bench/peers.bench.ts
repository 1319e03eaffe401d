/**
 * A durable pipeline of three steps on Skein and on four peers, all with fsync on. Each round gives
 * every system a fresh directory and server. CPU time and memory include the server. Needs Linux,
 * `npm ci --ignore-scripts` in bench/peers, `redis-server` on PATH and PostgreSQL.
 *
 * `ROWS` selects groups of rows from `GROUPS`, `SYSTEMS` selects peers, and `ROUNDS` sets the
 * number of rounds. For example: `ROWS=sustained-http SYSTEMS=Restate npm run bench -- peers`.
 */
import { compiled } from '../tools/bench/command.ts';
import { median } from '../tools/bench/figures.ts';
import type { Measurement } from '../tools/bench/measurement.ts';
import { measureIdle } from './peers/idle.ts';
import { measure, requirePeers, type Round, type System } from './peers/round.ts';
import { startPostgres, startRedis, startRestate, startSkein } from './peers/servers.ts';
import { LARGE, SMALL, SUSTAINED, type Workload } from './peers/workload.ts';
import { measureWritten } from './peers/written.ts';

const ROUNDS = Number(process.env.ROUNDS ?? 5);

const IN_PROCESS: System = { name: 'Skein', module: 'skein' };
const OVER_HTTP: System = {
  name: 'Skein over HTTP',
  module: 'skein-http',
  startServer: startSkein,
};
const RESTATE: System = {
  name: 'Restate',
  module: 'restate',
  startServer: startRestate,
  notCounted: ['*.log', 'LOG*', 'MANIFEST*', 'OPTIONS*'],
};
const PEERS: readonly System[] = [
  RESTATE,
  { name: 'BullMQ', module: 'bullmq', startServer: startRedis },
  { name: 'LangGraph.js', module: 'langgraph' },
  { name: 'DBOS', module: 'dbos', startServer: startPostgres, notCounted: ['pg_wal'] },
];

type Metric = Omit<Measurement, 'samples'> & { readonly key: keyof Round };
type Results = readonly { readonly system: System; readonly rounds: Round[] }[];

interface Comparison {
  /** Skein comes first. */
  readonly systems: readonly System[];
  readonly workload: Workload;
  readonly metrics: readonly Metric[];
  /** Whether each peer gets rows of its own. The best peer is always the baseline. */
  readonly listsPeers?: true;
}

const throughput = (name: string, ratio: number): Metric => ({
  key: 'itemsPerSecond',
  name,
  unit: 'items/s',
  better: 'higher',
  target: { ratio },
});
const cpuTime = (name: string): Metric => ({ key: 'cpuMs', name, unit: 'ms' });
const latency = (name: string): Metric => ({
  key: 'latencyMs',
  name,
  unit: 'ms',
  target: { ratio: 1 },
});

const GROUPS: Readonly<Record<string, Comparison | (() => Promise<Measurement[]>)>> = {
  small: {
    systems: [IN_PROCESS, ...PEERS],
    workload: SMALL,
    metrics: [
      throughput('Throughput', 1),
      cpuTime('CPU time per item'),
      latency('Latency (p50)'),
      { key: 'diskKb', name: 'Disk per item', unit: 'kB' },
      { key: 'memoryMb', name: 'Memory', unit: 'MB', target: { value: 200 } },
    ],
    listsPeers: true,
  },
  http: {
    systems: [OVER_HTTP, RESTATE],
    workload: SMALL,
    metrics: [throughput('Throughput over HTTP', 1), latency('Latency over HTTP (p50)')],
  },
  sustained: {
    systems: [IN_PROCESS, RESTATE],
    workload: SUSTAINED,
    metrics: [throughput('Sustained throughput', 2), cpuTime('Sustained CPU time per item')],
  },
  'sustained-http': {
    systems: [OVER_HTTP, RESTATE],
    workload: SUSTAINED,
    metrics: [
      throughput('Sustained throughput over HTTP', 1.2),
      cpuTime('Sustained CPU time per item over HTTP'),
    ],
  },
  large: {
    systems: [IN_PROCESS, ...PEERS],
    workload: LARGE,
    metrics: [
      throughput('Throughput with 20 kB payloads', 1),
      {
        key: 'diskKb',
        name: 'Disk per item with 20 kB payloads',
        unit: 'kB',
        target: { value: 70 },
      },
    ],
  },
  written: measureWritten,
  idle: measureIdle,
};

export default async function peersBench(): Promise<readonly Measurement[]> {
  const groups = (process.env.ROWS?.split(',') ?? Object.keys(GROUPS)).map((name) => {
    if (GROUPS[name] === undefined) {
      throw new Error(`ROWS has no group ${name}: choose from ${Object.keys(GROUPS).join(', ')}`);
    }
    return GROUPS[name];
  });
  compiled();

  const measurements: Measurement[] = [];
  for (const group of groups) {
    measurements.push(
      ...(await (typeof group === 'function' ? group() : measureComparison(group))),
    );
  }
  return measurements;
}

async function measureComparison({
  systems,
  workload,
  metrics,
  listsPeers,
}: Comparison): Promise<Measurement[]> {
  requirePeers();
  const wanted = process.env.SYSTEMS?.split(',');
  const chosen = systems.filter(
    ({ name }, index) => index === 0 || (wanted?.includes(name) ?? true),
  );

  const results: Results = chosen.map((system) => ({ system, rounds: [] }));
  for (let round = 1; round <= ROUNDS; round++) {
    console.error(`${metrics[0]!.name}: round ${round} of ${ROUNDS}`);
    for (const { system, rounds } of results) rounds.push(await measure(system, workload));
  }
  return metrics.flatMap((metric) => compare(metric, results).slice(0, listsPeers ? undefined : 1));
}

/**
 * Skein's row, with the best peer as its baseline, and then the row of each peer. Skein is the
 * first of `results`.
 */
function compare({ key, name, target, ...metric }: Metric, results: Results): Measurement[] {
  const [skein, ...peers] = results.map(({ system, rounds }) => ({
    name: system.name,
    samples: rounds.map((one) => one[key]),
  }));
  const ranked = peers.toSorted(
    (a, b) => (median(a.samples) - median(b.samples)) * (metric.better === 'higher' ? -1 : 1),
  );
  const comparison =
    ranked[0] === undefined
      ? {}
      : { baseline: ranked[0], ...(target === undefined ? {} : { target }) };
  return [
    { ...metric, ...comparison, name: `**${name}: Skein**`, samples: skein!.samples },
    ...ranked.map((peer) => ({ ...metric, name: `${name}: ${peer.name}`, samples: peer.samples })),
  ];
}
