/**
 * One host's open store file, accessed synchronously by the worker thread that writes its commits.
 * The class `Partition` is that file, and is unrelated to the partitions of a cluster. It takes
 * ownership of the file, writes each group of commits as one transaction, appends to the ledger,
 * signs checkpoints, has the witness countersign them, and serves reads.
 *
 * "Checkpoint" here means a signed ledger checkpoint, whose text is called a note. In SQLite's
 * pragmas it means merging the write-ahead log into the database file.
 */
import { existsSync, mkdirSync } from 'node:fs';
import { dirname } from 'node:path';
import type { DatabaseSync, StatementSync } from 'node:sqlite';
import { equalBytes } from '../../../core/kernel/bytes.ts';
import type { LedgerEntry, StoredWrite, StoreQuery } from '../../../core/ports/index.ts';
import { StoreError } from '../../../core/ports/store.ts';
import type {
  Checkpoint,
  LedgerProofData,
  KeyFact,
  NoteSigner,
} from '../../../core/protocol/index.ts';
import {
  checkpointText,
  isSignedBy,
  noteKey,
  parseNote,
  signNote,
} from '../../../core/protocol/checkpoint.ts';
import {
  erasedIndexes,
  LEDGER_HEADER_BYTES,
  LEDGER_KINDS,
  readLedgerKind,
  ledgerNodes,
} from '../../../core/protocol/ledger.ts';
import {
  consistencyPath,
  emptyMerkleRoot,
  merklePeaks,
  MerkleRange,
} from '../../../core/structures/merkle.ts';
import { isAlive } from '../process-identity.ts';
import {
  beginCreation,
  endCreation,
  type HostRow,
  openForWriting,
  prepareTables,
  storeError,
} from './database.ts';
import { signerBeside } from './ledger/host-key.ts';
import { rowWeight } from './history/history-archive.ts';
import { HistoryKeeper } from './history/history-keeper.ts';
import { DIGESTED_REALM, noteOpening } from './history/journal.ts';
import { LargeValueWriter } from './large-value-writer.ts';
import { CHECKPOINT_EVERY, ledgerOrigin } from './ledger/ledger-origin.ts';
import { writeLedgerName } from './ledger/ledger-name.ts';
import type { CommitThreadData, RecordPage } from './messages.ts';

import { ledgerWriter, type PackedWrite, unpack } from './packing.ts';
import { RecordReader } from './record-reader.ts';
import { prepareSavedCheckpoints } from './ledger/saved-checkpoints.ts';
import { entryBody, type EntryBlock, Segments, SegmentWriter } from './ledger/segment.ts';
import { sha256 } from '../crypto/sha256.ts';
import { decodeReads, encryptForStore, encryptTextForStore, withoutViews } from './encryption.ts';
import { readWitness, refuseNewerWitness, WitnessFile } from './ledger/witness.ts';
import { syncLeftovers, WriteAheadLog } from './write-ahead-log.ts';

export class Partition {
  readonly #data: CommitThreadData;
  readonly #database: DatabaseSync;
  readonly #statements: ReturnType<typeof prepare>;
  readonly #reader: RecordReader;
  readonly #largeValues: LargeValueWriter;
  /**
   * Reads the ledger, which is stored in segments (rows of consecutive entries). `#segmentWriter`
   * appends to it.
   */
  readonly #segments: Segments;
  readonly #segmentWriter: SegmentWriter;
  readonly #signer: NoteSigner;
  /** The ledger's size and Merkle root, with the state needed to append to the tree. */
  readonly #range: MerkleRange;
  readonly #writeAheadLog: WriteAheadLog;
  /** Compresses and prunes old ledger and journal rows. */
  readonly #history: HistoryKeeper;
  readonly incarnation: number;
  #failed = false;
  /**
   * The time of the newest checkpoint. The next one gets a later time even if the clock went back.
   */
  #signedAt = 0;
  #witness: WitnessFile | null = null;
  /**
   * The ledger size that the witness last countersigned. `passing` is true if the checkpoint stored
   * for that size is temporary: it is deleted once a newer one is countersigned. Those at multiples
   * of `CHECKPOINT_EVERY` stay until they are pruned.
   */
  #witnessed: { readonly size: number; readonly passing: boolean } = { size: 0, passing: false };
  /**
   * The size before that, which a verification or a backup that is under way may have read from the
   * witness.
   */
  #witnessedBefore = 0;

