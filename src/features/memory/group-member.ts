/**
 * The steps of opening a memory that apply if it belongs to a consensus group, whose members must agree on universal memories.
 */
import { InvalidOptionError } from '../../core/kernel/index.ts';
import type { Register } from '../../core/ports/index.ts';
import { engineProblem } from './activities.ts';
import type { Memory } from './client.ts';
import type { Group } from './core/index.ts';
import { MemoryRefused } from './errors.ts';
import { joinGroup, readGroup } from './group-file.ts';
import type { MemoryIdentity } from './keys.ts';
import type { CheckedOptions } from './options.ts';

/** Returns the memory's group, if any, and the options with the defaults that a member needs to reach the others. */
export function withGroup(
  given: CheckedOptions,
  identity: MemoryIdentity,
): { readonly group: Group | null; readonly options: CheckedOptions } {
  const { home, consensus, config, nats, peers, bus, brief = false } = given;
  const stored = consensus ?? readGroup(home, identity.name);
  if (stored === null) return { group: null, options: given };
  if (config?.voters !== undefined || config?.quorum !== undefined)
    throw new InvalidOptionError('openMemory: "config.voters" and "config.quorum" cannot be combined with a consensus group');
  const group = 'id' in stored ? stored : joinGroup(home, identity, stored);
  if (nats === undefined)
    return { group, options: peers === undefined && bus === undefined && !brief ? { ...given, peers: 'machine' } : given };
  if (group.protocol !== 'raft') return { group, options: given };
  // For Raft, the JetStream stream needs 1, 3 or 5 replicas to cover the quorum.
  const copies = group.quorum > 3 ? 5 : group.quorum > 1 ? 3 : 1;
  const place = typeof nats === 'string' ? { servers: nats } : nats;
  return { group, options: { ...given, nats: { ...place, copies: place.copies ?? copies } } };
}

/** Replicates `universal` among the members. `engine` is the coordination store in JetStream, if the memory is connected to one. */
export async function connectGroup(opened: Memory, group: Group, engine: Register | null): Promise<void> {
  const problem = group.protocol === 'raft' && engine !== null ? engineProblem(engine, group.quorum) : null;
  if (problem !== null) throw new MemoryRefused('invalid', problem);
  for (const { host: address, key } of group.members) {
    // oxlint-disable-next-line no-await-in-loop -- each call adds to the list of the one before
    if (address !== opened.identity.address) await opened.letHold('universal', { address, key, region: null });
  }
}
