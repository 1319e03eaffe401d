/**
 * The storage interface of the index for searching a partition's messages. The index is derived
 * from the journal, and can be deleted at any time. It has one row per message, whose content is
 * opaque at this level. Search terms are stored as keyed hashes.
 *
 * Any process may update the index, using optimistic concurrency: a write succeeds only if the
 * index is still at the revision from which the write was computed.
 */
import type { JournalRow } from '../history/journal-rows.ts';

/**
 * Rows are ordered by a unique position, which is the message's time in ms multiplied by this. The
 * factor leaves room for many messages within one millisecond.
 */
export const POSITIONS_PER_MS = 1024;
/**
 * Added to the position of an unfinished message, so that it is listed before all finished ones.
 */
export const OPEN_POSITION: number = 2 ** 52;

/** The overall state of the index. */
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

/**
 * One update. `revision` is the revision that it was computed from, `at` and `state` replace those
 * of the head, and `removed` lists positions.
 */
export interface IndexChange {
  readonly revision: number;
  readonly at: number;
  readonly state: string;
  readonly removed: readonly number[];
  readonly added: readonly (IndexRow & { readonly terms: readonly number[] })[];
}

export interface IndexQuery {
  /** The hashed search terms. A row must have all of them. */
  readonly terms: readonly number[];
  /** The range of positions to search, including `from` and excluding `below`. */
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
  /**
   * Removes the messages that finished before this time. If indexing has not reached this time yet,
   * the commits in between have been pruned from the journal, so the whole index is emptied.
   */
  prune(before: number): Promise<void>;
  /** Removes these messages. Call it after they have been erased from the journal. */
  erase(ids: readonly string[]): Promise<void>;
  close(): void;
}
