/** Where a mesh of so many agents keeps its records. */
import { join } from 'node:path';

/** Of the mesh's own host. */
export function storeDirectory(home: string, started: number | string): string {
  return join(home, 'mesh', String(started));
}

export function storePath(home: string, started: number | string): string {
  return join(storeDirectory(home, started), 'store.db');
}
