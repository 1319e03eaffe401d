/**
 * Changes an agent's state without running its handler, in a flow that is running or in a store
 * that no host has open.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { canonicalJson, type Json, SkeinError } from '../../../../core/kernel/index.ts';
import type { RecordWrite, Store } from '../../../../core/ports/index.ts';
import { parseRecordValue } from '../../../../core/ports/tables.ts';
import type { Blobs } from '../../../../runtime/embedded/index.ts';
import type { ClosedStore } from '../../../../runtime/embedded/store/pruning/prune-closed.ts';
import { FLOW_ACTOR, FLOW_RECORD_VERSION } from '../core/plan.ts';
import {
  PARTS_MAX,
  STATE_TABLE,
  stateOwner,
  type StatePart,
  statePrefix,
  type StateReplacement,
  States,
  stateVersion,
} from '../core/state.ts';
import { readState, stateChange } from './state-text.ts';
import { decodeValue, encodeValue } from './values.ts';

const ATTEMPTS_MAX = 200;

/**
 * The states of one partition. `replace` is a compare-and-swap that does not report its outcome. It
 * does nothing if the state has changed or a handler is using it; see `state-replacement.ts`.
 */
export interface StateAccess {
  readonly blobs: Blobs;
  /** Returns only what is durable. */
  read(owner: string): Promise<readonly StatePart[]>;
  replace(request: StateReplacement): Promise<unknown>;
}

export interface StateUpdate<State> extends Pick<StateReplacement, 'agent' | 'user' | 'entry'> {
  /** The ordering key. */
  readonly key: string;
  /**
   * Returns the new state. Null stands for no state. It is called again on the state that was
   * stored, and must return that same object, not a copy, once nothing is left to change.
   */
  readonly update: (state: State | null) => State | null;
}

/**
 * Resolves once the update is durable, with whether there was a state before.
 *
 * Only a new read shows whether `replace` took effect. So this reads, updates and replaces in a
 * loop, and has succeeded when `update` returns its argument. Even without contention, a change
 * takes two rounds: one to write it, and one to see it.
 */
export async function updateState<State>(
  access: StateAccess,
  { key, update, ...request }: StateUpdate<State>,
): Promise<boolean> {
  const lane = canonicalJson(key);
  const what = `a state of the agent ${request.agent}`;
  let existed: boolean | undefined;
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const parts = await access.read(stateOwner(request.agent, lane).owner);
    const stored = await readState(access.blobs, parts, what);
    const state = decodeValue(JSON.parse(stored.text ?? 'null') as Json) as State | null;
    existed ??= state !== null;
    const next = update(state);
    if (next === state) return existed;

    const change = await stateChange(access.blobs, stored, encodeValue(next, what), what);
    await access.replace({
      ...request,
      do: 'replace-state',
      lane,
      version: stateVersion(parts),
      change,
    });
    await sleep(attempt); // backs off by one more millisecond in each round
  }
  throw new SkeinError(
    'timeout',
    `${what} was not changed, because its handler kept using it: try again`,
    { retryable: true },
  );
}

/**
 * Commits directly to the store, in place of the flow actor. Nothing else writes meanwhile, so
 * there is nothing to compare.
 */
export function closedStateAccess(
  { store, commit }: ClosedStore<Store>,
  blobs: Blobs,
): StateAccess {
  const read: StateAccess['read'] = (owner) =>
    new Promise((resolve, reject) => {
      const query = {
        actor: FLOW_ACTOR,
        table: STATE_TABLE,
        prefix: statePrefix(owner),
        limit: PARTS_MAX,
      };
      store.readRecords([query], (error, [records = []]) =>
        error === null
          ? resolve(records.map(({ value }) => parseRecordValue(STATE_TABLE, value)))
          : reject(error),
      );
    });
  return {
    blobs,
    read,
    async replace({ agent, lane, change, entry }) {
      const { owner } = stateOwner(agent, lane);
      const writes: RecordWrite[] = [];
      const put = (table: string, key: string, value: unknown): void => {
        const text = value === null ? null : canonicalJson(value);
        writes.push({ actor: FLOW_ACTOR, table, key, version: FLOW_RECORD_VERSION, value: text });
      };
      new States().change(owner, change, (await read(owner)).length, { put });
      await commit(writes, [entry]);
    },
  };
}
