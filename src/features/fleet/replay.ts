/**
 * Replays a fleet's recorded messages against its current code. Steps, calls and the ids of
 * recalled memories come from the journal; only the memories' content is read from the live store.
 */
import { basename } from 'node:path';
import { checkOptions, InvalidOptionError, is } from '../../core/kernel/index.ts';
import { StoreError } from '../../core/ports/store.ts';
import { isSystemAgent } from './engine/core/index.ts';
import {
  checkOpenMessages,
  type OpenDifference,
  type OpenMessagesChecked,
  type OpenMessageStore,
} from './engine/inspection/open-messages.ts';
import { type FlowReplayed, type ReplayFlowOptions, replayWith } from './engine/testing/replay.ts';
import { undeclaredFlagMethod } from './flags/read.ts';
import { FleetMemory, WITHOUT_MODELS } from './memory/fleet-memory.ts';
import { meshMethods } from './mesh/handler-methods.ts';
import { callbackMethod } from './calls/callback-url.ts';
import { agentAddress, stateDirectory } from './names.ts';
import { Learn, memoryMethods, type RecallStore, userMemory } from './memory/context-methods.ts';
import type { FleetDefinition } from './types.ts';

type ReplayOptions = NonNullable<Parameters<FleetDefinition['replay']>[0]>;

export async function replayFleet(
  definition: FleetDefinition,
  how: ReplayOptions,
): Promise<FlowReplayed> {
  const { name } = definition;
  checkOptions<ReplayOptions>(`fleet ${name}: replay`, how, {
    home: is.path,
    from: is.anything,
    to: is.anything,
    canary: is.boolean,
    agent: is.text,
  });
  const home = stateDirectory(`fleet ${name}`, how.home);
  const { agent: only, ...replayOptions } = how;
  return await withStoredMemory(home, name, (memory) => {
    const { options, internals } = definition.compose({ memory, remote: NO_FLEETS });
    const { systemOutputs = [] } = internals;
    const agents = options.agents.filter(
      ({ plan }) => !isSystemAgent(plan.name) && plan.name === (only ?? plan.name),
    );
    if (agents.length === 0) {
      throw new InvalidOptionError(`fleet ${name}: replay: there is no agent ${only}`);
    }
    const services = {
      services: internals.services,
      systemOutputs,
      strictReplay: options.strictReplay,
      errors: options.errors,
    };
    return replayWith({ ...replayOptions, home, name: options.name, agents }, services);
  });
}

/**
 * `replayFlow` for the agents of a fleet whose definition is not at hand. They get its flags and
 * its memory.
 */
export function replayAgents(options: ReplayFlowOptions): Promise<FlowReplayed> {
  const { home, name } = options;
  return withStoredMemory(home, name, (memory) =>
    replayWith(options, {
      systemOutputs: [Learn],
      services: {
        userMemory: ({ message, runtime }) =>
          userMemory(memory, message, agentAddress(name, runtime.name)),
        methods: (ctx, agent, beforeCommit) => ({
          ...memoryMethods(memory, ctx, agentAddress(name, agent.name), beforeCommit),
          ...meshMethods(ctx, agent.name),
          callback: callbackMethod(name, ctx),
          ...undeclaredFlagMethod(ctx),
        }),
      },
    }),
  );
}

/**
 * A running fleet has its memory locked. That fails the replay only if a handler reads a memory.
 */
async function withStoredMemory(
  home: string,
  fleet: string,
  replay: (memory: RecallStore) => Promise<FlowReplayed>,
): Promise<FlowReplayed> {
  const memory = new FleetMemory(home, fleet, WITHOUT_MODELS);
  try {
    const locked = await memory.openIfStored().then(
      () => null,
      (error: unknown) => {
        if (error instanceof StoreError && error.code === 'busy') return error;
        throw error;
      },
    );
    if (locked === null) return await replay(memory);
    const wanted: string[] = [];
    const replayed = await replay({ ...NO_MEMORY, read: (id) => ((wanted[0] = id), null) });
    if (wanted.length === 0) return replayed;
    throw new StoreError(
      'busy',
      `stop the fleet ${fleet} to replay handlers that recall memories: ${locked.message}`,
    );
  } finally {
    await memory.close();
  }
}

/**
 * Checks that the unfinished messages of these partitions still replay with this definition. The
 * fleet may be running.
 */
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
    remote: NO_FLEETS,
  });
  const { systemOutputs = [] } = internals;
  const agents = options.agents.filter(({ plan }) => !isSystemAgent(plan.name));
  const services = {
    services: internals.services,
    systemOutputs,
    strictReplay: options.strictReplay,
    errors: options.errors,
  };
  const checked = { open: 0, failing: [] as OpenDifference[] };
  for (const partition of partitions) {
    const { open, failing } = await checkOpenMessages(partition, agents, services, true);
    checked.open += open;
    for (const one of failing) {
      checked.failing.push(
        agentsMissingMemories.has(one.agent)
          ? { ...one, error: `${one.error} (checked without its recalled memories)` }
          : one,
      );
    }
  }
  return checked;
}

const unavailable = (): Promise<never> =>
  Promise.reject(new Error('a replay calls no other fleet and changes no memory'));
const NO_FLEETS = { call: unavailable };
const NO_MEMORY: RecallStore = {
  search: unavailable,
  userRecords: unavailable,
  read: () => null,
  learn: unavailable,
  change: unavailable,
  verify: unavailable,
  pending: { put: unavailable, get: unavailable, remove: unavailable },
};
