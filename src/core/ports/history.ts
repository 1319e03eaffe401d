/**
 * Reads a host's ledger and journal from outside the host, by key or in pages, so that no caller needs memory for all of it.
 * Pruning is planned here and carried out by the store when the plan is committed as a ledger entry of kind `erasure`.
 */
import type { Millis } from '../kernel/index.ts';
import type { JournaledCommit, JournalInput } from './journal.ts';
import type { LedgerEntry, StoreError } from './store.ts';

export type HistoryDone<T> = (error: StoreError | null, value: T | null) => void;

/** A journaled input, and the commit that it led to. */
export interface PlacedInput extends JournalInput {
  readonly incarnation: number;
  readonly commit: number;
  /** For a local input (an activity's report to its actor), which has no id: its position among the inputs of the commit. */
  readonly place?: number;
}

/** `cursor` is opaque, and null on the last page. A page may be empty. */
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
  /** The ledger entries that are reduced to their leaf hashes, as ascending ranges that exclude their end. */
  readonly pruned: readonly (readonly [from: number, to: number])[];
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
   * Finds the inputs and ledger entries that mention any of `keys`. An input matches by its causation, by the ids in its
   * activity, timer or `handlerRequests` keys, or by its message's id, correlation, causation or idempotency key. An entry
   * matches by its causation or by the ids in its body. The cost depends on the size of the result, not of the history.
   */
  mentions(keys: readonly string[], cursor: string | null, done: HistoryDone<MentionsPage>): void;
  /** Returns commits in order, including every commit with an input between `from` and `to`. Others may be included too. */
  commits(range: { readonly from: Millis; readonly to: Millis }, cursor: string | null, done: HistoryDone<CommitsPage>): void;
  /** Checks these entries against the newest signed checkpoint. Returns one sentence for each problem. */
  check(indexes: readonly number[], done: HistoryDone<readonly string[]>): void;
  /** The time before which history was pruned, or 0. */
  prunedBefore(done: HistoryDone<Millis>): void;
  /** Computes what pruning the history before this time would remove, without changing anything. */
  planPrune(before: Millis, done: HistoryDone<PrunePlan>): void;
}

/** The requests of a flow's handlers in an input. The `key` of each is `<agent>/<message id>`. Older journals have them in a message. */
export function handlerRequests(input: JournalInput['input']): readonly Readonly<Record<string, unknown>>[] {
  const isReport = input.kind === 'message' && input.envelope.type === 'flow.intent.report.v1';
  const { requests } = (isReport ? input.envelope.data : input) as { readonly requests?: unknown };
  return Array.isArray(requests) ? requests : [];
}
