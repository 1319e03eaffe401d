/**
 * Syncs with a peer of 0.7.0, which knows no pairing. It takes a common agent name as consent to
 * the private scope, and would record this memory as a replica of it. So it gets a complete list of
 * the scopes to sync, made after reading its own offer.
 */
import { MemoryRefused } from '../../../../features/memory/errors.ts';
import type { Offered } from '../../../../features/memory/sync/sharing.ts';

/** @throws MemoryRefused if the peer insists on a private scope that is not `agreed`. */
export function offerWithoutPairing(
  mine: Offered,
  theirs: Offered,
  agreed: readonly string[],
): Offered {
  const insisted = theirs.only
    ? theirs.scopes.find((scope) => scope.startsWith('agent/') && !agreed.includes(scope))
    : undefined;
  if (insisted !== undefined) {
    throw new MemoryRefused(
      'denied',
      `the peer asks for ${insisted}, but the replicas are not paired: if both are yours, pass --pair on this side`,
    );
  }
  return { ...mine, scopes: agreed, only: true };
}
