/** How operations are numbered within a scope, and how the live part of a record is represented. */

/** An operation's id as one number: the scope's index of the log, times 2^32, plus the sequence number. */
export type LocalDot = number;

export const DOT_LOG = 4_294_967_296;

export function dotOf(log: number, sequence: number): LocalDot {
  return log * DOT_LOG + sequence;
}

const NOTHING: number[] = []; // shared by all empty records, so never mutated

/** A record's live items, as two numbers per operation: its dot and the bit mask of its live items. */
export class LiveRecord {
  live: number[] = NOTHING;
  /** Items that were superseded before they arrived: masks by dot. */
  early: Map<LocalDot, number> | null = null;
  /** Operations that only supersede others. Nothing refers to them. */
  bare: LocalDot[] | null = null;
  low = 0;
  high = 0;
}

/** A record that was never changed is stored as just the mask of its items, which spares the garbage collector an object. */
export type KeptRecord = LiveRecord | number;

/** How many operations of a log have been folded, and the resulting records. */
export interface FoldedLog {
  folded: number;
  /** Records by the sequence number that created them, from the log's base on. `early` has those outside that range. */
  records: (KeptRecord | null)[];
  early: Map<number, KeptRecord>;
}
