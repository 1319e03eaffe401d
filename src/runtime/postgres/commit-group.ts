/**
 * Group commit for PostgreSQL: collects consecutive commits of one host, and turns them into the
 * rows that one statement writes.
 */
import { concat } from '../../core/kernel/index.ts';
import type { Commit, RecordWrite } from '../../core/ports/index.ts';
import {
  erasedIndexes,
  LEDGER_HEADER_BYTES,
  LEDGER_KINDS,
  readLedgerKind,
  ledgerLeafFromHash,
} from '../../core/protocol/ledger.ts';
import type { MerkleRange } from '../../core/structures/index.ts';
import { sha256 } from '../embedded/crypto/sha256.ts';
import { type JournalTexts, type LedgerEnd, Packet, unpack } from '../embedded/store/packing.ts';
import { compressRow } from './journal-compression.ts';
import { packIds, shareValues } from './large-values.ts';

const COMMITS_MAX = 1000;
export const GROUP_BYTES_MAX: number = 4 * 2 ** 20;
const FIRST_BYTES = 8192; // most groups hold one or two commits
const EMPTY_BYTES = new Uint8Array(0);

/** The state of one host while this process has it open. Each commit advances it. */
export interface Tenure {
  /** The id of the host's row. */
  readonly id: number;
  readonly incarnation: number;
  /** Identifies this process as the host's owner. The host's row must have the same value. */
  readonly holder: string;
  /** Where the next ledger entry goes. It advances as commits are added to a group. */
  readonly ledger: LedgerEnd;
  /** The ledger's Merkle tree. It advances as groups are finalized. */
  readonly range: MerkleRange;
}

type RecordAddress = [actor: string, table: string, key: Uint8Array];
type EntryRow = [
  index: number,
  header: Uint8Array,
  bodyHash: Uint8Array,
  body: Uint8Array | null,
  leaf: Uint8Array,
  nodes: Uint8Array,
];
type JournalRow = [sequence: number, kind: number, inputs: Uint8Array, writes: Uint8Array];

/** The rows of a group that accepts no more commits. */
export interface FinalizedGroup {
  /** The group's approximate size. */
  readonly bytes: number;
  /**
   * The fencing check, which keeps a former owner from writing. The host's row must have this `id`,
   * `incarnation` and `holder`, and `previous` as its last commit. The write then sets the last
   * commit to `last`, and the ledger's `length` and `root`.
   */
  readonly fence: [
    id: number,
    incarnation: number,
    holder: string,
    previous: number,
    last: number,
    length: number,
    root: Uint8Array,
  ];
  readonly puts: readonly [...RecordAddress, version: number, value: Uint8Array][];
  readonly deletions: readonly RecordAddress[];
  readonly entries: readonly EntryRow[];
  /** The indexes of ledger entries from earlier groups whose bodies are to be erased. */
  readonly erased: readonly [index: number][];
  readonly journal: readonly JournalRow[];
  /** The large values that the rows refer to. Some may be stored already. */
  readonly values: readonly [id: Uint8Array, value: Uint8Array][];
}

export class CommitGroup {
  readonly first: number;
  last: number;
  readonly #tenure: Tenure;
  /**
   * The commits in the binary form that the SQLite store uses too. `finalize` decodes their ledger
   * entries and journal rows.
   */
  readonly #packet: Packet;
  /** The last write of each record, because one statement may not change a row twice. */
  readonly #writes = new Map<string, RecordWrite>();
  readonly #values = new Map<string, Uint8Array>();
  /** The ids of the large values that each commit refers to, by its sequence. */
  readonly #valueIds = new Map<number, Uint8Array>();
  #valueBytes = 0;

  constructor(tenure: Tenure, first: number) {
    this.#tenure = tenure;
    this.#packet = new Packet(tenure.ledger, new ArrayBuffer(FIRST_BYTES));
    this.first = this.last = first;
  }

  get isFull(): boolean {
    return this.last - this.first + 1 >= COMMITS_MAX || this.#bytes >= GROUP_BYTES_MAX;
  }

