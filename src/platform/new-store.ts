/** One commit to a store that no host is at work on: records, and an entry that says what was done. */
import { canonicalJson, type Id, type Json } from '../core/kernel/index.ts';
import type { RecordWrite } from '../core/ports/index.ts';
import type { SqliteStoreOptions } from '../runtime/embedded/index.ts';
import { SqliteStore } from '../runtime/embedded/store/sqlite-store.ts';

/** `still` is asked once nobody else can write; false: it changes nothing and answers false. Rejects with `StoreError`, `busy` among others. */
export async function commitOnce(
  options: SqliteStoreOptions,
  writes: readonly RecordWrite[],
  says: Json,
  still: () => boolean = () => true,
): Promise<boolean> {
  const store = new SqliteStore(options);
  const incarnation = await new Promise<number>((resolve, reject) =>
    store.open((error, opened) => (error === null ? resolve(opened!.incarnation) : reject(error))),
  );
  // The last id of its incarnation: no host draws it.
  const id = `${options.host}${incarnation.toString(16).padStart(8, '0')}${'f'.repeat(12)}` as Id;
  const entries = [{ kind: 'config' as const, id, causation: null, time: Date.now(), body: canonicalJson(says) }];
  const commits = still();
  if (commits)
    await new Promise<void>((resolve, reject) =>
      store.commit({ sequence: 1, writes, entries }, (error) => (error === null ? resolve() : reject(error))),
    );
  await new Promise<void>((resolve) => store.close(resolve));
  return commits;
}
