/** Finds the views that expire together with the state of a chat. See `engine/core/threads.ts`. */
import type { ErasableStore } from '../../../runtime/embedded/store/erasable.ts';
import {
  FLOW_ACTOR,
  hashStateOwner,
  STATE_TABLE,
  statePrefix,
  THREAD_INDEX_TABLE,
} from '../engine/core/index.ts';
import { threadOwner, threadPrefix } from '../engine/core/threads.ts';
import { scanRecords } from '../users/user-data.ts';
import { parseRecordValue } from '../../../core/ports/tables.ts';
import { unindexedViews } from '../../../migrations/features/fleet/retention/unindexed-views.ts';

/** Yields the keys of a thread's views in `VIEW_TABLE`. */
export async function* threadViews(store: ErasableStore, owner: string): AsyncGenerator<string> {
  yield* unindexedViews(store, owner);
  for await (const { key } of scanRecords(
    store,
    [FLOW_ACTOR, THREAD_INDEX_TABLE],
    threadPrefix(hashStateOwner(owner)),
  )) {
    yield key.split('/').slice(-2).join('/');
  }
}

/**
 * Yields the owners of the threads that have no state, because none of their turns has completed.
 */
export async function* statelessThreads(
  store: ErasableStore,
): AsyncGenerator<readonly [owner: string, parts: number]> {
  for (let after = 'thread/'; ;) {
    const [first] = await store.records({
      actor: FLOW_ACTOR,
      table: THREAD_INDEX_TABLE,
      prefix: 'thread/',
      after,
      limit: 1,
    });
    if (first === undefined) return;
    const owner = threadOwner(
      first.key.split('/').at(-1)!,
      parseRecordValue(THREAD_INDEX_TABLE, first.value).key,
    );
    const state = await store.records({
      actor: FLOW_ACTOR,
      table: STATE_TABLE,
      prefix: statePrefix(owner),
      limit: 1,
    });
    if (state.length === 0) yield [owner, 0];
    after = `${threadPrefix(hashStateOwner(owner))}~`;
  }
}
