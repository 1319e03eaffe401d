/**
 * How bids and entities read a fleet's load, its agents' states and whether a message is open,
 * without sending a message.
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
      const { owner } = stateOwner(name, canonicalJson(key));
      return (
        (await withClient((client) => client.readStates(statePrefix(owner)))).get(owner) ?? null
      );
    },
    readHolder: (_, key, token) => withClient((client) => client.readHolder(key, token)),
    isOpen: async (id) =>
      (await withClient((client) => client.access.parts(id))).some(isOpenMessage),
  };
}
