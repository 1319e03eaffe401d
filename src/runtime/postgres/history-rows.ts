/**
 * Reads the hosts of a fleet (one per partition) from PostgreSQL, and streams their ledger and
 * journal rows in order, in bounded memory.
 */
import type { StoreCipher } from '../embedded/crypto/store-cipher.ts';
import { asBuffer } from '../embedded/crypto/stream-key.ts';
import type { JournalRow } from '../embedded/store/history/journal-rows.ts';
import type { StoredEntry } from '../embedded/store/ledger/segment.ts';
import type { Database, Queryable } from './database.ts';
import { expandRow } from './large-values.ts';

const PAGE_BYTES = 2 * 2 ** 20;
const FIRST_ROWS = 16;
const ROWS_MAX = 500;

/**
 * Precedes the body of a ledger entry that was encrypted after it was written. The entry's hash
 * covers the plain body, whereas it otherwise covers the stored one. As white space, the mark
 * leaves the body valid JSON.
 */
export const ENCRYPTED_LATER: string = ' ';

export interface CipherSource {
  /** Resolves with null if the fleet is not encrypted. Rejects if this process lacks the key. */
  cipher(): Promise<StoreCipher | null>;
}

export interface StoredHost {
  /** The id of its row in `skein.host`. */
  readonly id: number;
  readonly realm: string;
  readonly host: string;
  readonly name: string;
  /**
   * Decrypts the content of entries and inputs, if the fleet is encrypted. Hashes and proofs need
   * it only for entries from before the fleet had a key (see `ENCRYPTED_LATER`).
   */
  readonly cipher?: StoreCipher | null;
}

/**
 * A host's ledger length and Merkle root as of its last commit, and its newest signed checkpoint
 * (`note`). `isOpen` is true if a process has opened the host and not released it.
 */
export interface LedgerHead extends StoredHost {
  readonly length: number;
  readonly root: Uint8Array;
  readonly isOpen: boolean;
  readonly note: string | null;
}

/**
 * A position in a log. In the journal it is `[incarnation, commit sequence]`, and in the ledger
 * `[0, entry index]`.
 */
export type Place = readonly [number, number];
/** The rows that come after the position `after`, up to and including `last`. */
export interface Span {
  readonly after: Place;
  readonly last: Place;
}
export const WHOLE_LOG: Span = {
  after: [0, -1],
  last: [Number.MAX_SAFE_INTEGER, Number.MAX_SAFE_INTEGER],
};

const HEADS = `
  SELECT id, realm, host, name, ledger_length::float8 AS length, ledger_root AS root, holder IS NOT NULL AS "isOpen",
    (SELECT note FROM skein.ledger_checkpoint c WHERE c.host = h.id ORDER BY size DESC LIMIT 1) AS note
  FROM skein.host h`;
/** An SQL condition that selects the hosts of realm `$1` that are partitions of fleet `$2`. */
export const OF_FLEET: string = "realm = $1 AND split_part(name, '/', 1) = $2";
export const FLEET_REALM: string = 'flow';

/** Returns the ledger head of every partition that was ever opened, ordered by partition number. */
export function fleetHeads(from: Queryable, fleet: string): Promise<LedgerHead[]> {
  return from.query<LedgerHead>(`${HEADS} WHERE ${OF_FLEET} ORDER BY length(name), name`, [
    FLEET_REALM,
    fleet,
  ]);
}

/** Like `fleetHeads`, but attaches the cipher needed to read the content of entries and inputs. */
export async function readableHeads(
  from: Queryable,
  fleet: string,
  source: CipherSource | null,
): Promise<LedgerHead[]> {
  const cipher = (await source?.cipher()) ?? null;
  await cipher?.refresh();
  return (await fleetHeads(from, fleet)).map((head) => Object.assign(head, { cipher }));
}

export function decrypted({ cipher }: StoredHost, json: Uint8Array): Uint8Array {
  return cipher == null ? json : Buffer.from(cipher.decrypt(asBuffer(json).toString()));
}

export function readableEntry(host: StoredHost, entry: StoredEntry): StoredEntry {
  return host.cipher == null || entry.body === null
    ? entry
    : { ...entry, body: decrypted(host, entry.body) };
}

export async function readLedgerHead(
  from: Queryable,
  { id, cipher }: StoredHost,
): Promise<LedgerHead | null> {
  const [head] = await from.query<LedgerHead>(`${HEADS} WHERE id = $1`, [id]);
  return head === undefined ? null : cipher == null ? head : { ...head, cipher };
}

