/**
 * Reads the committed states of a fleet's agent (one for each ordering key), and the instances of
 * its shards, from all partitions.
 */
import { canonicalJson, type Json, sha256Hex } from '../../../core/kernel/index.ts';
import { recordValue } from '../../../core/ports/tables.ts';
import { decodeValue } from '../engine/storage/values.ts';
import {
  FLOW_ACTOR,
  INSTANCE_TABLE,
  RETIRED_SUFFIX,
  STATE_TABLE,
  stateOwner,
  type StatePart,
  statePrefix,
} from '../engine/core/index.ts';
import { readCurrentState, type StateDefinition } from '../engine/storage/handler-state.ts';
import { readState } from '../engine/storage/state-text.ts';
import type { PoolRecord } from '../shards/instance-types.ts';
import type { FleetSource } from './source.ts';
import { readTable } from './read-table.ts';

const PAGE = 1000;

export interface AgentState {
  /** The ordering key. Null with `order: 'all'`, or if only its hash is stored. */
  readonly key: Json;
  /** A hash that changes whenever the state does. */
  readonly version: string;
  load(): Promise<unknown>;
  /** Reads it as a handler of an agent with this definition would get it. */
  loadFor(definition: StateDefinition): Promise<unknown>;
}

/** Lists all states of an agent or, with `key`, the state of that ordering key. */
export async function listStates(
  source: FleetSource,
  agent: string,
  key?: string,
): Promise<AgentState[]> {
  const prefix =
    key === undefined ? `${agent}/` : statePrefix(stateOwner(agent, canonicalJson(key)).owner);
  const states = await listStatesWithPrefix(source, agent, prefix.slice(agent.length + 1));
  return key === undefined ? states : states.map((state) => ({ ...state, key }));
}

/**
 * Lists the states of an agent whose lane starts with `lanePrefix`. A long lane is stored as `#`
 * and its hash.
 */
export async function listStatesWithPrefix(
  { partitions }: FleetSource,
  agent: string,
  lanePrefix: string,
): Promise<AgentState[]> {
  const prefix = `${agent}/${lanePrefix}`;
  const found = partitions.map(async (partition) => {
    const partsByKey = new Map<string, StatePart[]>();
    for (let after: string | undefined = prefix; after !== undefined;) {
      const records = await partition.records({
        actor: FLOW_ACTOR,
        table: STATE_TABLE,
        prefix,
        after,
        limit: PAGE,
      });
      const page = Map.groupBy(records, (record) =>
        record.key.slice(agent.length + 1, record.key.lastIndexOf('\n')),
      );
      // A state can span several records, which must all come from one read to be consistent. The
      // last state of a full page may be incomplete, so it is read again with the next page.
      const completeStates = [...page].slice(0, records.length === PAGE ? -1 : undefined);
      for (const [encodedKey, parts] of completeStates) {
        partsByKey.set(
          encodedKey,
          parts.map(({ value }) => recordValue(STATE_TABLE, value)),
        );
      }
      after = records.length === PAGE ? completeStates.at(-1)![1].at(-1)!.key : undefined;
    }
    return Array.from(partsByKey, ([encodedKey, parts]): AgentState => ({
      key: parseLane(encodedKey),
      version: sha256Hex(JSON.stringify([agent, encodedKey, parts])),
      load: async () =>
        decodeValue(
          JSON.parse(
            (await readState(partition.blobs, parts, `a state of ${agent}`)).text!,
          ) as Json,
        ),
      loadFor: async (definition) =>
        (await readCurrentState(definition, parts, partition.blobs)).value,
    }));
  });
  return (await Promise.all(found)).flat();
}

function parseLane(lane: string): Json {
  const hasKey = lane !== '' && lane !== 'all' && !lane.startsWith('#');
  return hasKey ? (JSON.parse(lane) as Json) : null;
}

/**
 * Returns the instances of the shards that have the option, by shard, and the names of the retired
 * shards.
 */
export async function readInstances({
  partitions,
}: FleetSource): Promise<{ pools: Map<string, PoolRecord>; retired: Set<string> }> {
  const tables = await Promise.all(
    partitions.map((partition) => readTable<PoolRecord>(partition, INSTANCE_TABLE)),
  );
  const pools = new Map<string, PoolRecord>();
  const retired = new Set<string>();
  for (const [key, record] of tables.flatMap((table) => [...table])) {
    const shard = key.slice(0, key.indexOf('/'));
    if (key.endsWith(RETIRED_SUFFIX)) retired.add(shard);
    else pools.set(shard, record);
  }
  return { pools, retired };
}
