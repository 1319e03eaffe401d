/**
 * The store of a memory: encodes what the host commits, encrypts it if there are keys, and gives
 * synchronous access to what is committed.
 */
import type { Json } from '../../../core/kernel/index.ts';
import type {
  Commit,
  Opened,
  RecordsRead,
  Store,
  StoredWrite,
  StoreError,
  StoreQuery,
  Survives,
  TableName,
} from '../../../core/ports/index.ts';
import type { SegmentKeys } from '../../../runtime/embedded/index.ts';
import {
  isSealed,
  SealedStore,
  decryptSegmentRecords,
} from '../../../runtime/embedded/store/sealed-store.ts';
import { type StorePlace, StoreReader } from '../../../runtime/embedded/store/store-reader.ts';
import { encryptionSegment } from '../keys.ts';
import { MemoryRecords } from '../records.ts';
import { decodeRecords, decodeValue, encodeRecord } from './encoding.ts';

export class MemoryStore implements Store {
  readonly records: MemoryRecords;
  /**
   * Called for a record that fails its checksum or cannot be decrypted. Such a record is treated as
   * missing.
   */
  onDamaged: (record: StoredWrite) => void = () => {};
  readonly #keys: SegmentKeys | null;
  readonly #reader: StoreReader;
  #store!: Store;
  #hasReadPlainText = false;

  constructor(place: StorePlace, keys: SegmentKeys | null) {
    this.#keys = keys;
    this.#reader = new StoreReader(place);
    this.records = new MemoryRecords(
      (query) => this.#reader.read(query),
      (stored) => this.#decode(stored),
    );
  }

  /** Sets the underlying store. Call it before `open`. */
  over(file: Store): this {
    this.#store = this.#keys === null ? file : new SealedStore(file, this.#keys, encryptionSegment);
    return this;
  }

  get survives(): Survives {
    return this.#store.survives;
  }

  /** Whether records that were written before the memory was encrypted are still in plain text. */
  get exposed(): boolean {
    return (
      this.#store instanceof SealedStore &&
      (this.#store.hasPlaintextRecords || this.#hasReadPlainText)
    );
  }

  open(
    done: (error: StoreError | null, opened: Opened | null) => void,
    cold?: readonly TableName[],
  ): void {
    this.#reader.release();
    this.#store.open((error, opened) => {
      if (opened === null) return done(error, null);
      this.#reader.hold();
      done(null, { ...opened, records: decodeRecords(opened.records, this.onDamaged) });
    }, cold);
  }

  readRecords(queries: readonly StoreQuery[], done: RecordsRead): void {
    this.#store.readRecords(queries, (error, answers) => {
      done(
        error,
        answers.map((records) => decodeRecords(records, this.onDamaged)),
      );
    });
  }

  commit(commit: Commit, done: (error: StoreError | null, sequence: number) => void): void {
    this.#store.commit({ ...commit, writes: commit.writes.map(encodeRecord) }, done);
  }

  close(done: () => void): void {
    this.#reader.release();
    this.#store.close(done);
  }

  #decode(stored: StoredWrite): Json | null {
    this.#hasReadPlainText ||= !isSealed(stored.value);
    const [record] =
      this.#keys === null
        ? [stored]
        : decryptSegmentRecords([stored], this.#keys, encryptionSegment);
    const value = record === undefined ? null : decodeValue(record);
    if (value === null) this.onDamaged(stored);
    return value;
  }
}
