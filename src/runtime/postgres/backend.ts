/**
 * The storage backend that keeps a host's records and blobs in PostgreSQL instead of its state
 * directory.
 */
import type { Blobs } from '../embedded/index.ts';
import type { ErasableStore } from '../embedded/store/erasable.ts';
import { postgresBlobs } from './blobs.ts';
import { postgresErasable } from './erasable.ts';
import { PostgresStore } from './store.ts';
import { migrateStore } from './store-tables.ts';
import type { LogicalHost } from './tenure.ts';

export interface PostgresBackendOptions extends Pick<
  LogicalHost,
  'database' | 'mayOpen' | 'cipher'
> {
  /**
   * The name under which blobs are stored, such as a fleet's name. Hosts with the same owner share
   * their blobs.
   */
  readonly owner: string;
  /**
   * Abort this signal when this process no longer runs the host, so that nothing keeps waiting for
   * the database.
   */
  readonly lost: AbortSignal;
}

export interface PostgresBackend {
  readonly blobs: Blobs;
  readonly isEncrypted: boolean;
  /** Returns the operations needed to erase or export a user's data from this host. */
  erasable(realm: string, host: string): Promise<ErasableStore>;
  store(host: Omit<LogicalHost, 'database' | 'mayOpen'>): PostgresStore;
  /**
   * Returns the time of the host's last commit, by the clock of the process that made it, or 0 for
   * a new host.
   */
  committedAt(realm: string, host: string): Promise<number>;
}

/** Returns a value for the `backend` option of `openHost`. */
export function postgresBackend({
  owner,
  lost,
  ...shared
}: PostgresBackendOptions): PostgresBackend {
  const { database } = shared;
  return {
    blobs: postgresBlobs(database, owner, lost, shared.cipher),
    isEncrypted: shared.cipher != null,
    erasable: (realm, host) =>
      postgresErasable(database, { realm, host, owner, cipher: shared.cipher ?? null }),
    store(host) {
      const store = new PostgresStore({ ...host, ...shared });
      lost.addEventListener('abort', () => store.abandon(), { once: true });
      return store;
    },
    async committedAt(realm, host) {
      await migrateStore(database);
      const query = 'SELECT committed_at FROM skein.host WHERE realm = $1 AND host = $2';
      return Number(
        (await database.query<{ committed_at: string }>(query, [realm, host]))[0]?.committed_at ??
          0,
      );
    },
  };
}
