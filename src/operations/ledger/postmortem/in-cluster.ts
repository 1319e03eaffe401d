/** The post-mortem of a fleet in PostgreSQL, over all of its partitions. */
import type { Outcome } from '../../../platform/types.ts';
import type { Cluster } from '../cluster.ts';
import { clusterLedgers } from '../sources.ts';
import { verifyCluster } from '../verify-cluster.ts';
import { buildPostmortem } from './build.ts';
import type { Period, Postmortem } from './types.ts';

/**
 * Verifies the ledgers and builds the post-mortem. `subject` is the name of the fleet or of one
 * partition; null means the fleet.
 */
export async function clusterPostmortem(
  cluster: Cluster,
  subject: string | null,
  period: Period,
  home: string | undefined,
): Promise<Outcome<Postmortem>> {
  const verified = await verifyCluster(cluster, {
    partition: subject,
    against: null,
    keys: null,
    home,
  });
  if (!verified.ok) return verified;
  const isWhole = subject === null || subject === cluster.fleet.name;
  const names = new Set(verified.value.ledgers.map(({ name }) => name));
  const sources = (await clusterLedgers(cluster)).filter(({ name }) => isWhole || names.has(name));
  return { ok: true, value: await buildPostmortem(sources, verified.value, period) };
}
