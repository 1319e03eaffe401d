/** An agent's TMPDIR. Tools create Unix sockets there, and a socket's path ends at 103 bytes on macOS and 107 on Linux. */
import { createHash } from 'node:crypto';
import { realpathSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const PARENT_BYTES_MAX = 40; // leaves as much for the names that tools add

/** The same for the same workspace, so that an attempt removes what a crashed one left. */
export function shortTemp(workspace: string): string {
  const usual = realpathSync.native(tmpdir());
  const parent = Buffer.byteLength(usual) <= PARENT_BYTES_MAX ? usual : realpathSync.native('/tmp');
  return join(parent, `skein-${createHash('sha256').update(`${process.getuid?.()}\0${workspace}`).digest('hex').slice(0, 12)}`);
}
