/**
 * Pauses, resumes and deletes the schedules of a fleet that is not running, directly in its store.
 */
import { join } from 'node:path';
import { SkeinError } from '../../../core/kernel/index.ts';
import { fileBlobs } from '../../../runtime/embedded/blobs.ts';
import { witnessPath } from '../../../runtime/embedded/places.ts';
import { withClosedStore } from '../../../runtime/embedded/store/pruning/prune-closed.ts';
import type { ClusterClient } from '../cluster/client.ts';
import { closedStateAccess } from '../engine/storage/state-update.ts';
import type { StoredOutline } from '../inspect/source.ts';
import { listStates } from '../inspect/states.ts';
import { partitionDirectory } from '../names.ts';
import { type ActionRequest, actionTarget, actOnSchedule, performAction } from './actions.ts';

/**
 * Returns whether the schedule existed. Rejects with a `StoreError` of the code `busy` if the fleet
 * is running.
 */
export function actInStoppedFleet(
  home: string,
  fleet: string,
  outline: StoredOutline,
  request: ActionRequest,
): Promise<boolean> {
  const directory = partitionDirectory(home, fleet, 0);
  return withClosedStore(
    join(directory, 'store.db'),
    { path: witnessPath(home), name: `host/flow/${fleet}` },
    (closed) => {
      const states = closedStateAccess(closed, fileBlobs(join(directory, 'blobs')));
      return actOnSchedule(request, outline.schedules ?? [], (action) =>
        performAction(states, action),
      );
    },
  );
}

/**
 * Like `actInStoppedFleet`. If a node takes the partition meanwhile, the database rejects the
 * change.
 */
export async function actInStoppedCluster(
  link: ClusterClient,
  outline: StoredOutline,
  request: ActionRequest,
): Promise<boolean> {
  const [postgres, { clusterPartition }] = await Promise.all([
    import('../../../runtime/postgres/index.ts'),
    import('../inspect/cluster-source.ts'),
  ]);
  const fleet = link.fleet.name;
  const heads = await postgres.locatedHeads((await link.stores()).databases, fleet, link);

  return actOnSchedule(request, outline.schedules ?? [], async (action) => {
    const { agent, key } = actionTarget(action);
    for (const head of heads) {
      const found = await listStates(
        { partitions: [clusterPartition(fleet, head)], unread: [] },
        agent,
        key,
      );
      if (found.length === 0) continue;

      const isUnowned = async (): Promise<boolean> =>
        (await link.owners()).every(({ host, node }) => host !== head.name || node === null);
      const blobs = postgres.postgresBlobs(head.database, fleet, AbortSignal.abort(), head.cipher);
      return postgres.withUnownedStore(head, isUnowned, (closed) =>
        performAction(closedStateAccess(closed, blobs), action),
      );
    }
    if (!action.isDefined || action.action !== 'pause') return false;
    // Only a node knows the partition in which a new state belongs.
    throw new SkeinError(
      'not-running',
      `the schedule ${action.name} has never run, so only a node can pause it: halt the fleet, start a node, and pause it then`,
    );
  });
}
