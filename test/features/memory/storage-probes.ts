/** Looks at what a memory reads from its store, and changes the store of a closed one. */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { onTestFinished, vi } from 'vitest';
import { StoreReader } from '../../../src/runtime/embedded/store/store-reader.ts';

/** The records of the cold tables that are read from now until the end of the test. */
export function countReads(): { log: number; engram: number } {
  const counts = { log: 0, engram: 0 };
  // oxlint-disable-next-line typescript/unbound-method -- called with its receiver below
  const { read } = StoreReader.prototype;
  const spy = vi.spyOn(StoreReader.prototype, 'read').mockImplementation(function (
    this: StoreReader,
    query,
  ) {
    const records = read.call(this, query);
    if (query.table === 'log' || query.table === 'engram') counts[query.table] += records.length;
    return records;
  });
  onTestFinished(() => spy.mockRestore());
  return counts;
}

export function withStore<T>(home: string, use: (store: DatabaseSync) => T): T {
  const [host] = readdirSync(join(home, 'hosts'));
  const store = new DatabaseSync(join(home, 'hosts', host!, 'store.db'));
  try {
    return use(store);
  } finally {
    store.close();
  }
}
