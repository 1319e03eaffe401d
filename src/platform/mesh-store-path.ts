/** The paths at which a mesh of numbered agents keeps its records. */
import { join } from 'node:path';

/** The directory of the mesh's host. `started` is the number of agents, which identifies the mesh in a state directory. */
export function storeDirectory(home: string, started: number | string): string {
  return join(home, 'mesh', String(started));
}

export function storePath(home: string, started: number | string): string {
  return join(storeDirectory(home, started), 'store.db');
}
