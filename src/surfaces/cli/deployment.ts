/**
 * Reads the flags that select a deployment (a state directory or a cluster), and runs an operation
 * on it.
 */
import { withDeployment } from '../../operations/deployments.ts';
import type { Deployment, Target } from '../../operations/index.ts';
import { type ClusterSettings, findCluster } from '../../operations/location.ts';
import type { Outcome } from '../../platform/index.ts';
import { ProblemError, unwrap } from '../../platform/problem.ts';
import type { Parsed } from '../shared/flags.ts';
import { locationFromFlags } from '../shared/home.ts';
import type { Surface } from '../shared/surface.ts';
import { readClusterAddress, readRegionStores } from './cluster/address.ts';
import { readSecurityOptions } from './cluster/security-variables.ts';

/**
 * What a command needs from its deployment. `reach` is `directory` to never use a cluster,
 * `database` for all fleets of a cluster, or `fleet` for one of them. With `create`, the state
 * directory need not exist.
 */
type CommandTarget = Target & { readonly create?: boolean };
type Operation<T> = (deployment: Deployment) => T | Promise<T>;

/**
 * Opens the selected deployment and calls `use` with it. `--fleet` must name a fleet in a cluster,
 * unless the target's `requiresCluster` is false.
 */
export async function operate<T>(
  flags: Parsed,
  surface: Surface,
  target: CommandTarget,
  use: Operation<T>,
): Promise<T> {
  if (flags.on('local') && flags.text('store') !== null) {
    throw new ProblemError({
      kind: 'usage',
      what: '--local excludes --store',
      next: 'pass one of them',
    });
  }
  const reach = flags.on('local') ? 'directory' : target.reach;
  const cluster = reach === 'directory' ? {} : clusterSettings(flags, surface);
  const location = {
    ...locationFromFlags(flags, surface),
    create: target.create ?? false,
    cluster,
  };
  const named = flags.text('fleet');
  return withDeployment(
    location,
    { requiresCluster: named !== null, ...target, reach, fleet: named ?? target.fleet ?? null },
    use,
  );
}

export function clusterSettings(flags: Parsed, surface: Surface): ClusterSettings {
  const given = unwrap(readClusterAddress(flags, surface));
  return (
    given ?? {
      security: readSecurityOptions(surface) ?? {},
      regionStores: unwrap(readRegionStores(flags, surface)) ?? {},
    }
  );
}

/**
 * Finds the cluster that the flags, the environment or the state directory name, without
 * connecting. The value is null if there is none.
 */
export function clusterAddress(
  flags: Parsed,
  surface: Surface,
): Outcome<ReturnType<typeof findCluster>> {
  try {
    const location = {
      ...locationFromFlags(flags, surface),
      cluster: clusterSettings(flags, surface),
    };
    return { ok: true, value: findCluster(location, flags.text('fleet')) };
  } catch (error) {
    if (!(error instanceof ProblemError)) throw error;
    return { ok: false, problem: error.problem };
  }
}
