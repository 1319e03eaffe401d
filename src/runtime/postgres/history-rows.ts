/** Reads the logical hosts of a fleet, and their ledger and journal rows in order, in bounded memory. */
import type { StoreCipher } from '../embedded/crypto/store-cipher.ts';
import { bufferOf } from '../embedded/crypto/stream-key.ts';
import type { JournalRow } from '../embedded/store/journal-rows.ts';
import type { StoredEntry } from '../embedded/store/segment.ts';
import type { Database, Queryable } from './database.ts';

const PAGE_BYTES = 2 * 2 ** 20;
const [FIRST_ROWS, ROWS_MAX] = [16, 500];

export interface CipherSource {
  /** Null if the fleet is not encrypted. Rejects if this process lacks the key. */
  cipher(): Promise<StoreCipher | null>;
}

export interface StoredHost {
  /** Of its row. */
  readonly id: number;
  readonly realm: string;
  readonly host: string;
  readonly name: string;
  /** Needed for everything but hashes and proofs, which cover the stored bytes. */
  readonly cipher?: StoreCipher | null;
}

/** The last commit of a host, and its newest checkpoint. */
export interface LedgerHead extends StoredHost {
  readonly length: number;
  readonly root: Uint8Array;
  readonly isOpen: boolean;
  readonly note: string | null;
}

/** An incarnation and a commit sequence; in the ledger, 0 and an index. */
export type Place = readonly [number, number];
/** The rows after one place, up to and including another. */
export interface Span {
  readonly after: Place;
  readonly last: Place;
}
export const WHOLE_LOG: Span = { after: [0, -1], last: [Number.MAX_SAFE_INTEGER, Number.MAX_SAFE_INTEGER] };

const HEADS = `
  SELECT id, realm, host, name, ledger_length::float8 AS length, ledger_root AS root, holder IS NOT NULL AS "isOpen",
    (SELECT note FROM skein.ledger_checkpoint c WHERE c.host = h.id ORDER BY size DESC LIMIT 1) AS note
  FROM skein.host h`;
/** The hosts of the realm `$1` that are partitions of the fleet `$2`. */
export const OF_FLEET: string = "realm = $1 AND split_part(name, '/', 1) = $2";
export const FLEET_REALM: string = 'flow';

/** The partitions that were ever opened, in the order of their numbers. */
export function fleetHeads(from: Queryable, fleet: string): Promise<LedgerHead[]> {
  return from.query<LedgerHead>(`${HEADS} WHERE ${OF_FLEET} ORDER BY length(name), name`, [FLEET_REALM, fleet]);
}

/** The same, for reading what their entries and inputs say. */
export async function readableHeads(from: Queryable, fleet: string, source: CipherSource | null): Promise<LedgerHead[]> {
  const cipher = (await source?.cipher()) ?? null;
  await cipher?.refresh();
  return (await fleetHeads(from, fleet)).map((head) => Object.assign(head, { cipher }));
}

export function decrypted({ cipher }: StoredHost, json: Uint8Array): Uint8Array {
  return cipher == null ? json : Buffer.from(cipher.decrypt(bufferOf(json).toString()));
}

export function readableEntry(host: StoredHost, entry: StoredEntry): StoredEntry {
  return host.cipher == null || entry.body === null ? entry : { ...entry, body: decrypted(host, entry.body) };
}

export async function headOf(from: Queryable, { id }: StoredHost): Promise<LedgerHead | null> {
  return (await from.query<LedgerHead>(`${HEADS} WHERE id = $1`, [id]))[0] ?? null;
}

/** As `skein verify` prints it. */
export function ledgerName({ realm, name }: Pick<StoredHost, 'realm' | 'name'>): string {
  return `host/${realm}/${name}`;
}

/** Runs `read` on one snapshot. It locks no rows, so it may outlast the pool's limit for idle transactions. */
export function inSnapshot<T>(database: Database, read: (snapshot: Queryable) => Promise<T>): Promise<T> {
  return database.transaction(async (snapshot) => {
    await snapshot.query(
      'SET TRANSACTION ISOLATION LEVEL REPEATABLE READ READ ONLY; SET LOCAL idle_in_transaction_session_timeout = 0',
    );
    return read(snapshot);
  });
}

let cursors = 0;

/** Inside a transaction: the rows of a query, in pages that are sized by the bytes of the page before. */
export async function* rowsOf<Row extends object>(
  within: Queryable,
  text: string,
  values: readonly unknown[],
): AsyncGenerator<Row> {
  const cursor = `skein_${(cursors += 1)}`;
  await within.query(`DECLARE ${cursor} NO SCROLL CURSOR FOR ${text}`, values);
  for (let count = FIRST_ROWS; ;) {
    const rows = await within.query<Row>(`FETCH ${count} FROM ${cursor}`);
    yield* rows;
    if (rows.length < count) return;
    let bytes = 1;
    for (const row of rows) for (const cell of Object.values(row)) bytes += (cell as { length?: number } | null)?.length ?? 0;
    count = Math.max(1, Math.min(ROWS_MAX, count * 4, Math.floor((count * PAGE_BYTES) / bytes)));
  }
}

export type EntryRow = Pick<StoredEntry, 'index' | 'header' | 'bodyHash' | 'body' | 'leaf' | 'nodes'>;
export const ENTRIES: string =
  'SELECT e.index::float8 AS index, header, body_hash AS "bodyHash", body, leaf, nodes FROM skein.ledger_entry e WHERE host = $1';

/** A pruned entry has an empty header and no body. */
export function storedEntry({ realm, host }: StoredHost, row: EntryRow): StoredEntry {
  const isPruned = row.header.length === 0 && row.body === null;
  return { ...row, realm, host, misfit: null, chain: null, ...(isPruned ? { pruned: true } : {}) };
}

export async function* entriesIn(within: Queryable, host: StoredHost, { after, last }: Span): AsyncGenerator<StoredEntry> {
  const query = `${ENTRIES} AND e.index > $2 AND e.index <= $3 ORDER BY e.index`;
  for await (const row of rowsOf<EntryRow>(within, query, [host.id, after[1], last[1]])) yield storedEntry(host, row);
}

/** The inputs are decrypted, the values of the writes are not. */
export async function* journalIn(within: Queryable, host: StoredHost, { after, last }: Span): AsyncGenerator<JournalRow> {
  const query = `
    SELECT j.incarnation::float8 AS incarnation, j.sequence::float8 AS sequence, class, inputs, writes FROM skein.journal j
    WHERE host = $1 AND (j.incarnation, j.sequence) > ($2, $3) AND (j.incarnation, j.sequence) <= ($4, $5)
    ORDER BY j.incarnation, j.sequence, class`;
  for await (const row of rowsOf<JournalRow>(within, query, [host.id, ...after, ...last]))
    yield { ...row, inputs: decrypted(host, row.inputs) };
}
