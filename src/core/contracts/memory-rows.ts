/**
 * Types for a memory's shared store: a versioned key-value table on a server, from which replicas
 * read rows in the order of their last change.
 */

/** The identity and current version of a store. */
export interface RowsHead {
  /**
   * A random id that the first write chooses, so that a replica can tell when the store was
   * emptied. It is '' before the first write.
   */
  readonly id: string;
  /** The version of the row that was written last. */
  readonly version: number;
}

export interface SharedRow {
  readonly key: string;
  /** Higher than that of every row that was written before it. */
  readonly version: number;
  readonly bytes: Uint8Array;
}

export interface RowWrite {
  readonly key: string;
  /** Null deletes the row. Readers are not notified of deletions. */
  readonly bytes: Uint8Array | null;
  /**
   * The version that the row must have, 0 if it must not exist, or null for an unconditional write.
   */
  readonly expected: number | null;
}

export interface RowsWrite {
  /** The `id` that the store must have. */
  readonly id: string;
  /** The version that the store must have, or null for any version. */
  readonly version: number | null;
  readonly rows: readonly RowWrite[];
  /**
   * Names to reserve with this write, each with a value. The write requires that none of them is
   * reserved yet, and a reservation is permanent.
   */
  readonly claims: ReadonlyMap<string, string>;
}

export interface RowsPage {
  readonly head: RowsHead;
  readonly rows: readonly SharedRow[];
}
