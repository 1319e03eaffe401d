/**
 * A server's responses to a Prometheus scrape and to a readiness probe. They cover the whole state
 * directory, or the cluster.
 */
import { errorMessage } from '../core/kernel/index.ts';
import { fetchHostHealth, listHosts } from '../platform/stored-hosts.ts';
import { ProblemError } from '../platform/problem.ts';
import { type Deployments, withDeployment } from './deployments.ts';
import { hostTarget } from './targets.ts';

export interface Readiness {
  readonly status: 'ready' | 'degraded' | 'not-ready';
  readonly reasons: readonly string[];
}

/** Returns the metrics in the Prometheus text format, or '' while there is nothing to measure. */
export async function scrapeMetrics(deployments: Deployments): Promise<string> {
  try {
    return (
      await withDeployment(deployments.location, hostTarget(null), (deployment) =>
        deployment.metrics(null),
      )
    ).text;
  } catch (error) {
    if (error instanceof ProblemError && (await isEmpty(deployments))) return '';
    throw error;
  }
}

export async function readReadiness(deployments: Deployments): Promise<Readiness> {
  const { hosts, unreadable } = listHosts(deployments.directory().home);
  try {
    await (await (await deployments.cluster())?.link())?.nodes();
  } catch (error) {
    return { status: 'not-ready', reasons: [errorMessage(error)] };
  }
  const hostProblems = hosts
    .filter(({ pid }) => pid !== null)
    .map(async (host) => {
      const health = await fetchHostHealth(host);
      if (health === null) return [`${host.label} does not answer`];
      const alerts = health.alerts.map(({ rule, detail }) => `${host.label}: ${rule}: ${detail}`);
      return health.failure === null ? alerts : [`${host.label} has failed: ${health.failure}`];
    });
  const reasons = [...unreadable, ...(await Promise.all(hostProblems)).flat()];
  return { status: reasons.length === 0 ? 'ready' : 'degraded', reasons };
}

async function isEmpty(deployments: Deployments): Promise<boolean> {
  const directory = deployments.directory();
  if (listHosts(directory.home).hosts.length + (await deployments.clusterFleets()).length > 0) {
    return false;
  }
  return ((await (await directory.runs().catch(() => null))?.list()) ?? []).length === 0;
}
