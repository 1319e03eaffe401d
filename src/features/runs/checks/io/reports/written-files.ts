/**
 * Finds the report files that one run of a check creates or modifies. Files that it left untouched
 * are ignored.
 */
import { glob, realpath, stat } from 'node:fs/promises';
import { basename, resolve, sep } from 'node:path';

/** Call this before the check starts, and call the returned function after it ends. */
export async function watchFiles(
  patterns: readonly string[],
  cwd: string,
  clone: string,
): Promise<() => Promise<string[]>> {
  const before = await readFileStamps(patterns, cwd, clone);
  return async () =>
    [...(await readFileStamps(patterns, cwd, clone))].flatMap(([path, stamp]) =>
      before.get(path) === stamp ? [] : path,
    );
}

/**
 * Records the inode, size and ctime of matching regular files. This process is not sandboxed, so
 * files outside the clone are skipped.
 */
async function readFileStamps(
  patterns: readonly string[],
  cwd: string,
  clone: string,
): Promise<Map<string, string>> {
  const stamps = new Map<string, string>();
  const inside = (await realpath(clone)) + sep;
  const exclude = (path: string): boolean => /^(?:node_modules|\.git)$/.test(basename(path));
  for await (const found of glob([...patterns], { cwd, exclude })) {
    const path = await realpath(resolve(cwd, found)).catch(() => '');
    const file = path.startsWith(inside)
      ? await stat(path, { bigint: true }).catch(() => null)
      : null;
    if (file?.isFile() === true) stamps.set(path, `${file.ino} ${file.size} ${file.ctimeNs}`);
  }
  return stamps;
}
