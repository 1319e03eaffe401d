/** Where a repository has its memory, for those who open none. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';

export const MEMORY_REALM = 'memory';

export function hasMemory(home: string): boolean {
  return existsSync(join(home, 'memory', 'host'));
}
