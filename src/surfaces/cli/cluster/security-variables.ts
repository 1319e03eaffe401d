/** Reads the security options of a cluster from the environment, so that they hold for every command and stay off command lines. */
import { SECURITY_VARIABLES, type SecurityOptions } from '../../../features/fleet/cluster/security/options.ts';
import type { Surface } from '../../shared/surface.ts';

/** Null if none is set. */
export function securityOf({ env }: Surface): SecurityOptions | null {
  const given = Object.entries(SECURITY_VARIABLES).flatMap(([option, name]) => (env[name] ? [[option, env[name]] as const] : []));
  if (env['SKEIN_ENCRYPTION_KEY']) given.unshift(['keySource', 'env:SKEIN_ENCRYPTION_KEY']);
  return given.length === 0 ? null : Object.fromEntries(given);
}

/** The name of one that is set and that only a cluster has a use for, or null. */
export function securityVariable({ env }: Surface): string | null {
  return Object.values(SECURITY_VARIABLES).find((name) => env[name] && name !== SECURITY_VARIABLES.keySource) ?? null;
}
