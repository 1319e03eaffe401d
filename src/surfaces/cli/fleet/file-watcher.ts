/**
 * Reports changes to a set of files. It watches their directories, because editors replace a file
 * when they save it.
 */
import { type FSWatcher, watch } from 'node:fs';
import { dirname, join } from 'node:path';

const QUIET_MS = 100; // debounce, because one save causes several events

export class FileWatcher {
  readonly #onChange: () => void;
  readonly #watchers = new Map<string, FSWatcher>();
  #isRelevant: (path: string) => boolean = () => false;
  #timer: NodeJS.Timeout | undefined;

  constructor(onChange: () => void) {
    this.#onChange = onChange;
  }

  /**
   * Sets the files to watch. With `neighbours`, any source file in their directories counts too,
   * because a missing import may be about to be created.
   */
  follow(files: readonly string[], neighbours: boolean): void {
    this.#isRelevant = (path) =>
      files.includes(path) || (neighbours && /\.(?:[cm]?[jt]sx?|json)$/.test(path));
    for (const directory of new Set(files.map((file) => dirname(file)))) {
      if (this.#watchers.has(directory)) continue;
      try {
        const watcher = watch(directory, (_, name) => this.#changed(join(directory, name ?? '')));
        this.#watchers.set(
          directory,
          watcher.on('error', () => this.#watchers.delete(directory)),
        );
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
      }
    }
  }

  close(): void {
    clearTimeout(this.#timer);
    for (const watcher of this.#watchers.values()) watcher.close();
  }

  #changed(path: string): void {
    if (!this.#isRelevant(path)) return;
    clearTimeout(this.#timer);
    this.#timer = setTimeout(this.#onChange, QUIET_MS);
  }
}
