/**
 * Extra steps of opening a memory that belongs to a consensus group. Such a group is a set of
 * replicas that must agree on each memory in the scope `universal`.
 */
import { InvalidOptionError } from '../../../core/kernel/index.ts';
import type { Register } from '../../../core/ports/index.ts';
import { engineProblem } from '../activities.ts';
import type { Memory } from '../client/client.ts';
import type { Group } from '../core/index.ts';
import { MemoryRefused } from '../errors.ts';
import { joinGroup, readGroup } from './group-file.ts';
import type { MemoryIdentity } from '../keys.ts';
import type { CheckedOptions } from '../options.ts';

/**
 * Returns the memory's group, or null, and the options with the defaults that a member needs to
 * reach the other members. Without NATS or another transport, a member connects to the hosts on
 * this machine, unless it is opened only briefly (`brief`).
 */
export function withGroup(
  given: CheckedOptions,
  identity: MemoryIdentity,
): { readonly group: Group | null; readonly options: CheckedOptions } {
  const { home, consensus, config, nats, peers, bus, brief = false } = given;
  const stored = consensus ?? readGroup(home, identity.name);
  if (stored === null) return { group: null, options: given };
  if (config?.voters !== undefined || config?.quorum !== undefined) {
    throw new InvalidOptionError(
      'openMemory: "config.voters" and "config.quorum" cannot be combined with a consensus group',
    );
  }
  const group = 'id' in stored ? stored : joinGroup(home, identity, stored);
  if (nats === undefined) {
    return {
      group,
      options:
        peers === undefined && bus === undefined && !brief ? { ...given, peers: 'machine' } : given,
    };
  }
  if (group.protocol !== 'raft') return { group, options: given };
  // For Raft, the JetStream stream needs 1, 3 or 5 replicas to cover the quorum.
  const streamReplicas = group.quorum > 3 ? 5 : group.quorum > 1 ? 3 : 1;
  const natsOptions = typeof nats === 'string' ? { servers: nats } : nats;
  return {
    group,
    options: { ...given, nats: { ...natsOptions, copies: natsOptions.copies ?? streamReplicas } },
  };
}

/**
 * Allows every other member to hold a replica of the scope `universal`. `engine` is the
 * coordination store in JetStream, or null if the memory is not connected to one. A Raft group
 * decides through that store, so it is checked against the quorum first.
 */
export async function connectGroup(
  opened: Memory,
  group: Group,
  engine: Register | null,
): Promise<void> {
  const problem =
    group.protocol === 'raft' && engine !== null ? engineProblem(engine, group.quorum) : null;
  if (problem !== null) throw new MemoryRefused('invalid', problem);
  for (const { host: address, key } of group.members) {
    if (address !== opened.identity.address) {
      await opened.letHold('universal', { address, key, region: null });
    }
  }
}
