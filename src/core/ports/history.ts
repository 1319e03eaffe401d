/**
 * Reads a host's ledger and journal from outside the host, by key or in pages, so that no caller
 * needs memory for all of it.
 *
 * This port can also plan a pruning, but does not carry it out. The store does that, when the plan
 * is committed as a ledger entry of kind `erasure`. A message is *open* until its handling has
 * finished, and the history of an open message is never pruned.
 */
import type { Millis } from '../kernel/index.ts';
import type { JournaledCommit, JournalInput } from './journal.ts';
import type { LedgerEntry, StoreError } from './store.ts';
import { requestsHolder } from '../../migrations/core/ports/report-messages.ts';

export type HistoryDone<T> = (error: StoreError | null, value: T | null) => void;

/** A journaled input, and the commit that it led to. */
export interface PlacedInput extends JournalInput {
  readonly incarnation: number;
  readonly commit: number;
  /**
   * Set only for an activity's report to its actor (a `local` input). Such an input has no id, so
   * its position among the commit's inputs identifies it.
   */
  readonly place?: number;
}

/**
 * One page of the result of `History.mentions`. `cursor` is opaque, and null on the last page. A
 * page may be empty.
 */
export interface MentionsPage {
  readonly inputs: readonly PlacedInput[];
  readonly entries: readonly LedgerEntry[];
  readonly cursor: string | null;
}

export interface CommitsPage {
  readonly commits: readonly (JournaledCommit & { readonly incarnation: number })[];
  readonly cursor: string | null;
}

/** The body of the ledger entry that records a pruning. */
export interface PruneRecord {
  /** Journaled inputs from before this time are removed, except those of open messages. */
  readonly before: Millis;
  /**
   * The indexes of the ledger entries whose content is removed, so that only their Merkle leaf
   * hashes remain. They are given as ascending ranges that exclude their end.
   */
  readonly pruned: readonly (readonly [from: number, to: number])[];
  /**
   * Set if the hashes in these ranges are collapsed into the roots of subtrees. The ranges then
   * repeat those of earlier prunings, whose own entries can so be pruned too.
   */
  readonly collapse?: true;
}

export interface PrunePlan {
  readonly record: PruneRecord;
  /** The numbers of ledger entries and journaled commits that it removes. */
  readonly entries: number;
  readonly commits: number;
  /** Entries that are old enough, but belong to an open message or a dead letter. */
  readonly keptOpen: number;
  /** Entries that are old enough, but fail verification and stay as evidence. */
  readonly keptDamaged: number;
  /** An estimate of the disk space that it frees. */
  readonly bytes: number;
}

export interface History {
  /**
   * Finds the inputs and ledger entries that mention any of `keys`, which are ids or idempotency
   * keys. An input matches in any of these ways:
   * - Its causation, the id of the message that led to it, is one of the keys.
   * - It is a message whose id, correlation, causation or idempotency key is one of the keys.
   * - One of the ids occurs in the key of its activity, of its timer, or of one of its
   *   `handlerRequests`.
   *
   * A ledger entry matches by its causation or by the ids in its body. The cost depends on the size
   * of the result, not of the history.
   */
  mentions(keys: readonly string[], cursor: string | null, done: HistoryDone<MentionsPage>): void;
  /**
   * Returns commits in order, including every commit with an input between `from` and `to`. Others
   * may be included too.
   */
  commits(
    range: { readonly from: Millis; readonly to: Millis },
    cursor: string | null,
    done: HistoryDone<CommitsPage>,
  ): void;
  /**
   * Checks these entries against the newest signed checkpoint. Returns one sentence for each
   * problem.
   */
  check(indexes: readonly number[], done: HistoryDone<readonly string[]>): void;
  /** The time before which history was pruned, or 0. */
  prunedBefore(done: HistoryDone<Millis>): void;
  /** Computes what pruning the history before this time would remove, without changing anything. */
  planPrune(before: Millis, done: HistoryDone<PrunePlan>): void;
}

/**
 * Extracts from a journaled input what running handlers asked of their flow, such as storing a
 * step's result. The `key` of each request is `<agent>/<message id>`.
 */
export function handlerRequests(
  input: JournalInput['input'],
): readonly Readonly<Record<string, unknown>>[] {
  const { requests } = requestsHolder(input) as { readonly requests?: unknown };
  return Array.isArray(requests) ? requests : [];
}
