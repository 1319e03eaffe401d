/**
 * Reads of cold records, which stay in the store until they are requested. A read is asynchronous,
 * so the store's answer can lack writes that were not yet durable. Those writes are kept in memory,
 * in an *overlay*, and are merged into the answer when it is handled. A result is therefore never
 * stale. One instance serves one incarnation of a host.
 */
import { HighChurnMap } from '../kernel/index.ts';
import { compareKeys, isInRange } from '../ports/cold-records.ts';
import type {
  RecordWrite,
  Store,
  StoredWrite,
  StoreError,
  StoreQuery,
  TableName,
} from '../ports/index.ts';

type Overlay = HighChurnMap<string, RecordWrite>;

interface Read<T> {
  readonly query: StoreQuery;
  readonly reader: T;
  /** What the store has returned so far. */
  rows: readonly StoredWrite[];
  /** The store has nothing beyond `rows`. */
  isComplete: boolean;
  isAnswered: boolean;
}

export interface ReadResult<T> {
  readonly reader: T;
  readonly records: readonly StoredWrite[];
}

/** `T` identifies the reader that is waiting for a result. */
export class ColdReads<T> {
  readonly #store: Store;
  readonly #onAnswered: (error: StoreError | null) => void;
  /** By actor and table. */
  readonly #overlays = new Map<string, Map<string, Overlay>>();
  /**
   * The open reads by sequence number. `#requested` counts all reads so far, and `#handled` those
   * whose result has been returned.
   */
  readonly #reads = new HighChurnMap<number, Read<T>>();
  #requested = 0;
  #handled = 0;
  #unsent: Read<T>[] = [];
  /**
   * Writes that are durable but cannot leave the overlay yet, because the store may have answered
   * an earlier read without them. They are removed once `#handled` reaches `afterReads`.
   */
  readonly #awaitingRemoval: {
    readonly writes: readonly RecordWrite[];
    readonly afterReads: number;
  }[] = [];

  /** `onAnswered` is called when `next` may have a result, or when the store has failed. */
  constructor(
    store: Store,
    tables: readonly TableName[],
    onAnswered: (error: StoreError | null) => void,
  ) {
    this.#store = store;
    this.#onAnswered = onAnswered;
    for (const [actor, table] of tables) {
      const overlays = this.#overlays.get(actor) ?? new Map<string, Overlay>();
      this.#overlays.set(actor, overlays.set(table, new HighChurnMap()));
    }
  }

  isCold(actor: string, table: string): boolean {
    return this.#overlay(actor, table) !== undefined;
  }

  /** Adds a write to the overlay. Call it for every write, at the moment the write is made. */
  wrote(write: RecordWrite): void {
    this.#overlay(write.actor, write.table)?.set(write.key, write);
  }

  /** Call when these writes have become durable. */
  durable(writes: readonly RecordWrite[]): void {
    this.#awaitingRemoval.push({ writes, afterReads: this.#requested });
    this.#pruneOverlay();
  }

  request(query: StoreQuery, reader: T): void {
    const read: Read<T> = { query, reader, rows: [], isComplete: true, isAnswered: false };
    this.#reads.set(this.#requested++, read);
    this.#unsent.push(read);
  }

  /** Sends all new requests to the store in one call. */
  flush(): void {
    if (this.#unsent.length === 0) return;

    const reads: Read<T>[] = [];
    const queries: StoreQuery[] = [];
    for (const read of this.#unsent) {
      const query = this.#remainingQuery(read);
      read.isAnswered = query === null;
      if (query === null) continue;
      reads.push(read);
      queries.push(query);
    }

    if (reads.length < this.#unsent.length) this.#onAnswered(null);
    this.#unsent = [];
    if (reads.length === 0) return;

    this.#store.readRecords(queries, (error, answers) => {
      if (error !== null) return this.#onAnswered(error);
      for (const [i, read] of reads.entries()) {
        const rows = answers[i]!;
        read.rows = read.rows.length === 0 ? rows : [...read.rows, ...rows];
        read.isComplete = 'keys' in read.query || rows.length < read.query.limit;
        read.isAnswered = true;
      }
      this.#onAnswered(null);
    });
  }

  /** The result of the oldest request as of now, or null if the store has not answered it yet. */
  next(): ReadResult<T> | null {
    if (this.#handled === this.#requested) return null;
    const read = this.#reads.get(this.#handled)!;
    if (!read.isAnswered) return null;
    const records = this.#applyOverlay(read);
    if (records === null) {
      read.isAnswered = false;
      this.#unsent.push(read);
      return null;
    }
    this.#reads.delete(this.#handled++);
    this.#pruneOverlay();
    return { reader: read.reader, records };
  }

  /**
   * The part of a read that the store still has to answer, or null if the overlay has all requested
   * records.
   */
  #remainingQuery(read: Read<T>): StoreQuery | null {
    const { query, rows } = read;
    if (!('keys' in query)) {
      return rows.length === 0 ? query : { ...query, after: rows.at(-1)!.key };
    }
    const overlay = this.#overlay(query.actor, query.table)!;
    // Copy the overlay's records into the read now, because they may leave the overlay before the
    // read is handled.
    read.rows = query.keys.map((key) => overlay.get(key)).filter(exists);
    const keys = query.keys.filter((key) => !overlay.has(key));
    return keys.length === 0 ? null : { ...query, keys };
  }

  /**
   * Merges the overlay into the rows from the store. Returns null if the read must fetch more rows.
   * That happens when the overlay has deleted some rows of a page, and the store has further ones.
   */
  #applyOverlay({ query, rows, isComplete }: Read<T>): readonly StoredWrite[] | null {
    const overlay = this.#overlay(query.actor, query.table)!;
    const found = new Map<string, RecordWrite>();
    for (const row of rows) found.set(row.key, row);
    if ('keys' in query) {
      return query.keys.map((key) => overlay.get(key) ?? found.get(key)).filter(exists);
    }
    for (const write of overlay.values()) {
      if (
        isInRange(write.key, query) &&
        (isComplete || compareKeys(write.key, rows.at(-1)!.key) <= 0)
      ) {
        found.set(write.key, write);
      }
    }
    const records = [...found.values()]
      .filter(exists)
      .toSorted((a, b) => compareKeys(a.key, b.key));
    return isComplete || records.length >= query.limit ? records.slice(0, query.limit) : null;
  }

  #pruneOverlay(): void {
    while (
      this.#awaitingRemoval.length > 0 &&
      this.#awaitingRemoval[0]!.afterReads <= this.#handled
    ) {
      for (const write of this.#awaitingRemoval.shift()!.writes) {
        const overlay = this.#overlay(write.actor, write.table);
        if (overlay?.get(write.key) === write) overlay.delete(write.key);
      }
    }
  }

  #overlay(actor: string, table: string): Overlay | undefined {
    return this.#overlays.get(actor)?.get(table);
  }
}

function exists(write: RecordWrite | undefined): write is StoredWrite {
  return write !== undefined && write.value !== null;
}
