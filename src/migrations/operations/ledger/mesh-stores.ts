/**
 * Finds the stores of the standalone meshes of releases up to 0.7.0. Each is named after its number
 * of agents, as in `mesh/30000`.
 */
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';

/** The path for a ledger's name, or null if it is not the name of such a store. */
export function meshStorePath(home: string, name: string): string | null {
  return /^mesh\/\d+$/.test(name) ? join(home, name, 'store.db') : null;
}

/** Maps the name of each store in a state directory to its path. */
export function findMeshStores(home: string): ReadonlyMap<string, string> {
  const directory = join(home, 'mesh');
  const stores = new Map<string, string>();
  for (const size of existsSync(directory) ? readdirSync(directory) : []) {
    const path = meshStorePath(home, `mesh/${size}`);
    if (path !== null && existsSync(path)) stores.set(`mesh/${size}`, path);
  }
  return stores;
}
