/**
 * How close members arrive to the fleet's prediction, in the cluster of the `members` benchmark.
 * The prediction is a member's `impedanceMs`, read before the action. The arrival is the time from
 * the root's request to prepare until the member is prepared, from the member's own log. The
 * baseline predicts that each member takes as long as in the previous action.
 */
import { compiled } from '../tools/bench/command.ts';
import { quantile } from '../tools/bench/figures.ts';
import type { Measurement } from '../tools/bench/measurement.ts';
import {
  type Cluster,
  LINK_MS_MAX,
  LINKS,
  MEMBERS,
  order,
  withCluster,
} from './members/cluster.ts';
import type { Workload } from './members/workload.ts';

const ROUNDS = 3;
const TOLERANCE_MS = 50;
/**
 * The invitation, the offer, the request to prepare, the votes and the decision each cross the
 * slowest link.
 */
const PROTOCOL_MS = 5 * LINK_MS_MAX;
const MARGIN_MS = 1_200;
/** It has no relay, so the start of its `prepare` marks when the root sent the request. */
const ROOT_MEMBERS = 1;

export default async function predictionBench(): Promise<readonly Measurement[]> {
  compiled();
  // `impedanceMs` is that of a member's slowest action, so the fast workload must come first.
  const compareBoth = async (cluster: Cluster): Promise<Measurement[]> => [
    ...(await compare(cluster, 'classes', "The design's classes")),
    ...(await compare(cluster, 'mixed', 'Prepared in 20 ms to 3 s')),
  ];
  return withCluster(MEMBERS / LINKS.length, compareBoth, ROOT_MEMBERS);
}

async function compare(
  cluster: Cluster,
  workload: Workload,
  label: string,
): Promise<Measurement[]> {
  // Without a target time, a cold action may take as long as it needs.
  await order(cluster.root, 'act', { workload, options: { outcomes: 'exceptions' } });
  await Promise.all([cluster.root, ...cluster.nodes].map((node) => order(node, 'takeLog')));
  let previous = await measureArrivals(cluster, workload);

  const errors: number[][] = [];
  const baselineErrors: number[][] = [];
  for (let round = 0; round < ROUNDS; round++) {
    const predicted = await order(cluster.root, 'impedances');
    const actual = await measureArrivals(cluster, workload);
    errors.push(absoluteErrors(predicted, actual));
    baselineErrors.push(absoluteErrors(previous, actual));
    previous = actual;
  }

  const row = (
    name: string,
    unit: string,
    summarize: (round: number[]) => number,
  ): Measurement => ({
    name: `${label}: ${name}`,
    unit,
    samples: errors.map(summarize),
    baseline: { name: 'previous arrival', samples: baselineErrors.map(summarize) },
  });
  return [
    {
      ...row(`within ${TOLERANCE_MS} ms of the prediction`, '%', percentWithinTolerance),
      better: 'higher',
    },
    row('prediction error, p90', 'ms', (round) => quantile(round, 0.9)),
  ];
}

/**
 * Milliseconds by member name. The action has a target time, because otherwise Skein postpones the
 * fast members' `prepare`.
 */
async function measureArrivals(
  { root, nodes }: Cluster,
  workload: Workload,
): Promise<Map<string, number>> {
  const { PREPARE_MS_MAX } = await import('./members/workload.ts');
  const at = Math.ceil(Date.now() + PROTOCOL_MS + PREPARE_MS_MAX[workload] + MARGIN_MS);
  await order(root, 'act', { workload, options: { at, outcomes: 'exceptions' } });
  const { startedAt } = await order(root, 'takeLog');
  if (startedAt === undefined) throw new Error("the root's member was not asked to prepare");

  const arrivals = new Map<string, number>();
  for (const [index, node] of nodes.entries()) {
    const { preparedAt } = await order(node, 'takeLog');
    for (const [member, time] of preparedAt.entries()) {
      arrivals.set(`gateway.${member + 1}@node${index}`, time - startedAt);
    }
  }
  return arrivals;
}

function absoluteErrors(
  predicted: ReadonlyMap<string, number | null>,
  actual: ReadonlyMap<string, number>,
): number[] {
  return Array.from(actual, ([member, ms]) => {
    const error = Math.abs(ms - (predicted.get(member) ?? Number.NaN));
    if (Number.isNaN(error)) throw new Error(`${member} has no prediction, or was never prepared`);
    return error;
  });
}

function percentWithinTolerance(errors: readonly number[]): number {
  return (100 * errors.filter((ms) => ms <= TOLERANCE_MS).length) / errors.length;
}
