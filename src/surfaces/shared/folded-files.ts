/**
 * Decides which files of a change a review shows first, and which it names without showing their
 * lines.
 */
import {
  isLockFile,
  isMigration,
  isMigrationSnapshot,
} from '../../features/runs/verdict/evidence-display.ts';

export const FILE_ROLES = ['migration', 'migration snapshot', 'lock file'] as const;
export type FileRole = (typeof FILE_ROLES)[number];

/** A shorter change of a lock file hides nothing else, and may have been made by hand. */
const SHOWN_LINES_MAX = 20;

export function fileRole(path: string): FileRole | null {
  if (isMigration(path)) return 'migration';
  if (isMigrationSnapshot(path)) return 'migration snapshot';
  return isLockFile(path) ? 'lock file' : null;
}

/**
 * A snapshot only repeats what the migrations of its change say. In a change without one, it is the
 * only record of the edit.
 */
export function isFolded(path: string, changedLines: number, hasMigration: boolean): boolean {
  const role = fileRole(path);
  return role === 'migration snapshot'
    ? hasMigration
    : role === 'lock file' && changedLines > SHOWN_LINES_MAX;
}
