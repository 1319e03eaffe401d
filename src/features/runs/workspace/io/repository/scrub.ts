/**
 * Prepares a used checkout for reuse by deleting everything that is not exactly as git wrote it. It
 * compares each file's inode and nanosecond ctime, because a program can restore every other
 * attribute and git itself compares only whole seconds.
 */
import { lstatSync, readdirSync, rmdirSync, unlinkSync } from 'node:fs';
import { setImmediate } from 'node:timers/promises';
import { type Entry, fileStamp } from './index-file.ts';
import { removeInBackground } from './remove-tree.ts';

const ENTRIES_PER_TURN = 1024; // a few milliseconds of work before yielding to the event loop

/**
 * Deletes everything in the checkout `tree` except the files that are unmodified according to its
 * git index (`entries`). A folder is deleted whole if its mode is no longer `folderMode`, and so
 * are `.git` and submodules. Large folders are moved to `trash` and deleted in the background. Does
 * not follow links. Rejects if something cannot be read or removed, such as a name that is not
 * UTF-8.
 */
export async function scrub(
  tree: string,
  entries: readonly Entry[],
  folderMode: number,
  trash: string,
): Promise<void> {
  const stamps = new Map(entries.map(({ path, stamp }) => [path, stamp]));
  const folders = ancestorFolders(entries);
  let count = 0;
  /** Returns true if the folder still contains something. */
  const visit = async (folder: string): Promise<boolean> => {
    let hasContent = false;
    for (const entry of readdirSync(`${tree}/${folder}`, { withFileTypes: true })) {
      const path = folder + entry.name;
      const file = `${tree}/${path}`;
      if (entry.name.includes('\uFFFD')) throw new Error(`the name of ${file} is not UTF-8`);
      if (!entry.isDirectory()) {
        if (stamps.has(path) && stamps.get(path) === fileStamp(lstatSync(file, { bigint: true }))) {
          hasContent = true;
        } else {
          unlinkSync(file);
        }
      } else if (!folders.has(`${path}/`) || lstatSync(file).mode !== folderMode) {
        await removeInBackground(file, trash);
      } else if (await visit(`${path}/`)) {
        hasContent = true;
      } else {
        rmdirSync(file);
      }
      if (++count % ENTRIES_PER_TURN === 0) await setImmediate();
    }
    return hasContent;
  };
  if (lstatSync(tree).mode !== folderMode) throw new Error(`${tree} is no longer a plain folder`);
  await visit('');
}

/** Returns all ancestor folders of the entries, each with a trailing `/`. */
export function ancestorFolders(entries: readonly Entry[]): ReadonlySet<string> {
  const folders = new Set<string>();
  for (const { path } of entries) {
    for (let end = path.lastIndexOf('/'); end > 0; end = path.lastIndexOf('/', end - 1)) {
      const folder = path.slice(0, end + 1);
      if (folders.has(folder)) break;
      folders.add(folder);
    }
  }
  return folders;
}
