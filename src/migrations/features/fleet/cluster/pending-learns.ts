/**
 * Releases 0.4.0 to 0.7.0 stored a user's `ctx.learn` request for the scope `agent` under the full
 * name of the user's own scope. A node of 0.7.0 still does, so these rows cannot be converted once
 * and for all.
 */
import type { PendingLearn } from '../../../../features/fleet/memory/context-methods.ts';
import { scopeOfUserHash } from '../../../../features/memory/core/sharing/access.ts';

/** A request that really names the user's own scope is stored with its short name. */
export function toStored(request: PendingLearn): PendingLearn {
  return namesOwnScope(request) ? { ...request, scope: 'instance' } : request;
}

export function fromStored(stored: PendingLearn): PendingLearn {
  return namesOwnScope(stored) ? { ...stored, scope: 'agent' } : stored;
}

function namesOwnScope({ user, scope }: PendingLearn): boolean {
  return user !== undefined && scope === scopeOfUserHash(user);
}
