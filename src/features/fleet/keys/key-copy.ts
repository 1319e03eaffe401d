/**
 * A cluster node's own copy of the revocations and enrolments, which it puts back into a restored
 * database.
 */
import type { KeyFile } from './key-file.ts';
import { isRevocation, type KeyRow, isRowOf, rowsOf } from './key-rows.ts';

export class KeyCopy {
  readonly #file: KeyFile;
  /** The rows that were last loaded or added. The next read of the table returns them again. */
  #latest = new Map<string, KeyRow[1]>();

  constructor(file: KeyFile) {
    this.#file = file;
  }

  /** Returns the rows, and deletes the enrolments that no name has any more. */
  async load(): Promise<KeyRow[]> {
    const rows = await this.#file.read();
    const used = new Set(
      Array.from(rowsOf('name', rows).values(), ({ enrolment }) => `enrolment/${enrolment}`),
    );
    const isUnused = ([id]: KeyRow): boolean => id.startsWith('enrolment/') && !used.has(id);
    await this.#write(rows.filter(isUnused).map(([id]) => [id, null]));
    this.#latest = new Map(rows.filter((row) => !isUnused(row)));
    return [...this.#latest];
  }

  async add(rows: readonly KeyRow[]): Promise<void> {
    const added = rows
      .filter(isKept)
      .filter(([id, value]) => JSON.stringify(this.#latest.get(id)) !== JSON.stringify(value));
    this.#latest = new Map(added);
    await this.#write(added);
  }

  /**
   * A full disk must not keep a revocation from taking effect. The copy is completed when the node
   * next starts.
   */
  #write(rows: readonly KeyRow[]): Promise<void> {
    return this.#file.write(() => rows).catch(() => {});
  }
}

function isKept(row: KeyRow): boolean {
  if (isRowOf('name', row)) return row[1]?.enrolment !== undefined && row[1].isTemporary !== true;
  return isRowOf('enrolment', row) || isRevocation(row);
}
