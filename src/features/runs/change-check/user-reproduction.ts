/** Reads the test files that the user names as an independent reproduction. */
import { lstat, readFile } from 'node:fs/promises';
import { isAbsolute, join, relative, resolve } from 'node:path';
import { ProblemError } from '../../../platform/problem.ts';
import { realPath } from '../../../runtime/embedded/paths.ts';
import type { ReproductionFile } from '../verdict/reproduction/reproduction-files.ts';
import { git, type GitIo, gitOk } from '../workspace/io/index.ts';
import type { CheckOptions } from './types.ts';

const FILE_BYTES_MAX = 16 * 1024 * 1024; // all files are stored in one JSON text

/**
 * Reads each file from the working tree, or from the checked `commit` if it is not there. Throws
 * `ProblemError`.
 */
export async function readUserReproduction(
  io: GitIo,
  top: string,
  commit: string | null,
  { reproduction = [], cwd = top }: CheckOptions,
): Promise<ReproductionFile[]> {
  const files = new Map<string, ReproductionFile>();
  for (const given of reproduction) {
    const refuse = (why: string): Error =>
      new ProblemError({
        kind: 'usage',
        what: `the reproduction ${given} ${why}`,
        next: 'name each test file with its own --reproduction',
      });
    const absolute = resolve(realPath(cwd) ?? cwd, given);
    const path = relative(top, isAbsolute(given) ? (realPath(absolute) ?? absolute) : absolute);
    if (path.split('/').some((part) => part === '..' || part.toLowerCase() === '.git')) {
      throw refuse("is not among the repository's files");
    }
    const onDisk = await lstat(join(top, path)).catch(() => null);
    if (onDisk !== null && !onDisk.isFile()) throw refuse('is not a regular file');
    if ((onDisk?.size ?? 0) > FILE_BYTES_MAX) throw refuse(`has more than ${FILE_BYTES_MAX} bytes`);
    const mode = ((onDisk?.mode ?? 0) & 0o100) === 0 ? '100644' : '100755';
    const file: ReproductionFile | null =
      onDisk === null
        ? await readCommitted(io, top, commit, path)
        : { path, mode, content: await readFile(join(top, path)) };
    if (file === null) {
      throw refuse(
        `is not a file of the working tree${commit === null ? '' : ' or of the change'}`,
      );
    }
    files.set(path, file);
  }
  return [...files.values()];
}

async function readCommitted(
  io: GitIo,
  top: string,
  commit: string | null,
  path: string,
): Promise<ReproductionFile | null> {
  if (commit === null) return null;
  const options = { cwd: top, asUser: true };
  const [mode, , id = ''] = (await gitOk(io, ['ls-tree', commit, '--', path], options)).split(/\s/);
  if (mode !== '100644' && mode !== '100755') return null;
  const shown = await git(io, ['cat-file', 'blob', id], {
    ...options,
    outputBytesMax: FILE_BYTES_MAX,
  });
  return shown.code === 0 && !shown.outputLimit ? { path, mode, content: shown.bytes } : null;
}
