/**
 * Copies an embedded SQLite store and its blobs into PostgreSQL, in one transaction that commits
 * only if the copy verifies.
 */
import { createHash, hash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { hex } from '../../core/kernel/index.ts';
import { StoreError } from '../../core/ports/index.ts';
import { type HostRow, storeError } from '../embedded/store/database.ts';
import { decodeReads, isEncrypted } from '../embedded/store/encryption.ts';
import { prunedBefore } from '../embedded/store/history/history-blocks.ts';
import { readPublicKeyFile } from '../embedded/store/ledger/host-key.ts';
import { journalRows } from '../embedded/store/history/journal-rows.ts';
import { readSavedSizes } from '../embedded/store/ledger/saved-checkpoints.ts';
import { storedEntries } from '../embedded/store/ledger/segment.ts';
import { byteaArray } from './array-parameter.ts';
import type { Database, Queryable } from './database.ts';
import { readLedgerHead, streamRows, type StoredHost } from './history-rows.ts';
import { verifyBlobs, verifyLedger } from './ledger-verify.ts';

const BATCH_ROWS = 2000;
const BATCH_BYTES = 4 * 2 ** 20;

type Cell = number | string | Uint8Array | null;
interface Table {
  readonly name: string;
  /**
   * The name and SQL type of each column, in row order. The first column, `host`, is left out,
   * because `copyTable` fills it in.
   */
  readonly columns: Readonly<Record<string, 'bigint' | 'text' | 'bytea'>>;
  readonly rows: Iterable<readonly Cell[]>;
}

export interface ImportedStore {
  readonly records: number;
  readonly entries: number;
  readonly commits: number;
  readonly blobs: number;
}

/** Returns a string that identifies the current state of an embedded store. */
export function storeFingerprint({
  incarnation,
  commit_sequence: sequence,
  ledger_root: root,
}: HostRow): string {
  return `${incarnation}/${sequence}/${hex(root)}`;
}

/**
 * Copies the SQLite store at `path` into the database, as a new host named after the fleet `name`.
 * That fleet also becomes the owner of the copied blobs. No process may write to the store during
 * the import. Fails if the host already exists.
 */
export async function importStore(
  database: Database,
  path: string,
  name: string,
): Promise<ImportedStore> {
  if (isEncrypted(dirname(path))) {
    throw new StoreError(
      'failed',
      `${path} is encrypted, and its copy would not be: it cannot be moved to a cluster`,
    );
  }
  const source = new DatabaseSync(path, { readOnly: true, timeout: 5000 });
  try {
    decodeReads(source, path);
    return await database.transaction(async (transaction) => {
      // The idle timeout keeps a stalled transaction from holding locks. Disabling it is safe here,
      // because the import locks only rows that it creates.
      await transaction.query('SET LOCAL idle_in_transaction_session_timeout = 0');
      const host = await createHost(transaction, source, name);
      const counts = new Map<string, number>();
      for (const table of sourceTables(source, path)) {
        counts.set(table.name, await copyTable(transaction, host, table));
      }
      await copyBlobs(transaction, join(dirname(path), 'blobs'), name);
      // `kept` is for checkpoints that were saved outside the database. An import has none.
      const ledger = await verifyLedger(transaction, (await readLedgerHead(transaction, host))!, {
        kept: [],
      });
      const { blobs, findings } = await verifyBlobs(transaction, name);
      const problem = ledger.findings[0]?.detail ?? findings[0];
      if (problem !== undefined) {
        throw new StoreError('corrupt', `the copy of ${path} fails verification: ${problem}`);
      }
      return {
        records: counts.get('record')!,
        entries: ledger.entries,
        commits: counts.get('journal')!,
        blobs,
      };
    });
  } catch (error) {
    throw storeError(path, error);
  } finally {
    source.close();
  }
}

/**
 * Inserts the host's row. Also records the source's fingerprint, and the time before which its
 * history was pruned.
 */
async function createHost(
  transaction: Queryable,
  source: DatabaseSync,
  name: string,
): Promise<StoredHost> {
  const row = source.prepare('SELECT * FROM host').get() as unknown as HostRow;
  const {
    realm,
    host,
    incarnation,
    commit_sequence: sequence,
    committed_at: at,
    ledger_length: length,
    ledger_root: root,
  } = row;
  const [created] = await transaction.query<{ id: number }>(
    `INSERT INTO skein.host (realm, host, name, incarnation, commit_sequence, committed_at, ledger_length, ledger_root)
     VALUES ($1, $2, $3, $4, $5, $6, $7, $8) ON CONFLICT DO NOTHING RETURNING id`,
    [realm, host, name, incarnation, sequence, at, length, Buffer.from(root)],
  );
  if (created === undefined) {
    throw new StoreError(
      'failed',
      `the database already holds the fleet ${name}: use another database`,
    );
  }
  await transaction.query('INSERT INTO skein.history_import VALUES ($1, $2)', [
    created.id,
    storeFingerprint(row),
  ]);
  const cutoff = prunedBefore(source);
  // The values are the host, the ledger index of the last applied pruning (-1 for none), the cutoff
  // time, and the ledger index at which the next pruning starts.
  if (cutoff > 0) {
    await transaction.query('INSERT INTO skein.history_pruning VALUES ($1, -1, $2, 0)', [
      created.id,
      cutoff,
    ]);
  }
  return { id: created.id, realm, host, name };
}

function* sourceTables(source: DatabaseSync, path: string): Generator<Table> {
  const select = (query: string): Iterable<Cell[]> =>
    mapped(source.prepare(query).iterate(), (row) => Object.values(row) as Cell[]);
  yield {
    name: 'record',
    columns: { room: 'text', '"table"': 'text', key: 'bytea', version: 'bigint', value: 'text' },
    rows: select('SELECT room, "table", CAST(key AS BLOB), version, value FROM record'),
  };
  yield {
    name: 'ledger_entry',
    columns: {
      index: 'bigint',
      header: 'bytea',
      body_hash: 'bytea',
      body: 'bytea',
      leaf: 'bytea',
      nodes: 'bytea',
    },
    rows: mapped(storedEntries(source, { onDamage: fail }), (entry) => {
      const { index, header, bodyHash, body, leaf, nodes } = entry;
      return [index, header, bodyHash, body, leaf, nodes];
    }),
  };
  yield {
    name: 'journal',
    columns: {
      incarnation: 'bigint',
      sequence: 'bigint',
      class: 'bigint',
      inputs: 'bytea',
      writes: 'bytea',
    },
    rows: journalCells(source),
  };
  yield {
    name: 'ledger_checkpoint',
    columns: { size: 'bigint', note: 'text' },
    rows: select('SELECT size, note FROM checkpoint'),
  };
  const { upTo, sizes } = readSavedSizes(source);
  yield {
    name: 'ledger_saved',
    columns: { saved_by: 'text', size: 'bigint' },
    rows: [['upgrade', upTo], ...Array.from(sizes, (size) => ['user', size])],
  };
  const keys = new Set(readPublicKeyFile(path).split('\n'));
  yield {
    name: 'ledger_key',
    columns: { key: 'text' },
    rows: [...keys].filter((key) => key !== '').map((key) => [key]),
  };
}

/**
 * Yields the journal's rows. When an embedded store drops old journal rows, it leaves marker rows
 * in their place, identified by sequence 0 and class 1. An incarnation can have several markers,
 * but the primary key in PostgreSQL allows only one, so only the last is copied.
 */
function* journalCells(source: DatabaseSync): Generator<Cell[]> {
  const markers = new Map<number, Cell[]>();
  for (const { incarnation, sequence, class: kind, inputs, writes } of journalRows(source)) {
    const cells = [incarnation, sequence, kind, inputs, writes];
    if (sequence === 0 && kind === 1) markers.set(incarnation, cells);
    else yield cells;
  }
  yield* markers.values();
}

function* mapped<T>(all: Iterable<T>, toCells: (one: T) => Cell[]): Generator<Cell[]> {
  for (const one of all) yield toCells(one);
}

function fail(error: Error): never {
  throw error;
}

/**
 * Inserts the rows in batches, then reads them back to verify the copy: `difference` is the sum of
 * the source rows' hashes minus that of the stored rows, and must be 0. Returns the number of rows.
 */
async function copyTable(
  transaction: Queryable,
  { id }: StoredHost,
  { name, columns, rows }: Table,
): Promise<number> {
  const names = Object.keys(columns).join(', ');
  const types = Object.values(columns);
  const insert = `INSERT INTO skein.${name} (host, ${names})
    SELECT $1, * FROM unnest(${types.map((type, i) => `$${i + 2}::${type}[]`).join(', ')})`;
  const batch: (readonly Cell[])[] = [];
  const flush = async (): Promise<void> => {
    const cells = types.map((_, i) => batch.map((row) => row[i]!));
    batch.length = 0;
    await transaction.query(insert, [
      id,
      ...cells.map((all, i) => (types[i] === 'bytea' ? byteaArray(all as Uint8Array[]) : all)),
    ]);
  };
  let count = 0;
  let bytes = 0;
  let difference = 0n;
  for (const row of rows) {
    difference += hashRow(row);
    count += 1;
    for (const cell of row) bytes += typeof cell === 'number' ? 0 : (cell?.length ?? 0);
    if (batch.push(row) < BATCH_ROWS && bytes < BATCH_BYTES) continue;
    await flush();
    bytes = 0;
  }
  await flush();
  for await (const row of streamRows<object>(
    transaction,
    `SELECT ${names} FROM skein.${name} WHERE host = $1`,
    [id],
  )) {
    difference -= hashRow(Object.values(row) as Cell[]);
  }
  if (difference !== 0n) {
    throw new StoreError('corrupt', `the rows of skein.${name} differ from those that were copied`);
  }
  return count;
}

/** Returns a row's hash as a number, so that the sum over a table does not depend on row order. */
function hashRow(row: readonly Cell[]): bigint {
  const digest = createHash('sha256');
  for (const cell of row) {
    const content = typeof cell === 'number' ? String(cell) : cell;
    digest.update(`${content?.length}:`).update(content ?? '');
  }
  return BigInt(`0x${digest.digest('hex')}`);
}

async function copyBlobs(transaction: Queryable, directory: string, owner: string): Promise<void> {
  for (const file of existsSync(directory)
    ? readdirSync(directory, { recursive: true, encoding: 'utf8' })
    : []) {
    // A blob's path is its hash, split into a directory (`head`) and a file name (`tail`). An
    // interrupted garbage collection may have left a blob with the suffix `.pruned.new`.
    const [, head, tail] = /^([0-9a-f]{2})\/([0-9a-f]{62})(?:\.pruned\.new)?$/.exec(file) ?? [];
    if (head === undefined) continue;
    const content = readFileSync(join(directory, file));
    if (hash('sha256', content) !== head + tail) {
      throw new StoreError(
        'corrupt',
        `blob ${join(directory, file)} is corrupt: restore it from a backup`,
      );
    }
    // No handler is about to commit this blob. So it counts as old, and the next erasure removes it
    // if nothing refers to it.
    const insert = "INSERT INTO skein.blob VALUES ($1, $2, $3, 'epoch') ON CONFLICT DO NOTHING";
    await transaction.query(insert, [owner, head + tail, content]);
  }
}
