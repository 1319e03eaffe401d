/** Selects the ledger entries that a pruning removes, independent of where they are stored. */
import type { PrunePlan, PruneRecord } from '../../../../core/ports/history.ts';
import { erasedIndexes, LEDGER_KINDS } from '../../../../core/protocol/ledger.ts';
import { asBuffer } from '../history/history-blocks.ts';
import { addEntryKeys } from '../history/history-index.ts';
import { parsePruneRecord, type Range, Ranges } from './prune-record.ts';
import type { StoredEntry } from '../ledger/segment.ts';

/**
 * The most ranges of entries that one pruning removes, so that its plan fits in one request to a
 * running host. If there are more, the shortest ranges are left for the next pruning.
 */
export const RANGES_MAX = 2000;

export interface LedgerStorage {
  /** Returns the disk space that pruning this entry frees. */
  freedBytes(entry: StoredEntry): number;
  /** Returns the entry with its body decrypted. */
  decrypt?(entry: StoredEntry): StoredEntry;
  /** Whether the ledger belongs to a memory. */
  readonly isMemory?: boolean;
}

export class LedgerPruning {
  readonly #before: number;
  readonly #unfinishedKeys: ReadonlySet<string>;
  readonly #storage: LedgerStorage;
  readonly #ranges: { from: number; to: number }[] = [];
  /**
   * The old entries that are kept because their work is unfinished or because they are damaged, and
   * the bytes that pruning frees.
   */
  readonly #counts = { keptOpen: 0, keptDamaged: 0, bytes: 0 };
  readonly #collapse: boolean;
  /**
   * When collapsing: the ranges of earlier prunings by the index of their entries, and which of
   * those entries are old.
   */
  readonly #recorded = new Map<number, PruneRecord['pruned']>();
  readonly #oldRecords: number[] = [];
  /**
   * When collapsing: the old entries whose bodies are gone, until the erasure that explains it is
   * seen.
   */
  readonly #bodiless = new Set<number>();

  /**
   * Entries older than the time `before` are pruned, unless they mention a key in `open`: the ids
   * of unfinished messages and dead letters. `collapse` plans a pruning that collapses hashes, and
   * that also removes erased entries and earlier prunings.
   */
  constructor(
    before: number,
    open: ReadonlySet<string>,
    storage: LedgerStorage,
    collapse: boolean,
  ) {
    this.#collapse = collapse;
    this.#before = before;
    this.#unfinishedKeys = open;
    this.#storage = storage;
  }

  /**
   * Considers one entry. Call it for each unpruned entry in order, until it returns false at the
   * first entry that is too recent.
   */
  next(entry: StoredEntry, isDamaged: boolean): boolean {
    // Pruning a tampered entry would destroy the evidence, and the ledger would pass verification
    // again. An entry's time starts at byte 16 of its header.
    if (isDamaged) {
      this.#counts.keptDamaged += 1;
    } else if (Number(asBuffer(entry.header).readBigUInt64BE(16)) >= this.#before) {
      return false;
    } else if (isNeededToVerify(entry)) {
      this.#considerNeeded(entry);
    } else if (this.#provesErasure(entry)) {
      return true;
    } else if (this.#storage.isMemory === true && mayProveMemoryErasure(entry)) {
      return true;
    } else if (this.#mentionsUnfinishedWork(entry)) {
      this.#counts.keptOpen += 1;
    } else {
      const last = this.#ranges.at(-1);
      if (last?.to === entry.index) last.to += 1;
      else this.#ranges.push({ from: entry.index, to: entry.index + 1 });
      this.#counts.bytes += this.#storage.freedBytes(entry);
    }
    return true;
  }

  /**
   * Takes over the ranges of an earlier pruning from its intact entry, and returns whether it is
   * one. The ranges come only from such entries, never from what is missing in the store, or a
   * pruning would cover up a deletion.
   */
  inherit({ index, header, body }: StoredEntry): boolean {
    const record =
      this.#collapse && header[1] === LEDGER_KINDS.erasure && body !== null
        ? parsePruneRecord(body, index)
        : null;
    if (record !== null) this.#recorded.set(index, record.pruned);
    return record !== null;
  }

