/**
 * A durable pipeline of three steps on Skein and on four peers, all with fsync on. Each round gives every system a fresh directory
 * and server. CPU time and memory include the server. Needs Linux, `npm ci --ignore-scripts` in bench/peers, `redis-server` on PATH
 * and PostgreSQL. `SYSTEMS=Skein,BullMQ` selects some of them.
 */
import { compiled } from '../tools/bench/command.ts';
import { median } from '../tools/bench/figures.ts';
import type { Measurement } from '../tools/bench/measurement.ts';
import { measure, requirePeers, type Round, type System } from './peers/round.ts';
import { startPostgres, startRedis, startRestate } from './peers/servers.ts';

const ROUNDS = 3;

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
  requirePeers();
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
