/**
 * Records that operations changed and whose engrams were not derived since. That takes longer than taking the operations in, so it is
 * done in portions beside other work. What a host leaves undone when it dies it finds again by a mark that is stored together with the
 * operations: from where on each log is not shown yet.
 */
import type { Json } from '../../../core/kernel/index.ts';
import { LargeMap } from '../../../core/structures/index.ts';
import { DOT_LOG, type LocalDot } from './live-record.ts';
import type { Log } from './log.ts';

/** The part of a scope that a backlog is restored from. */
interface FoldedScope {
  readonly fold: { records(): Iterable<LocalDot>; recordOf(dot: LocalDot): LocalDot };
  logOf(tag: string): Log | null;
}

const LOGS_MAX = 4096; // of one mark; where more moved, all is looked at again

export class Backlog {
  readonly records: LargeMap<LocalDot, true> = new LargeMap();
  readonly #from: Map<Log, number> = new Map();
  /** Many more, which are looked through when their turn comes. */
  #more: Iterator<LocalDot>[] = [];
  #all = false;
  /** The mark that is stored says something else. */
  #moved = false;

  get empty(): boolean {
    return this.records.size === 0 && this.#more.length === 0;
  }

  /** Whether readers know of nothing that was said of this record. */
  has(record: LocalDot): boolean {
    return this.#more.length > 0 || this.records.has(record);
  }

  /** The next record to be looked at, which counts as shown from then on. */
  next(): LocalDot | null {
    const [record] = this.records.take() ?? [];
    if (record !== undefined) return record;
    for (; this.#more.length > 0; this.#more.shift()) {
      const { done, value } = this.#more[0]!.next();
      if (done !== true) return value;
    }
    return null;
  }

  note(log: Log, sequence: number, record: LocalDot): void {
    this.records.set(record, true);
    this.#since(log, sequence);
  }

  /** These are to be looked at again, however many; a host that dies looks at them when it is back. */
  later(records: Iterator<LocalDot>): void {
    this.#more.push(records);
  }

  /** Nothing that was shown is sure to be as it was. */
  noteAll(records: Iterable<LocalDot>): void {
    this.#more.push(records[Symbol.iterator]());
    this.#moved ||= !this.#all;
    this.#all = true;
  }

  /** The mark as it is to be stored, null for none; undefined: it stands as it is. `open`: something is not shown. `early`: logs with
   *  operations that will count by themselves, perhaps while the host is down. */
  mark(open: boolean, early: readonly Log[]): Json | undefined {
    for (const log of early) this.#since(log, log.folded);
    if (!open) {
      this.#moved ||= this.#all;
      this.#all = false;
      for (const log of this.#from.keys()) if (!early.includes(log)) this.#moved = this.#from.delete(log);
    }
    if (!this.#moved) return undefined;
    this.#moved = false;
    if (this.#all || this.#from.size > LOGS_MAX) return 'all';
    return this.#from.size === 0 ? null : Object.fromEntries([...this.#from].map(([{ tag }, from]) => [tag, from]));
  }

  /** After a crash: what the mark is about. */
  restore(mark: Json, scope: FoldedScope): void {
    if (mark === 'all') return this.noteAll(scope.fold.records());
    for (const [tag, from] of Object.entries(mark as Readonly<Record<string, number>>)) {
      const log = scope.logOf(tag);
      for (let at = Math.max(from, log?.base ?? 0); at < (log?.folded ?? 0); at++) {
        this.note(log!, at, scope.fold.recordOf(log!.index * DOT_LOG + at));
      }
    }
    this.#moved = true;
  }

  #since(log: Log, sequence: number): void {
    if (this.#from.has(log)) return;
    this.#from.set(log, sequence);
    this.#moved = true;
  }
}
