/**
 * Chooses short paths for the TMPDIR of agents, checks and other programs. Tools create Unix
 * sockets there, and socket paths are limited to 103 bytes on macOS and 107 on Linux.
 */
import { createHash } from 'node:crypto';
import { realpathSync } from 'node:fs';
import { mkdtemp } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { mayWrite } from './places.ts';

const PARENT_BYTES_MAX = 40; // leaves at least 40 bytes for the names that tools append

/** The directory in which to create a program's TMPDIR. Its path has no symbolic link. */
export function shortTempParent(): string {
  const usual = realpathSync.native(tmpdir());
  return Buffer.byteLength(usual) <= PARENT_BYTES_MAX || !mayWrite('/tmp')
    ? usual
    : realpathSync.native('/tmp');
}

/**
 * The path depends only on the user and the `key`, so a program's next start can clean up after a
 * crashed one.
 */
export function shortTemp(key: string): string {
  const name = createHash('sha256')
    .update(`${process.getuid?.()}\0${key}`)
    .digest('hex')
    .slice(0, 12);
  return join(shortTempParent(), `skein-${name}`);
}

export function createShortTemp(prefix: string): Promise<string> {
  return mkdtemp(join(shortTempParent(), prefix));
}
