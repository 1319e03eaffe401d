/** Opens the store of a host that no node owns, so that a command can commit to it. */
import { canonicalJson, idSource } from '../../core/kernel/index.ts';
import type { Opened, TableName } from '../../core/ports/index.ts';
import type { ClosedStore } from '../embedded/index.ts';
import type { Queryable } from './database.ts';
import type { LocatedHead } from './fleet-stores.ts';
import { PostgresStore } from './store.ts';

/**
 * Closes the store after `use`. `mayOpen` must return false while a node has the host's lease. If a
 * node gets the lease later, this process's writes are rejected.
 */
export async function withUnownedStore<T>(
  { database, id, realm, host, name, cipher = null }: LocatedHead,
  mayOpen: (transaction: Queryable) => Promise<boolean>,
  use: (closed: ClosedStore<PostgresStore>) => Promise<T>,
): Promise<T> {
  const store = new PostgresStore({
    database,
    realm,
    host,
    name,
    cipher,
    journal: 'contracts',
    mayOpen,
  });
  const tables = 'SELECT DISTINCT room AS actor, "table" FROM skein.record WHERE host = $1';
  const rows = await database.query<{ actor: string; table: string }>(tables, [id]);
  // All tables are opened as cold, so that no records are loaded.
  const coldTables = rows.map(({ actor, table }): TableName => [actor, table]);
  const { incarnation } = await new Promise<Opened>((resolve, reject) =>
    store.open((error, opened) => (opened === null ? reject(error!) : resolve(opened)), coldTables),
  );

  const ids = idSource(host, incarnation);
  let sequence = 0;
  const commit: ClosedStore['commit'] = (writes, audited) => {
    const time = Date.now();
    const entries = audited.map(({ kind, body }) => ({
      kind,
      id: ids.next(),
      causation: null,
      time,
      body: canonicalJson(body),
    }));
    return new Promise((resolve, reject) =>
      store.commit({ sequence: (sequence += 1), writes, entries }, (error) =>
        error === null ? resolve() : reject(error),
      ),
    );
  };
  try {
    return await use({ store, commit });
  } finally {
    await new Promise<void>((resolve) => store.close(resolve));
  }
}
