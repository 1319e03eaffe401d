/**
 * Copies what a restore must not undo from the state directory that it replaces to the staging
 * directory.
 */
import { appendFileSync, existsSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { listStateFiles, MEMBER_COMMITS } from './io/index.ts';

/**
 * Carries over the local records that are newer than the backup:
 * - Erasure logs, so that a user who was erased since is erased again.
 * - Registries of members' keys, so that a key that was rotated or revoked stays so.
 * - The ids of the actions that local members have committed, so that they do not commit them
 *   again.
 */
export function carryOverRecords(stateDirectory: string, stagingDirectory: string): void {
  if (!existsSync(stateDirectory)) return;
  for (const { path } of listStateFiles(stateDirectory)) {
    const local = join(stateDirectory, path);
    const restored = join(stagingDirectory, path);
    if (!existsSync(dirname(restored))) continue;
    if (path.endsWith('/erasures.jsonl')) {
      appendFileSync(restored, readFileSync(local), { mode: 0o600 });
    } else if (path.endsWith('/member-keys.jsonl')) {
      writeFileSync(restored, Buffer.concat([restored, local].map(readWholeLines)), {
        mode: 0o600,
      });
    } else if (MEMBER_COMMITS.test(path)) {
      writeFileSync(restored, readFileSync(local), { mode: 0o600 });
    }
  }
}

function readWholeLines(file: string): Buffer {
  const content = existsSync(file) ? readFileSync(file) : Buffer.alloc(0);
  return content.subarray(0, content.lastIndexOf('\n') + 1);
}
