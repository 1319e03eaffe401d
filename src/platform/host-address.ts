/** Derives the id, the address and the display name of a host from its realm and name. */
import { createHash } from 'node:crypto';
import { checkArgument, is } from '../core/kernel/options.ts';

export { displayName } from '../core/structures/plain-names.ts';

/**
 * The address of a host, `host:<realm>/<id>`. It depends only on the realm and the name, so any
 * process can compute it.
 */
export function hostAddress(realm: string, name: string): string {
  checkArgument('hostAddress', 'realm', realm, is.string);
  checkArgument('hostAddress', 'name', name, is.string);
  return `host:${realm}/${hostId(realm, name)}`;
}

/**
 * The host's id: 12 hex digits hashed from the realm and the name. A name that already has this
 * form is used as it is.
 */
export function hostId(realm: string, name: string): string {
  return /^[0-9a-f]{12}$/.test(name)
    ? name
    : createHash('sha256').update(`${realm}\n${name}`).digest('hex').slice(0, 12);
}

/** Reverses `displayName` for the parts of a fleet. `flow/NAME` means the same as `fleet/NAME`. */
export function storedName(name: string): string {
  return name
    .replace(/^fleet\/([a-z\d-]+)\/memory$/, 'host/memory/fleet-$1')
    .replace(/^fleet\/([a-z\d-]+)\/shard$/, 'host/fleet/fleet-$1')
    .replace(/^(?:fleet|flow)\//, 'host/flow/');
}
