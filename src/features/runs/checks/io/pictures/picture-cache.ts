/**
 * Keeps the pictures of cached verdicts. A run's blobs are pruned with the run, while its verdicts
 * serve later runs, so the cache has its own copies. Each is a file that is named by its hash.
 */
import { hash } from 'node:crypto';
import { mkdir, readdir, readFile, stat, unlink, utimes } from 'node:fs/promises';
import { join } from 'node:path';
import { writeAtomic } from '../../../../../runtime/embedded/atomic-file.ts';
import type { Blobs } from '../../../../../runtime/embedded/blobs.ts';
import type { WrittenPictures } from './written-pictures.ts';

const BYTES_MAX = 512 * 1024 * 1024;

export class PictureCache {
  readonly #directory: string;
  readonly #bytesMax: number;

  constructor(directory: string, bytesMax: number = BYTES_MAX) {
    this.#directory = directory;
    this.#bytesMax = bytesMax;
  }

  /**
   * Copies the pictures from a run's blobs. A failure is no error, because it only makes `restore`
   * return false.
   */
  async save({ kept }: WrittenPictures, blobs: Blobs): Promise<void> {
    try {
      await mkdir(this.#directory, { recursive: true, mode: 0o700 });
      for (const { image } of kept) {
        if ((await this.#read(image.sha256)) !== null) continue;
        await writeAtomic(join(this.#directory, image.sha256), await blobs.get(image), {
          mode: 0o600,
        });
      }
    } catch {
      // The check runs again when its verdict is next needed.
    }
  }

  /** Copies the pictures to a run's blobs. Returns false if one is missing or damaged. */
  async restore({ kept }: WrittenPictures, blobs: Blobs): Promise<boolean> {
    for (const { image } of kept) {
      const content = await this.#read(image.sha256);
      // The hash differs if this run masks a secret in the file.
      if (content === null || (await blobs.put(content)).sha256 !== image.sha256) return false;
    }
    return true;
  }

  /** Removes the least recently used pictures that exceed the limit. */
  async prune(): Promise<void> {
    const paths = (await readdir(this.#directory).catch(() => [])).map((name) =>
      join(this.#directory, name),
    );
    const files = await Promise.all(
      paths.map(async (path) => ({ path, file: await stat(path).catch(() => null) })),
    );
    let bytes = 0;
    for (const { path, file } of files.toSorted(
      (a, b) => (b.file?.mtimeMs ?? 0) - (a.file?.mtimeMs ?? 0),
    )) {
      bytes += file?.size ?? 0;
      if (bytes > this.#bytesMax) await unlink(path).catch(() => undefined);
    }
  }

  async #read(sha256: string): Promise<Buffer | null> {
    const path = join(this.#directory, sha256);
    const content = await utimes(path, new Date(), new Date())
      .then(() => readFile(path))
      .catch(() => null);
    return content !== null && hash('sha256', content) === sha256 ? content : null;
  }
}
