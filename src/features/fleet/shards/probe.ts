/**
 * Reads a fleet's load, its agents' states and its open messages, without sending a message. Shards
 * need that to bid for requests, and entities (shared states) to check who holds their leases.
 */
import { canonicalJson } from '../../../core/kernel/index.ts';
import type { FlowClient } from '../engine/client/client.ts';
import { stateOwner, statePrefix } from '../engine/core/index.ts';
import type { MessagePhase } from '../engine/index.ts';
import type { ShardProbe } from '../types.ts';

export function isOpenMessage({ state }: { readonly state: MessagePhase }): boolean {
  return state !== 'completed' && state !== 'failed' && state !== 'cancelled';
}

/** Creates the probe of a fleet with a single host. */
export function localProbe(
  withClient: <T>(
    use: (
      client: Pick<FlowClient, 'status' | 'readStates' | 'readHolder' | 'access'>,
    ) => Promise<T>,
  ) => Promise<T>,
): ShardProbe {
  return {
    status: () => withClient((client) => client.status()),
    async readState({ name }, key) {
      // A state is stored in parts, whose keys start with its `owner`: the agent and ordering key.
      const { owner } = stateOwner(name, canonicalJson(key));
      const states = await withClient((client) => client.readStates(statePrefix(owner)));
      return states.get(owner) ?? null;
    },
    readHolder: (_partition, key, token) => withClient((client) => client.readHolder(key, token)),
    async isOpen(id) {
      // A message has one part for each agent that receives it.
      const parts = await withClient((client) => client.access.parts(id));
      return parts.some(isOpenMessage);
    },
  };
}
