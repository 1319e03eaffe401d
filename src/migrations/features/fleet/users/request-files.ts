/**
 * Until 0.3.0, the file of a large request did not have its process id in its name, so only its age
 * shows that it is abandoned.
 */
import { rmSync, statSync } from 'node:fs';

const AGE_MS_MAX = 600_000;

export function removeOwnerlessRequests(paths: readonly string[]): void {
  for (const path of paths) {
    const writtenAt = statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0;
    if (writtenAt < Date.now() - AGE_MS_MAX) rmSync(path, { force: true });
  }
}
