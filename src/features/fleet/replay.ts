/**
 * Replays a fleet's recorded messages against its current code. Steps, calls and the ids of recalled memories come from the
 * journal; only the memories' content is read from the live store.
 */
import { basename } from 'node:path';
import { checkOptions, is } from '../../core/kernel/index.ts';
import { isSystemAgent } from '../flow/core/index.ts';
import {
  checkOpenMessages,
  type OpenDifference,
  type OpenMessagesChecked,
  type OpenMessageStore,
} from '../flow/open-messages.ts';
import { type FlowReplayed, replayWith } from '../flow/replay.ts';
import { FleetMemory, WITHOUT_MODELS } from './memory/fleet-memory.ts';
import { stateDirectory } from './names.ts';
import type { RecallStore } from './memory/context-methods.ts';
import type { FleetDefinition } from './types.ts';

type ReplayOptions = NonNullable<Parameters<FleetDefinition['replay']>[0]>;

export async function replayFleet(definition: FleetDefinition, how: ReplayOptions): Promise<FlowReplayed> {
  const { name } = definition;
  checkOptions<ReplayOptions>(`fleet ${name}: replay`, how, {
    home: is.path,
    from: is.anything,
    to: is.anything,
    canary: is.boolean,
  });
  const home = stateDirectory(`fleet ${name}`, how.home);
  const memory = new FleetMemory(home, name, WITHOUT_MODELS);
  const { options, internals } = definition.compose({ memory, remote: NO_SHARDS });
  const { extendContext, systemOutputs = [] } = internals;
  const agents = options.agents.filter(({ plan }) => !isSystemAgent(plan.name));
  try {
    await memory.openIfStored();
    const services = { extendContext, systemOutputs, strictReplay: options.strictReplay };
    return await replayWith({ ...how, home, name: options.name, agents }, services);
  } finally {
    await memory.close();
  }
}

/** Checks that the unfinished messages of these partitions still replay with this definition. The fleet may be running. */
export async function checkFleet(
  definition: FleetDefinition,
  partitions: readonly OpenMessageStore[],
): Promise<OpenMessagesChecked> {
  const agentsMissingMemories = new Set<string>();
  const emptyMemoryFor = (agent: string): RecallStore => ({
    ...NO_MEMORY,
    read: () => (agentsMissingMemories.add(agent), null),
  });
  const { options, internals } = definition.compose({
    memory: { ...NO_MEMORY, of: (address) => emptyMemoryFor(basename(address)) },
    remote: NO_SHARDS,
  });
  const { extendContext, systemOutputs = [] } = internals;
  const agents = options.agents.filter(({ plan }) => !isSystemAgent(plan.name));
  const services = { extendContext, systemOutputs, strictReplay: options.strictReplay };
  const checked = { open: 0, failing: [] as OpenDifference[] };
  for (const partition of partitions) {
    // oxlint-disable-next-line no-await-in-loop -- one handler at a time
    const { open, failing } = await checkOpenMessages(partition, agents, services, true);
    checked.open += open;
    for (const one of failing)
      checked.failing.push(
        agentsMissingMemories.has(one.agent) ? { ...one, error: `${one.error} (checked without its recalled memories)` } : one,
      );
  }
  return checked;
}

const unavailable = (): Promise<never> => Promise.reject(new Error('a replay calls no shard and changes no memory'));
const NO_SHARDS = { call: unavailable };
const NO_MEMORY: RecallStore = {
  search: unavailable,
  read: () => null,
  learn: unavailable,
  change: unavailable,
  pending: { put: unavailable, get: unavailable, remove: unavailable },
};
