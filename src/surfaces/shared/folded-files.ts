/** Decides which files of a change a review names without showing their lines. */
import { isLockFile } from '../../features/run/verdict/evidence-display.ts';

/** A shorter change of a lock file hides nothing else, and may have been made by hand. */
const SHOWN_LINES_MAX = 20;

export function isFolded(path: string, changedLines: number): boolean {
  return changedLines > SHOWN_LINES_MAX && isLockFile(path);
}
