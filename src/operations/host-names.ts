/** Resolves a name that the user typed to a host of the state directory. */
import { hint } from '../core/kernel/edit-distance.ts';
import { hostId, storedName } from '../platform/host-address.ts';
import type { StoredHost } from '../platform/index.ts';
import { ProblemError } from '../platform/problem.ts';

const NAMES_MAX = 20;

/** The prefix of the ledger name of a fleet, a flow or a partition. */
export const FLOW_HOST = 'host/flow/';

/** Finds a host by its stored name, its display name, or the bare name of a fleet or flow. */
export function findHost(hosts: readonly StoredHost[], input: string): StoredHost | null {
  const [, realm = 'flow', name = input] = /^host\/([^/]+)\/(.+)$/s.exec(storedName(input)) ?? [];
  return (
    hosts.find(
      (host) => host.label === input || (host.realm === realm && host.id === hostId(realm, name)),
    ) ?? null
  );
}

export function requireHost(hosts: readonly StoredHost[], input: string, home: string): StoredHost {
  const host = findHost(hosts, input);
  if (host === null) throw unknownHost(hosts, input, home);
  return host;
}

/**
 * The fleet whose flow, memory or shard has this ledger. Null if it belongs to none of `fleets`.
 */
export function owningFleet(label: string, fleets: readonly string[]): string | null {
  const name = /^host\/(?:flow\/|[^/]+\/fleet-)(.+)$/s.exec(label)?.[1];
  return fleets.find((fleet) => fleet === name) ?? null;
}

export function unknownHost(
  hosts: readonly StoredHost[],
  input: string,
  home: string,
): ProblemError {
  const labels = hosts.map(({ label }) => label);
  const flows = labels.flatMap((label) =>
    label.startsWith(FLOW_HOST) ? [label.slice(FLOW_HOST.length)] : [],
  );
  const names = input.startsWith('host/')
    ? labels
    : [...new Set(labels.map((label) => owningFleet(label, flows) ?? label))];
  const shown = `${names.slice(0, NAMES_MAX).join(', ')}${names.length > NAMES_MAX ? ', ...' : ''}`;
  const what = `${home} has no run, fleet, flow or host "${input}"${hint(input, names)}`;
  return new ProblemError({
    kind: 'usage',
    what,
    next: 'skein status',
    details: names.length === 0 ? [] : [`it has ${shown}`],
  });
}
