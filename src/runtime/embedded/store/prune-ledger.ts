/** Selects the ledger entries that a pruning removes, independent of where they are stored. */
import type { PrunePlan } from '../../../core/ports/history.ts';
import { LEDGER_KINDS } from '../../../core/protocol/ledger.ts';
import { asBuffer } from './history-blocks.ts';
import { addEntryKeys } from './history-index.ts';
import type { StoredEntry } from './segment.ts';

/**
 * The most ranges of entries that one pruning removes, so that its plan fits in one request to a running host. If there are more,
 * the shortest ranges are left for the next pruning.
 */
const RANGES_MAX = 2000;

export interface LedgerStorage {
  /** Returns the disk space that pruning this entry frees. */
  freedBytes(entry: StoredEntry): number;
  /** Returns the entry with its body decrypted. */
  decrypt?(entry: StoredEntry): StoredEntry;
}

export class LedgerPruning {
  readonly #before: number;
  readonly #unfinishedKeys: ReadonlySet<string>;
  readonly #storage: LedgerStorage;
  readonly #ranges: { from: number; to: number }[] = [];
  /**
   * The old entries that are kept because their work is unfinished or because they are damaged, and the bytes that pruning frees.
   */
  readonly #counts = { keptOpen: 0, keptDamaged: 0, bytes: 0 };

  /**
   * Entries older than the time `before` are pruned, unless they mention a key in `open`: the ids of unfinished messages and dead
   * letters.
   */
  constructor(before: number, open: ReadonlySet<string>, storage: LedgerStorage) {
    this.#before = before;
    this.#unfinishedKeys = open;
    this.#storage = storage;
  }

  /**
   * Considers one entry. Call it for each unpruned entry in order, until it returns false at the first entry that is too recent.
   */
  next(entry: StoredEntry, isDamaged: boolean): boolean {
    // Pruning a tampered entry would destroy the evidence, and the ledger would pass verification again. An entry's time starts
    // at byte 16 of its header.
    if (isDamaged) this.#counts.keptDamaged += 1;
    else if (Number(asBuffer(entry.header).readBigUInt64BE(16)) >= this.#before) return false;
    else if (isNeededToVerify(entry)) return true;
    else if (this.#mentionsUnfinishedWork(entry)) this.#counts.keptOpen += 1;
    else {
      const last = this.#ranges.at(-1);
      if (last?.to === entry.index) last.to += 1;
      else this.#ranges.push({ from: entry.index, to: entry.index + 1 });
      this.#counts.bytes += this.#storage.freedBytes(entry);
    }
    return true;
  }

  /** Returns the complete plan. `journal` is what the caller has planned to remove from the journal. */
  finish(journal: Pick<PrunePlan, 'commits' | 'bytes'>): PrunePlan {
    const pruned = this.#ranges
      .toSorted((a, b) => b.to - b.from - (a.to - a.from))
      .slice(0, RANGES_MAX)
      .toSorted((a, b) => a.from - b.from);
    return {
      record: { before: this.#before, pruned: pruned.map(({ from, to }) => [from, to]) },
      entries: pruned.reduce((sum, { from, to }) => sum + to - from, 0),
      commits: journal.commits,
      ...this.#counts,
      bytes: Math.round(this.#counts.bytes + journal.bytes),
    };
  }

  #mentionsUnfinishedWork(entry: StoredEntry): boolean {
    if (this.#unfinishedKeys.size === 0) return false;
    const { header, body } = this.#storage.decrypt?.(entry) ?? entry;
    const keys = new Set<string>();
    addEntryKeys(header, body, keys);
    return [...keys].some((key) => this.#unfinishedKeys.has(key));
  }
}

/** Verification needs the membership entries, the records of erasures and prunings, and the entries whose bodies were erased. */
function isNeededToVerify({ header, body }: StoredEntry): boolean {
  return body === null || header[1] === LEDGER_KINDS.membership || header[1] === LEDGER_KINDS.erasure;
}
