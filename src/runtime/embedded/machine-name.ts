/** Identifies this machine by a short hash that is stable across restarts. */
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { hostname } from 'node:os';

let name: string | null = null;

export function machineName(): string {
  if (name !== null) return name;
  let identity = hostname();
  try {
    identity = readFileSync('/etc/machine-id', 'utf8').trim() || identity;
  } catch {
    // Not Linux, or a container without a machine id: use the host name.
  }
  return (name = createHash('sha256')
    .update(`skein machine ${identity}`)
    .digest('hex')
    .slice(0, 12));
}
