/** Warns when plain sends put a second user into a chat that is not meant for a group. */
import { anonymousUser } from '../../fleet/engine/core/users.ts';
import type { AgentContext } from '../../fleet/engine/definition/context.ts';
import { warnOnce } from '../../fleet/engine/execution/replay-check.ts';
import { type Turn, userTag } from './model-view.ts';

const REMEMBERED_MAX = 10_000;

/** By the id of its first turn: the first user of a chat that began without one, and whose state therefore names none. */
const laterOwners = new Map<string, string>();

export function warnIfShared({ message, runtime }: AgentContext, key: string, [first]: readonly Turn[]): void {
  if (first === undefined || message.user === anonymousUser(message.correlation)) return;
  const user = userTag(key, message.user);
  let owner = first.onlyUser;
  if (owner === undefined || owner === userTag(key, anonymousUser(first.id))) {
    owner = laterOwners.get(first.id) ?? user;
    laterOwners.set(first.id, owner);
    if (laterOwners.size > REMEMBERED_MAX) laterOwners.delete(laterOwners.keys().next().value!);
  }
  if (owner === user) return;

  warnOnce(
    runtime,
    'shared chat',
    `message ${message.id} puts a second user into a chat of the agent ${runtime.name}, so the model can tell each what the other ` +
      'wrote: send with app.forUser(id) or --user to give each their own chat, or pass group: true to chatAgent',
  );
}
