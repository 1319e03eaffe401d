/**
 * Finds and erases the memories of a message's end user, for the extraction of facts. Both
 * functions run inside a step.
 */
import type { memory } from '../../../core/contracts/index.ts';
import { userScopeFor } from '../../memory/core/sharing/access.ts';
import { byPriority, isCurrent, withHistory } from '../../memory/users/user-facts.ts';
import type { Caller, Match, RecallStore } from './recall-store.ts';

const PAGE = 100;
/** More than the notes of a prompt can hold. */
const OWN_MAX = 300;
export const NEWEST_OWN: memory.RecallRequest = { scopes: ['instance'], limit: PAGE };

/** Returns the user's current memories, by priority. `sentAt` is the time of the message. */
export async function searchOwn(
  store: RecallStore,
  caller: Caller,
  sentAt: number,
): Promise<readonly Match[]> {
  // The search also checks that the policy allows the recall.
  const ids = (await store.search(NEWEST_OWN, caller)).map(({ id }) => id);
  const newest = ids.flatMap((id) => store.read(id) ?? []);
  const now = Math.max(sentAt, ...newest.map(({ changed }) => changed));
  const all = ids.length < PAGE ? [] : await readScopes(store, caller, ['instance']);
  const older = all.filter((record) => isCurrent(record, now) && !ids.includes(record.id));
  return byPriority([...newest, ...older])
    .slice(0, OWN_MAX)
    .map(({ id }) => ({ id }));
}

export async function forgetOwn(
  store: RecallStore,
  caller: Caller,
  ids: readonly string[],
): Promise<void> {
  for (const id of withHistory(ids, await readScopes(store, caller, ['instance', 'agent']))) {
    await store.change(id, null, { ...caller, idempotencyKey: `${caller.idempotencyKey}/${id}` });
  }
}

async function readScopes(
  store: RecallStore,
  caller: Caller,
  names: readonly string[],
): Promise<memory.EngramRecord[]> {
  const scopes = new Set(names.map((name) => userScopeFor(name, caller)));
  return (await store.userRecords(caller)).filter(({ scope }) => scopes.has(scope));
}
