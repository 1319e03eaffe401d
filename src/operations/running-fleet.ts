/**
 * Connects a command to a running fleet: to the nodes of the configured cluster, or else to its
 * process in the state directory.
 */
import { SkeinError } from '../core/kernel/index.ts';
import {
  connectInHome,
  findFleet,
  type FleetConnection,
} from '../features/fleet/client/connection.ts';
import type { ClusterSettings } from './location.ts';

// The wait for a fleet to start, in case `skein up &` was the previous command.
const START_MS = 3_000;
const RECONNECT_MS = 30_000;

export interface RunningFleetLink {
  readonly connection: FleetConnection;
  close(): Promise<void>;
}

/** Without `fleet`, exactly one must be running. Rejects with `SkeinError`. */
export async function connectToFleet(
  home: string,
  cluster: ClusterSettings,
  fleet?: string,
): Promise<RunningFleetLink> {
  const { store } = cluster;
  if (store === undefined) {
    return {
      connection: await connectInHome(home, fleet, START_MS, RECONNECT_MS),
      close: async () => {},
    };
  }
  const { connectToNodes } = await import('../features/fleet/cluster/fleet-connection.ts');
  return connectToNodes({ ...cluster, store, fleet, home }, START_MS, RECONNECT_MS);
}

export function hasRunningFleet(home: string): Promise<boolean> {
  return findFleet(home, undefined, 0).then(
    () => true,
    // Any other error means that several fleets are running.
    (error: unknown) => !(error instanceof SkeinError && error.code === 'not-running'),
  );
}
