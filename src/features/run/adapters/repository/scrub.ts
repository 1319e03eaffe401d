/**
 * Takes out of a used checkout everything that is not exactly as git wrote it. It trusts a file's change time and inode, to the
 * nanosecond, because a program can restore every other attribute and git itself compares whole seconds.
 */
import { lstatSync, readdirSync, rmdirSync, unlinkSync } from 'node:fs';
import { setImmediate } from 'node:timers/promises';
import { type Entry, stampOf } from './index-file.ts';
import { removeInBackground } from './remove-tree.ts';

const ENTRIES_PER_TURN = 1024; // a few milliseconds

/**
 * Leaves only untouched files of `entries`, in folders with `folderMode`; `.git` and submodules go too. Follows no link.
 * Rejects when something cannot be read or removed, as with a name that is not UTF-8.
 */
export async function scrub(tree: string, entries: readonly Entry[], folderMode: number, trash: string): Promise<void> {
  const stamps = new Map(entries.map(({ path, stamp }) => [path, stamp]));
  const folders = foldersOf(entries);
  let count = 0;
  /** True when something is left in it. */
  const visit = async (folder: string): Promise<boolean> => {
    let isUsed = false;
    for (const entry of readdirSync(`${tree}/${folder}`, { withFileTypes: true })) {
      const path = folder + entry.name;
      const file = `${tree}/${path}`;
      if (entry.name.includes('\uFFFD')) throw new Error(`the name of ${file} is not UTF-8`);
      if (!entry.isDirectory()) {
        if (stamps.has(path) && stamps.get(path) === stampOf(lstatSync(file, { bigint: true }))) isUsed = true;
        else unlinkSync(file);
      } else if (!folders.has(`${path}/`) || lstatSync(file).mode !== folderMode) await removeInBackground(file, trash);
      else if (await visit(`${path}/`)) isUsed = true;
      else rmdirSync(file);
      if (++count % ENTRIES_PER_TURN === 0) await setImmediate();
    }
    return isUsed;
  };
  if (lstatSync(tree).mode !== folderMode) throw new Error(`${tree} is no longer a plain folder`);
  await visit('');
}

/** Every folder that holds one of the entries, at any depth, with a final `/`. */
export function foldersOf(entries: readonly Entry[]): ReadonlySet<string> {
  const folders = new Set<string>();
  for (const { path } of entries)
    for (let end = path.lastIndexOf('/'); end > 0; end = path.lastIndexOf('/', end - 1)) {
      const folder = path.slice(0, end + 1);
      if (folders.has(folder)) break;
      folders.add(folder);
    }
  return folders;
}
