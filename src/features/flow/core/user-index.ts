/**
 * An on-disk index of the data that belongs to each end user of a flow. Its keys contain only ids and hashes. An export or an
 * erasure starts from it. `<hash>` is the hash of a user's id, and `<owner>` the hash of a state's agent and ordering key.
 *
 *   user/<hash>/message/<id>     a message of the user
 *   user/<hash>/cause/<id>       a message of another user, or of none, that caused one
 *   user/<hash>/state/<owner>    a state that one of their messages wrote
 *   user/<hash>/agent/<name>     an agent that takes their data out of the fleet
 *   writer/<owner>/<hash or ->   a user who has written a state, or - for a message without a user
 *   unindexed/<hash>             the user had messages from before their contract named a user
 *   blob/<hash>/<name>           a blob that the user's erasure has yet to delete
 *   erasure/<time>-<hash>        an erasure that is complete
 */
import { sha256Hex } from '../../../core/kernel/index.ts';
import type { Effects } from '../../../core/ports/index.ts';
import { userHash } from '../../../core/protocol/user-key.ts';
import type { FlowMessage } from './run-payload.ts';

export const USER_TABLE = 'user';

export type LinkKind = 'message' | 'cause' | 'state' | 'agent';

export function userPrefix(hash: string): string {
  return `user/${hash}/`;
}

export function writersPrefix(ownerHash: string): string {
  return `writer/${ownerHash}/`;
}

export function hashStateOwner(owner: string): string {
  return sha256Hex(owner).slice(0, 40);
}

export function linkToUser(user: string, kind: LinkKind, name: string, out: Effects): void {
  out.put(USER_TABLE, `${userPrefix(userHash(user))}${kind}/${name}`, true);
}

/**
 * Indexes a message under its end user. `given` is the message before its contract's `user` field was applied. If that field
 * changed the user, the messages that caused this one are indexed too, as `cause`.
 */
export function linkMessage(given: FlowMessage, { id, user, causation, correlation }: FlowMessage, out: Effects): void {
  if (user === undefined) return;
  linkToUser(user, 'message', id, out);
  if (given.user !== user && causation !== null)
    for (const cause of [causation, correlation]) linkToUser(user, 'cause', cause, out);
}

export function linkState(owner: string, user: string | undefined, out: Effects): void {
  const hash = hashStateOwner(owner);
  out.put(USER_TABLE, writersPrefix(hash) + (user === undefined ? '-' : userHash(user)), true);
  if (user !== undefined) linkToUser(user, 'state', hash, out);
}
