/**
 * Makes a single commit to a store that no host has open: some records, and a ledger entry that
 * describes the change.
 */
import { canonicalJson, type Id, type Json } from '../core/kernel/index.ts';
import type { RecordWrite } from '../core/ports/index.ts';
import type { SqliteStoreOptions } from '../runtime/embedded/index.ts';
import { SqliteStore } from '../runtime/embedded/store/sqlite-store.ts';

/**
 * Commits `writes` together with a ledger entry whose body is `entryBody`. `precondition` is called
 * once the store is locked. If it returns false, nothing is committed and the result is false.
 * Rejects with `StoreError`, for example `busy`.
 */
export async function commitOnce(
  options: SqliteStoreOptions,
  writes: readonly RecordWrite[],
  entryBody: Json,
  precondition: () => boolean = () => true,
): Promise<boolean> {
  const store = new SqliteStore(options);
  const incarnation = await new Promise<number>((resolve, reject) =>
    store.open((error, opened) => (error === null ? resolve(opened!.incarnation) : reject(error))),
  );
  // An id consists of the host, its incarnation and a counter. Use the highest counter value, which
  // a host never generates.
  const id = `${options.host}${incarnation.toString(16).padStart(8, '0')}${'f'.repeat(12)}` as Id;
  const entries = [
    {
      kind: 'config' as const,
      id,
      causation: null,
      time: Date.now(),
      body: canonicalJson(entryBody),
    },
  ];
  const commits = precondition();
  if (commits) {
    await new Promise<void>((resolve, reject) =>
      store.commit({ sequence: 1, writes, entries }, (error) =>
        error === null ? resolve() : reject(error),
      ),
    );
  }
  await new Promise<void>((resolve) => store.close(resolve));
  return commits;
}
