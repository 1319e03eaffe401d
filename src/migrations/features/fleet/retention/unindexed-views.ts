/**
 * Skein 0.4.0 did not index the turns of a chat, so the retention finds their views by the state,
 * and by a page's attribute.
 */
import { getField, isId } from '../../../../core/kernel/index.ts';
import { parseRecordValue } from '../../../../core/ports/tables.ts';
import {
  ATTRIBUTE_TABLE,
  attributePrefix,
  FLOW_ACTOR,
  STATE_TABLE,
  statePrefix,
  VIEW_TABLE,
} from '../../../../features/fleet/engine/core/index.ts';
import { readState } from '../../../../features/fleet/engine/storage/state-text.ts';
import { scanRecords } from '../../../../features/fleet/users/user-data.ts';
import type { ErasableStore } from '../../../../runtime/embedded/store/erasable.ts';

/** Yields their keys in `VIEW_TABLE`. */
export async function* unindexedViews(store: ErasableStore, owner: string): AsyncGenerator<string> {
  const agent = owner.split('/')[0]!;
  const pageKey = /\/"([0-9a-f]{40})"$/.exec(owner)?.[1];
  const records = scanRecords(store, [FLOW_ACTOR, STATE_TABLE], statePrefix(owner));
  const parts = await Array.fromAsync(records, ({ value }) => parseRecordValue(STATE_TABLE, value));
  const state: unknown = JSON.parse((await readState(store.blobs, parts, 'a chat')).text ?? '[]');
  for (const id of Array.isArray(state) ? state.map((entry) => getField(entry, 'id')) : []) {
    if (typeof id === 'string' && isId(id)) yield* unlessInThread(store, `${id}/${agent}`);
  }
  for await (const { key } of pageKey === undefined
    ? []
    : scanRecords(store, [FLOW_ACTOR, ATTRIBUTE_TABLE], attributePrefix('chat', pageKey))) {
    if (key.endsWith(`/${agent}`)) yield* unlessInThread(store, key.split('/').slice(-2).join('/'));
  }
}

/**
 * A state may list a turn that it has copied from another thread, with which that view has to stay.
 */
async function* unlessInThread(store: ErasableStore, key: string): AsyncGenerator<string> {
  const [view] = await store.records({ actor: FLOW_ACTOR, table: VIEW_TABLE, keys: [key] });
  if (view !== undefined && getField(JSON.parse(view.value), 'thread') === undefined) yield key;
}
