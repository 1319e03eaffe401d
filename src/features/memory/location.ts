/** Where a repository has its memory, for those who open none. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';

export const MEMORY_REALM = 'memory';

/** What the attempts of coding agents proposed, by run, until their changes land. */
export function proposalsDirectory(home: string): string {
  return join(home, 'memory', 'proposals');
}

export function hasMemory(home: string): boolean {
  return existsSync(join(home, 'memory', 'host'));
}
