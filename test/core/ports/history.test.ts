/** The history of a SQLite store against what the port promises. */
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { SqliteStore } from '../../../src/runtime/embedded/index.ts';
import { archiveRows } from '../../../src/runtime/embedded/store/history/history-archive.ts';
import { SqliteHistory } from '../../../src/runtime/embedded/store/history/history.ts';
import { awaitPruning } from '../../../src/runtime/embedded/store/pruning/retention.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { historyConformance } from './history.ts';

const OWNER = { realm: 'test', host: '0123456789ab' };

historyConformance('SQLite', () => {
  const directory = temporaryDirectory('history');
  const path = join(directory, 'store.db');
  const stores: SqliteStore[] = [];
  const change = (act: (database: DatabaseSync) => unknown) => {
    const database = new DatabaseSync(path);
    try {
      database.exec('BEGIN');
      act(database);
      database.exec('COMMIT');
    } finally {
      database.close();
    }
  };
  return {
    store() {
      stores.push(new SqliteStore({ ...OWNER, path, journal: 'contracts' }));
      return stores.at(-1);
    },
    history: () => new SqliteHistory(path),
    age: () => change((database) => archiveRows(database, OWNER, 0)),
    pruned: () => awaitPruning(path, 0),
    tamper: (text, replacement) =>
      change((database) =>
        database
          .prepare('UPDATE segment SET bodies = CAST(replace(CAST(bodies AS TEXT), ?, ?) AS BLOB)')
          .run(text, replacement),
      ),
    async dispose() {
      for (const store of stores) await store.abandon();
    },
  };
});
