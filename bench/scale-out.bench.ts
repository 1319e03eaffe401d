/**
 * The throughput of 2, 3, 4 and 6 nodes against one, with handlers that wait 2 s, as for a model,
 * and of three nodes without NATS. `BENCH_NODES=2,5` chooses other counts. Needs PostgreSQL and
 * `nats-server`.
 */
import { compiled } from '../tools/bench/command.ts';
import type { Measurement } from '../tools/bench/measurement.ts';
import { type ClusterUrls, withNodes } from './cluster/nodes.ts';

interface Interval {
  readonly startedAt: number;
  readonly endedAt: number;
}

const COUNTS = (process.env.BENCH_NODES ?? '2,3,4,6').split(',').map(Number);
const IN_FLIGHT = 64; // for each node
const WARM_UP_MS = 4000;
const ROUNDS = 3;
const ROUND_MS = 6000;

export default async function scaleOutBench(): Promise<readonly Measurement[]> {
  const bin = compiled();
  const baseline = { name: 'one node', samples: await withNodes(bin, 1, measureThroughput) };
  const rows: Measurement[] = [];
  for (const count of COUNTS) {
    rows.push({
      name: `Throughput of ${count} nodes whose handlers wait 2 s`,
      unit: 'items/s',
      better: 'higher',
      samples: await withNodes(bin, count, measureThroughput),
      baseline,
      target: { ratio: (9 * count) / 10 },
    });
  }

  const withNats = rows[COUNTS.indexOf(3)];
  if (withNats === undefined) return rows;
  const withoutNats: Measurement = {
    name: 'Throughput of 3 such nodes without NATS',
    unit: 'items/s',
    better: 'higher',
    samples: await withNodes(bin, 3, measureThroughput, { hasNats: false }),
    baseline: { name: 'with NATS', samples: withNats.samples },
    target: { ratio: 0.9 },
  };
  return [...rows, withoutNats];
}

/** The rounds are consecutive windows of one continuous load. */
async function measureThroughput(cluster: ClusterUrls, count: number): Promise<number[]> {
  const { Think, skein } = await import('./cluster/fleet.ts');
  const client = await skein.connectFleet(cluster);
  const start = Date.now() + WARM_UP_MS;
  const steps: Interval[] = [];
  let sent = 0;
  const lane = async (): Promise<void> => {
    while (Date.now() < start + ROUNDS * ROUND_MS) {
      const n = sent++;
      const result = await client.call(Think, { n }, `item-${n}`);
      if (result.n !== n) throw new Error(`item ${n} got the result of ${result.n}`);
      steps.push(result);
    }
  };
  await Promise.all(Array.from({ length: IN_FLIGHT * count }, lane));

  return Array.from({ length: ROUNDS }, (_, round) => {
    const items = steps.reduce(
      (sum, step) => sum + shareInRound(step, start + round * ROUND_MS),
      0,
    );
    return (items * 1000) / ROUND_MS;
  });
}

/**
 * A node's handlers finish in bursts, so a count of whole items would depend on where a round
 * happens to end.
 */
function shareInRound({ startedAt, endedAt }: Interval, roundStart: number): number {
  const overlapMs = Math.min(endedAt, roundStart + ROUND_MS) - Math.max(startedAt, roundStart);
  return Math.max(0, overlapMs) / (endedAt - startedAt);
}
