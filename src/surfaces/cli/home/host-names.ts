/** Finds the host that a word on the command line names. */
import { hostId } from '../../../platform/host-address.ts';
import type { StoredHost } from '../../../platform/home-hosts.ts';
import type { Problem } from '../../../platform/index.ts';
import { hint } from '../../shared/nearest.ts';

const NAMES_MAX = 20;

/** `host/<realm>/<name>` as `skein verify --all` prints it; `fleet/<name>`, `flow/<name>` or only the name for a fleet or flow. */
export function findHost(hosts: readonly StoredHost[], word: string): StoredHost | null {
  const [, realm = 'flow', name = word.replace(/^(?:fleet|flow)\//, '')] = /^host\/([^/]+)\/(.+)$/s.exec(word) ?? [];
  return hosts.find((host) => host.label === word || (host.realm === realm && host.id === hostId(realm, name))) ?? null;
}

export function unknownHost(hosts: readonly StoredHost[], word: string, home: string): Problem {
  const names = hosts.map(({ label }) => (word.startsWith('host/') ? label : label.replace(/^host\/flow\//, '')));
  const details =
    names.length === 0 ? [] : [`it has ${names.slice(0, NAMES_MAX).join(', ')}${names.length > NAMES_MAX ? ', ...' : ''}`];
  return {
    kind: 'usage',
    what: `${home} has no run, fleet, flow or host "${word}"${hint(word, names)}`,
    details,
    next: 'skein status',
  };
}
