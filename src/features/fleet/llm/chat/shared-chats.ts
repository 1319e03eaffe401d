/**
 * The *shared* chat of a name is the one under that plain name, beside each user's own. It holds a
 * group's turns, the turns without a user, and those that were stored before a chat belonged to its
 * user. This module refuses a turn that would show one user's words to another, or silently split a
 * stored group.
 */
import { InvalidOptionError } from '../../../../core/kernel/index.ts';
import { userHash } from '../../../../core/protocol/user-key.ts';
import { endUser } from '../../engine/core/users.ts';
import type { AgentContext } from '../../engine/definition/context.ts';
import { runServices } from '../../engine/execution/context-services.ts';
import { asFinal } from '../../engine/failures.ts';
import type { Thread } from '../../engine/storage/thread-queries.ts';
import type { StoredMessage } from './earlier-turns.ts';
import type { Turn } from './model-view.ts';

/**
 * Reads the shared chat that has the name of the message's chat. Undefined if the turn needs none,
 * or runs without a host.
 *
 * @throws InvalidOptionError, which is final, if the turn must not be answered.
 */
export async function readSharedChat<Item>(
  ctx: AgentContext,
  message: StoredMessage,
  { group, hasTurns }: { readonly group: boolean | undefined; readonly hasTurns: boolean },
): Promise<Thread<Turn<Item>> | undefined> {
  const { chat, skeinThread: name = chat } = message;
  const isOwnChat = message.skeinThread !== undefined;
  const services = runServices(ctx);
  if (services?.threads === undefined || (!isOwnChat && (group === true || !hasTurns))) {
    return undefined;
  }

  // A turn that has begun was accepted by the release that began it.
  const hasBegun = services.execution.log.operations.size > 0;
  const query = {
    read: 'thread',
    agent: ctx.runtime.name,
    key: name,
    user: ctx.message.user!,
  } as const;
  const reading = services.threads.read(
    isOwnChat ? { ...query, hasAllEntries: true } : { ...query, isBrief: true },
  );
  const thread = (await ctx.busy(reading)) as Thread<Turn<Item>>;
  if (hasBegun) return thread;

  const { users = [] } = thread;
  const what = `the stored chat ${JSON.stringify(name)} of the agent ${ctx.runtime.name}`;
  // A page's chat is its user's own also in a group, and so is one that has already continued
  // alone.
  const mayBeGroup =
    group === undefined && !(isOwnChat && (hasTurns || message.messageId !== undefined));
  if (mayBeGroup && users.length > 1) {
    const advice =
      'give chatAgent group: true to keep sharing it, or group: false to give each user their own turns';
    throw asFinal(
      new InvalidOptionError(`${what} has several users: ${advice}, and send the message again`),
    );
  }
  const user = endUser(ctx.message);
  if (!isOwnChat && users.some((hash) => user === undefined || hash !== userHash(user))) {
    const advice =
      'send the message again with its user, choose another chat id, or give chatAgent group: true';
    throw asFinal(new InvalidOptionError(`${what} has turns of another user: ${advice}`));
  }
  return thread;
}
