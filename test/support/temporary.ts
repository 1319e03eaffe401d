import { mkdtempSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { atFileEnd } from '../leavings.ts';

/**
 * The real path of a new directory, which is removed when the test file ends. Keep `name` short if
 * it will hold a socket.
 */
export function temporaryDirectory(name: string, parent = tmpdir()): string {
  const directory = realpathSync(mkdtempSync(join(parent, `skein-${name}-`)));
  // Not at the end of each test: creating files right after deleting many is ten times as slow on
  // ext4.
  atFileEnd(() => rmSync(directory, { recursive: true, force: true, maxRetries: 10 }));
  return directory;
}
