/**
 * Detects whether the working directory is outside any git repository. There, commands fall back to
 * fleets instead of reporting a git error.
 */
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { Surface } from '../shared/surface.ts';

/** Works without git being installed. A bare repository counts as git. */
export function isOutsideGit({ cwd, env }: Surface): boolean {
  if ((env['GIT_DIR'] ?? '') !== '') return false;
  for (let directory = cwd; ; directory = dirname(directory)) {
    const has = (name: string): boolean => existsSync(join(directory, name));
    if (has('.git') || (has('HEAD') && has('objects'))) return false;
    if (dirname(directory) === directory) return true;
  }
}
