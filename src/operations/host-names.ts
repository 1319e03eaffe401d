/** Resolves a name that the user typed to a host of the state directory. */
import { hint } from '../core/kernel/edit-distance.ts';
import { hostId, storedName } from '../platform/host-address.ts';
import type { StoredHost } from '../platform/index.ts';
import { failure, type ProblemError } from '../platform/problem.ts';

const NAMES_MAX = 20;

/** The prefix of the ledger name of a fleet, a flow or a partition. */
export const FLOW_HOST = 'host/flow/';

/** Finds a host by its stored name, its display name, or the bare name of a fleet or flow. */
export function findHost(hosts: readonly StoredHost[], word: string): StoredHost | null {
  const [, realm = 'flow', name = word] = /^host\/([^/]+)\/(.+)$/s.exec(storedName(word)) ?? [];
  return hosts.find((host) => host.label === word || (host.realm === realm && host.id === hostId(realm, name))) ?? null;
}

export function requireHost(hosts: readonly StoredHost[], word: string, home: string): StoredHost {
  const host = findHost(hosts, word);
  if (host === null) throw unknownHost(hosts, word, home);
  return host;
}

/** The fleet whose flow, memory or shard has this ledger. Null if it belongs to none of `fleets`. */
export function fleetOfHost(label: string, fleets: readonly string[]): string | null {
  const name = /^host\/(?:flow\/|[^/]+\/fleet-)(.+)$/s.exec(label)?.[1];
  return fleets.find((fleet) => fleet === name) ?? null;
}

export function unknownHost(hosts: readonly StoredHost[], word: string, home: string): ProblemError {
  const labels = hosts.map(({ label }) => label);
  const flows = labels.flatMap((label) => (label.startsWith(FLOW_HOST) ? [label.slice(FLOW_HOST.length)] : []));
  const names = word.startsWith('host/') ? labels : [...new Set(labels.map((label) => fleetOfHost(label, flows) ?? label))];
  const shown = `${names.slice(0, NAMES_MAX).join(', ')}${names.length > NAMES_MAX ? ', ...' : ''}`;
  const what = `${home} has no run, fleet, flow or host "${word}"${hint(word, names)}`;
  return failure('usage', what, 'skein status', names.length === 0 ? [] : [`it has ${shown}`]);
}
