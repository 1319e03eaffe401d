/**
 * Reads the security options of a cluster from the environment, so that they apply to every command
 * and do not appear on command lines.
 */
import {
  SECURITY_VARIABLES,
  type SecurityOptions,
} from '../../../features/fleet/cluster/security/options.ts';
import type { Surface } from '../../shared/surface.ts';

/** Returns null if none of the variables is set. */
export function readSecurityOptions({ env }: Surface): SecurityOptions | null {
  const given = Object.entries(SECURITY_VARIABLES).flatMap(([option, name]) =>
    env[name] ? [[option, env[name]] as const] : [],
  );
  if (env['SKEIN_ENCRYPTION_KEY']) given.unshift(['keySource', 'env:SKEIN_ENCRYPTION_KEY']);
  return given.length === 0 ? null : Object.fromEntries(given);
}

/**
 * Returns the name of a security variable that is set and applies only to a cluster, or null if
 * there is none.
 */
export function findClusterOnlyVariable({ env }: Surface): string | null {
  return (
    Object.values(SECURITY_VARIABLES).find(
      (name) => env[name] && name !== SECURITY_VARIABLES.keySource,
    ) ?? null
  );
}
