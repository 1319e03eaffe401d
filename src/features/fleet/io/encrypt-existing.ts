/**
 * Encrypts the data that a host's directory contained before it had a key. Each function can be
 * interrupted and repeated.
 */
import { existsSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { syncPathSync, writeAtomicSync } from '../../../runtime/embedded/atomic-file.ts';
import { storeError } from '../../../runtime/embedded/store/database.ts';
import type { DataKey } from '../../../runtime/embedded/store/encryption.ts';

const BUSY_MS = 30_000;

/** By table: the columns that hold payloads. */
type Columns = Readonly<Record<string, readonly string[]>>;

export const STORE_COLUMNS: Columns = {
  record: ['value'],
  journal: ['inputs', 'writes'],
  large_value: ['value'],
  result: ['value'],
  segment: ['bodies'],
  archive: ['data'],
};

/**
 * Encrypts columns in place. The plaintext stays in the file's free pages until the caller rebuilds
 * the file.
 */
export function encryptColumns(path: string, key: DataKey, columns: Columns): void {
  if (!existsSync(path)) return;
  const database = new DatabaseSync(path, { timeout: BUSY_MS });
  try {
    database.exec('PRAGMA synchronous = FULL');
    database.function('sealed', (stored) => {
      if (typeof stored === 'string') return key.sealText(key.openText(stored));
      return stored instanceof Uint8Array ? key.seal(key.open(stored)) : stored;
    });
    for (const [table, names] of Object.entries(columns)) {
      if (database.prepare('SELECT 1 FROM sqlite_schema WHERE name = ?').get(table) !== undefined) {
        database.exec(
          `UPDATE ${table} SET ${names.map((name) => `${name} = sealed(${name})`).join(', ')}`,
        );
      }
    }
  } catch (error) {
    throw storeError(path, error);
  } finally {
    database.close();
  }
}

/**
 * Encrypts a directory of files that are named by a hash. It deletes the temporary files (with a
 * UUID suffix) of killed processes.
 */
export function encryptFiles(
  directory: string,
  encrypt: (stored: Buffer) => Buffer | string,
): void {
  if (!existsSync(directory)) return;
  for (const entry of readdirSync(directory, { withFileTypes: true })) {
    const path = join(directory, entry.name);
    if (entry.isDirectory()) encryptFiles(path, encrypt);
    else if (/\.[0-9a-f-]{36}$/.test(path)) rmSync(path);
    else writeAtomicSync(path, encrypt(readFileSync(path)), { flush: true, mode: 0o600 });
  }
  syncPathSync(directory);
}
