/**
 * Stores the files of a reproduction as a blob of the run, and writes them into checkouts. Agents
 * can read the repository's git objects but not the run's blobs, so the files become git objects
 * only when they land.
 */
import { lstat, mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { work } from '../../contracts/index.ts';
import type { Blobs } from '../../../../runtime/embedded/blobs.ts';

const PATHS_LISTED = 20;

export interface ReproductionFile {
  /** Relative to the repository, as git lists it. */
  readonly path: string;
  readonly mode: '100644' | '100755';
  readonly content: Buffer;
}

type StoredFiles = Readonly<
  Record<string, { readonly mode: ReproductionFile['mode']; readonly base64: string }>
>;

export async function storeReproductionFiles(
  blobs: Blobs,
  files: readonly ReproductionFile[],
): Promise<Pick<work.Reproduction, 'files' | 'paths'>> {
  const stored: StoredFiles = Object.fromEntries(
    files.map(({ path, mode, content }) => [path, { mode, base64: content.toString('base64') }]),
  );
  return {
    files: await blobs.put(JSON.stringify(stored)),
    paths: files.slice(0, PATHS_LISTED).map(({ path }) => path),
  };
}

export async function readReproductionFiles(
  blobs: Blobs,
  { files }: work.Reproduction,
): Promise<ReproductionFile[]> {
  const stored = JSON.parse((await blobs.get(files)).toString('utf8')) as StoredFiles;
  return Object.entries(stored).map(([path, { mode, base64 }]) => ({
    path,
    mode,
    content: Buffer.from(base64, 'base64'),
  }));
}

/**
 * Writes the files into a checkout, in place of whatever the checked change has at their paths. A
 * change could have made a file or one of its folders a link to another place, so links are
 * replaced instead of followed.
 */
export async function writeReproductionFiles(
  checkout: string,
  files: readonly ReproductionFile[],
): Promise<void> {
  for (const { path, mode, content } of files) {
    let folder = checkout;
    for (const name of path.split('/').slice(0, -1)) {
      folder = join(folder, name);
      if ((await lstat(folder).catch(() => null))?.isDirectory() === true) continue;
      await rm(folder, { force: true });
      await mkdir(folder);
    }
    await rm(join(checkout, path), { force: true, recursive: true });
    await writeFile(join(checkout, path), content, {
      flag: 'wx',
      mode: mode === '100755' ? 0o755 : 0o644,
    });
  }
}
