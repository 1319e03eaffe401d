import { statSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { expect, it } from 'vitest';
import { temporaryDirectory } from '../../../test/support/temporary.ts';
import { enableDurableWal } from './transaction.ts';

it('keeps the write-ahead log of a shared file small', () => {
  const directory = temporaryDirectory('shared');
  using database = new DatabaseSync(join(directory, 'file.db'));
  enableDurableWal(database, 1000);
  database.exec('CREATE TABLE entry (value)');
  for (let i = 0; i < 30; i++) {
    database.exec('DELETE FROM entry; INSERT INTO entry VALUES (randomblob(100000))');
  }
  expect(statSync(join(directory, 'file.db-wal')).size).toBeLessThan(2 ** 20);
});
