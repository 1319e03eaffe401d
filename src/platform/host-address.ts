/** What a host is called, wherever somebody works it out. */
import { createHash } from 'node:crypto';

/** A name that can be worked out anywhere: the same realm and name are always the same host. */
export function hostAddress(realm: string, name: string): string {
  return `host:${realm}/${hostId(realm, name)}`;
}

/** The part after the realm. */
export function hostId(realm: string, name: string): string {
  return /^[0-9a-f]{12}$/.test(name) ? name : createHash('sha256').update(`${realm}\n${name}`).digest('hex').slice(0, 12);
}
