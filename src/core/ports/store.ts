/**
 * The port for a host's durable storage. Each commit writes records and ledger entries in one
 * transaction. Results are delivered by callback in commit order. Promises are avoided so that
 * actors behave identically in every runtime, including simulation.
 */
import { SkeinError } from '../kernel/errors.ts';
import type { Id, Millis } from '../kernel/index.ts';
import type { LedgerKind } from '../protocol/index.ts';
import type { RecordQuery } from './cold-records.ts';

/** A store's durability level: the worst failure that every acknowledged commit survives. */
export type Survives = 'nothing' | 'process-kill' | 'os-crash' | 'node-loss';

export interface RecordWrite {
  /** The actor's name, or `host` for the host's own records. */
  readonly actor: string;
  readonly table: string;
  readonly key: string;
  readonly version: number;
  /** Canonical JSON, or null to delete. */
  readonly value: string | null;
}

export interface StoredWrite extends RecordWrite {
  readonly value: string;
}

export interface LedgerDraft {
  readonly kind: LedgerKind;
  readonly id: Id;
  readonly causation: Id | null;
  readonly time: Millis;
  /** Stored and hashed as UTF-8. */
  readonly body: string;
}

export interface Commit {
  /** 1, 2, 3, ... without gaps within one incarnation. */
  readonly sequence: number;
  readonly writes: readonly RecordWrite[];
  readonly entries: readonly LedgerDraft[];
}

export type TableName = readonly [actor: string, table: string];

export type StoreQuery = RecordQuery & { readonly actor: string };

/** `answers` has one list of records for each query, and is empty after an error. */
export type RecordsRead = (
  error: StoreError | null,
  answers: readonly (readonly StoredWrite[])[],
) => void;

export interface Opened {
  /** A number that this host has never had before. `open` increments it durably. */
  readonly incarnation: number;
  /** Sorted by actor, table and key, comparing UTF-16 code units. */
  readonly records: readonly StoredWrite[];
}

/** A store could not be opened, read or written. `busy` and `full` are retryable. */
export class StoreError extends SkeinError {
  override readonly name = 'StoreError';
  declare readonly code: 'busy' | 'full' | 'corrupt' | 'failed';

  /** The store works, but has refused the data of this request. */
  readonly isRefusal: boolean;
  /** The store is on a database server, so no disk or lock of this machine is the cause. */
  readonly isFromServer: boolean = false;

  constructor(
    code: StoreError['code'],
    message: string,
    options?: { cause?: unknown; isRefusal?: boolean },
  ) {
    super(code, message, { cause: options?.cause, retryable: code === 'busy' || code === 'full' });
    this.isRefusal = options?.isRefusal ?? false;
  }
}

/** The store is intact, but a later version of Skein wrote it. */
export class NewerStoreError extends StoreError {
  constructor(message: string) {
    super('failed', message);
  }
}

/**
 * One host's part of the storage. After a commit fails, all later commits fail until the store is
 * reopened. Calling `open` on an open store is allowed: a host uses it to discard its in-memory
 * state and reload what was committed.
 */
export interface Store {
  readonly survives: Survives;
  /**
   * Opens the store and returns its records, except those of the `cold` tables, which are read on
   * demand with `readRecords`. The number of cold records does not affect the cost of opening.
   */
  open(
    done: (error: StoreError | null, opened: Opened | null) => void,
    cold?: readonly TableName[],
  ): void;
  /**
   * Reads records of any table. The answers reflect every commit that was acknowledged before the
   * call, and may reflect later ones. `done` is called once, never from inside this call, and in no
   * particular order relative to other calls.
   */
  readRecords(queries: readonly StoreQuery[], done: RecordsRead): void;
  /**
   * `done` is called once, in order of sequence, after the transaction is as durable as `survives`
   * says.
   */
  commit(commit: Commit, done: (error: StoreError | null, sequence: number) => void): void;
  close(done: () => void): void;
}

export interface LedgerEntry {
  readonly index: number;
  readonly header: Uint8Array;
  readonly bodyHash: Uint8Array;
  /** Null if the body was erased. */
  readonly body: Uint8Array | null;
  readonly leaf: Uint8Array;
  /**
   * The hashes of the Merkle tree's inner nodes whose subtrees end with this entry, lowest first,
   * 32 bytes each.
   */
  readonly nodes: Uint8Array;
}

/** The read side of the ledger that `commit` appends to. */
export interface Ledger {
  /** At most `max` (1..1000) entries from `index` on. */
  read(
    index: number,
    max: number,
    done: (error: StoreError | null, entries: readonly LedgerEntry[]) => void,
  ): void;
}
