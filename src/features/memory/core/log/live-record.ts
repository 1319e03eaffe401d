/**
 * How operations are numbered within a memory scope, and how a record (the state of one memory) is
 * represented. A record consists of its live items. An item is one field change of an operation,
 * and is live until another operation supersedes it.
 */

/**
 * An operation's id on this replica, as one number: the log's index in the scope, times 2^32, plus
 * the sequence number.
 */
export type LocalDot = number;

export const DOTS_PER_LOG = 4_294_967_296;

export function makeDot(log: number, sequence: number): LocalDot {
  return log * DOTS_PER_LOG + sequence;
}

const NO_ITEMS: number[] = []; // shared by all empty records, so never mutated

/**
 * A record's live items, as two numbers per operation: its dot and the bit mask of its live items.
 */
export class LiveRecord {
  live: number[] = NO_ITEMS;
  /** Items that were superseded before their operation arrived, as masks by dot. */
  early: Map<LocalDot, number> | null = null;
  /**
   * Operations that have no live items themselves but supersede other operations. They are listed
   * so that an erasure can follow them to those other operations, whose text is still in the log.
   */
  bare: LocalDot[] | null = null;
  /**
   * `low` and `high` are the record's 64-bit digest, which replicas use to compare their states.
   */
  low = 0;
  high = 0;
}

/**
 * A record that was never changed is stored as just the mask of its items, which spares the garbage
 * collector an object.
 */
export type KeptRecord = LiveRecord | number;

/** How many operations of a log have been folded (applied), and the resulting records. */
export interface FoldedLog {
  folded: number;
  /**
   * Records, indexed by the sequence number of the operation that created them, counted from the
   * log's compaction point up to `folded`. `early` has the other records: those created before that
   * point, and those whose creation has not arrived yet.
   */
  records: (KeptRecord | null)[];
  early: Map<number, KeptRecord>;
}
