/**
 * The storage interface of a partition's message search index, which is derived from the journal and can be deleted at any time.
 * Rows are opaque at this level, and terms are keyed hashes. Any process may update the index, using optimistic concurrency: a
 * write succeeds only on the revision that it was computed from.
 */
import type { JournalRow } from './journal-rows.ts';

/** A row's position is its time in these units, which leaves room to make positions unique within a millisecond. */
export const POSITIONS_PER_MS = 1024;
/** Added to the position of an unfinished message, so that it is listed before all finished ones. */
export const OPEN_POSITION: number = 2 ** 52;

export interface IndexHead {
  readonly revision: number;
  /** The time of the last commit that is indexed. */
  readonly at: number;
  readonly prunedBefore: number;
  /** The indexer's own JSON. Null if the index is empty. */
  readonly state: string | null;
}

export interface IndexRow {
  readonly position: number;
  readonly id: string;
  /** The key of the message's dead letter, if any, which exempts the row from pruning. */
  readonly letter: string | null;
  /** A JSON object, encrypted at rest if the store is. */
  readonly value: string;
}

export interface IndexChange {
  readonly revision: number;
  readonly at: number;
  readonly state: string;
  readonly removed: readonly number[];
  readonly added: readonly (IndexRow & { readonly terms: readonly number[] })[];
}

export interface IndexQuery {
  /** A row must have all of them. */
  readonly terms: readonly number[];
  readonly from: number;
  readonly below: number;
  readonly limit: number;
}

export interface JournalPage {
  readonly rows: readonly JournalRow[];
  /** Where the next page starts, now or after further commits. */
  readonly cursor: string;
  readonly isLast: boolean;
  readonly prunedBefore: number;
}

export interface SearchTables {
  /** Identifies the index within this process. */
  readonly name: string;
  journal(cursor: string | null): Promise<JournalPage>;
  head(): Promise<IndexHead>;
  /** Returns matching rows, highest position first. */
  find(query: IndexQuery): Promise<readonly IndexRow[]>;
  lookUp(column: 'id' | 'letter', values: readonly string[]): Promise<readonly IndexRow[]>;
  /** Returns false if the revision has changed. */
  write(change: IndexChange): Promise<boolean>;
  /** Removes the messages that finished before this time. An index that lags behind it would miss commits, so it is emptied. */
  prune(before: number): Promise<void>;
  /** Removes these messages. Call it after they have been erased from the journal. */
  erase(ids: readonly string[]): Promise<void>;
  close(): void;
}
