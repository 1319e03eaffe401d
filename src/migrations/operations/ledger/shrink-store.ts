/** The file of a store that 0.1.0 created cannot shrink in place. */
import { storeError } from '../../../runtime/embedded/store/database.ts';
import { rebuildStore } from '../../../runtime/embedded/store/pruning/prune-closed.ts';

/** Rebuilds the store, unless it is `live`. Returns why that failed, or null. */
export function shrinkOldFile(path: string, live: boolean): string | null {
  if (live) {
    return 'an earlier version created its file, which reuses the freed space; prune it once while it is stopped to shrink it';
  }
  try {
    rebuildStore(path);
    return null;
  } catch (error) {
    return `its file could not be rebuilt, and reuses the freed space: ${storeError(path, error).message}`;
  }
}
