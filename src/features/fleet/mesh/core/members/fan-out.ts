/**
 * Estimates how long a node needs to send a decision to all its hosts, from the vote that has just
 * taken the same paths.
 */
import type { RemotePath } from './types.ts';

/**
 * Upper bounds for an overloaded node. They keep a slow `prepare` or unrelated work from postponing
 * a small action.
 */
export const FUNCTION_MS_MAX = 50;
const CONNECTION_MS_MAX = 10;
const REMOTE_MEMBER_MS_MAX = 0.1;

type Host = { readonly members: readonly unknown[]; readonly remote: RemotePath | undefined };

/**
 * Returns the estimate as a function of when the vote ends. Both times are on one clock, which the
 * caller chooses.
 */
export function timeFanOut(hosts: readonly Host[], startMs: number): (endMs: number) => number {
  const limitMs = hosts.reduce((sum, host) => sum + costMsMax(host), 0);
  // Requests to prepare share connections, but each request to commit may have to open its own.
  const factor = hosts.some(({ remote }) => remote?.isFunction) ? 2 : 1;
  return (endMs) => Math.min(limitMs, factor * (endMs - startMs));
}

function costMsMax({ members, remote }: Host): number {
  if (remote === undefined) return CONNECTION_MS_MAX;
  return remote.isFunction === true
    ? FUNCTION_MS_MAX
    : CONNECTION_MS_MAX + members.length * REMOTE_MEMBER_MS_MAX;
}
