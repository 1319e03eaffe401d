/**
 * Marks a store whose host has been migrated elsewhere. The mark is a SQLite trigger that makes
 * opening for writing fail, so it stops every program that writes, and survives a backup. The store
 * can still be read and verified.
 */
import { DatabaseSync } from 'node:sqlite';
import { StoreError } from '../../../../core/ports/store.ts';
import { isAlive } from '../../process-identity.ts';
import { type HostRow, storeError } from '../database.ts';
import { readFrom } from '../reading.ts';

/**
 * `refusal` is the error message for later attempts to open it. Throws `StoreError`, with code
 * `busy` if the store is in use.
 */
export function markMoved(path: string, refusal: string): void {
  change(path, (database) => {
    const { pid, started } = database.prepare('SELECT * FROM host').get() as unknown as HostRow;
    if (pid !== null && isAlive({ pid, started: started ?? '' })) {
      throw new StoreError('busy', `${path} is in use by process ${pid}: stop it first`);
    }
    database.exec('DROP TRIGGER IF EXISTS moved');
    database.exec(
      `CREATE TRIGGER moved BEFORE INSERT ON host BEGIN SELECT RAISE(ABORT, '${refusal.replaceAll("'", "''")}'); END`,
    );
  });
}

export function unmarkMoved(path: string): void {
  change(path, (database) => database.exec('DROP TRIGGER IF EXISTS moved'));
}

export function isMoved(path: string): boolean {
  const query = `SELECT 1 FROM sqlite_schema WHERE type = 'trigger' AND name = 'moved'`;
  return readFrom(path, (database) => database.prepare(query).get() !== undefined);
}

function change(path: string, work: (database: DatabaseSync) => void): void {
  let database: DatabaseSync | undefined;
  try {
    database = new DatabaseSync(path, { timeout: 5000 });
    database.exec('PRAGMA synchronous = FULL; BEGIN IMMEDIATE');
    work(database);
    database.exec('COMMIT');
  } catch (error) {
    throw storeError(path, error);
  } finally {
    database?.close();
  }
}
