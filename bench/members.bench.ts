/**
 * 30,000 members on six cluster nodes act at one instant. A seventh node is the root. Relays delay
 * each node's messages, and each node has its own clock offset. All times come from the members'
 * logs, on the machine's monotonic clock. Two baselines use the same relays and the same member
 * code. They have no quorum, and the second one has perfect clocks. Needs PostgreSQL and
 * `nats-server`.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { compiled } from '../tools/bench/command.ts';
import type { Measurement } from '../tools/bench/measurement.ts';
import {
  type Cluster,
  LINK_MS_MAX,
  LINKS,
  MEMBERS,
  order,
  SETTLE_MS,
  withCluster,
} from './members/cluster.ts';
import type { Workload } from './members/workload.ts';

const WINDOW_MS = 50;
const MARGIN_MS = 100;
const QUORUM = 0.99;
const WARM_UPS = 2;
const ROUNDS = 5;
const BASELINE_ROUNDS = 3;

interface Round {
  /** From the first to the 99th percentile of the action times. */
  readonly spreadMs: number;
  /**
   * The percentage of all members that acted inside the window around T, or around the median if
   * there is no T.
   */
  readonly inside: number;
  readonly toTargetMs: number;
  /** The mean time from being prepared to acting. */
  readonly waitingMs: number;
}

interface ActRound extends Round {
  /** The mean traffic between the root and one sector, with pings and NATS framing. */
  readonly sectorBytes: number;
}

interface Comparison {
  readonly skein: ActRound[];
  readonly receipt: Round[];
  readonly fixed: Round[];
}

export default async function membersBench(): Promise<readonly Measurement[]> {
  compiled();
  const { PREPARE_MS_MAX } = await import('./members/workload.ts');
  const few = await withCluster(2, async (cluster) => {
    await act(cluster, 'instant');
    return { heap: await idleBytes(cluster), summarized: await summarize(cluster) };
  });
  return withCluster(MEMBERS / LINKS.length, async (cluster) => {
    const warmUps = [await act(cluster, 'instant')];
    const compare = async (workload: Workload): Promise<Comparison> => {
      const safeMs = LINK_MS_MAX + PREPARE_MS_MAX[workload] + MARGIN_MS;
      for (let round = 0; round < WARM_UPS; round++) warmUps.push(await act(cluster, workload));
      const rounds: Comparison = { skein: [], receipt: [], fixed: [] };
      for (let round = 0; round < ROUNDS; round++) {
        rounds.skein.push(await act(cluster, workload));
        if (round >= BASELINE_ROUNDS) continue;
        rounds.receipt.push(await broadcast(cluster, workload, null, safeMs));
        rounds.fixed.push(await broadcast(cluster, workload, safeMs, safeMs));
      }
      return rounds;
    };
    const bytes = ((await idleBytes(cluster)) - few.heap) / (MEMBERS - 2 * LINKS.length);
    const instant = await compare('instant');
    const mixed = await compare('mixed');
    const summarized = await summarize(cluster);
    const names = { receipt: 'act on receipt', fixed: 'fixed safe T' };
    const row = (
      name: string,
      rounds: typeof mixed,
      key: keyof Round,
      baseline: keyof typeof names,
    ): Measurement => ({
      name,
      unit: key === 'inside' ? '%' : 'ms',
      better: key === 'inside' ? 'higher' : 'lower',
      samples: rounds.skein.map((one) => one[key]),
      baseline: { name: names[baseline], samples: rounds[baseline].map((one) => one[key]) },
    });
    const rows = (label: string, rounds: typeof mixed): Measurement[] => [
      {
        ...row(`${label}: spread of action times, p1 to p99`, rounds, 'spreadMs', 'receipt'),
        target: { ratio: 0.1 },
      },
      {
        ...row(`${label}: members inside the window`, rounds, 'inside', 'fixed'),
        target: { value: 99 },
      },
      row(`${label}: time to T`, rounds, 'toTargetMs', 'fixed'),
      {
        ...row(`${label}: time prepared and waiting`, rounds, 'waitingMs', 'fixed'),
        target: { ratio: 0.5 },
      },
    ];
    return [
      ...rows('Prepared in 20 ms to 3 s', mixed),
      ...rows('Prepared at once', instant),
      {
        name: 'Members inside the window in the worst round',
        unit: '%',
        better: 'higher',
        samples: [
          Math.min(
            ...[...instant.skein, ...mixed.skein, ...summarized].map(({ inside }) => inside),
          ),
        ],
        target: { value: 99 },
      },
      {
        name: 'Members inside the window in the worst warm-up round',
        unit: '%',
        better: 'higher',
        samples: [Math.min(...warmUps.map(({ inside }) => inside))],
        target: { value: 99 },
      },
      {
        name: "Root's traffic per sector and action, listing exceptions",
        unit: 'B',
        samples: summarized.map(({ sectorBytes }) => sectorBytes),
        baseline: {
          name: '2 members per sector',
          samples: few.summarized.map(({ sectorBytes }) => sectorBytes),
        },
        target: { ratio: 1.5 },
      },
      {
        name: "Root's traffic per sector and action, listing all members",
        unit: 'B',
        samples: instant.skein.map(({ sectorBytes }) => sectorBytes),
      },
      {
        name: 'Memory of an idle member, on all nodes',
        unit: 'B',
        samples: [bytes],
        target: { value: 2000 },
      },
    ];
  });
}

