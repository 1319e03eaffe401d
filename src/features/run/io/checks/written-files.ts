/** Finds the report files that one run of a check writes. A file that was there before it started does not count. */
import { glob, realpath, stat } from 'node:fs/promises';
import { basename, resolve, sep } from 'node:path';

/** Call it before the check starts, and the function that it returns once the check has ended. */
export async function watchFiles(patterns: readonly string[], cwd: string, clone: string): Promise<() => Promise<string[]>> {
  const before = await stampsOf(patterns, cwd, clone);
  return async () =>
    [...(await stampsOf(patterns, cwd, clone))].flatMap(([path, stamp]) => (before.get(path) === stamp ? [] : path));
}

/** Regular files inside the clone: this process is not sandboxed, so it follows no link that leads out. */
async function stampsOf(patterns: readonly string[], cwd: string, clone: string): Promise<Map<string, string>> {
  const stamps = new Map<string, string>();
  const inside = (await realpath(clone)) + sep;
  const exclude = (path: string): boolean => /^(?:node_modules|\.git)$/.test(basename(path));
  for await (const found of glob([...patterns], { cwd, exclude })) {
    const path = await realpath(resolve(cwd, found)).catch(() => '');
    const file = path.startsWith(inside) ? await stat(path, { bigint: true }).catch(() => null) : null;
    if (file?.isFile() === true) stamps.set(path, `${file.ino} ${file.size} ${file.ctimeNs}`);
  }
  return stamps;
}
