/** Selects the ledger entries that a pruning removes, wherever they are stored. */
import type { PrunePlan } from '../../../core/ports/history.ts';
import { LEDGER_KINDS } from '../../../core/protocol/ledger.ts';
import { bufferOf } from './history-blocks.ts';
import { addEntryKeys } from './history-index.ts';
import type { StoredEntry } from './segment.ts';

/** So that a record fits one request to a live host. The shortest ranges wait for the next pruning. */
const RANGES_MAX = 2000;

export interface LedgerStorage {
  /** The disk space that pruning this entry frees. */
  bytesOf(entry: StoredEntry): number;
  /** The entry with its body in plain text. */
  decrypt?(entry: StoredEntry): StoredEntry;
}

export class LedgerPruning {
  readonly #before: number;
  readonly #open: ReadonlySet<string>;
  readonly #storage: LedgerStorage;
  readonly #ranges: { from: number; to: number }[] = [];
  readonly #counts = { keptOpen: 0, keptDamaged: 0, bytes: 0 };

  /** `open` holds the index keys of unfinished work. */
  constructor(before: number, open: ReadonlySet<string>, storage: LedgerStorage) {
    this.#before = before;
    this.#open = open;
    this.#storage = storage;
  }

  /** Takes the entries that are not pruned yet, in order. Returns false at the first one that is too recent. */
  next(entry: StoredEntry, isDamaged: boolean): boolean {
    // Pruning a changed entry would destroy the evidence, and the ledger would verify again.
    if (isDamaged) this.#counts.keptDamaged += 1;
    else if (Number(bufferOf(entry.header).readBigUInt64BE(16)) >= this.#before) return false;
    else if (isNeededToVerify(entry)) return true;
    else if (this.#isOpen(entry)) this.#counts.keptOpen += 1;
    else {
      const last = this.#ranges.at(-1);
      if (last?.to === entry.index) last.to += 1;
      else this.#ranges.push({ from: entry.index, to: entry.index + 1 });
      this.#counts.bytes += this.#storage.bytesOf(entry);
    }
    return true;
  }

  /** The whole plan, with what is removed from the journal. */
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

  #isOpen(entry: StoredEntry): boolean {
    if (this.#open.size === 0) return false;
    const { header, body } = this.#storage.decrypt?.(entry) ?? entry;
    const keys = new Set<string>();
    addEntryKeys(header, body, keys);
    return [...keys].some((key) => this.#open.has(key));
  }
}

/** The history of the keys, and every erasure or pruning with the entries whose bodies are gone. */
function isNeededToVerify({ header, body }: StoredEntry): boolean {
  return body === null || header[1] === LEDGER_KINDS.membership || header[1] === LEDGER_KINDS.erasure;
}
