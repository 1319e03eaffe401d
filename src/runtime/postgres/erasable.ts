/**
 * Implements `ErasableStore`, the operations needed to erase or export a user's data, for a host
 * stored in PostgreSQL.
 */
import { decryptRecords, type StoreCipher } from '../embedded/crypto/store-cipher.ts';
import { asBuffer } from '../embedded/crypto/stream-key.ts';
import type { ErasableStore } from '../embedded/store/erasable.ts';
import { rowsWithKeys } from '../embedded/store/history/erasure-keys.ts';
import { type ErasedParts, withoutParts } from '../embedded/store/history/journal-parts.ts';
import type { JournalRow } from '../embedded/store/history/journal-rows.ts';
import { LIVE_BLOB_AGE_MS_MIN } from '../embedded/store/pruning/retention.ts';
import { postgresBlobs } from './blobs.ts';
import type { Database, Queryable } from './database.ts';
import {
  type Block,
  JOURNAL,
  journalBlock,
  LEDGER,
  ledgerBlock,
  type Log,
  spansWith,
} from './history-index.ts';
import { inSnapshot, readableRow, type Span, type StoredHost, WHOLE_LOG } from './history-rows.ts';
import { sweepBlobs } from './prune-blobs.ts';
import { readRecords } from './records.ts';
import { postgresSearch } from './search-tables.ts';
import { isCompressedRow } from './journal-compression.ts';
import { recompressRow } from './large-values.ts';

const PAGE_ROWS = 5000;
/**
 * The links to the blobs that were stored for a user more than `$3` ms ago. It is an age because
 * the database's clock may differ.
 */
const USER_BLOBS = `FROM skein.blob_user WHERE owner = $1 AND user_hash = $2 AND used_at < now() - $3 * interval '1 millisecond'`;
/**
 * The blobs of unknown origin that a sweep keeps because they are recent. `$2` is the time of the
 * erasure.
 */
const UNATTRIBUTED_BLOBS = `SELECT sha256 FROM skein.blob WHERE owner = $1
  AND used_at >= least(to_timestamp($2::float8 / 1000), now() - interval '${LIVE_BLOB_AGE_MS_MIN} milliseconds')
  AND NOT EXISTS (SELECT 1 FROM skein.blob_user link WHERE (link.owner, link.sha256) = (blob.owner, blob.sha256))`;

/**
 * `owner` is the name of the fleet. Its partitions in one database share their blobs, which are
 * stored under that name.
 */
