/**
 * Erases and exports end users: through a fleet's process if it runs, and otherwise in the files of
 * an embedded fleet.
 */
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { errorMessage, SkeinError } from '../core/kernel/index.ts';
import { recordPath } from '../features/fleet/cluster/node-record.ts';
import { findFleet } from '../features/fleet/client/connection.ts';
import { partitionDirectory } from '../features/fleet/names.ts';
import { remoteUsers, type ServedUsers } from '../features/fleet/users/methods.ts';
import { repeatStoppedErasures, withStoppedFleet } from '../features/fleet/users/stopped.ts';
import type { ClusterSettings } from './location.ts';
import { connectToFleet } from './running-fleet.ts';

/**
 * Calls `use` with the operations on a fleet's end users. If `fleet` is not given, exactly one
 * fleet must be running. Rejects with `SkeinError`.
 */
export async function withUsers<T>(
  home: string,
  cluster: ClusterSettings,
  fleet: string | undefined,
  use: (users: ServedUsers, fleet: string) => Promise<T>,
): Promise<T> {
  if (
    cluster.store === undefined &&
    fleet !== undefined &&
    isEmbedded(home, fleet) &&
    !(await isRunning(home, fleet))
  ) {
    return withStoppedFleet(home, fleet, (users) => use(users, fleet));
  }
  const link = await connectToFleet(home, cluster, fleet);
  try {
    const users = remoteUsers((request) => link.connection.request(request));
    return await use(users, link.connection.fleet.name);
  } finally {
    await link.close();
  }
}

/**
 * Repeats earlier erasures after a restore, which may have brought the data back. Returns a
 * description of each part that could not be erased. Each fleet retries those parts when it starts.
 */
export async function repeatErasuresIn(home: string, fleets: readonly string[]): Promise<string[]> {
  const left: string[] = [];
  for (const fleet of fleets) {
    const unreached = await repeatStoppedErasures(home, fleet).catch((error: unknown) => [
      errorMessage(error),
    ]);
    left.push(...unreached.map((detail) => `${fleet}: ${detail}`));
  }
  return left;
}

function isEmbedded(home: string, fleet: string): boolean {
  return (
    existsSync(join(partitionDirectory(home, fleet, 0), 'store.db')) &&
    !existsSync(dirname(recordPath(home, fleet)))
  );
}

function isRunning(home: string, fleet: string): Promise<boolean> {
  return findFleet(home, fleet, 0).then(
    () => true,
    (error: unknown) => !(error instanceof SkeinError && error.code === 'not-running'),
  );
}
