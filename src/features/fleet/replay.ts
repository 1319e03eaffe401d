/** Replays a fleet's recorded messages. Steps, calls and the ids of recalls come from the journal; only the memories are read. */
import { checkOptions, is } from '../../kernel/index.ts';
import { type FlowReplayed, replayWith } from '../flow/replay.ts';
import { FleetMemory } from './fleet-memory.ts';
import { stateDirectory } from './names.ts';
import type { FleetDefinition } from './types.ts';

type ReplayOptions = NonNullable<Parameters<FleetDefinition['replay']>[0]>;

export async function replayFleet(definition: FleetDefinition, how: ReplayOptions): Promise<FlowReplayed> {
  const { name, agents } = definition;
  checkOptions<ReplayOptions>(`fleet ${name}: replay`, how, {
    home: is.path,
    from: is.anything,
    to: is.anything,
    canary: is.boolean,
  });
  const home = stateDirectory(`fleet ${name}`, how.home);
  const memory = new FleetMemory(home, name, false);
  const remote = { call: (): Promise<never> => Promise.reject(new Error('a replay calls no shard')) };
  const { options, internals } = definition.compose({ memory, remote });
  const { extendContext, systemOutputs = [] } = internals;
  try {
    await memory.openIfStored();
    return await replayWith({ ...how, home, name: options.name, agents }, { extendContext, systemOutputs });
  } finally {
    await memory.close();
  }
}
