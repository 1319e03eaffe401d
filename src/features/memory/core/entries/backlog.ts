/**
 * The queue of records whose memory entries are out of date. A record is the replicated state of
 * one memory, and its entry is the readable form that is derived from it. Records are identified by
 * the `LocalDot` (operation id) that created them.
 *
 * Deriving an entry is slower than applying an operation, so it is done in batches between other
 * work. To survive a crash, a "recovery mark" is stored in the same transaction as the operations.
 * For each log, the mark gives the sequence number of the first operation whose record is still
 * queued. The special mark `all` means that every entry must be derived again.
 */
import type { Json } from '../../../../core/kernel/index.ts';
import { LargeMap } from '../../../../core/structures/large-map.ts';
import { DOTS_PER_LOG, type LocalDot } from '../log/live-record.ts';
import type { Log } from '../log/log.ts';

/** The part of a scope that a backlog is restored from. */
interface FoldedScope {
  readonly fold: { records(): Iterable<LocalDot>; targetRecord(dot: LocalDot): LocalDot };
  logByTag(tag: string): Log | null;
}

// Logs in one mark; if more have changed, recovery derives every record again.
const LOGS_MAX = 4096;

/**
 * The queue of one scope. Of a `Log` it uses `tag`, the log's id, and `folded`, the number of
 * operations applied so far.
 */
export class Backlog {
  readonly records: LargeMap<LocalDot, true> = new LargeMap();
  /** For each log, the first sequence number that has not been derived. */
  readonly #firstPending: Map<Log, number> = new Map();
  /** Large sets of further records, iterated lazily after `records` is empty. */
  #lazyBatches: Iterator<LocalDot>[] = [];
  #isAllStale = false;
  /** Whether the stored mark is out of date. */
  #isMarkStale = false;

  get empty(): boolean {
    return this.records.size === 0 && this.#lazyBatches.length === 0;
  }

  /** Whether the record may still be queued, so that its entry may be stale. */
  has(record: LocalDot): boolean {
    return this.#lazyBatches.length > 0 || this.records.has(record);
  }

  /** Removes and returns the next record to derive, or null if the queue is empty. */
  next(): LocalDot | null {
    const [record] = this.records.take() ?? [];
    if (record !== undefined) return record;
    for (; this.#lazyBatches.length > 0; this.#lazyBatches.shift()) {
      const { done, value } = this.#lazyBatches[0]!.next();
      if (done !== true) return value;
    }
    return null;
  }

  /** Queues the record that the operation at `sequence` of `log` changed. */
  enqueue(log: Log, sequence: number, record: LocalDot): void {
    this.records.set(record, true);
    this.#markPendingFrom(log, sequence);
  }

  /**
   * Queues any number of records without changing the recovery mark. After a crash, loading the
   * scope queues these records again anyway.
   */
  enqueueLazily(records: Iterator<LocalDot>): void {
    this.#lazyBatches.push(records);
  }

  /** Queues the records and sets the mark to `all`, because any derived entry may be stale. */
  enqueueAll(records: Iterable<LocalDot>): void {
    this.#lazyBatches.push(records[Symbol.iterator]());
    this.#isMarkStale ||= !this.#isAllStale;
    this.#isAllStale = true;
  }

  /**
   * Returns the recovery mark to store, null to delete it, or undefined if it is unchanged.
   * - `hasPending`: some entries are still stale. Otherwise the mark can be cleared.
   * - `futureDatedLogs`: logs that have operations with a future timestamp. They always stay in the
   *   mark, because those operations take effect when their time comes, possibly while the host is
   *   down.
   */
  takeMark(hasPending: boolean, futureDatedLogs: readonly Log[]): Json | undefined {
    for (const log of futureDatedLogs) this.#markPendingFrom(log, log.folded);
    if (!hasPending) {
      this.#isMarkStale ||= this.#isAllStale;
      this.#isAllStale = false;
      for (const log of this.#firstPending.keys()) {
        if (!futureDatedLogs.includes(log)) this.#isMarkStale = this.#firstPending.delete(log);
      }
    }
    if (!this.#isMarkStale) return undefined;
    this.#isMarkStale = false;
    if (this.#isAllStale || this.#firstPending.size > LOGS_MAX) return 'all';
    return this.#firstPending.size === 0
      ? null
      : Object.fromEntries([...this.#firstPending].map(([{ tag }, from]) => [tag, from]));
  }

  /** Refills the queue from a stored mark after a crash. */
  restore(mark: Json, scope: FoldedScope): void {
    if (mark === 'all') return this.enqueueAll(scope.fold.records());
    for (const [tag, from] of Object.entries(mark as Readonly<Record<string, number>>)) {
      const log = scope.logByTag(tag);
      // Only the operations from the compaction point (`base`) up to the number applied (`folded`)
      // can be read.
      for (let at = Math.max(from, log?.base ?? 0); at < (log?.folded ?? 0); at++) {
        this.enqueue(log!, at, scope.fold.targetRecord(log!.index * DOTS_PER_LOG + at));
      }
    }
    this.#isMarkStale = true;
  }

  #markPendingFrom(log: Log, sequence: number): void {
    if (this.#firstPending.has(log)) return;
    this.#firstPending.set(log, sequence);
    this.#isMarkStale = true;
  }
}
