/**
 * The state directory that a backup is made of or restored to, and its git repository if it has
 * one.
 */
import { existsSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { direct } from '../../runtime/embedded/index.ts';
import { locateRepository } from '../../features/runs/workspace/io/repository/open.ts';

export interface BackupSite {
  readonly home: string;
  /** The directory that contains `home`. */
  readonly top: string;
  /** Whether `home` is the `.skein` of a repository, whose refs then belong to it. */
  readonly hasGit: boolean;
}

export async function findBackupSite(
  top: string,
  home: string = join(top, '.skein'),
): Promise<BackupSite> {
  const parent = dirname(home);
  const mayHaveGit = basename(home) === '.skein' && existsSync(parent);
  const found = mayHaveGit
    ? await locateRepository({ exec: direct }, parent).catch(() => null)
    : null;
  return {
    home,
    top: parent,
    hasGit: found?.ok === true && (found.top === parent || existsSync(join(parent, '.git'))),
  };
}