  /**
   * Opens the store and durably increments the incarnation. Throws `StoreError`, with code `busy`
   * if a live process owns it.
   */
  constructor(data: CommitThreadData) {
    this.#data = data;
    let database: DatabaseSync | null = null;
    try {
      if (data.witness !== null) refuseNewerWitness(data.witness.path);
      mkdirSync(dirname(data.path), { recursive: true, mode: 0o700 });
      if (!existsSync(data.path)) beginCreation(data.path);
      syncLeftovers(data.path);
      database = openForWriting(data.path);
      this.#database = database;
      if (data.erases) database.exec('PRAGMA secure_delete = ON');
      database.exec('BEGIN IMMEDIATE');
      prepareTables(database, data.path);
      decodeReads(database, data.path);
      this.#statements = prepare(database);
      this.#largeValues = new LargeValueWriter(database, data.realm === DIGESTED_REALM);
      this.#reader = new RecordReader(database, data);
      this.#segments = new Segments(database, data);
      const row = this.#takeOwnership(database);
      this.incarnation = row.incarnation + 1;
      prepareSavedCheckpoints(database, row.ledger_length);
      this.#signer = signerBeside(data.path, ledgerOrigin(data.realm, data.host));
      this.#range = this.#restoreMerkleRange(row);
      this.#segmentWriter = new SegmentWriter(database, data, {
        range: this.#range,
        every: CHECKPOINT_EVERY,
        reached: (range) => this.#sign(range.size, range.root()),
      });
      const last = database.prepare('SELECT note FROM checkpoint ORDER BY size DESC LIMIT 1').get();
      const newest = last === undefined ? null : parseNote(String(last['note']));
      this.#signedAt = newest?.checkpoint.at ?? 0;
      // The signing key has changed since the last checkpoint.
      if (newest !== null && !isSignedBy(newest, this.#signer, sha256)) this.#declareSigningKey();
      if (data.journal !== null) noteOpening(database, row);
      if (data.witness !== null) writeLedgerName(database, data.witness.name);
      this.#history = new HistoryKeeper(database, {
        ...data,
        witnessedSizes: () => this.#witnessedSizes(),
      });
      database.exec('COMMIT');
      endCreation(data.path);
      this.#writeAheadLog = new WriteAheadLog(database, data.path);
    } catch (error) {
      const known = storeError(data.path, error);
      database?.close(); // rolls back the transaction
      throw known;
    }
  }

  /**
   * Records this process as the file's owner under the next incarnation. Returns the host row as it
   * was before.
   */
  #takeOwnership(database: DatabaseSync): HostRow {
    const { path, realm, host, owner, instance } = this.#data;
    const rows = database.prepare('SELECT * FROM host').all() as unknown as readonly HostRow[];
    const other = rows.find((row) => row.realm !== realm || row.host !== host);
    if (other !== undefined) {
      throw new StoreError(
        'failed',
        `${path} belongs to host ${other.host} of realm ${other.realm}, not to ${host} of ${realm}`,
      );
    }
    const row = rows[0] ?? {
      realm,
      host,
      incarnation: 0,
      pid: null,
      started: null,
      instance: null,
      commit_sequence: 0,
      committed_at: Date.now(),
      ledger_length: 0,
      ledger_root: emptyMerkleRoot(sha256),
    };
    // A row with this process's own pid is left over from an earlier opening, because `SqliteStore`
    // never opens a file twice at once.
    if (
      row.pid !== null &&
      row.pid !== owner.pid &&
      isAlive({ pid: row.pid, started: row.started! })
    ) {
      throw new StoreError(
        'busy',
        `${path} is in use by process ${row.pid}: wait until it ends or stop it, then try again`,
      );
    }
    database
      .prepare(
        'INSERT OR REPLACE INTO host (realm, host, incarnation, pid, started, instance, commit_sequence, committed_at, ledger_length, ledger_root) ' +
          'VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?)',
      )
      .run(
        realm,
        host,
        row.incarnation + 1,
        owner.pid,
        owner.started,
        instance,
        0,
        row.committed_at,
        row.ledger_length,
        row.ledger_root,
      );
    return row;
  }

  /**
   * Restores the Merkle state of the ledger. It must match the host row, since appending to a
   * truncated ledger would hide the damage.
   */
  #restoreMerkleRange(row: HostRow): MerkleRange {
    const { path } = this.#data;
    const length = this.#segments.length();
    const corruptLedgerError = (): StoreError =>
      new StoreError(
        'corrupt',
        `the ledger in ${path} has ${length} entries where ${row.ledger_length} were committed, or was changed: ` +
          'keep the file as evidence and verify it; start a new run',
      );
    if (length !== row.ledger_length) throw corruptLedgerError();
    const readProofData = (index: number): LedgerProofData => {
      const found = this.#segments.place(index);
      if (found === null || found.leaf.length === 0) throw corruptLedgerError();
      return found;
    };
    const range = new MerkleRange(sha256, length, merklePeaks(length, ledgerNodes(readProofData)));
    if (!equalBytes(range.root(), row.ledger_root)) throw corruptLedgerError();
    return range;
  }

  /**
   * Appends a ledger entry that declares the new checkpoint signing key. Runs inside the opening
   * transaction.
   */
  #declareSigningKey(): void {
    const { realm, host } = this.#data;
    const body = Buffer.from(
      JSON.stringify({ checkpoints: noteKey(this.#signer, sha256) } satisfies KeyFact),
    );
    const ids = Buffer.alloc(32);
    // The entry's id ends in the highest counter value, which the ids that a host generates never
    // reach.
    ids.write(`${host}${this.incarnation.toString(16).padStart(8, '0')}${'f'.repeat(12)}`, 'hex');
    const fact = {
      kind: LEDGER_KINDS.membership,
      time: Date.now(),
      ids,
      index: this.#range.size,
      commit: 0,
    };
    this.#segmentWriter.append(
      ledgerWriter(this.#data, this.incarnation).write(fact, body.length),
      body,
    );
    this.#segmentWriter.flush();
    this.#database
      .prepare('UPDATE host SET ledger_length = ?, ledger_root = ? WHERE realm = ? AND host = ?')
      .run(this.#range.size, this.#range.root(), realm, host);
  }

  get ledgerLength(): number {
    return this.#range.size;
  }

  recordPages(): Iterable<RecordPage> {
    return this.#reader.pagesExcept(this.#data.cold ?? []);
  }

  read(queries: readonly StoreQuery[]): readonly (readonly StoredWrite[])[] {
    this.#database.exec('BEGIN'); // one lock for all lookups
    try {
      return queries.map((query) => this.#reader.read(query));
    } finally {
      this.#rollBack();
    }
  }

  /** Calls back when every commit so far is durable. */
  sync(done: (error: Error | null) => void): void {
    this.#writeAheadLog.sync(done);
  }

  /**
   * Writes a group of commits as one transaction, which is durable after the next `sync`. The
   * commits are packed in `buffer`, and have the sequence numbers `first` to `last`. On an error it
   * rolls back, and the partition fails for good.
   */
  commit(buffer: ArrayBuffer, length: number, first: number, last: number): void {
    const { path, realm, host, instance } = this.#data;
    const { begin, end, advance } = this.#statements;
    try {
      begin.run();
      let records = 0;
      let weight = length;
      unpack(buffer, length, {
        onWrite: (write) => {
          records += 1;
          this.#writeRecord(write);
        },
        onEntries: (entries) => this.#append(entries),
        // A commit has up to two journal rows: class 0 for the inputs that are kept (`full`), and
        // class 1 for those that are dropped beyond a size limit (`window`).
        onJournal: (commit, full, window, writes) => {
          const inputs = full ?? window!;
          weight -= inputs.length + writes.length - rowWeight({ inputs, writes });
          if (full !== null) this.#writeJournalRow(first + commit, 0, full, writes);
          // A commit's writes are stored in only one of its rows.
          if (window !== null) {
            this.#writeJournalRow(first + commit, 1, window, full === null ? writes : EMPTY_BYTES);
          }
        },
      });
      this.#largeValues.flush();
      this.#segmentWriter.flush();
      const { size } = this.#range;
      // This updates the host row only if the row still names this opening of the store
      // (`instance`) as the owner.
      const { changes } = advance.run(
        last,
        Date.now(),
        size,
        this.#range.root(),
        realm,
        host,
        this.incarnation,
        instance,
      );
      if (changes !== 1) {
        throw new StoreError(
          'failed',
          `${path} was taken over by another process: this host must stop`,
        );
      }
      end.run();
      this.#writeAheadLog.wrote(records, length);
      this.#history.wrote(weight);
    } catch (error) {
      this.#failed = true;
      this.#rollBack();
      throw storeError(path, error);
    }
  }

  #writeRecord({ actor, table, key, version, value }: PackedWrite): void {
    const { realm, host } = this.#data;
    const { put, remove, removeWithReferences } = this.#statements;
    const [bytes, references] = value === null ? [null, null] : this.#largeValues.record(value);
    const stored = bytes === null ? null : encryptTextForStore(this.#database, bytes);
    // `put` and `remove` leave a record that has references alone, so that other records need no
    // read before their write.
    const { changes } =
      stored === null
        ? remove.run(realm, host, actor, table, key)
        : put.run(realm, host, actor, table, key, version, stored, references);
    if (changes !== 0) return;
    this.#largeValues.counts.release(
      removeWithReferences.get(realm, host, actor, table, key) ?? {},
    );
    if (stored !== null) put.run(realm, host, actor, table, key, version, stored, references);
  }

  #writeJournalRow(
    sequence: number,
    rowClass: 0 | 1,
    wholeInputs: Uint8Array,
    wholeWrites: Uint8Array,
  ): void {
    const { realm, host } = this.#data;
    const [[inputs, inputsReferences], [writes, writesReferences]] = this.#largeValues.journalRow(
      wholeInputs,
      wholeWrites,
    );
    this.#statements.journal.run(
      realm,
      host,
      this.incarnation,
      sequence,
      rowClass,
      encryptTextForStore(this.#database, inputs),
      encryptForStore(this.#database, writes),
      inputsReferences,
      writesReferences,
    );
  }

  /** Whether `maintainHistory` has work to do. */
  get isHistoryDue(): boolean {
    return !this.#failed && this.#history.isDue;
  }

  /** Runs one short transaction that compresses or prunes history. Call it between commits. */
  maintainHistory(): void {
    this.#history.step(this.#writeAheadLog);
  }

  /** Appends ledger entries and applies any erasures among them. Runs inside a transaction. */
  #append(entries: EntryBlock): void {
    const first = this.#segmentWriter.length;
    const { count, headers } = entries;
    this.#segmentWriter.appendAll(entries);
    for (let i = 0; i < count; i++) {
      if (readLedgerKind(headers, i * LEDGER_HEADER_BYTES) !== LEDGER_KINDS.erasure) continue;
      const body = entryBody(entries, i);
      this.#erase(erasedIndexes(body, first + i));
      this.#history.notePruning(body, first + i);
    }
  }

  /**
   * Erases entry bodies by overwriting them, inside a transaction. SQLite's write-ahead log keeps a
   * copy until it is emptied.
   */
  #erase(indexes: readonly number[]): void {
    this.#segmentWriter.flush();
    this.#database.exec('PRAGMA secure_delete = ON');
    this.#segments.erase(indexes);
    if (!this.#data.erases) this.#database.exec('PRAGMA secure_delete = OFF');
  }

  /** Signs and stores a checkpoint for the given ledger size. Runs inside a transaction. */
  #sign(size: number, root: Uint8Array): void {
    const { realm, host } = this.#data;
    this.#statements.checkpoint.run(realm, host, size, this.#signedCheckpoint(size, root).note);
  }

  #signedCheckpoint(
    size: number,
    root: Uint8Array,
  ): { readonly checkpoint: Checkpoint; readonly note: string } {
    this.#signedAt = Math.max(this.#signedAt + 1, Date.now());
    const checkpoint = { origin: this.#signer.name, size, root, at: this.#signedAt };
    return { checkpoint, note: signNote(checkpointText(checkpoint), this.#signer, sha256) };
  }

  /**
   * Asks the witness to countersign the current ledger, and stores the resulting checkpoint. Call
   * it between commits.
   */
  submitToWitness(): void {
    const { witness, realm, host } = this.#data;
    const { size } = this.#range;
    if (witness === null || this.#failed || size === this.#witnessed.size) return;
    try {
      // The witness must not see entries that a power failure could lose.
      this.#writeAheadLog.syncNow();
      this.#witness ??= new WitnessFile(witness.path);
      const nodes = ledgerNodes((index) => this.#segments.place(index)!);
      const prove = (before: number) => ({
        before,
        path: consistencyPath(before, size, nodes, sha256),
      });
      const response = this.#witness.countersignOffer(
        { name: witness.name, prove, ...this.#signedCheckpoint(size, this.#range.root()) },
        Date.now(),
      );
      if (!response.ok) return; // the witness keeps the evidence, and verification reports it
      const { checkpoint, forget } = this.#statements;
      this.#database.exec('BEGIN IMMEDIATE');
      if (this.#witnessed.passing) forget.run(realm, host, this.#witnessed.size);
      checkpoint.run(realm, host, size, response.note);
      this.#database.exec('COMMIT');
      this.#witnessedBefore = this.#witnessed.size;
      this.#witnessed = { size, passing: size % CHECKPOINT_EVERY !== 0 };
    } catch {
      this.#rollBack(); // an unavailable witness must not block work; the next call retries
    }
  }

  #witnessedSizes(): readonly number[] | null {
    const { witness } = this.#data;
    try {
      const known =
        witness === null
          ? undefined
          : readWitness(witness.path)?.logs.find((log) => log.origin === this.#signer.name);
      return [this.#witnessedBefore, parseNote(known?.note ?? '')?.checkpoint.size ?? 0];
    } catch {
      return null;
    }
  }

  #rollBack(): void {
    try {
      this.#database.exec('ROLLBACK');
    } catch {
      // SQLite has already rolled back, or will on close.
    }
  }

  entries(index: number, max: number): readonly LedgerEntry[] {
    return this.#segments.entries(index, max);
  }

  /**
   * Merges the write-ahead log into the database file and truncates it. Until then, the log still
   * contains deleted data. The empty result lets the commit thread answer this like a ledger read.
   */
  truncateWal(): readonly [] {
    this.#writeAheadLog.empty();
    return [];
  }

  /**
   * Rebuilds the file to purge deleted data. `secure_delete` misses the copies that SQLite leaves
   * in a page when it moves rows.
   */
  scrub(): readonly [] {
    withoutViews(this.#database, () => this.#database.exec('VACUUM'));
    return this.truncateWal();
  }

  /**
   * Signs a final checkpoint, releases ownership and merges the write-ahead log into the database
   * file.
   */
  close(): void {
    const { realm, host, instance } = this.#data;
    try {
      if (!this.#failed) {
        this.#database.exec('BEGIN IMMEDIATE');
        const { changes } = this.#statements.release.run(realm, host, instance);
        // If the witness has countersigned the current size, a checkpoint with both signatures is
        // already stored.
        if (changes === 1 && this.#range.size > this.#witnessed.size) {
          this.#sign(this.#range.size, this.#range.root());
        }
        this.#database.exec('COMMIT');
        if (changes === 1) this.submitToWitness();
        this.truncateWal();
      }
    } catch {
      // A full or damaged disk, or a long-running reader. The next opening still sees that this
      // process is gone.
    }
    this.#witness?.close();
    this.#writeAheadLog.close();
  }
}

const EMPTY_BYTES = new Uint8Array(0);

function prepare(database: DatabaseSync) {
  const where = 'realm = ? AND host = ?';
  const byKey = `${where} AND room = CAST(? AS TEXT) AND "table" = CAST(? AS TEXT) AND key = CAST(? AS TEXT)`;
  return {
    begin: database.prepare('BEGIN IMMEDIATE'),
    end: database.prepare('COMMIT'),
    // The packet contains UTF-8 bytes. The casts store them as text without converting them to
    // JavaScript strings.
    put: database.prepare(
      'INSERT INTO main.record VALUES (?, ?, CAST(? AS TEXT), CAST(? AS TEXT), CAST(? AS TEXT), ?, CAST(? AS TEXT), ?) ' +
        'ON CONFLICT DO UPDATE SET version = excluded.version, value = excluded.value, value_refs = excluded.value_refs ' +
        'WHERE value_refs IS NULL',
    ),
    remove: database.prepare(`DELETE FROM main.record WHERE ${byKey} AND value_refs IS NULL`),
    removeWithReferences: database.prepare(
      `DELETE FROM main.record WHERE ${byKey} RETURNING value_refs`,
    ),
    checkpoint: database.prepare('INSERT OR REPLACE INTO checkpoint VALUES (?, ?, ?, ?)'),
    forget: database.prepare(`DELETE FROM checkpoint WHERE ${where} AND size = ?`),
    journal: database.prepare(
      'INSERT INTO main.journal VALUES (?, ?, ?, ?, ?, CAST(? AS TEXT), ?, ?, ?)',
    ),
    advance: database.prepare(
      'UPDATE host SET commit_sequence = ?, committed_at = max(committed_at, ?), ledger_length = ?, ledger_root = ? ' +
        `WHERE ${where} AND incarnation = ? AND instance = ?`,
    ),
    release: database.prepare(
      `UPDATE host SET pid = NULL, started = NULL, instance = NULL WHERE ${where} AND instance = ?`,
    ),
  } satisfies Record<string, StatementSync>;
}
