/**
 * Skein 0.3.0 stored an end user's message under its id and idempotency key as they were given, and
 * did not store the user with its result or view. Neither can be rewritten: callers hold the id,
 * and only a hash is left of the key and of the user. The user index tells whose such a message is.
 */
import { userHash } from '../../../../core/protocol/user-key.ts';
import type { MessagePart } from '../../../../features/fleet/engine/client/message-access.ts';
import {
  type EndedView,
  FLOW_ACTOR,
  USER_TABLE,
  userPrefix,
} from '../../../../features/fleet/engine/core/index.ts';
import type { FlowPort } from '../../../../features/fleet/engine/port.ts';

/**
 * The stored parts of a message that name no user: with `user` if the message is theirs, and
 * otherwise none.
 */
export async function claimParts(
  port: FlowPort,
  parts: readonly MessagePart[],
  views: Iterable<EndedView | string>,
  user: string,
): Promise<MessagePart[]> {
  const isUserKnown =
    parts.some((part) => part.user !== undefined) ||
    [...views].some((view) => typeof view !== 'string' && view.user === null);
  return !isUserKnown && (await isIndexedUnder(port, parts[0]!.id, user))
    ? parts.map((part) => ({ ...part, user }))
    : [];
}

/**
 * Whether the message `id`, which has a common id or key, is the user's. `read` returns its parts,
 * or only those of a user.
 */
export async function ownsCommonAddress(
  port: FlowPort,
  read: (port: FlowPort, id: string, user?: string) => Promise<readonly MessagePart[]>,
  id: string,
  user: string,
): Promise<boolean> {
  const [own, all] = await Promise.all([read(port, id, user), read(port, id)]);
  return all.length > 0 ? own.length > 0 : isIndexedUnder(port, id, user);
}

/**
 * Whether a view without a result is a chat's turn. 0.4.0 stored a completed turn without its
 * `thread`.
 */
export function isUnindexedTurn(view: EndedView): boolean {
  return view.error === undefined;
}

/** Whether the user index lists the message. Its entry outlives the message's result. */
export async function isIndexedUnder(port: FlowPort, id: string, user: string): Promise<boolean> {
  return (
    (
      await port.read(FLOW_ACTOR, {
        table: USER_TABLE,
        keys: [`${userPrefix(userHash(user))}message/${id}`],
      })
    ).length > 0
  );
}
