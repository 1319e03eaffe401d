/** Finds the programs that set up a sandbox. The system's own come before those on PATH. */
import { accessSync, constants } from 'node:fs';
import { join } from 'node:path';

export function findTool(name: string): string | null {
  for (const directory of ['/usr/bin', '/bin', '/usr/sbin', '/sbin', '/usr/local/bin', ...(process.env.PATH ?? '').split(':')]) {
    const path = join(directory, name);
    try {
      accessSync(path, constants.X_OK);
      return path;
    } catch {
      // not here
    }
  }
  return null;
}
