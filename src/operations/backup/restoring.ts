/**
 * Detects an interrupted restore. Every `skein` command checks this, so the module only looks for
 * marker files and imports little.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';

/** The marker file, which holds the id of a restore until the restore is complete. */
export const RESTORE_MARKER = 'restoring';

/** The staging directory in which a restore is prepared. */
export const restoreStagingPath = (home: string): string => `${home}.restore`;

export function isRestoring(top: string, home: string = join(top, '.skein')): boolean {
  return [restoreStagingPath(home), home].some((directory) =>
    existsSync(join(directory, RESTORE_MARKER)),
  );
}
