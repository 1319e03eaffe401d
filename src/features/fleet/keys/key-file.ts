/**
 * Stores the rows of the key registry in a file. Each line is one write, a list of rows, and a
 * later row replaces an earlier one. A restore can therefore merge two files by concatenating them.
 */
import { existsSync, readFileSync } from 'node:fs';
import { mkdir, open } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { SkeinError } from '../../../core/kernel/index.ts';
import { syncPath, writeAtomicSync } from '../../../runtime/embedded/atomic-file.ts';
import { isRevocation, type KeyRow, type KeyRowStore } from './key-rows.ts';

const FILE_NAME = 'member-keys.jsonl';
/** The file is rewritten once it has twice as many rows as it needs, plus this many. */
const SPARE_ROWS = 1_000;

/** Only one process may write the file: the one that has the fleet open in this directory. */
export class KeyFile implements KeyRowStore {
  readonly #path: string;
  /** The length of the complete lines. Anything after them is left from a write that failed. */
  #bytes = 0;
  #rowsUntilCompaction = 0;
  #isRead = false;

  constructor(directory: string) {
    this.#path = join(directory, FILE_NAME);
  }

  async read(): Promise<readonly KeyRow[]> {
    return this.#isRead ? [] : this.#load();
  }

  async write(decide: (unread: readonly KeyRow[]) => readonly KeyRow[]): Promise<void> {
    const rows = decide(await this.read());
    if (rows.length === 0) return;
    if (this.#rowsUntilCompaction < 0) await this.#compact();
    const line = Buffer.from(`${JSON.stringify(rows)}\n`);
    await mkdir(dirname(this.#path), { recursive: true, mode: 0o700 });
    const file = await open(this.#path, 'a', 0o600);
    try {
      await file.truncate(this.#bytes);
      await file.appendFile(line);
      await file.sync();
    } finally {
      await file.close();
    }
    if (this.#bytes === 0) await syncPath(dirname(this.#path));
    this.#bytes += line.length;
    this.#rowsUntilCompaction -= rows.length;
  }

  #load(): KeyRow[] {
    const content = existsSync(this.#path) ? readFileSync(this.#path) : Buffer.alloc(0);
    const bytes = this.#isRead ? this.#bytes : content.lastIndexOf('\n') + 1;
    const rows = new Map<string, KeyRow[1]>();
    let count = 0;
    for (const [index, line] of content
      .subarray(0, bytes)
      .toString()
      .split('\n')
      .slice(0, -1)
      .entries()) {
      try {
        for (const [id, value] of JSON.parse(line) as KeyRow[]) {
          count += 1;
          if (value === null) rows.delete(id);
          else if (!isRevocation([id, rows.get(id) ?? null])) rows.set(id, value);
        }
      } catch {
        throw new SkeinError(
          'corrupt',
          `line ${index + 1} of ${this.#path} is damaged: restore the file from a backup`,
        );
      }
    }
    this.#isRead = true;
    this.#bytes = bytes;
    this.#rowsUntilCompaction = 2 * rows.size + SPARE_ROWS - count;
    return [...rows];
  }

  async #compact(): Promise<void> {
    const rows = this.#load();
    const line = `${JSON.stringify(rows)}\n`;
    writeAtomicSync(this.#path, line, { mode: 0o600, flush: true });
    this.#bytes = Buffer.byteLength(line);
    this.#rowsUntilCompaction = rows.length + SPARE_ROWS;
    await syncPath(dirname(this.#path));
  }
}
