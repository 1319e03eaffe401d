/**
 * Finds the state directory and the cluster that a process should work on, without connecting to
 * either.
 */
import { basename, dirname } from 'node:path';
import { errorMessage } from '../core/kernel/index.ts';
import { readRecord, recordPaths } from '../features/fleet/cluster/node-record.ts';
import type { ConnectClusterOptions } from '../features/fleet/index.ts';
import { locateHome } from '../platform/home-location.ts';
import type { Outcome } from '../platform/index.ts';
import { ProblemError } from '../platform/problem.ts';
import type { Runs, OpenRuns } from './repo/index.ts';

/**
 * Cluster settings from flags and environment variables. `store` is the database URL. Without it,
 * the connection settings come from the record that a node has left in the state directory.
 */
export type ClusterSettings = Partial<Omit<ConnectClusterOptions, 'fleet' | 'home'>>;

export interface Location {
  readonly cwd: string;
  readonly env: Readonly<Record<string, string | undefined>>;
  /** The state directory. Null means `SKEIN_HOME`, or else the nearest `.skein`. */
  readonly home: string | null;
  /** The state directory need not exist yet. */
  readonly create?: boolean;
  /** Whether runs are looked up in the repository around `cwd`, regardless of `home`. */
  readonly hasRuns: boolean;
  readonly cluster?: ClusterSettings;
  readonly openRepository: OpenRuns;
}

export function namesRun(word: string | null | undefined): boolean {
  return /^(?:run\/|skein\/)?[1-9]\d{0,8}$/.test(word ?? '');
}

/**
 * Opens the halts, ledgers and runs of the state directory, which may be outside any git
 * repository. `isForRun` is true if the command names a run.
 */
export async function openDirectory(location: Location, isForRun: boolean): Promise<Outcome<Runs>> {
  const { cwd, env, openRepository } = location;
  if (location.hasRuns && isForRun) {
    // A run belongs to its repository, even if another `.skein` is nearer.
    const repository = await openRepository(cwd);
    if (repository.ok) return repository;
  }
  const home = locateHome(location);
  if (home.ok) return openRepository(cwd, { home: home.value });
  if (location.home !== null || (env['SKEIN_HOME'] ?? '') !== '') return home;
  // GIT_DIR can name a repository when no parent directory has a .git.
  const repository = await openRepository(cwd);
  return repository.ok ? repository : home;
}

/**
 * Returns the address of the cluster that the settings name, or else of the cluster that has a node
 * in this state directory, or null. Without `fleet`, only one fleet may have a node here.
 */
export function findCluster(
  location: Location,
  fleet: string | null,
): ConnectClusterOptions | null {
  const { cluster: given = {} } = location;
  const found = locateHome(location);
  const home = found.ok ? found.value : undefined;
  if (given.store !== undefined) {
    return { ...given, store: given.store, fleet: fleet ?? undefined, home };
  }
  try {
    const record = home === undefined ? null : readRecord(home, fleet ?? undefined);
    const security = { ...record?.security, ...given.security };
    const regionStores = { ...record?.regionStores, ...given.regionStores };
    return (
      record && {
        store: record.store,
        regionStores,
        nats: record.nats,
        security,
        fleet: record.fleet,
        home,
      }
    );
  } catch (error) {
    throw new ProblemError({ kind: 'usage', what: errorMessage(error), next: 'pass --fleet NAME' });
  }
}

/** The fleets that have a node in the state directory. */
export function fleetsWithNode(location: Location): string[] {
  const home = locateHome(location);
  if (!home.ok) return [];
  return recordPaths(home.value)
    .map((path) => basename(dirname(path)))
    .filter((name) => readRecord(home.value, name) !== null);
}