  /**
   * Returns the complete plan. `journal` is what the caller has planned to remove from the journal.
   */
  finish(journal: Pick<PrunePlan, 'commits' | 'bytes'>): PrunePlan {
    const own = new Ranges(this.#ranges.map(({ from, to }) => [from, to])).all;
    const known = [...own, ...[...this.#recorded.values()].flat()];
    const whole = new Ranges([...known, ...this.#oldRecords.map(only)]);
    // The entry of an earlier pruning can go only if this one repeats all of its ranges.
    const pruned = whole.all.length <= RANGES_MAX ? whole : this.#choose(own, new Ranges(known));
    const added = [...own, ...this.#oldRecords.map(only)].filter(([from]) => pruned.has(from));
    return {
      record: {
        before: this.#before,
        pruned: pruned.all,
        ...(this.#collapse && { collapse: true as const }),
      },
      entries: added.reduce((sum, [from, to]) => sum + to - from, 0),
      commits: journal.commits,
      ...this.#counts,
      bytes: Math.round(this.#counts.bytes + journal.bytes),
    };
  }

  /**
   * Chooses at most `RANGES_MAX` ranges: first for the new entries (`own`), and then for as many
   * old prunings as fit. Each range is widened to the one around it in `known`, so an old pruning
   * needs fewer once the gaps between its ranges are pruned too.
   */
  #choose(own: readonly Range[], known: Ranges): Ranges {
    const chosen = new Set<Range>();
    for (const [from] of own.toSorted((a, b) => b[1] - b[0] - (a[1] - a[0]))) {
      if (chosen.size < RANGES_MAX) chosen.add(known.around(from)!);
    }
    const old = this.#oldRecords.map((at) => [
      only(at),
      ...new Set(this.#recorded.get(at)!.map(([from]) => known.around(from)!)),
    ]);
    for (const ranges of old.toSorted((a, b) => a.length - b.length)) {
      if (chosen.size + ranges.filter((one) => !chosen.has(one)).length <= RANGES_MAX) {
        for (const one of ranges) chosen.add(one);
      }
    }
    return new Ranges([...chosen]);
  }

  #considerNeeded(entry: StoredEntry): void {
    const { index, header, body } = entry;
    if (!this.#collapse || header[1] === LEDGER_KINDS.membership) return;
    if (body === null) {
      this.#bodiless.add(index);
    } else if (this.inherit(entry)) {
      this.#oldRecords.push(index);
    }
    // The erasure's own entry stays, as the proof that it happened.
    else {
      for (const at of erasedIndexes(body, index)) {
        if (this.#bodiless.delete(at)) this.#ranges.push({ from: at, to: at + 1 });
      }
    }
  }

  /** Whether it is the entry with which the erasure of a user ends. */
  #provesErasure(entry: StoredEntry): boolean {
    if (entry.header[1] !== LEDGER_KINDS.decision) return false;
    const body = asBuffer((this.#storage.decrypt?.(entry) ?? entry).body!);
    return (
      body.includes('"forgot":') &&
      /[{,]"complete":(?:true|false),"forgot":"[0-9a-f]+","messages":\d+\}$/.test(body.toString())
    );
  }

  #mentionsUnfinishedWork(entry: StoredEntry): boolean {
    if (this.#unfinishedKeys.size === 0) return false;
    const { header, body } = this.#storage.decrypt?.(entry) ?? entry;
    const keys = new Set<string>();
    addEntryKeys(header, body, keys);
    return [...keys].some((key) => this.#unfinishedKeys.has(key));
  }
}

function only(index: number): Range {
  return [index, index + 1];
}

/**
 * Whether it may be the entry that says who erased a memory, and why. A decision under a passphrase
 * cannot be read here.
 */
function mayProveMemoryErasure({ header, body }: StoredEntry): boolean {
  return (
    header[1] === LEDGER_KINDS.decision &&
    /^"sealed\.|,"memory":"erased"/.test(asBuffer(body!).toString())
  );
}

/**
 * Verification needs the membership entries, the records of erasures and prunings, and the entries
 * whose bodies were erased.
 */
function isNeededToVerify({ header, body }: StoredEntry): boolean {
  return (
    body === null || header[1] === LEDGER_KINDS.membership || header[1] === LEDGER_KINDS.erasure
  );
}