export async function postgresErasable(
  database: Database,
  {
    owner,
    cipher,
    ...place
  }: Pick<StoredHost, 'realm' | 'host'> & {
    readonly owner: string;
    readonly cipher: StoreCipher | null;
  },
): Promise<ErasableStore> {
  await cipher?.refresh();
  const query = 'SELECT id, name FROM skein.host WHERE realm = $1 AND host = $2';
  const [row] = await database.query<Pick<StoredHost, 'id' | 'name'>>(query, [
    place.realm,
    place.host,
  ]);
  const host: StoredHost = { ...place, ...row!, cipher };
  // Reads the ledger or the journal, one page per snapshot. `spans` are the ranges of positions
  // that are still to be read.
  async function* pages<Row>(
    log: Log,
    read: (
      snapshot: Queryable,
      host: StoredHost,
      span: Span,
      rowsMax: number,
    ) => Promise<Block<Row>>,
    keys: ReadonlySet<string> | undefined,
  ): AsyncGenerator<{ readonly rows: readonly Row[]; readonly isTail: boolean }> {
    let spans = [WHOLE_LOG];
    let after = WHOLE_LOG.after;
    for (let keyCount = -1; spans.length > 0;) {
      const start = after;
      if (keys !== undefined && keys.size !== keyCount) {
        keyCount = keys.size;
        spans = await inSnapshot(database, (snapshot) =>
          spansWith(snapshot, host, log, start, keys),
        );
      }
      const span = spans.shift()!;
      const { rows, last, isFull } = await inSnapshot(database, (snapshot) =>
        read(snapshot, host, span, PAGE_ROWS),
      );
      after = last;
      const isTail = spans.length === 0 && !isFull;
      if (isFull) spans.unshift({ after, last: span.last });
      yield { rows, isTail };
    }
  }
  return {
    cipher,
    // The aborted signal makes calls fail at once instead of waiting for an unavailable database.
    blobs: postgresBlobs(database, owner, AbortSignal.abort(), cipher),
    records: async (asked) => decryptRecords(cipher, await readRecords(database, host.id, asked)),
    async keys([actor, table], after, limit) {
      const sql =
        'SELECT key FROM skein.record WHERE host = $1 AND room = $2 AND "table" = $3 AND key > $4 ORDER BY key LIMIT $5';
      const rows = await database.query<{ key: Buffer }>(sql, [
        host.id,
        actor,
        table,
        Buffer.from(after),
        limit,
      ]);
      return rows.map(({ key }) => key.toString());
    },
    async *journal(keys) {
      for await (const { rows, isTail } of pages(JOURNAL, journalBlock, keys)) {
        if (isTail && keys !== undefined) yield* rowsWithKeys(rows, keys, cipher);
        else yield rows;
      }
    },
    async *entries(mayMatch, keys) {
      for await (const { rows } of pages(LEDGER, ledgerBlock, keys)) {
        yield rows.filter(({ body }) => body !== null && mayMatch(asBuffer(body)));
      }
    },
    async eraseParts(parts) {
      for (const one of parts) {
        await database.transaction((transaction) => eraseRow(transaction, host, one));
      }
    },
    unindex: (ids) => postgresSearch(database, host).erase(ids),
    async sweepBlobs(erased, since, user) {
      const ofUser = <Row>(verb: string): Promise<Row[]> =>
        user === undefined
          ? Promise.resolve([])
          : database.query<Row>(`${verb} ${USER_BLOBS}`, [owner, user, Date.now() - since]);
      const names = [
        ...erased,
        ...(await ofUser<{ sha256: string }>('SELECT sha256')).map(({ sha256 }) => sha256),
      ];
      // Listed before the sweep, so that a blob that becomes old meanwhile is either deleted or
      // counted.
      const unattributed = await database.query<{ sha256: string }>(UNATTRIBUTED_BLOBS, [
        owner,
        since,
      ]);
      const fleet = { fleet: owner, keys: { cipher: async () => cipher } };
      await sweepBlobs(database, { ...fleet, before: since, erased: { names, since } });
      // The remaining links are to blobs that others use too.
      await ofUser('DELETE');
      if (unattributed.length === 0) return 0;
      // A dry run counts those that nothing refers to.
      const candidates = { names: unattributed.map(({ sha256 }) => sha256), since: Date.now() };
      return (
        await sweepBlobs(database, { ...fleet, before: 0, erased: candidates, assume: new Map() })
      ).blobs;
    },
    scrub: async () => {}, // Skein cannot scrub the server's own files
  };
}

/**
 * Erases single inputs and writes (parts) from one journal row. `parts` has the row's incarnation,
 * sequence and class, followed by the indexes of the parts to erase.
 */
async function eraseRow(
  transaction: Queryable,
  host: StoredHost,
  parts: ErasedParts[number],
): Promise<void> {
  const [incarnation, sequence, kind] = parts;
  const where = 'host = $1 AND incarnation = $2 AND sequence = $3 AND class = $4';
  const rowKey = [host.id, incarnation, sequence, kind];
  const select = `SELECT inputs, writes FROM skein.journal WHERE ${where} FOR UPDATE`;
  const [stored] = await transaction.query<Pick<JournalRow, 'inputs' | 'writes'>>(select, rowKey);
  if (stored === undefined) return; // pruned meanwhile
  const row = await readableRow(transaction, host, {
    incarnation,
    sequence,
    class: kind,
    ...stored,
  });
  const { inputs, writes } = withoutParts(row, parts.slice(3), host.cipher);
  const storedInputs =
    host.cipher == null ? inputs : Buffer.from(host.cipher.encrypt(asBuffer(inputs).toString()));
  const remaining = { inputs: storedInputs, writes };
  const columns = isCompressedRow(stored.inputs)
    ? recompressRow(remaining, stored.writes)
    : remaining;
  await transaction.query(`UPDATE skein.journal SET inputs = $5, writes = $6 WHERE ${where}`, [
    ...rowKey,
    columns.inputs,
    columns.writes,
  ]);
}
