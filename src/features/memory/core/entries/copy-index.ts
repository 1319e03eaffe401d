/**
 * An index from a memory to its "followers", so that an erasure of the memory can reach them. A
 * follower either contains the memory's text, because it was copied or merged from it, or cites the
 * memory in its `sources`.
 */
import type { memory } from '../../../../core/contracts/index.ts';
import type { StoredRecord } from '../../../../core/ports/index.ts';
import { type TableOf, type TableEffects, isRecordOf } from '../../../../core/ports/tables.ts';

/**
 * Stores the lineage of copies that were withdrawn (deleted but not erased). They no longer have an
 * entry, but their text is still in the log.
 */
const COPY_TABLE: TableOf<'copy', Lineage> = 'copy';
/**
 * The suffix of the `origin` of a consolidated memory: one that replaces several duplicates, and
 * lists them as its sources.
 */
export const CONSOLIDATED = '#consolidated';
/**
 * When contradicting memories are merged, the result links with this kind to each memory whose text
 * it includes.
 */
export const MERGED_FROM = 'merged-from';
/** Extracts the original's id from the `origin` of a copy. */
const COPIED = /(?:^|#)([0-9a-f]{16}\.[0-9a-z]{1,7})$/;

/** Where a memory came from. `origin` says what it was copied from, for example `<scope>#<id>`. */
export type Lineage = {
  readonly origin: string | null;
  /** The memories whose text this one contains. */
  readonly originals: readonly string[];
  readonly sources: readonly string[];
};

export class CopyIndex {
  readonly #lineages: Map<string, Lineage> = new Map();
  /** By the id of an original or source, the ids of its followers. */
  readonly #followers: Map<string, Set<string>> = new Map();
  readonly #withdrawn: Set<string> = new Set();

  load(record: StoredRecord): void {
    if (!isRecordOf(COPY_TABLE, record)) return;
    this.#withdrawn.add(record.key);
    this.#add(record.key, record.value);
  }

  /** Indexes a memory. Returns the ids of its originals that were not indexed for it before. */
  index(entry: memory.EngramRecord): readonly string[] {
    const { id, origin, sources } = entry;
    if (origin === null && sources.length === 0) return [];
    const known = this.#lineages.get(id)?.originals ?? [];
    const added = originalIds(entry).filter((each) => !known.includes(each));
    this.#add(id, { origin, originals: [...known, ...added], sources });
    return added;
  }

  /**
   * Stores the lineage of a copy that was withdrawn, so that a later erasure of its original still
   * reaches it.
   */
  markWithdrawn(id: string, out: TableEffects): void {
    const lineage = this.#lineages.get(id);
    if (lineage === undefined || this.#withdrawn.has(id)) return;
    if (lineage.originals.length === 0) return this.remove(id, out);
    this.#withdrawn.add(id);
    out.put(COPY_TABLE, id, lineage);
  }

  remove(id: string, out: TableEffects): void {
    const { originals = [], sources = [] } = this.#lineages.get(id) ?? {};
    for (const each of [...originals, ...sources]) {
      const followers = this.#followers.get(each);
      followers?.delete(id);
      if (followers?.size === 0) this.#followers.delete(each);
    }
    this.#lineages.delete(id);
    if (this.#withdrawn.delete(id)) out.put(COPY_TABLE, id, null);
  }

  findFollowers(id: string): readonly (readonly [string, Lineage])[] {
    return [...(this.#followers.get(id) ?? [])].flatMap((each) => {
      const lineage = this.#lineages.get(each);
      return lineage === undefined ? [] : [[each, lineage] as const];
    });
  }

  #add(id: string, lineage: Lineage): void {
    this.#lineages.set(id, lineage);
    for (const each of [...lineage.originals, ...lineage.sources]) {
      this.#followers.set(each, (this.#followers.get(each) ?? new Set<string>()).add(id));
    }
  }
}

export function isConsolidated({ origin }: memory.EngramRecord): boolean {
  return origin?.endsWith(CONSOLIDATED) === true;
}

/** Returns the ids of the contradicting memories that were merged into this memory. */
export function mergedSideIds({ links, sources }: memory.EngramRecord): readonly string[] {
  return links.flatMap(({ kind, to }) =>
    kind === MERGED_FROM && sources.includes(to) ? [to] : [],
  );
}

function originalIds(entry: memory.EngramRecord): readonly string[] {
  if (isConsolidated(entry)) return entry.sources;
  const copied = COPIED.exec(entry.origin ?? '')?.[1];
  return [...(copied === undefined ? [] : [copied]), ...mergedSideIds(entry)];
}
