/**
 * A fleet on PostgreSQL. One node runs the pipeline of `peers` beside DBOS; then three nodes are
 * compared with one, with handlers that wait for I/O. Needs what `peers` needs, and `nats-server`
 * on PATH.
 */
import { compiled } from '../tools/bench/command.ts';
import type { Measurement } from '../tools/bench/measurement.ts';
import { type ClusterUrls, withNodes } from './cluster/nodes.ts';
import { measureTransactions } from './cluster/transactions.ts';
import { measure, requirePeers, type Round } from './peers/round.ts';
import { startPostgres } from './peers/servers.ts';

interface ScaleRound {
  readonly itemsPerSecond: number;
  /** Of the largest node. */
  readonly rssMb: number;
}

const ROUNDS = 3;
const WARM_UP = 150;
const BATCH = 800;
const IN_FLIGHT = 64; // for each node
const WARM_UPS_MAX = 20;

export default async function clusterBench(): Promise<readonly Measurement[]> {
  requirePeers();
  const bin = compiled();
  const skein: Round[] = [];
  const dbos: Round[] = [];
  const postgres = { startServer: startPostgres, notCounted: ['pg_wal'] };
  for (let round = 0; round < ROUNDS; round++) {
    skein.push(await measure({ name: 'Skein', module: 'skein', ...postgres }));
    dbos.push(await measure({ name: 'DBOS', module: 'dbos', ...postgres }));
  }
  const rowWithBaseline = (name: string, unit: string, key: keyof Round): Measurement => ({
    name,
    unit,
    samples: skein.map((one) => one[key]),
    baseline: { name: 'DBOS', samples: dbos.map((one) => one[key]) },
  });
  const one = await withNodes(bin, 1, measureNodes);
  const three = await withNodes(bin, 3, measureNodes);
  return [
    {
      ...rowWithBaseline('Throughput of one node', 'items/s', 'itemsPerSecond'),
      better: 'higher',
      target: { ratio: 1 },
    },
    rowWithBaseline('Latency (p50)', 'ms', 'latencyMs'),
    rowWithBaseline('CPU time per item, with the server', 'ms', 'cpuMs'),
    { ...rowWithBaseline('Disk per item', 'kB', 'diskKb'), target: { ratio: 2 } },
    { ...rowWithBaseline('Memory of that node', 'MB', 'ownMemoryMb'), target: { value: 300 } },
    {
      name: 'Throughput of three nodes that wait for I/O',
      unit: 'items/s',
      better: 'higher',
      samples: three.map(({ itemsPerSecond }) => itemsPerSecond),
      baseline: { name: 'one node', samples: one.map(({ itemsPerSecond }) => itemsPerSecond) },
      target: { ratio: 2.5 },
    },
    {
      name: 'Memory of the largest of them',
      unit: 'MB',
      samples: three.map(({ rssMb }) => rssMb),
      target: { value: 300 },
    },
    ...(await measureTransactions()),
  ];
}

async function measureNodes(cluster: ClusterUrls, count: number): Promise<ScaleRound[]> {
  const { Fetch, skein } = await import('./cluster/fleet.ts');
  const client = await skein.connectFleet(cluster);
  let sent = 0;
  const run = async (items: number): Promise<ScaleRound & { readonly nodes: number }> => {
    const end = sent + items;
    const start = performance.now();
    const memory = new Map<number, number>();
    const lane = async (): Promise<void> => {
      while (sent < end) {
        const n = sent++;
        const result = await client.call(Fetch, { n }, `item-${n}`);
        if (result.n !== n) throw new Error(`item ${n} got the result of ${result.n}`);
        memory.set(result.pid, result.rssMb);
      }
    };
    await Promise.all(Array.from({ length: IN_FLIGHT * count }, lane));
    return {
      itemsPerSecond: (items * 1000) / (performance.now() - start),
      rssMb: Math.max(...memory.values()),
      nodes: memory.size,
    };
  };
  for (let tries = 1; (await run(WARM_UP * count)).nodes < count; tries++) {
    if (tries === WARM_UPS_MAX) {
      throw new Error(`the partitions did not spread over ${count} nodes`);
    }
  }
  const rounds: ScaleRound[] = [];
  for (let round = 0; round < ROUNDS; round++) rounds.push(await run(BATCH * count));
  return rounds;
}
