/**
 * Finds files that were renamed only in case or Unicode form, on a disk that takes both spellings
 * for one name, as a Mac's does. The old name still opens there, so git reports no change.
 * Directory listings show the new one.
 */
import { existsSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { namesIn } from '../../../../../runtime/embedded/paths.ts';
import { isInside } from './classify-changes.ts';
import { foldName } from './path-validation.ts';

/**
 * Returns the spelling that a path has on the disk, or the path itself if nothing has that name.
 */
export type Speller = (path: string) => string;

const PROBE = 'probe-\u00E9';

/**
 * Returns null if the disk tells all spellings apart. `scratch` is a private directory on the disk
 * of `tree`.
 */
export function spellerOfDisk(
  tree: string,
  scratch: string,
  tracked: readonly string[],
): Speller | null {
  writeFileSync(join(scratch, PROBE), '');
  try {
    const spellings = [PROBE.replace('probe', 'PROBE'), PROBE.normalize('NFD')];
    if (!spellings.some((name) => existsSync(join(scratch, name)))) return null;
    // HFS+ decomposes every name, so there the Unicode form of a listing says nothing.
    const keepsForm = namesIn(scratch).includes(PROBE);
    const spell = speller((folder) => namesIn(join(tree, folder)), tracked, keepsForm);
    return (path) => {
      const onDisk = spell(path);
      // The agent may have replaced a folder by a link to files outside its workspace.
      return onDisk === path || isInside(tree, onDisk) ? onDisk : path;
    };
  } finally {
    rmSync(join(scratch, PROBE));
  }
}

/** `list` returns the names in a folder, whose path is empty or ends in `/`. */
export function speller(
  list: (folder: string) => readonly string[],
  tracked: readonly string[],
  keepsForm: boolean,
): Speller {
  const trackedFolders = new Set(
    tracked.flatMap((path) => [...path.matchAll(/\//g)].map(({ index }) => path.slice(0, index))),
  );
  const listings = new Map<string, ReadonlySet<string>>();

  const spell = (folder: string, name: string): string => {
    const names = listings.get(folder) ?? new Set(list(folder));
    listings.set(folder, names);
    const found = names.has(name)
      ? undefined
      : [...names].find((each) => foldName(each) === foldName(name));
    if (found === undefined) return name;

    const onDisk = keepsForm ? found : found.normalize('NFC');
    // The disk joins tracked folders such as `Docs` and `docs` in one, which is no rename.
    const isSame =
      (!keepsForm && onDisk === name.normalize('NFC')) || trackedFolders.has(folder + onDisk);
    return isSame ? name : onDisk;
  };
  return (path) =>
    path
      .split('/')
      .reduce((folder, name) => `${folder}${spell(folder, name)}/`, '')
      .slice(0, -1);
}

/**
 * Corrects the output of `git ls-files -t -m -d -o` for such a disk. Of two tracked files that
 * differ only in spelling, the disk holds one. The other is unchanged.
 */
export function withRenames(
  listing: readonly string[],
  tracked: readonly string[],
  spell: Speller,
): string[] {
  const isTracked = new Set(tracked);
  const respelled = new Map(
    tracked.map((path) => [path, spell(path)] as const).filter(([path, onDisk]) => onDisk !== path),
  );
  const renames = [...respelled].filter(([, onDisk]) => !isTracked.has(onDisk));
  return [
    ...listing.filter((line) => !respelled.has(line.slice(2))),
    ...renames.flatMap(([path, onDisk]) => [`R ${path}`, `? ${onDisk}`]),
  ];
}
