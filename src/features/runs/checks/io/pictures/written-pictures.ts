/**
 * Keeps the images that one run of a check writes into its checkout, such as the screenshots of a
 * browser test.
 */
import { lstat, readdir, realpath } from 'node:fs/promises';
import { join } from 'node:path';
import type { work } from '../../../contracts/index.ts';
import type { BlobRef } from '../../../../../core/ports/index.ts';
import type { Blobs } from '../../../../../runtime/embedded/blobs.ts';
import {
  hasImageName,
  IMAGE_BYTES_MAX,
  IMAGE_TOO_LARGE,
  imageFormat,
  NOT_AN_IMAGE,
} from '../../../agents/io/images.ts';
import { readRegularBytes } from '../reports/regular-file.ts';

export interface WrittenPictures {
  /** In the order of their paths, which are relative to the top of the checkout. */
  readonly kept: readonly { readonly path: string; readonly image: BlobRef }[];
  /** The first `PICTURES_MAX` of `leftOutTotal`. */
  readonly leftOut: readonly work.LeftOutPicture[];
  readonly leftOutTotal: number;
}

const PICTURES_MAX = 100;
const TOTAL_BYTES_MAX = 50 * 1024 * 1024;
const OVER_LIMIT = `a check keeps at most ${PICTURES_MAX} pictures and ${TOTAL_BYTES_MAX / 2 ** 20} MiB`;

/** Dependencies, caches, and reports that have only icons or copies of other images. */
const SKIPPED_DIRECTORY =
  /^(?:node_modules|site-packages|__pycache__|coverage|htmlcov|lcov-report|playwright-report|\.(?:git|next|nuxt|svelte-kit|cache|gradle|tox))$/;
/** Files that mark their directory as a cache or a virtual environment. */
const SKIP_MARKER = /^(?:CACHEDIR\.TAG|pyvenv\.cfg)$/;

interface Found {
  /** Changes with every write. */
  readonly stamp: string;
  readonly size: number;
}

/**
 * Call this before the check starts, and call the returned function after it ends. That returns
 * null if it wrote no image.
 */
export async function watchPictures(
  checkout: string,
  blobs: Blobs,
): Promise<() => Promise<WrittenPictures | null>> {
  const root = await realpath(checkout);
  const before = await findImages(root);

  return async () => {
    const after = [...(await findImages(root))].toSorted(([a], [b]) => (a < b ? -1 : 1));
    const isWritten = ([path, { stamp }]: [string, Found]): boolean =>
      before.get(path)?.stamp !== stamp;
    const untouched = Map.groupBy(
      after.filter((entry) => !isWritten(entry)),
      ([, { size }]) => size,
    );
    // A build that a test starts copies the site's own images.
    const isCopy = async (content: Buffer): Promise<boolean> => {
      for (const [path] of untouched.get(content.length) ?? []) {
        if ((await readInside(root, path))?.equals(content)) return true;
      }
      return false;
    };

    const chosen: { path: string; content: Buffer }[] = [];
    const leftOut: work.LeftOutPicture[] = [];
    let bytesLeft = TOTAL_BYTES_MAX;
    for (const [path, { size }] of after.filter(isWritten)) {
      const content = await readInside(root, path);
      if (content === null) {
        leftOut.push({ path, why: size > IMAGE_BYTES_MAX ? IMAGE_TOO_LARGE : 'it cannot be read' });
      } else if (await isCopy(content)) {
        continue;
      } else if (imageFormat(content) === undefined) {
        leftOut.push({ path, why: NOT_AN_IMAGE });
      } else if (chosen.length >= PICTURES_MAX || content.length > bytesLeft) {
        leftOut.push({ path, why: OVER_LIMIT });
      } else {
        chosen.push({ path, content });
        bytesLeft -= content.length;
      }
    }

    const kept = await Promise.all(
      chosen.map(async ({ path, content }) => ({ path, image: await blobs.put(content) })),
    );
    return kept.length + leftOut.length === 0
      ? null
      : { kept, leftOut: leftOut.slice(0, PICTURES_MAX), leftOutTotal: leftOut.length };
  };
}

/**
 * Lists the regular files that are named like images. This process is not sandboxed, so it follows
 * no link.
 */
async function findImages(root: string): Promise<Map<string, Found>> {
  const found = new Map<string, Found>();
  const visit = async (directory: string): Promise<void> => {
    const entries = await readdir(join(root, directory), { withFileTypes: true }).catch(() => []);
    if (directory !== '' && entries.some(({ name }) => SKIP_MARKER.test(name))) return;
    await Promise.all(
      entries.map(async (entry) => {
        const path = directory + entry.name;
        if (entry.isDirectory()) {
          return SKIPPED_DIRECTORY.test(entry.name) ? undefined : visit(`${path}/`);
        }
        const file =
          entry.isFile() && hasImageName(path)
            ? await lstat(join(root, path), { bigint: true }).catch(() => null)
            : null;
        if (file !== null) {
          found.set(path, {
            stamp: `${file.ino} ${file.size} ${file.ctimeNs}`,
            size: Number(file.size),
          });
        }
      }),
    );
  };
  if (await hasNoLink(root)) await visit('');
  return found;
}

async function readInside(root: string, path: string): Promise<Buffer | null> {
  return (await hasNoLink(join(root, path)))
    ? readRegularBytes(join(root, path), IMAGE_BYTES_MAX)
    : null;
}

async function hasNoLink(path: string): Promise<boolean> {
  return (await realpath(path).catch(() => null)) === path;
}