  get #bytes(): number {
    return this.#packet.length + this.#valueBytes;
  }

  add(commit: Commit, journal: JournalTexts | undefined): void {
    this.#packet.add(commit, journal);
    this.last = commit.sequence;
    for (const write of commit.writes) {
      this.#writes.set(`${write.actor}\0${write.table}\0${write.key}`, write);
    }
  }

  /** Like `add`, but stores references instead of large values. */
  addSharing(commit: Commit, journal: JournalTexts): void {
    if (journal.full === null) return this.add(commit, journal);
    const { inputs, writes, values } = shareValues(journal.full, commit.writes);
    this.add({ ...commit, writes }, { ...journal, full: inputs });
    if (values.size > 0) this.#valueIds.set(commit.sequence, packIds(values));
    for (const [id, value] of values) {
      if (!this.#values.has(id)) this.#valueBytes += value.length;
      this.#values.set(id, value);
    }
  }

  /**
   * Closes the group and builds its rows. Call it once per group and in order, because it appends
   * to the Merkle log. A compressed journal row is stored in `inputs`, and its `writes` has only
   * the ids of its large values.
   */
  finalize(): FinalizedGroup {
    const { id, incarnation, holder, range } = this.#tenure;
    const entries = new EntryRows(range);
    const journal: JournalRow[] = [];
    const addRow = (commit: number, kind: number, inputs: Uint8Array, writes: Uint8Array): void => {
      const sequence = this.first + commit;
      const ids = kind === 0 ? this.#valueIds.get(sequence) : undefined;
      journal.push([sequence, kind, compressRow({ inputs, writes }), ids ?? EMPTY_BYTES]);
    };
    unpack(this.#packet.take(), this.#packet.length, {
      onWrite: () => {},
      onEntries({ count, lengths, headers, bodies }) {
        const view = new DataView(lengths.buffer, lengths.byteOffset);
        for (let i = 0, at = 0; i < count; i++) {
          const header = headers.subarray(i * LEDGER_HEADER_BYTES, (i + 1) * LEDGER_HEADER_BYTES);
          entries.add(header, bodies.subarray(at, (at += view.getUint32(i * 4, true))));
        }
      },
      // A commit has up to two journal rows, because inputs are kept for different times. Kind 0
      // (`full`) is kept until it is pruned, and kind 1 (`window`) only up to a size limit. The
      // commit's writes are stored in the first of its rows.
      onJournal: (commit, full, window, writes) => {
        if (full !== null) addRow(commit, 0, full, writes);
        if (window !== null) addRow(commit, 1, window, full === null ? writes : EMPTY_BYTES);
      },
    });
    const puts: FinalizedGroup['puts'][number][] = [];
    const deletions: RecordAddress[] = [];
    for (const { actor, table, key, version, value } of this.#writes.values()) {
      if (value === null) deletions.push([actor, table, Buffer.from(key)]);
      else puts.push([actor, table, Buffer.from(key), version, Buffer.from(value)]);
    }
    const fence: FinalizedGroup['fence'] = [
      id,
      incarnation,
      holder,
      this.first - 1,
      this.last,
      range.size,
      Buffer.from(range.root()),
    ];
    const values: FinalizedGroup['values'] = Array.from(this.#values, ([name, value]) => [
      Buffer.from(name, 'hex'),
      value,
    ]);
    return {
      bytes: this.#bytes,
      fence,
      puts,
      deletions,
      entries: entries.rows,
      erased: entries.erased,
      journal,
      values,
    };
  }
}

/**
 * Builds the rows of a group's ledger entries. An `erasure` entry lists entries whose bodies must
 * be erased. Those in this group get a null body, and earlier ones are collected in `erased`.
 */
class EntryRows {
  readonly rows: EntryRow[] = [];
  readonly erased: [index: number][] = [];
  readonly #range: MerkleRange;
  readonly #first: number;

  constructor(range: MerkleRange) {
    this.#range = range;
    this.#first = range.size;
  }

  add(header: Uint8Array, body: Uint8Array): void {
    if (readLedgerKind(header, 0) === LEDGER_KINDS.erasure) {
      for (const index of erasedIndexes(body, this.#range.size)) {
        if (index < this.#first) this.erased.push([index]);
        else this.rows[index - this.#first]![3] = null;
      }
    }
    const bodyHash = sha256(body);
    const leaf = ledgerLeafFromHash(header, bodyHash, sha256);
    this.rows.push([
      this.#range.size,
      header,
      bodyHash,
      body,
      leaf,
      concat(...this.#range.append(leaf)),
    ]);
  }
}
