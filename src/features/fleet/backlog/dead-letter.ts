/**
 * Hands a row of the backlog that the fleet has refused to the agent that makes it a dead letter.
 */
import { sha256Hex } from '../../../core/kernel/index.ts';
import { acceptInput } from '../engine/client/client.ts';
import type { Input } from '../engine/client/input.ts';
import { newId } from '../engine/client/real-time.ts';
import { namedUser } from '../engine/core/index.ts';
import type { Receipt, SendOptions } from '../engine/index.ts';
import type { FleetDefinition } from '../types.ts';
import { userFields } from '../users/methods.ts';
import { refusalId, RefusedMessage, type RefusedMessageData } from './refused-message.ts';
import type { BacklogRow, QueuedMessage } from './table.ts';

const CONTRACTS = new Map([[RefusedMessage.type, RefusedMessage]]);

/**
 * `message` is null for a damaged row. It may be repeated for a row, and resolves once the row can
 * be deleted.
 */
export type DeadLetterRow = (row: BacklogRow, message: QueuedMessage | null) => Promise<void>;

export function createDeadLetterer(
  definition: FleetDefinition,
  submit: (input: Input) => Promise<Receipt>,
): DeadLetterRow {
  const fields = Object.entries(userFields(definition));
  // The sender's contract may name no user, or the data may name another one under the fleet's.
  const findUser = ({ type, data, user }: QueuedMessage): string | undefined => {
    const [, field] =
      fields.find(([known]) => known === type || known.split('.')[2] === type) ?? [];
    return (field === undefined ? undefined : namedUser({ user: field }, data)) ?? user;
  };

  return async ({ position, stored }, message) => {
    const data: RefusedMessageData =
      message === null ? { position, unreadable: stored } : { position, message };
    const user = message === null ? undefined : findUser(message);
    const send = (address: SendOptions): Promise<Receipt> => {
      const options = { ...address, traceparent: '', ...(user !== undefined && { user }) };
      const [, input] = acceptInput(CONTRACTS, RefusedMessage, data, options, newId());
      return submit(fields.length === 0 ? { ...input, isIdCommon: true } : input);
    };

    // An earlier refusal of the same id may hold the id of this one.
    if (message !== null && (await send({ id: refusalId(message.id) })).conflict !== true) return;
    await send({ key: `refused/${position}/${sha256Hex(stored)}` });
  };
}
