/**
 * Stores a cluster's mesh in PostgreSQL. The tables are created on first use:
 * - `mesh_root`: the lease of the root, the elected coordinator.
 * - `mesh_operation`: coordinated actions and gathers, each stored in three parts: begin, decision
 *   and result. A *local* operation is one that a single node runs without the root.
 * - `mesh_sector`: for each node, the members that it has quarantined, that is, excluded from
 *   operations. Another row, `history-1/<node>`, has its counts for the KPIs.
 * - `mesh_value`: the current values, and the proposals for them.
 *
 * A `session` is the id of one process lifetime of a node.
 */
import { createHash } from 'node:crypto';
import type { Json } from '../../../../core/kernel/index.ts';
import { StoreError } from '../../../../core/ports/index.ts';
import type { StoreCipher } from '../../../../runtime/embedded/crypto/store-cipher.ts';
import { type Database, migrate } from '../../../../runtime/postgres/index.ts';
import type { OperationRecords, SectorRecord } from '../../mesh/core/index.ts';
import type { KeptAction, ValueStore } from '../../mesh/current-values.ts';
import { OPERATION_PARTS } from '../../mesh/ledger-entry.ts';
import type { ClusterNode } from '../types.ts';

// In `mesh_operation`, `key` is a hash of the operation's id, because the id may be any string.
// `conductor` is the session of the node that runs a local operation, and `recorded` is set once
// the operation is in the ledger.
const MIGRATIONS = [
  `CREATE TABLE skein.mesh_root (fleet text PRIMARY KEY, term integer NOT NULL, session text);
  CREATE TABLE skein.mesh_operation (
    fleet text, key text, conductor text, id text NOT NULL, begin text, decision text, result text,
    finished_at timestamptz, recorded boolean NOT NULL DEFAULT false,
    PRIMARY KEY (fleet, key)
  );
  CREATE INDEX mesh_operation_finished ON skein.mesh_operation (fleet, finished_at);
  CREATE INDEX mesh_operation_unrecorded ON skein.mesh_operation (fleet) WHERE NOT recorded`,
];

const SECTOR_MIGRATIONS = [
  `CREATE TABLE skein.mesh_sector (
    fleet text, node text, session text NOT NULL, revision integer NOT NULL, record text NOT NULL, PRIMARY KEY (fleet, node)
  )`,
];

// `unrecorded` has the ledger entries of a row's writes, oldest first, until they are in the
// ledger. It is a component of its own, because a node refuses a version of `mesh-sector` that it
// does not know, which would stop a rolling upgrade.
const SECTOR_ENTRY_MIGRATIONS = ['ALTER TABLE skein.mesh_sector ADD COLUMN unrecorded text[]'];

const VALUE_MIGRATIONS = [
  'CREATE TABLE skein.mesh_value (fleet text, key text, record text NOT NULL, since float8, PRIMARY KEY (fleet, key))',
];

/**
 * Writes a node's quarantines. The writing session must be alive, so that a former process of the
 * node cannot replace a later record. It also must not have stored a higher revision, so that a
 * delayed write cannot either.
 */
const WRITE_SECTOR = `
  INSERT INTO skein.mesh_sector AS s SELECT $1, $2, $3, $4, $5, $6::text[] WHERE ${isAliveSql('$3')}
  ON CONFLICT (fleet, node) DO UPDATE SET session = $3, revision = $4, record = $5, unrecorded = s.unrecorded || $6::text[]
  WHERE s.session <> $3 OR s.revision <= $4
  RETURNING revision`;

/** Takes the root lease under a new term, unless another live session has it. */
const CLAIM = `
  INSERT INTO skein.mesh_root AS r VALUES ($1, 1, $2)
  ON CONFLICT (fleet) DO UPDATE SET term = r.term + 1, session = $2 WHERE r.session = $2 OR NOT ${isAliveSql('r.session')}
  RETURNING term`;

/**
 * Stores the parts of an operation that are still missing. Unless the operation is local (the term,
 * `$4`, is null), the writer must be the current root. `FOR SHARE` makes the next root's claim wait
 * for this write, so that the new root sees it. A result may be megabytes long, so it is returned
 * only if it is not the one that was given.
 */
const WRITE = `
  INSERT INTO skein.mesh_operation AS o
  SELECT $1, $2, CASE WHEN $4::integer IS NULL THEN $3 END, $5, $6, $7, $8, CASE WHEN $8::text IS NOT NULL THEN now() END
  WHERE $4 IS NULL OR EXISTS (SELECT FROM skein.mesh_root WHERE fleet = $1 AND session = $3 AND term = $4 FOR SHARE)
  ON CONFLICT (fleet, key) DO UPDATE SET
    ${[...OPERATION_PARTS, 'finished_at'].map((column) => `${column} = coalesce(o.${column}, excluded.${column})`).join(', ')}
  RETURNING begin, decision, nullif(result, $8) AS result`;

