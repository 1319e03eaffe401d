/**
 * Reads a memory's committed records from its store on demand, so that no copy of them is kept in
 * RAM.
 */
import { memory } from '../../core/contracts/index.ts';
import { isLinkScope } from '../../core/protocol/user-key.ts';
import type { Json } from '../../core/kernel/index.ts';
import { isKey } from '../../core/ports/cold-records.ts';
import type { StoredWrite, StoreQuery } from '../../core/ports/index.ts';
import { eachRecord, type KeyedValue, type RecordSource } from '../../core/ports/record-source.ts';

/** The value of a stored record, or null if it cannot be read. */
type Decode = (stored: StoredWrite) => Json | null;

/**
 * The records of the `memory` actor, decrypted and parsed. They can still be read after the memory
 * is closed.
 */
export class MemoryRecords implements RecordSource {
  readonly #read: (query: StoreQuery) => readonly StoredWrite[];
  readonly #decode: Decode;

  constructor(read: (query: StoreQuery) => readonly StoredWrite[], decode: Decode) {
    this.#read = read;
    this.#decode = decode;
  }

  get(table: string, key: string): Json | null {
    if (!isKey(key)) return null;
    const [record] = this.#read({ actor: memory.MEMORY_ACTOR, table, keys: [key] });
    return record === undefined ? null : this.#decode(record);
  }

  scan(
    table: string,
    { prefix = '', after, limit }: Parameters<RecordSource['scan']>[1],
  ): readonly KeyedValue[] {
    const page: KeyedValue[] = [];
    // Keep reading until the page is full. Unreadable records are skipped, and the caller would
    // take a short page for the last one.
    for (let from = after; page.length < limit;) {
      const wanted = limit - page.length;
      const range = { prefix, limit: wanted, ...(from === undefined ? {} : { after: from }) };
      const stored = this.#read({ actor: memory.MEMORY_ACTOR, table, ...range });
      for (const record of stored) {
        const value = this.#decode(record);
        if (value !== null) page.push({ key: record.key, value });
      }
      if (stored.length < wanted) break;
      from = stored.at(-1)!.key;
    }
    return page;
  }

  /** Reads one memory, or returns null if there is none with this id. */
  engram(id: string): memory.EngramRecord | null {
    return this.get(memory.ENGRAM_TABLE, id) as unknown as memory.EngramRecord | null;
  }

  /** Yields every memory in id order, with one page in RAM at a time. */
  *engrams(): Generator<memory.EngramRecord, void> {
    for (const { value: record } of eachRecord(this, memory.ENGRAM_TABLE)) {
      if (!isLinkScope(record.scope)) yield record;
    }
  }
}
