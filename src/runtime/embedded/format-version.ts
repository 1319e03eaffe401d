/**
 * Refuses stored data that a later version of Skein wrote. Data without a version counts as
 * version 1.
 */
import type { DatabaseSync } from 'node:sqlite';
import { SkeinError } from '../../core/kernel/errors.ts';

export class NewerFormatError extends SkeinError {
  override readonly name = 'NewerFormatError';

  constructor(what: string, found: number, supported: number) {
    super(
      'newer-format',
      `${what} was written by a newer Skein (format ${found}; this version reads up to ${supported}): upgrade Skein, the data is intact`,
    );
  }
}

/**
 * Returns the `user_version` of a SQLite file, which is 0 if it was never set. @throws
 * NewerFormatError
 */
export function checkFileFormat(database: DatabaseSync, what: string, supported: number): number {
  const found = Number(database.prepare('PRAGMA user_version').get()!['user_version']);
  if (found > supported) throw new NewerFormatError(what, found, supported);
  return found;
}
