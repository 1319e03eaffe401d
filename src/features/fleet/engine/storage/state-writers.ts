/** Reads from the user index who has written a state. */
import { userHash } from '../../../../core/protocol/index.ts';
import {
  FLOW_ACTOR,
  hashStateOwner,
  isKeyedByUser,
  USER_TABLE,
  writersPrefix,
} from '../core/index.ts';
import type { FlowPort } from '../port.ts';

/**
 * Whether a message of another end user than `user` has written the state of `owner`. False if its
 * key is that user's id.
 */
export async function hasOtherWriter(
  port: FlowPort,
  owner: string,
  user: string,
): Promise<boolean> {
  const hash = userHash(user);
  if (isKeyedByUser(owner, hash)) return false;

  const prefix = writersPrefix(hashStateOwner(owner));
  // The dash stands for all messages without a user.
  const allowed = [`${prefix}-`, prefix + hash];
  const writers = await port.read(FLOW_ACTOR, {
    table: USER_TABLE,
    prefix,
    limit: allowed.length + 1,
  });
  return writers.some(({ key }) => !allowed.includes(key));
}
