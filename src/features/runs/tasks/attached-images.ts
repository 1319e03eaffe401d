/**
 * Reads the images that a person attaches to a run's tasks or to a reply, and stores them with the
 * run.
 */
import { hash } from 'node:crypto';
import { mkdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, parse } from 'node:path';
import { work } from '../contracts/index.ts';
import { errorMessage } from '../../../core/kernel/errors.ts';
import { refuse } from '../../../platform/problem.ts';
import type { Outcome } from '../../../platform/types.ts';
import { fileBlobs } from '../../../runtime/embedded/blobs.ts';
import type { Places } from '../../../runtime/embedded/places.ts';
import { temporaryName } from '../../../runtime/embedded/process-identity.ts';
import { safeStem } from '../agents/io/attachments.ts';
import {
  IMAGE_BYTES_MAX,
  IMAGE_TOO_LARGE,
  imageFormat,
  NOT_AN_IMAGE,
} from '../agents/io/images.ts';

export interface ReadImages {
  /** For the run's spec or the reply. Empty without images. */
  readonly field: { readonly images?: work.AttachedImage[] };
  readonly contents: readonly Uint8Array[];
}

const NAME_HASH_DIGITS = 8;
const REMEDY = 'attach another file, or leave it out';

/**
 * An image's name ends with a part of its hash, because two replies may attach different files of
 * the same name.
 */
export async function readImages(paths: readonly string[]): Promise<Outcome<ReadImages>> {
  if (paths.length > work.IMAGES_MAX) {
    return refuse({
      kind: 'usage',
      what: `${paths.length} images are attached; the limit is ${work.IMAGES_MAX}`,
      next: 'attach fewer images',
    });
  }
  const images: work.AttachedImage[] = [];
  const contents: Buffer[] = [];
  for (const path of paths) {
    const content = await readBounded(path);
    const format = typeof content === 'string' ? undefined : imageFormat(content);
    if (typeof content === 'string' || format === undefined) {
      const why = typeof content === 'string' ? content : NOT_AN_IMAGE;
      return refuse({ kind: 'usage', what: `${path} cannot be attached: ${why}`, next: REMEDY });
    }
    const sha256 = hash('sha256', content);
    const name = `${safeStem(parse(path).name)}-${sha256.slice(0, NAME_HASH_DIGITS)}.${format}`;
    images.push({ name, sha256, bytes: content.length });
    contents.push(content);
  }
  return { ok: true, value: { field: images.length === 0 ? {} : { images }, contents } };
}

/** Call this before the run gets the message that refers to them. */
export async function storeImages(
  places: Places,
  run: string,
  contents: readonly Uint8Array[],
): Promise<void> {
  for (const content of contents) await fileBlobs(places.blobs(run)).put(content);
}

/**
 * Calls `use` with the path of a temporary file for each image, for a command that attaches them.
 */
export async function withImageFiles<T>(
  images: readonly { readonly name: string; readonly content: Buffer }[],
  use: (paths: readonly string[]) => Promise<T>,
): Promise<Outcome<T>> {
  const directory = join(tmpdir(), temporaryName());
  await mkdir(directory, { mode: 0o700 });
  try {
    const paths: string[] = [];
    for (const [at, { name, content }] of images.entries()) {
      const format = imageFormat(content);
      const why =
        format === undefined
          ? NOT_AN_IMAGE
          : content.length > IMAGE_BYTES_MAX
            ? IMAGE_TOO_LARGE
            : null;
      if (why !== null) {
        return refuse({
          kind: 'usage',
          what: `${JSON.stringify(name)} cannot be attached: ${why}`,
          next: REMEDY,
        });
      }
      // Two images may have the same name.
      await mkdir(join(directory, String(at)));
      const path = join(directory, String(at), `${safeStem(parse(name).name)}.${format}`);
      await writeFile(path, content);
      paths.push(path);
    }
    return { ok: true, value: await use(paths) };
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}

/** Returns the file's content, or the reason why it is not read. */
async function readBounded(path: string): Promise<Buffer | string> {
  try {
    const file = await stat(path);
    if (!file.isFile()) return 'it is not a regular file';
    return file.size > IMAGE_BYTES_MAX ? IMAGE_TOO_LARGE : await readFile(path);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ENOENT'
      ? 'there is no such file'
      : errorMessage(error);
  }
}
