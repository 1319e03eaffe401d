/** Prunes or modifies a store whose host is not running, by opening it as the host would. */
import { DatabaseSync } from 'node:sqlite';
import { canonicalJson, idSource, type Json } from '../../../../core/kernel/index.ts';
import type { PruneRecord } from '../../../../core/ports/history.ts';
import type { AuditEntry, Opened, RecordWrite, TableName } from '../../../../core/ports/index.ts';
import { hasArchive } from '../../../../migrations/runtime/embedded/store-layouts.ts';
import type { HostRow } from '../database.ts';
import type { WitnessPlace } from '../messages.ts';
import { withSnapshot } from '../reading.ts';
import { awaitPruning, readLedgerLength } from './retention.ts';
import { SqliteStore } from '../sqlite-store.ts';

/** A store that a command has opened in place of its host. */
export interface ClosedStore<Kind = SqliteStore> {
  readonly store: Kind;
  /** Resolves once the commit is durable. */
  readonly commit: (
    writes: readonly RecordWrite[],
    entries: readonly AuditEntry[],
  ) => Promise<void>;
}

/**
 * Appends the ledger entry that records a pruning, which makes the store apply it, and waits until
 * that is done. Rejects with `StoreError`, with code `busy` if the store is in use.
 */
export function pruneClosed(
  path: string,
  witness: WitnessPlace,
  record: PruneRecord,
): Promise<void> {
  const entry = readLedgerLength(path);
  return withClosedStore(path, witness, async (closed) => {
    await closed.commit([], [{ kind: 'erasure', body: record as unknown as Json }]);
    await awaitPruning(path, entry);
  });
}

/**
 * Opens the store without loading its records, and closes it after `use`. Rejects like
 * `pruneClosed`.
 */
export async function withClosedStore<T>(
  path: string,
  witness: WitnessPlace,
  use: (closed: ClosedStore) => Promise<T>,
): Promise<T> {
  // Find out whether the host keeps a journal, so that the store is opened in the same mode.
  // Archive blocks with `kind > 0` contain old journal rows.
  const { row, tables, isJournaled } = withSnapshot(path, (database) => ({
    row: database.prepare('SELECT * FROM host').get() as unknown as HostRow,
    tables: database.prepare('SELECT DISTINCT room AS actor, "table" FROM record').all(),
    isJournaled:
      database
        .prepare(
          `SELECT 1 FROM journal ${hasArchive(database) ? 'UNION ALL SELECT 1 FROM archive WHERE kind > 0' : ''} LIMIT 1`,
        )
        .get() !== undefined,
  }));
  const { realm, host } = row;
  // A host without a journal overwrites deleted data in its file (`erases`).
  const store = new SqliteStore({
    path,
    realm,
    host,
    witness,
    ...(isJournaled ? { journal: 'contracts' } : { erases: true }),
  });
  const unloadedTables = tables.map(({ actor, table }): TableName => [
    String(actor),
    String(table),
  ]);
  const { incarnation } = await new Promise<Opened>((resolve, reject) =>
    store.open(
      (error, opened) => (opened === null ? reject(error!) : resolve(opened)),
      unloadedTables,
    ),
  );
  const ids = idSource(host, incarnation);
  let sequence = 0;
  const commit: ClosedStore['commit'] = (writes, audited) => {
    const time = Math.max(Date.now(), row.committed_at);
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

/**
 * Whether the file can shrink while its host runs. A file created before schema version 4 cannot,
 * until it is rebuilt.
 */
export function canShrink(path: string): boolean {
  return withSnapshot(
    path,
    (database) => database.prepare('PRAGMA auto_vacuum').get()!['auto_vacuum'] !== 0,
  );
}

/**
 * Rewrites the file so that it can shrink. It needs disk space for a copy of the live data. A
 * failure changes nothing.
 */
export function rebuildStore(path: string): void {
  const database = new DatabaseSync(path, { timeout: 5000 });
  try {
    database.exec('PRAGMA synchronous = FULL; PRAGMA auto_vacuum = INCREMENTAL; VACUUM');
  } finally {
    database.close();
  }
}
