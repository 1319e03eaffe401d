/** What a host is called, wherever somebody works it out. */
import { createHash } from 'node:crypto';
import { checkArgument, is } from '../core/kernel/options.ts';

/** The address of a host, `host:<realm>/<id>`. It depends only on the realm and the name, so any process can compute it. */
export function hostAddress(realm: string, name: string): string {
  checkArgument('hostAddress', 'realm', realm, is.string);
  checkArgument('hostAddress', 'name', name, is.string);
  return `host:${realm}/${hostId(realm, name)}`;
}

/** The part after the realm. */
export function hostId(realm: string, name: string): string {
  return /^[0-9a-f]{12}$/.test(name) ? name : createHash('sha256').update(`${realm}\n${name}`).digest('hex').slice(0, 12);
}
