/**
 * The `watched` table: the ids of the memories that the memory actor acts on without a request,
 * such as those that expire. On startup the actor reads only these and leaves the other memories on
 * disk.
 */
import { memory } from '../../../../core/contracts/index.ts';
import type { Effects } from '../../../../core/ports/index.ts';
import { eachRecord, type RecordSource, getRecord } from '../../../../core/ports/record-source.ts';

export const WATCHED_TABLE = 'watched';

type Out = Pick<Effects, 'put'>;

export class WatchedEntries {
  readonly #ids: Set<string> = new Set();

  load(id: string): void {
    this.#ids.add(id);
  }

  /** Reads the watched memories from the store, and drops the ids of those that no longer exist. */
  read(stored: RecordSource, out: Out): readonly memory.EngramRecord[] {
    const entries: memory.EngramRecord[] = [];
    for (const id of this.#ids) {
      const entry = getRecord(stored, memory.ENGRAM_TABLE, id);
      if (entry === null) this.remove(id, out);
      else entries.push(entry);
    }
    return entries;
  }

  /**
   * Like `read`, for a store whose `watched` table may be incomplete. Scans all memories and
   * repairs the table.
   */
  rebuild(stored: RecordSource, out: Out): readonly memory.EngramRecord[] {
    const entries: memory.EngramRecord[] = [];
    for (const { value: entry } of eachRecord(stored, memory.ENGRAM_TABLE)) {
      this.update(entry, out);
      if (this.#ids.has(entry.id)) entries.push(entry);
    }
    return entries;
  }

  /** Adds or removes the memory's id as needed. Must be called for every memory that is stored. */
  update(entry: memory.EngramRecord, out: Out): void {
    const { id, scope } = entry;
    if (!isWatched(entry)) return this.remove(id, out);
    if (this.#ids.has(id)) return;
    this.#ids.add(id);
    out.put(WATCHED_TABLE, id, { scope });
  }

  remove(id: string, out: Out): void {
    if (this.#ids.delete(id)) out.put(WATCHED_TABLE, id, null);
  }
}

/**
 * Whether a memory must be watched. That is so if it derives from other memories (their erasure
 * must reach it), expires, defines a federation (a `control/` scope), or is evidence about an
 * author's reliability (a `trust:` relation).
 */
function isWatched({ scope, expires, relation, origin, sources }: memory.EngramRecord): boolean {
  if (origin !== null || sources.length > 0 || expires !== null) return true;
  return scope.startsWith('control/') || relation?.startsWith('trust:') === true;
}
