/**
 * Stores a clustered fleet's memory in PostgreSQL, in these tables:
 * - `memory_row`: the signed operations of all replicas. Each write gives a row the next version
 *   number, so a replica can read everything after a version.
 * - `memory_head`: one row per fleet, with the latest version number and a random id that
 *   identifies this store.
 * - `memory_claim`: the *claims*. Each maps an idempotency key to the id of the entry that was
 *   learned under it, so that a request repeated on another node creates no second entry.
 * - `memory_pending`: the requests of `ctx.learn` that are not yet written to the memory.
 * - `memory_cipher`: whether a node has used `SKEIN_MEMORY_KEY`, which tells `skein verify` whether
 *   rows may be encrypted with it.
 */
import { randomUUID } from 'node:crypto';
import type { RowsHead, RowsPage, RowsWrite } from '../../../../core/contracts/memory-rows.ts';
import { byteaArray } from '../../../../runtime/postgres/array-parameter.ts';
import { type Database, migrate, type Queryable } from '../../../../runtime/postgres/index.ts';
import type { SharedRows } from '../../../memory/shared/rows.ts';

const MIGRATIONS = [
  `CREATE TABLE skein.memory_head (fleet text PRIMARY KEY, id text NOT NULL, version bigint NOT NULL);
   CREATE TABLE skein.memory_row (fleet text, key text, version bigint NOT NULL, bytes bytea NOT NULL, PRIMARY KEY (fleet, key));
   CREATE INDEX memory_row_version ON skein.memory_row (fleet, version);
   CREATE TABLE skein.memory_claim (fleet text, key text, memory text NOT NULL, PRIMARY KEY (fleet, key));
   CREATE TABLE skein.memory_pending (
     fleet text, key text, request bytea NOT NULL, partition text NOT NULL, version uuid NOT NULL, PRIMARY KEY (fleet, key)
   )`,
];

const CIPHER_MIGRATIONS = [
  'CREATE TABLE skein.memory_cipher (fleet text PRIMARY KEY, has_passphrase boolean NOT NULL)',
];

const READ = `
  SELECT head.id, head.version AS head, found.* FROM skein.memory_head head
  LEFT JOIN LATERAL (
    SELECT key, version, bytes FROM skein.memory_row WHERE fleet = $1 AND version > $2 ORDER BY version LIMIT $3
  ) found ON true
  WHERE head.fleet = $1 ORDER BY found.version`;

/**
 * Writes rows and claims, all or nothing. Nothing is written if a row's stored version differs from
 * `expected` (0 for a new row), or if one of the idempotency keys already has a claim. A row with
 * null `bytes` is deleted. Run it with the `memory_head` row locked, so that versions become
 * visible in order.
 *
 * $2 to $4 are the rows' keys, expected versions and bytes. $5 and $6 are the claims' idempotency
 * keys and entry ids.
 */
const WRITE = `
  WITH given AS (
    SELECT * FROM unnest($2::text[], $3::bigint[], $4::bytea[]) WITH ORDINALITY AS given (key, expected, bytes, place)
  ), allowed AS (
    SELECT version FROM skein.memory_head WHERE fleet = $1
    AND NOT EXISTS (SELECT FROM skein.memory_claim WHERE fleet = $1 AND key = ANY ($5::text[]))
    AND NOT EXISTS (
      SELECT FROM given
      WHERE expected <> coalesce((SELECT version FROM skein.memory_row WHERE fleet = $1 AND key = given.key), 0)
    )
  ), written AS (
    INSERT INTO skein.memory_row SELECT $1, key, version + place, bytes FROM given, allowed WHERE bytes IS NOT NULL
    ON CONFLICT (fleet, key) DO UPDATE SET version = excluded.version, bytes = excluded.bytes
  ), deleted AS (
    DELETE FROM skein.memory_row WHERE fleet = $1 AND key IN (SELECT key FROM given, allowed WHERE bytes IS NULL)
  ), claimed AS (
    INSERT INTO skein.memory_claim SELECT $1, key, memory FROM unnest($5::text[], $6::text[]) AS claim (key, memory), allowed
  )
  UPDATE skein.memory_head SET version = allowed.version + cardinality($2::text[]) FROM allowed WHERE fleet = $1 RETURNING 1`;

export class PostgresRows implements SharedRows {
  /** Called with the store's head after each read. */
  onHead: (head: RowsHead) => void = () => {};
  readonly #database: Database;
  readonly #fleet: string;

  private constructor(database: Database, fleet: string) {
    this.#database = database;
    this.#fleet = fleet;
  }

  static async open(database: Database, fleet: string): Promise<PostgresRows> {
    await migrate(database, 'memory', MIGRATIONS);
    await createHead(database, fleet);
    return new PostgresRows(database, fleet);
  }

  get name(): string {
    return `PostgreSQL at ${this.#database.name}`;
  }

  async read(after: number, limit: number): Promise<RowsPage> {
    type Found = { id: string; head: string; key: string | null; version: string; bytes: Buffer };
    const found = await this.#database.query<Found>(READ, [this.#fleet, after, limit]);
    if (found[0] === undefined) {
      return createHead(this.#database, this.#fleet).then(() => this.read(after, limit));
    }
    const rows = found.flatMap(({ key, version, bytes }) =>
      key === null ? [] : [{ key, version: Number(version), bytes }],
    );
    const head = { id: found[0].id, version: Number(found[0].head) };
    this.onHead(head);
    return { head, rows };
  }

  write({ id, version, rows, claims }: RowsWrite): Promise<boolean> {
    const columns = [
      rows.map(({ key }) => key),
      rows.map(({ expected }) => expected),
      byteaArray(rows.map(({ bytes }) => bytes)),
    ];
    return this.#database.transaction(async (transaction) => {
      // Lock the head row. The write is refused if the store's id differs, or if `version` is given
      // and is not the latest.
      const lock =
        'SELECT FROM skein.memory_head WHERE fleet = $1 AND id = $2 AND version = coalesce($3, version) FOR UPDATE';
      if ((await transaction.query(lock, [this.#fleet, id, version])).length === 0) return false;
      return (
        (
          await transaction.query(WRITE, [
            this.#fleet,
            ...columns,
            [...claims.keys()],
            [...claims.values()],
          ])
        ).length > 0
      );
    });
  }

  async recordPassphrase(isSet: boolean): Promise<void> {
    await migrate(this.#database, 'memory-cipher', CIPHER_MIGRATIONS);
    await this.#database.query(
      `INSERT INTO skein.memory_cipher AS stored VALUES ($1, $2)
       ON CONFLICT (fleet) DO UPDATE SET has_passphrase = stored.has_passphrase OR excluded.has_passphrase`,
      [this.#fleet, isSet],
    );
  }

  /** Returns the id of the entry that was learned under an idempotency key, or null. */
  async claimed(key: string): Promise<string | null> {
    const query = 'SELECT memory FROM skein.memory_claim WHERE fleet = $1 AND key = $2';
    return (
      (await this.#database.query<{ memory: string }>(query, [this.#fleet, key]))[0]?.memory ?? null
    );
  }
}

async function createHead(database: Queryable, fleet: string): Promise<void> {
  await database.query('INSERT INTO skein.memory_head VALUES ($1, $2, 0) ON CONFLICT DO NOTHING', [
    fleet,
    randomUUID(),
  ]);
}
