/** Finds the views that expire together with the state of a chat. See `flow/core/threads.ts`. */
import type { ErasableStore } from '../../../runtime/embedded/store/erasable.ts';
import {
  ATTRIBUTE_TABLE,
  attributePrefix,
  FLOW_ACTOR,
  hashStateOwner,
  STATE_TABLE,
  statePrefix,
  THREAD_INDEX_TABLE,
  VIEW_TABLE,
} from '../engine/core/index.ts';
import { threadOwner, threadPrefix } from '../engine/core/threads.ts';
import { scanRecords } from '../users/user-data.ts';
import { readState } from '../engine/storage/state-text.ts';
import { getField, isId } from '../../../core/kernel/index.ts';
import { parseRecordValue } from '../../../core/ports/tables.ts';

/** Yields the keys of a thread's views in `VIEW_TABLE`. */
export async function* threadViews(store: ErasableStore, owner: string): AsyncGenerator<string> {
  const viewKey = (indexKey: string): string => indexKey.split('/').slice(-2).join('/');
  const agent = owner.split('/')[0]!;
  const pageKey = /\/"([0-9a-f]{40})"$/.exec(owner)?.[1];
  // The turns of Skein 0.4.0 are found only by the state, and by a page's attribute.
  const records = scanRecords(store, [FLOW_ACTOR, STATE_TABLE], statePrefix(owner));
  const parts = await Array.fromAsync(records, ({ value }) => parseRecordValue(STATE_TABLE, value));
  const state: unknown = JSON.parse((await readState(store.blobs, parts, 'a chat')).text ?? '[]');
  for (const id of Array.isArray(state) ? state.map((entry) => getField(entry, 'id')) : []) {
    if (typeof id === 'string' && isId(id)) yield* unlessInThread(store, `${id}/${agent}`);
  }
  for await (const { key } of pageKey === undefined
    ? []
    : scanRecords(store, [FLOW_ACTOR, ATTRIBUTE_TABLE], attributePrefix('chat', pageKey))) {
    if (key.endsWith(`/${agent}`)) yield* unlessInThread(store, viewKey(key));
  }
  for await (const { key } of scanRecords(store, [FLOW_ACTOR, THREAD_INDEX_TABLE], threadPrefix(hashStateOwner(owner)))) {
    yield viewKey(key);
  }
}

/** A state may list a turn that it has copied from another thread, with which that view has to stay. */
async function* unlessInThread(store: ErasableStore, key: string): AsyncGenerator<string> {
  const [view] = await store.records({ room: FLOW_ACTOR, table: VIEW_TABLE, keys: [key] });
  if (view !== undefined && getField(JSON.parse(view.value), 'thread') === undefined) yield key;
}

/** Yields the owners of the threads that have no state, because none of their turns has completed. */
export async function* statelessThreads(store: ErasableStore): AsyncGenerator<readonly [owner: string, parts: number]> {
  for (let after = 'thread/'; ;) {
    const [first] = await store.records({ room: FLOW_ACTOR, table: THREAD_INDEX_TABLE, prefix: 'thread/', after, limit: 1 });
    if (first === undefined) return;
    const owner = threadOwner(first.key.split('/').at(-1)!, parseRecordValue(THREAD_INDEX_TABLE, first.value).key);
    const state = await store.records({ room: FLOW_ACTOR, table: STATE_TABLE, prefix: statePrefix(owner), limit: 1 });
    if (state.length === 0) yield [owner, 0];
    after = `${threadPrefix(hashStateOwner(owner))}~`;
  }
}