type Row = Readonly<Record<(typeof OPERATION_PARTS)[number], string | null>>;

type TableOwner = Pick<ClusterNode, 'database' | 'fleet' | 'session' | 'cipher'>;

export interface RootLease {
  readonly session: string;
  /** Increases with each claim, and serves as a fencing token. */
  readonly term: number;
}

export class MeshTables {
  readonly #database: Database;
  readonly #fleet: string;
  readonly #session: string;
  readonly #cipher: StoreCipher | null;
  #revision = 0;

  private constructor({ database, fleet, session }: TableOwner, cipher: StoreCipher | null) {
    this.#database = database;
    this.#fleet = fleet.name;
    this.#session = session;
    this.#cipher = cipher;
  }

  static async open(node: TableOwner): Promise<MeshTables> {
    await migrate(node.database, 'mesh', MIGRATIONS);
    await migrate(node.database, 'mesh-sector', SECTOR_MIGRATIONS);
    await migrate(node.database, 'mesh-sector-entries', SECTOR_ENTRY_MIGRATIONS);
    await migrate(node.database, 'mesh-value', VALUE_MIGRATIONS);
    return new MeshTables(node, await node.cipher());
  }

  /**
   * Returns the current root's lease, or null if there is none. It is valid as long as its node's
   * lease is.
   */
  async root(): Promise<RootLease | null> {
    const query = `SELECT session, term FROM skein.mesh_root r WHERE fleet = $1 AND ${isAliveSql('r.session')}`;
    return (await this.#database.query<RootLease>(query, [this.#fleet]))[0] ?? null;
  }

  /**
   * Makes this node the root, and returns its new term. Writes with an earlier term are rejected
   * from then on. Returns null if another live node is the root.
   */
  async claim(): Promise<number | null> {
    return (
      (await this.#database.query<RootLease>(CLAIM, [this.#fleet, this.#session]))[0]?.term ?? null
    );
  }

  async resign(): Promise<void> {
    const update = 'UPDATE skein.mesh_root SET session = NULL WHERE fleet = $1 AND session = $2';
    await this.#database.query(update, [this.#fleet, this.#session]);
  }

  /**
   * Writes the parts that are not stored yet, and returns all stored parts. `term` is null for a
   * local operation.
   */
  async store(
    id: string,
    records: OperationRecords,
    term: number | null,
  ): Promise<OperationRecords> {
    const parts = OPERATION_PARTS.map((part) =>
      records[part] === undefined ? null : this.#encode(records[part]),
    );
    if (parts.every((part) => part === null)) {
      const query =
        'SELECT begin, decision, result FROM skein.mesh_operation WHERE fleet = $1 AND key = $2';
      return this.#decodeRecords(
        (await this.#database.query<Row>(query, [this.#fleet, operationKey(id)]))[0],
      );
    }
    const values = [
      this.#fleet,
      operationKey(id),
      this.#session,
      term,
      this.#encode({ id }),
      ...parts,
    ];
    const [row] = await this.#database.query<Row>(WRITE, values);
    if (row === undefined) {
      throw new StoreError('busy', 'this node is no longer the root of the mesh');
    }
    return {
      ...(records.result && { result: records.result }),
      ...(await this.#decodeRecords(row)),
    };
  }

  values(): ValueStore {
    const write = async (sql: string, ...values: (string | number)[]): Promise<void> =>
      void (await this.#database.query(sql, [this.#fleet, ...values]));
    return {
      list: () =>
        this.#database.query('SELECT key, since FROM skein.mesh_value WHERE fleet = $1', [
          this.#fleet,
        ]),
      read: async (key) => {
        const query = 'SELECT record FROM skein.mesh_value WHERE fleet = $1 AND key = $2';
        const [row] = await this.#database.query<{ record: string }>(query, [this.#fleet, key]);
        return row === undefined ? null : ((await this.#decode(row.record)) as KeptAction);
      },
      add: (key, action) =>
        write(
          'INSERT INTO skein.mesh_value VALUES ($1, $2, $3) ON CONFLICT DO NOTHING',
          key,
          this.#encode(action),
        ),
      settle: (key, since) =>
        write('UPDATE skein.mesh_value SET since = $3 WHERE fleet = $1 AND key = $2', key, since),
      remove: (key) => write('DELETE FROM skein.mesh_value WHERE fleet = $1 AND key = $2', key),
    };
  }

  async loadSector(node: string): Promise<SectorRecord | null> {
    const query = 'SELECT record FROM skein.mesh_sector WHERE fleet = $1 AND node = $2';
    const [row] = await this.#database.query<{ record: string }>(query, [this.#fleet, node]);
    return row === undefined ? null : ((await this.#decode(row.record)) as SectorRecord);
  }

  /** The rows of `mesh_sector` whose names start with `prefix`, by name. */
  async loadByPrefix(prefix: string): Promise<Map<string, unknown>> {
    const query =
      'SELECT node, record FROM skein.mesh_sector WHERE fleet = $1 AND starts_with(node, $2)';
    const rows = await this.#database.query<{ node: string; record: string }>(query, [
      this.#fleet,
      prefix,
    ]);
    return new Map(
      await Promise.all(
        rows.map(async ({ node, record }) => [node, await this.#decode(record)] as const),
      ),
    );
  }

  /**
   * Stores a node's quarantines or history. The same write keeps the ledger's `entry` for
   * `recordSectorEntries`.
   */
  async storeSector(node: string, record: object, entry?: Json): Promise<void> {
    const revision = ++this.#revision;
    const unrecorded =
      entry === undefined ? null : [this.#encode({ key: `${this.#session}/${revision}`, entry })];
    const values = [this.#fleet, node, this.#session, revision, this.#encode(record), unrecorded];
    const rows = await this.#database.query(WRITE_SECTOR, values);
    if (rows.length === 0) throw new StoreError('busy', `the node ${node} has no lease`);
  }

  /**
   * Passes each node's kept entries to `append` in order, and then deletes them. `key` is unique to
   * an entry.
   */
  async recordSectorEntries(append: (key: string, entry: Json) => Promise<void>): Promise<void> {
    const query =
      'SELECT node, unrecorded FROM skein.mesh_sector WHERE fleet = $1 AND cardinality(unrecorded) > 0';
    const remove =
      'UPDATE skein.mesh_sector SET unrecorded = array_remove(unrecorded, $3) WHERE fleet = $1 AND node = $2';
    for (const { node, unrecorded } of await this.#database.query<{
      node: string;
      unrecorded: string[];
    }>(query, [this.#fleet])) {
      for (const text of unrecorded) {
        const { key, entry } = (await this.#decode(text)) as { key: string; entry: Json };
        await append(key, entry);
        await this.#database.query(remove, [this.#fleet, node, text]);
      }
    }
  }

  /**
   * The ids of the operations that a new root must resume: all that have no result, except local
   * operations whose node is still alive.
   */
  unfinished(): Promise<string[]> {
    return this.#ids(`finished_at IS NULL AND NOT ${isAliveSql('o.conductor')}`);
  }

  /** The ids of finished operations that are not in the ledger yet. */
  unrecorded(): Promise<string[]> {
    return this.#ids('NOT recorded AND finished_at IS NOT NULL ORDER BY finished_at LIMIT 100');
  }

  async markRecorded(id: string): Promise<void> {
    const update = 'UPDATE skein.mesh_operation SET recorded = true WHERE fleet = $1 AND key = $2';
    await this.#database.query(update, [this.#fleet, operationKey(id)]);
  }

  async prune(maxAgeMs: number): Promise<void> {
    const old =
      'fleet = $1 AND recorded AND finished_at < to_timestamp(greatest(0, extract(epoch FROM now()) - $2::float8))';
    await this.#database.query(`DELETE FROM skein.mesh_operation WHERE ${old}`, [
      this.#fleet,
      maxAgeMs / 1000,
    ]);
  }

  async #ids(condition: string): Promise<string[]> {
    const query = `SELECT id FROM skein.mesh_operation o WHERE fleet = $1 AND ${condition}`;
    const rows = await this.#database.query<{ id: string }>(query, [this.#fleet]);
    return Promise.all(rows.map(async ({ id }) => ((await this.#decode(id)) as { id: string }).id));
  }

  async #decodeRecords(row: Row | undefined): Promise<OperationRecords> {
    const records: Record<string, unknown> = {};
    for (const part of OPERATION_PARTS) {
      if (row?.[part] != null) records[part] = await this.#decode(row[part]);
    }
    return records;
  }

  /** Encodes a value as JSON or, in an encrypted fleet, as the base64 of the encrypted JSON. */
  #encode(value: object): string {
    const json = JSON.stringify(value);
    return this.#cipher?.encryptBytes(Buffer.from(json)).toString('base64') ?? json;
  }

  async #decode(text: string): Promise<unknown> {
    return JSON.parse(
      text.startsWith('{')
        ? text
        : (await this.#cipher!.decryptBytes(Buffer.from(text, 'base64'))).toString(),
    );
  }
}

function operationKey(id: string): string {
  return createHash('sha256').update(JSON.stringify(id)).digest('hex');
}

function isAliveSql(session: string): string {
  return `EXISTS (SELECT FROM skein.cluster_node n WHERE n.fleet = $1 AND n.session = ${session} AND n.expires_at > clock_timestamp())`;
}
