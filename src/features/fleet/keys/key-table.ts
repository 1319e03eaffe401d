/** Stores the rows of a cluster's key registry in PostgreSQL, in the table `member_key`, which is created on first use. */
import { type Database, migrate, type Queryable } from '../../../runtime/postgres/index.ts';
import type { KeyFile } from './key-file.ts';
import { isRevocation, type KeyRow, type KeyRowStore } from './key-rows.ts';

const MIGRATIONS = [
  `CREATE TABLE skein.member_key (fleet text, id text, version bigint NOT NULL, value text NOT NULL, PRIMARY KEY (fleet, id));
  CREATE INDEX member_key_version ON skein.member_key (fleet, version)`,
];

// A version is the time in microseconds, so that versions keep growing when the newest row is deleted or a failover loses it.
const WRITE = `
  WITH given AS (SELECT * FROM unnest($2::text[], $3::text[]) AS g (id, value)),
  next AS (SELECT greatest($4::bigint + 1, (extract(epoch FROM clock_timestamp()) * 1000000)::bigint) AS version),
  deleted AS (DELETE FROM skein.member_key WHERE fleet = $1 AND id IN (SELECT id FROM given WHERE value IS NULL))
  INSERT INTO skein.member_key SELECT $1, id, version, value FROM given, next WHERE value IS NOT NULL
  ON CONFLICT (fleet, id) DO UPDATE SET version = excluded.version, value = excluded.value`;

export class KeyTable implements KeyRowStore {
  readonly #database: Database;
  readonly #fleet: string;
  readonly #copy: KeyFile | null;
  /** The ids of the revocations in `#copy`. */
  readonly #copied = new Set<string>();
  #version = 0;

  private constructor(database: Database, fleet: string, copy: KeyFile | null) {
    [this.#database, this.#fleet, this.#copy] = [database, fleet, copy];
  }

  /** `copy` receives every revocation that is read. Those that it already has are put back, in case the database was restored. */
  static async open(database: Database, fleet: string, copy: KeyFile): Promise<KeyTable> {
    const revocations = await copy.read();
    await KeyTable.merge(database, fleet, revocations);
    const table = new KeyTable(database, fleet, copy);
    for (const [id] of revocations) table.#copied.add(id);
    return table;
  }

  /** Adds the rows that the table lacks. A revocation also replaces a row that is none. */
  static async merge(database: Database, fleet: string, rows: readonly KeyRow[]): Promise<void> {
    await migrate(database, 'member-keys', MIGRATIONS);
    if (rows.length === 0) return;
    await new KeyTable(database, fleet, null).write((unread) => {
      const stored = new Map(unread);
      return rows.filter(([id, value]) => !stored.has(id) || (isRevocation(value) && !isRevocation(stored.get(id))));
    });
  }

  read(): Promise<readonly KeyRow[]> {
    return this.#read(this.#database);
  }

  write(decide: (unread: readonly KeyRow[]) => readonly KeyRow[]): Promise<void> {
    return this.#database.transaction(async (transaction) => {
      // The lock is held until the commit, so versions become visible in their order.
      await transaction.query(`SELECT pg_advisory_xact_lock(hashtext('member-keys'), hashtext($1))`, [this.#fleet]);
      const rows = decide(await this.#read(transaction));
      if (rows.length === 0) return;
      const values = rows.map(([, value]) => (value === null ? null : JSON.stringify(value)));
      await transaction.query(WRITE, [this.#fleet, rows.map(([id]) => id), values, this.#version]);
    });
  }

  async #read(from: Queryable): Promise<readonly KeyRow[]> {
    const query = 'SELECT id, version, value FROM skein.member_key WHERE fleet = $1 AND version > $2 ORDER BY version';
    const found = await from.query<Record<'id' | 'version' | 'value', string>>(query, [this.#fleet, this.#version]);
    const rows = found.map(({ id, value }): KeyRow => [id, JSON.parse(value) as KeyRow[1]]);
    const revocations = rows.filter(([id, value]) => isRevocation(value) && !this.#copied.has(id));
    // A full disk must not keep a revocation from taking effect. The copy is completed when the node next starts.
    await this.#copy?.write(() => revocations).catch(() => {});
    for (const [id] of revocations) this.#copied.add(id);
    this.#version = Number(found.at(-1)?.version ?? this.#version);
    return rows;
  }
}
