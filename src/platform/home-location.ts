/** Which directory is meant by `here`, also where no repository is. */
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';

/** Where what is no run keeps its things, a mesh or a flow: beside the repository or the `.skein` around it, else here. */
export function meshPlace(cwd: string): string {
  for (let at = cwd; ; at = dirname(at)) {
    if (existsSync(join(at, '.skein')) || existsSync(join(at, '.git'))) return at;
    if (dirname(at) === at) return cwd;
  }
}