async function summarize(cluster: Cluster): Promise<ActRound[]> {
  const rounds: ActRound[] = [];
  while (rounds.length < BASELINE_ROUNDS) rounds.push(await act(cluster, 'instant', 'exceptions'));
  return rounds;
}

/**
 * Call it after an operation, so that what members keep of it counts. Compare processes of equal
 * age: older ones have freed start-up code.
 */
async function idleBytes(cluster: Cluster): Promise<number> {
  await sleep(SETTLE_MS);
  const sizes = await Promise.all(
    [cluster.root, ...cluster.nodes].map((node) => order(node, 'heapBytes')),
  );
  return sizes.reduce((sum, size) => sum + size);
}

async function act(
  cluster: Cluster,
  workload: Workload,
  outcomes: 'all' | 'exceptions' = 'all',
): Promise<ActRound> {
  const options = { quorum: QUORUM, windowMs: WINDOW_MS, marginMs: MARGIN_MS, outcomes };
  const relayedBytes = (): number => cluster.relays.reduce((sum, relay) => sum + relay.bytes(), 0);
  const before = relayedBytes();
  const { sentAt, at, committed } = await order(cluster.root, 'act', { workload, options });
  const sectorBytes = Math.round((relayedBytes() - before) / LINKS.length);
  const round = await roundOf(cluster, sentAt, at);
  if (round.acted !== committed) {
    throw new Error(`${committed} commits were reported, but ${round.acted} members acted`);
  }
  return { ...round, sectorBytes };
}

async function broadcast(
  cluster: Cluster,
  workload: Workload,
  leadMs: number | null,
  safeMs: number,
): Promise<Round> {
  const { sentAt, at } = await order(cluster.root, 'broadcast', { workload, leadMs });
  await sleep(safeMs + 1000);
  return roundOf(cluster, sentAt, at);
}

async function roundOf(
  { nodes }: Cluster,
  sentAt: number,
  at: number | null,
): Promise<Round & { readonly acted: number }> {
  const logs = await Promise.all(nodes.map((node) => order(node, 'takeLog')));
  const all = logs.flatMap(({ preparedAt, actedAt }) =>
    [...actedAt].map((time, i) => ({ time, waited: time - preparedAt[i]! })),
  );
  const acted = all.filter(({ time }) => !Number.isNaN(time)).toSorted((a, b) => a.time - b.time);
  const quantile = (share: number): number =>
    acted[Math.floor(share * (acted.length - 1))]?.time ?? NaN;
  const target = at ?? quantile(0.5);
  return {
    acted: acted.length,
    spreadMs: quantile(0.99) - quantile(0.01),
    inside:
      (100 * acted.filter(({ time }) => Math.abs(time - target) <= WINDOW_MS).length) / all.length,
    toTargetMs: target - sentAt,
    waitingMs: acted.reduce((sum, { waited }) => sum + waited, 0) / acted.length,
  };
}
