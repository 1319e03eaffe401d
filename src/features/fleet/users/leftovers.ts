/**
 * As part of an erasure, removes the copies of payloads that killed commands have left behind:
 * large requests, the attachments of coding agents, and unfinished backups, restores and exports.
 */
import { existsSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { lockFile } from '../../../runtime/embedded/file-lock.ts';
import { readProcessIdentity } from '../../../runtime/embedded/process-identity.ts';
import {
  removeAbandonedDirectories,
  removeAbandonedFiles,
} from '../../../runtime/embedded/temporary-files.ts';
import { removeOwnerlessRequests } from '../../../migrations/features/fleet/users/request-files.ts';
import { REQUEST_FOLDER } from '../names.ts';

/**
 * Removes the leftovers. Returns a note about each copy that has to stay because a command may
 * still need it.
 */
export function removeLeftovers(home: string): string[] {
  removeAbandonedFiles(tmpdir());
  for (const host of namesIn(join(home, 'hosts'))) {
    const folder = join(home, 'hosts', host, REQUEST_FOLDER);
    removeAbandonedFiles(folder);
    removeOwnerlessRequests(namesIn(folder).map((name) => join(folder, name)));
  }
  const kept = removeAbandonedDirectories().map(
    (path) => `a killed coding agent has left files in ${path}: delete them`,
  );
  return [...kept, ...removeBackups(home), ...removeRestore(`${resolve(home)}.restore`)];
}

function removeBackups(home: string): string[] {
  return namesIn(home).flatMap((name) => {
    const pid = /^backup-(\d+)$/.exec(name)?.[1];
    const path = join(home, name);
    if (pid === undefined) return [];
    if (readProcessIdentity(Number(pid)) !== null) {
      return [
        `a backup has a copy in ${path}: wait for process ${pid}, or delete the copy if that is not skein backup`,
      ];
    }
    rmSync(path, { recursive: true, force: true });
    return [];
  });
}

/**
 * Removes the working directory of an abandoned restore. A directory with a `restoring` marker file
 * is kept, because that restore may have committed, and the directory is then about to replace the
 * state directory.
 */
function removeRestore(path: string): string[] {
  if (!existsSync(join(path, 'restoring.db'))) return [];
  const lock = lockFile(join(path, 'restoring.db'), 0);
  try {
    if (lock === null || existsSync(join(path, 'restoring'))) {
      return [
        `an unfinished restore has a copy in ${path}: complete it with skein restore, or delete the copy`,
      ];
    }
    rmSync(path, { recursive: true, force: true });
    return [];
  } finally {
    lock?.close();
  }
}

function namesIn(directory: string): string[] {
  return existsSync(directory) ? readdirSync(directory) : [];
}
