/** Tells a directory in which only fleets can work from one in which git has a problem. */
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
