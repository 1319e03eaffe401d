/** Keeps `skein backup` and `skein restore` from reporting success for a cluster, whose data is not in a state directory. */
import type { Problem } from '../../../platform/index.ts';
import type { Parsed } from '../../shared/flags.ts';
import type { Surface } from '../../shared/surface.ts';
import { clusterAddress } from '../cluster/link.ts';

/** Null if the command may go on. `instead` names PostgreSQL's tools for the job. */
export function refuseCluster(command: string, instead: string, flags: Parsed, surface: Surface): Problem | null {
  if (flags.on('local')) return null;
  const address = clusterAddress(flags, surface);
  if (address.ok && address.value === null) return null;
  return {
    kind: 'refused',
    what: `skein ${command} does not cover a cluster, whose data is in PostgreSQL`,
    details: [],
    next: `use ${instead}; pass --local to ${command === 'backup' ? 'back up' : command} only the state directory`,
  };
}
