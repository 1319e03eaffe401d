/** Where a state directory keeps its memory, for code that needs to know without opening it. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';

export const MEMORY_REALM = 'memory';

/**
 * The directory of the memories that coding agents have proposed, by run. They wait there until
 * their changes land.
 */
export function proposalsDirectory(home: string): string {
  return join(home, 'memory', 'proposals');
}

export function hasMemory(home: string): boolean {
  return existsSync(join(home, 'memory', 'host'));
}
