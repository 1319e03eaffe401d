/**
 * Chooses a short path for an agent's TMPDIR. Tools create Unix sockets there, and socket paths are limited to 103 bytes on macOS
 * and 107 on Linux.
 */
import { createHash } from 'node:crypto';
import { realpathSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const PARENT_BYTES_MAX = 40; // leaves at least 40 bytes for the names that tools append

/** The path depends only on the user and the workspace, so an attempt can clean up after a crashed one. */
export function shortTemp(workspace: string): string {
  const usual = realpathSync.native(tmpdir());
  const parent = Buffer.byteLength(usual) <= PARENT_BYTES_MAX ? usual : realpathSync.native('/tmp');
  return join(parent, `skein-${createHash('sha256').update(`${process.getuid?.()}\0${workspace}`).digest('hex').slice(0, 12)}`);
}