/** Returns a ledger's name as `skein verify` prints it. */
export function ledgerName({ realm, name }: Pick<StoredHost, 'realm' | 'name'>): string {
  return `host/${realm}/${name}`;
}

/**
 * Runs `read` on one snapshot. It locks no rows, so it is exempt from the timeout for idle
 * transactions.
 */
export function inSnapshot<T>(
  database: Database,
  read: (snapshot: Queryable) => Promise<T>,
): Promise<T> {
  return database.transaction(async (snapshot) => {
    await snapshot.query(
      'SET TRANSACTION ISOLATION LEVEL REPEATABLE READ READ ONLY; SET LOCAL idle_in_transaction_session_timeout = 0',
    );
    return read(snapshot);
  });
}

let cursors = 0;

/**
 * Streams a query's rows through a cursor, inside a transaction. Each page's row count adapts to
 * the size of the previous page.
 */
export async function* streamRows<Row extends object>(
  transaction: Queryable,
  text: string,
  values: readonly unknown[],
): AsyncGenerator<Row> {
  const cursor = `skein_${(cursors += 1)}`;
  await transaction.query(`DECLARE ${cursor} NO SCROLL CURSOR FOR ${text}`, values);
  for (let count = FIRST_ROWS; ;) {
    const rows = await transaction.query<Row>(`FETCH ${count} FROM ${cursor}`);
    yield* rows;
    if (rows.length < count) return;
    let bytes = 1;
    for (const row of rows) {
      for (const cell of Object.values(row)) {
        bytes += (cell as { length?: number } | null)?.length ?? 0;
      }
    }
    count = Math.max(1, Math.min(ROWS_MAX, count * 4, Math.floor((count * PAGE_BYTES) / bytes)));
  }
}

export type EntryRow = Pick<
  StoredEntry,
  'index' | 'header' | 'bodyHash' | 'body' | 'leaf' | 'nodes'
>;
export const ENTRIES: string =
  'SELECT e.index::float8 AS index, header, body_hash AS "bodyHash", body, leaf, nodes FROM skein.ledger_entry e WHERE host = $1';

/**
 * Converts a row to a ledger entry. A pruned entry has an empty header and no body. `misfit` and
 * `chain` apply only to SQLite stores.
 */
export function storedEntry(from: StoredHost, row: EntryRow): StoredEntry {
  const { realm, host } = from;
  const isPruned = row.header.length === 0 && row.body === null;
  const body =
    from.cipher != null && isEncryptedLater(row.body) ? originalBody(from, row.body!) : row.body;
  return { ...row, body, realm, host, misfit: null, ...(isPruned ? { pruned: true } : {}) };
}

export function isEncryptedLater(body: Uint8Array | null): boolean {
  return body?.[0] === ENCRYPTED_LATER.codePointAt(0) && asBuffer(body!).includes('"sealed.2.');
}

function originalBody(host: StoredHost, stored: Uint8Array): Uint8Array {
  try {
    return decrypted(host, stored.subarray(ENCRYPTED_LATER.length));
  } catch {
    return stored; // it was changed, and fails the check of its hash
  }
}

export async function* entriesIn(
  transaction: Queryable,
  host: StoredHost,
  { after, last }: Span,
): AsyncGenerator<StoredEntry> {
  const query = `${ENTRIES} AND e.index > $2 AND e.index <= $3 ORDER BY e.index`;
  for await (const row of streamRows<EntryRow>(transaction, query, [host.id, after[1], last[1]])) {
    yield storedEntry(host, row);
  }
}

/** Streams journal rows. The inputs are decrypted, but the values of the writes are not. */
export async function* journalIn(
  transaction: Queryable,
  host: StoredHost,
  { after, last }: Span,
): AsyncGenerator<JournalRow> {
  const query = `
    SELECT j.incarnation::float8 AS incarnation, j.sequence::float8 AS sequence, class, inputs, writes FROM skein.journal j
    WHERE host = $1 AND (j.incarnation, j.sequence) > ($2, $3) AND (j.incarnation, j.sequence) <= ($4, $5)
    ORDER BY j.incarnation, j.sequence, class`;
  for await (const row of streamRows<JournalRow>(transaction, query, [
    host.id,
    ...after,
    ...last,
  ])) {
    yield await readableRow(transaction, host, row);
  }
}

/** Decompresses a stored journal row, resolves its references, and decrypts its inputs. */
export async function readableRow(
  transaction: Queryable,
  host: StoredHost,
  stored: JournalRow,
): Promise<JournalRow> {
  const { inputs, writes } = (await expandRow(transaction, host.id, stored)) ?? stored;
  return { ...stored, inputs: decrypted(host, inputs), writes };
}
