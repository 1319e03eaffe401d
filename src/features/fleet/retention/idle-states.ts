/**
 * Finds the states whose keys have had no message for `idleStateMs`, and asks their partitions to
 * delete them.
 */
import { DEAD_TABLE, HOST_ACTOR } from '../../../core/contracts/host.ts';
import type { Json } from '../../../core/kernel/index.ts';
import type { StoredWrite } from '../../../core/ports/index.ts';
import { parseRecordValue } from '../../../core/ports/tables.ts';
import type { ErasableStore } from '../../../runtime/embedded/store/erasable.ts';
import {
  FLOW_ACTOR,
  type FlowAgent,
  isExpirable,
  ITEM_TABLE,
  readLane,
  STATE_TABLE,
  STATE_USE_TABLE,
  stateUseKey,
  userFromSession,
  withUser,
} from '../engine/core/index.ts';
import { findEnvelope } from '../users/ownership.ts';
import { scanRecords, stateRecordOwner, storedOutline } from '../users/user-data.ts';
import type { ExpiringPartition } from './partition.ts';
import { hasThreads } from '../engine/core/threads.ts';
import { statelessThreads, threadViews } from './idle-threads.ts';

const BATCH = 200;

export async function expireIdleStates(
  partitions: readonly ExpiringPartition[],
  agents: readonly FlowAgent[],
  idleMs: number,
  signal: AbortSignal,
): Promise<void> {
  const before = Date.now() - idleMs;
  const isThread = (owner: string): boolean => {
    const agent = agents.find(({ name }) => owner.startsWith(`${name}/`));
    return agent === undefined || hasThreads(agent); // a removed agent may have been a chat
  };
  const withWork = new Set<string>();
  for (const { store } of partitions) {
    for await (const owner of ownersWithWork(store, agents)) withWork.add(stateUseKey(owner));
  }
  for (const { store, expire } of partitions) {
    if (((await storedOutline(store))?.idleSince ?? Infinity) > before) continue;
    for await (const states of inBatches(storedStates(store))) {
      signal.throwIfAborted();
      const keys = states.map(([owner]) => stateUseKey(owner));
      const uses = await store.records({ actor: FLOW_ACTOR, table: STATE_USE_TABLE, keys });
      const recent = new Set(
        uses.filter(({ value }) => Number(value) > before).map(({ key }) => key),
      );
      const idleStates = states.filter(
        ([owner], at) => isExpirable(owner) && !recent.has(keys[at]!) && !withWork.has(keys[at]!),
      );
      const { threads = [], others = [] } = Object.groupBy(idleStates, ([owner]) =>
        isThread(owner) ? 'threads' : 'others',
      );
      if (others.length > 0) await expire({ idleStates: others });
      for (const state of threads) {
        await expire({
          idleStates: [state],
          views: [...new Set(await Array.fromAsync(threadViews(store, state[0])))],
        });
      }
    }
    // A key may have had messages but no state.
    for await (const records of inBatches(scanRecords(store, [FLOW_ACTOR, STATE_USE_TABLE]))) {
      signal.throwIfAborted();
      const uses = records.filter(({ value }) => Number(value) <= before).map(({ key }) => key);
      if (uses.length > 0) await expire({ uses });
    }
  }
}

/**
 * Yields the `<agent>/<lane>` of each dead letter and unfinished message, in the order in which a
 * retry passes their tables.
 */
async function* ownersWithWork(
  store: ErasableStore,
  agents: readonly FlowAgent[],
): AsyncGenerator<string> {
  for await (const write of scanRecords(store, [HOST_ACTOR, DEAD_TABLE])) {
    yield* ownersOfEnvelope(write, agents);
  }
  for await (const write of scanRecords(store, [HOST_ACTOR, 'outbox'])) {
    yield* ownersOfEnvelope(write, agents);
  }
  for await (const { value } of scanRecords(store, [FLOW_ACTOR, ITEM_TABLE])) {
    const { agent, orderingKey } = JSON.parse(value) as {
      readonly agent: string;
      readonly orderingKey?: string;
    };
    if (orderingKey !== undefined) yield `${agent}/${orderingKey}`;
  }
}

/** Yields the state that each agent would use for a message that the host has stored. */
function* ownersOfEnvelope(write: StoredWrite, agents: readonly FlowAgent[]): Generator<string> {
  const envelope = findEnvelope({ write, index: 0 });
  if (envelope === null) return;
  const { type, correlation } = envelope;
  const data = envelope.data as Json;
  const original =
    write.table === DEAD_TABLE
      ? parseRecordValue(DEAD_TABLE, write.value).resume?.message
      : undefined;
  for (const { name, inputs } of agents) {
    for (const contract of inputs.filter((one) => one.type === type)) {
      const { user } = withUser({ data, correlation, ...userFromSession(envelope) }, contract);
      const lane = readLane(contract, data, user, original ?? envelope.id);
      if (lane !== undefined) yield `${name}/${lane}`;
    }
  }
}

async function* storedStates(
  store: ErasableStore,
): AsyncGenerator<readonly [owner: string, parts: number]> {
  yield* statelessThreads(store);
  let owner = '';
  let parts = 0;
  for await (const part of scanRecords(store, [FLOW_ACTOR, STATE_TABLE])) {
    const next = stateRecordOwner(part);
    if (next !== owner && parts > 0) yield [owner, parts];
    parts = next === owner ? parts + 1 : 1;
    owner = next;
  }
  if (parts > 0) yield [owner, parts];
}

async function* inBatches<T>(all: AsyncIterable<T>): AsyncGenerator<readonly T[]> {
  const batch: T[] = [];
  for await (const one of all) if (batch.push(one) === BATCH) yield batch.splice(0);
  if (batch.length > 0) yield batch;
}
