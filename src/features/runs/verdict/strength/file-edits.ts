/** Edits the files of a checkout for the duration of one trial. */
import { lstat, mkdir, readFile, rm, utimes, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { FileTexts } from '../core/strength/hunks.ts';

/** The text that a file has during a trial, or null if it is absent. */
export interface FileEdit {
  readonly file: FileTexts;
  readonly text: string | null;
}

interface Original {
  readonly content: Buffer | null;
  readonly mode: number;
}

export class FileEditor {
  readonly #directory: string;
  #seconds = 0;

  constructor(directory: string) {
    this.#directory = directory;
  }

  /**
   * Runs the job with the edits in place, and then restores the files. Returns null without running
   * it if a file is not as the change left it, for example because a setup command rewrote it.
   */
  async withEdits<T>(edits: readonly FileEdit[], job: () => Promise<T>): Promise<T | null> {
    const originals: Original[] = [];
    for (const { file } of edits) {
      const original = await this.#read(file);
      if (original === null) return null;
      originals.push(original);
    }
    try {
      for (const [at, { file, text }] of edits.entries()) {
        await this.#write(file.path, text, originals[at]!.mode);
      }
      return await job();
    } finally {
      for (const [at, { file }] of edits.entries()) {
        await this.#write(file.path, originals[at]!.content, originals[at]!.mode);
      }
    }
  }

  async #read({ path, after }: FileTexts): Promise<Original | null> {
    if (!(await this.#hasPlainParents(path))) return null;
    const stats = await lstat(join(this.#directory, path)).catch(() => null);
    if (after === null) return stats === null ? { content: null, mode: 0o755 } : null;
    if (stats?.isFile() !== true) return null;
    const content = await readFile(join(this.#directory, path));
    // Git may have converted the line endings. Latin-1 compares bytes, so a file that is not UTF-8
    // never matches.
    const [actual, expected] = [content, Buffer.from(after)].map((bytes) =>
      bytes.toString('latin1').replaceAll('\r\n', '\n'),
    );
    return actual === expected ? { content, mode: stats.mode } : null;
  }

  async #write(path: string, content: Buffer | string | null, mode: number): Promise<void> {
    // The tests run between the writes, and could have put a link in place of the file or a
    // directory.
    if (!(await this.#hasPlainParents(path))) {
      throw new Error(`a directory of ${path} was replaced`);
    }
    const target = join(this.#directory, path);
    await rm(target, { force: true });
    if (content === null) return;
    await mkdir(dirname(target), { recursive: true });
    await writeFile(target, content, { flag: 'wx', mode });
    // Python's bytecode cache, make and Maven recognise a change by the size and a modification
    // time in whole seconds.
    this.#seconds = Math.max(this.#seconds, Math.ceil(Date.now() / 1000)) + 1;
    await utimes(target, this.#seconds, this.#seconds);
  }

  async #hasPlainParents(path: string): Promise<boolean> {
    let directory = this.#directory;
    for (const name of path.split('/').slice(0, -1)) {
      directory = join(directory, name);
      if ((await lstat(directory).catch(() => null))?.isDirectory() === false) return false;
    }
    return true;
  }
}
