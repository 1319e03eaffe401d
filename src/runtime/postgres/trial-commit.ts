/**
 * A preflight check, run before any handler, that a database can store a fleet's work. It leaves no
 * data behind.
 */
import { randomBytes } from 'node:crypto';
import type { Id } from '../../core/kernel/index.ts';
import { StoreError } from '../../core/ports/index.ts';
import { CommitGroup } from './commit-group.ts';
import { writeGroup } from './commit-statement.ts';
import type { Database, Queryable } from './database.ts';
import { readRecords } from './records.ts';
import { migrateStore } from './store-tables.ts';
import { takeOver } from './tenure.ts';

/** SQL_ASCII is acceptable because it stores bytes unchanged. */
const ENCODINGS = ['UTF8', 'SQL_ASCII'];
const RECORD = { actor: 'trial', table: 'trial', key: 'trial', version: 1, value: '"é – 語 🧶"' };
/** Matches Skein's own tables. The schema may also contain those of other programs. */
const OWN_TABLES =
  '^(host|record|journal|blob|large_value|control|region_store|(cluster|control|fleet|history|ledger|memory|mesh|security)_[a-z_]+)$';

/**
 * Rejects with a `StoreError` that names the problem, such as the encoding, a missing privilege or
 * a read-only server.
 */
export async function trialCommit(database: Database): Promise<void> {
  await checkEncoding(database);
  await database.transaction(async (transaction) => {
    // The savepoint undoes the rows and any new tables. The outer commit still exercises the disk
    // and synchronous standbys.
    await transaction.query('SAVEPOINT trial');
    await migrateStore(database, transaction);
    const host = { database, realm: 'trial', host: randomBytes(6).toString('hex'), name: 'trial' };
    const tenure = await takeOver(transaction, host, 'trial');
    const group = new CommitGroup(tenure, 1);
    const entry = {
      kind: 'decision',
      id: '1'.repeat(32) as Id,
      causation: null,
      time: Date.now(),
      body: RECORD.value,
    } as const;
    group.add({ sequence: 1, writes: [RECORD], entries: [entry] }, undefined);
    await writeGroup(transaction, group.finalize());
    const [stored] = await readRecords(transaction, tenure.id, { ...RECORD, keys: [RECORD.key] });
    if (stored?.value !== RECORD.value) {
      throw new StoreError(
        'failed',
        `PostgreSQL at ${database.name} did not return a test record as it was written`,
      );
    }
    await transaction.query('ROLLBACK TO SAVEPOINT trial');
  });
}

export async function checkEncoding(database: Database): Promise<void> {
  const [row] = await database.query<{ encoding: string }>(
    "SELECT current_setting('server_encoding') AS encoding",
  );
  if (ENCODINGS.includes(row!.encoding)) return;
  throw new StoreError(
    'failed',
    `PostgreSQL at ${database.name} has the encoding ${row!.encoding}, which cannot store all text: create a database with createdb -E UTF8 -T template0, and move existing data there with pg_dump`,
  );
}

/**
 * Returns a sentence that lists the privileges the user lacks on Skein's existing tables, or null.
 */
export async function missingPrivileges(database: Queryable): Promise<string | null> {
  const rows = await database.query<{ missing: string }>(
    `SELECT string_agg(privilege, ', ') || ' on ' || nspname || '.' || relname AS missing
     FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace, unnest('{SELECT,INSERT,UPDATE,DELETE}'::text[]) AS privilege
     WHERE nspname = 'skein' AND relkind = 'r' AND relname ~ $1 AND NOT has_table_privilege(c.oid, privilege)
     GROUP BY nspname, relname ORDER BY relname`,
    [OWN_TABLES],
  );
  return rows.length === 0
    ? null
    : `the PostgreSQL user lacks ${rows.map(({ missing }) => missing).join('; ')}`;
}
