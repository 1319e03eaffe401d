/**
 * Several commits of one host as a single SQL statement. It is atomic, holds no lock while the client is paused, and writes nothing
 * unless the host's row is as this holder left it. That check is both the fence and what makes a repeat harmless.
 */
import { concat } from '../../core/kernel/index.ts';
import type { Commit, RecordWrite } from '../../core/ports/index.ts';
import { erasedBy, LEDGER_HEADER_BYTES, LEDGER_KINDS, ledgerKindOf, ledgerLeafOfHash } from '../../core/protocol/ledger.ts';
import type { MerkleRange } from '../../core/structures/index.ts';
import { sha256 } from '../embedded/crypto/sha256.ts';
import { type JournalTexts, type LedgerEnd, Packet, unpack } from '../embedded/store/packing.ts';
import { byteaArray } from './array-parameter.ts';
import type { Prepared } from './session.ts';

const COMMITS_MAX = 1000;
const BYTES_MAX = 4 * 2 ** 20;
const FIRST_BYTES = 8192; // most groups hold one or two commits
const NOTHING = new Uint8Array(0);

const SQL = `
  WITH fence AS (
    UPDATE skein.host SET commit_sequence = $5, committed_at = greatest(committed_at, $6), ledger_length = $7, ledger_root = $8
    WHERE id = $1 AND incarnation = $2 AND holder = $3 AND commit_sequence = $4 RETURNING id
  ), put AS (
    INSERT INTO skein.record SELECT $1, room, "table", key, version, convert_from(value, 'UTF8')
    FROM fence, unnest($9::text[], $10::text[], $11::bytea[], $12::integer[], $13::bytea[]) AS w (room, "table", key, version, value)
    ON CONFLICT (host, room, "table", key) DO UPDATE SET version = excluded.version, value = excluded.value
  ), removed AS (
    DELETE FROM skein.record WHERE ctid = ANY (ARRAY(
      SELECT (SELECT ctid FROM skein.record r WHERE r.host = $1 AND r.room = w.room AND r."table" = w."table" AND r.key = w.key)
      FROM fence, unnest($14::text[], $15::text[], $16::bytea[]) AS w (room, "table", key)))
  ), entries AS (
    INSERT INTO skein.ledger_entry SELECT $1, $17::bigint + n - 1, header, body_hash, body, leaf, nodes
    FROM fence, unnest($18::bytea[], $19::bytea[], $20::bytea[], $21::bytea[], $22::bytea[])
      WITH ORDINALITY AS e (header, body_hash, body, leaf, nodes, n)
  ), erased AS (
    UPDATE skein.ledger_entry SET body = NULL FROM fence WHERE host = $1 AND index = ANY ($23::bigint[])
  ), journaled AS (
    INSERT INTO skein.journal SELECT $1, $2, j.* FROM fence, unnest($24::bigint[], $25::smallint[], $26::bytea[], $27::bytea[]) AS j
  ) SELECT id FROM fence`;

/** Returns one row if it has written. Planning it takes longer than running it. */
export const COMMIT_GROUP: Prepared = { name: 'skein_commit_group', text: SQL };

/** One opening of a host. */
export interface Tenure {
  /** The id of the host's row. */
  readonly id: number;
  readonly incarnation: number;
  readonly holder: string;
  readonly ledger: LedgerEnd;
  readonly range: MerkleRange;
}

export class CommitGroup {
  readonly first: number;
  last: number;
  readonly #tenure: Tenure;
  readonly #packet: Packet;
  /** The last write of each record: one statement may not change a row twice. */
  readonly #writes = new Map<string, RecordWrite>();

  constructor(tenure: Tenure, first: number) {
    this.#tenure = tenure;
    this.#packet = new Packet(tenure.ledger, new ArrayBuffer(FIRST_BYTES));
    this.first = this.last = first;
  }

  get isFull(): boolean {
    return this.last - this.first + 1 >= COMMITS_MAX || this.#packet.length >= BYTES_MAX;
  }

  add(commit: Commit, journal: JournalTexts | undefined): void {
    this.#packet.add(commit, journal);
    this.last = commit.sequence;
    for (const write of commit.writes) this.#writes.set(`${write.room}\0${write.table}\0${write.key}`, write);
  }

  /** The values for `COMMIT_GROUP`. Call it once, and for groups in their order: it appends to the Merkle log. */
  seal(): readonly unknown[] {
    const { id, incarnation, holder, range } = this.#tenure;
    const entries = new EntryColumns(range);
    const journal: (readonly [sequence: number, kind: number, inputs: Uint8Array, writes: Uint8Array])[] = [];
    unpack(this.#packet.take(), this.#packet.length, {
      onWrite: () => {},
      onEntries({ count, lengths, headers, bodies }) {
        const view = new DataView(lengths.buffer, lengths.byteOffset);
        for (let i = 0, at = 0; i < count; i++) {
          const header = headers.subarray(i * LEDGER_HEADER_BYTES, (i + 1) * LEDGER_HEADER_BYTES);
          entries.add(header, bodies.subarray(at, (at += view.getUint32(i * 4, true))));
        }
      },
      onJournal: (commit, full, window, writes) => {
        if (full !== null) journal.push([this.first + commit, 0, full, writes]);
        if (window !== null) journal.push([this.first + commit, 1, window, full === null ? writes : NOTHING]);
      },
    });
    const writes = [...this.#writes.values()];
    const puts = writes.filter(({ value }) => value !== null);
    const fence = [id, incarnation, holder, this.first - 1, this.last, Date.now(), range.size, Buffer.from(range.root())];
    return [
      ...fence,
      ...placeColumns(puts),
      puts.map(({ version }) => version),
      byteaArray(puts.map(({ value }) => Buffer.from(value!))),
      ...placeColumns(writes.filter(({ value }) => value === null)),
      ...entries.values(),
      journal.map((row) => row[0]),
      journal.map((row) => row[1]),
      byteaArray(journal.map((row) => row[2])),
      byteaArray(journal.map((row) => row[3])),
    ];
  }
}

function placeColumns(writes: readonly RecordWrite[]): readonly unknown[] {
  return [
    writes.map(({ room }) => room),
    writes.map(({ table }) => table),
    byteaArray(writes.map(({ key }) => Buffer.from(key))),
  ];
}

class EntryColumns {
  readonly #range: MerkleRange;
  readonly #first: number;
  readonly #rows: [header: Uint8Array, bodyHash: Uint8Array, body: Uint8Array | null, leaf: Uint8Array, nodes: Uint8Array][] = [];
  /** Entries of earlier groups. */
  readonly #erased: number[] = [];

  constructor(range: MerkleRange) {
    this.#range = range;
    this.#first = range.size;
  }

  add(header: Uint8Array, body: Uint8Array): void {
    if (ledgerKindOf(header, 0) === LEDGER_KINDS.erasure)
      for (const index of erasedBy(body, this.#range.size))
        if (index < this.#first) this.#erased.push(index);
        else this.#rows[index - this.#first]![2] = null;
    const bodyHash = sha256(body);
    const leaf = ledgerLeafOfHash(header, bodyHash, sha256);
    this.#rows.push([header, bodyHash, body, leaf, concat(...this.#range.append(leaf))]);
  }

  values(): readonly unknown[] {
    const columns = ([0, 1, 2, 3, 4] as const).map((column) => byteaArray(this.#rows.map((row) => row[column])));
    return [this.#first, ...columns, this.#erased];
  }
}
