/**
 * Stores the rows of a cluster's key registry in PostgreSQL, in the table `member_key`, which is
 * created on first use.
 */
import { type Database, migrate, type Queryable } from '../../../runtime/postgres/index.ts';
import { KeyCopy } from './key-copy.ts';
import type { KeyFile } from './key-file.ts';
import {
  isRevocation,
  type KeyRow,
  type KeyRowStore,
  type NameRow,
  isRowOf,
  rowsOf,
} from './key-rows.ts';

const MIGRATIONS = [
  `CREATE TABLE skein.member_key (fleet text, id text, version bigint NOT NULL, value text NOT NULL, PRIMARY KEY (fleet, id));
  CREATE INDEX member_key_version ON skein.member_key (fleet, version)`,
];

// A version is the time in microseconds, so that versions keep growing when the newest row is
// deleted or a failover loses it.
const WRITE = `
  WITH given AS (SELECT * FROM unnest($2::text[], $3::text[]) AS g (id, value)),
  next AS (SELECT greatest($4::bigint + 1, (extract(epoch FROM clock_timestamp()) * 1000000)::bigint) AS version),
  deleted AS (DELETE FROM skein.member_key WHERE fleet = $1 AND id IN (SELECT id FROM given WHERE value IS NULL))
  INSERT INTO skein.member_key SELECT $1, id, version, value FROM given, next WHERE value IS NOT NULL
  ON CONFLICT (fleet, id) DO UPDATE SET version = excluded.version, value = excluded.value`;

export class KeyTable implements KeyRowStore {
  readonly #database: Database;
  readonly #fleet: string;
  readonly #copy: KeyCopy | null;
  #version = 0;

  private constructor(database: Database, fleet: string, copy: KeyCopy | null) {
    this.#database = database;
    this.#fleet = fleet;
    this.#copy = copy;
  }

  /**
   * `file` is the node's `KeyCopy`. What it already has is put back, in case the database was
   * restored.
   */
  static async open(database: Database, fleet: string, file: KeyFile): Promise<KeyTable> {
    const copy = new KeyCopy(file);
    await KeyTable.merge(database, fleet, await copy.load());
    return new KeyTable(database, fleet, copy);
  }

  /** The unrevoked keys that a node has enrolled, each with its names. */
  static async enrolledBy(
    database: Database,
    fleet: string,
    node: string,
  ): Promise<{ key: string; members: string[] }[]> {
    await migrate(database, 'member-keys', MIGRATIONS);
    const rows = await new KeyTable(database, fleet, null).read();
    const ended = rowsOf('key', rows);
    const names = [...rowsOf('name', rows)].filter(
      ([, { key, enrolledBy }]) => enrolledBy === node && !ended.has(key),
    );
    return [...Map.groupBy(names, ([, { key }]) => key)].map(([key, named]) => ({
      key,
      members: named.map(([name]) => name).toSorted(),
    }));
  }

  /**
   * Adds the rows that the table lacks. A revocation also replaces a row that is none, and a name's
   * row an older one.
   */
  static async merge(database: Database, fleet: string, rows: readonly KeyRow[]): Promise<void> {
    await migrate(database, 'member-keys', MIGRATIONS);
    if (rows.length === 0) return;
    await new KeyTable(database, fleet, null).write((stored) => supersedingRows(rows, stored));
  }

  read(): Promise<readonly KeyRow[]> {
    return this.#read(this.#database);
  }

  async write(decide: (unread: readonly KeyRow[]) => readonly KeyRow[]): Promise<void> {
    const written = await this.#database.transaction(async (transaction) => {
      // The lock is held until the commit, so versions become visible in their order.
      await transaction.query(
        `SELECT pg_advisory_xact_lock(hashtext('member-keys'), hashtext($1))`,
        [this.#fleet],
      );
      const rows = decide(await this.#read(transaction));
      if (rows.length === 0) return rows;
      const values = rows.map(([, value]) => (value === null ? null : JSON.stringify(value)));
      await transaction.query(WRITE, [this.#fleet, rows.map(([id]) => id), values, this.#version]);
      return rows;
    });
    await this.#copy?.add(written);
  }

  async #read(from: Queryable): Promise<readonly KeyRow[]> {
    const query =
      'SELECT id, version, value FROM skein.member_key WHERE fleet = $1 AND version > $2 ORDER BY version';
    const found = await from.query<Record<'id' | 'version' | 'value', string>>(query, [
      this.#fleet,
      this.#version,
    ]);
    const rows = found.map(({ id, value }): KeyRow => [id, JSON.parse(value) as KeyRow[1]]);
    await this.#copy?.add(rows);
    this.#version = Number(found.at(-1)?.version ?? this.#version);
    return rows;
  }
}

function supersedingRows(rows: readonly KeyRow[], stored: readonly KeyRow[]): KeyRow[] {
  const byId = new Map(stored.map((row) => [row[0], row]));
  const ended = rowsOf('key', stored);

  return rows.filter((row) => {
    const before = byId.get(row[0]);
    if (before === undefined) return true;
    if (!isRowOf('name', row) || !isRowOf('name', before)) {
      return isRevocation(row) && !isRevocation(before);
    }

    const [, name] = row;
    // The nodes' clocks may differ by more than the time between an enrolment and a rotation.
    if (name?.enrolment === undefined || ended.get(name.key)?.ended === 'rotated') return false;
    return before[1] === null || changedAt(name) > changedAt(before[1]);
  });
}

function changedAt({ since, enrolledAt = 0 }: NameRow): number {
  return Math.max(since, enrolledAt);
}
