/**
 * The fleet's side of a send from a client that has the `queueWhenDown` option, and so queues
 * messages while the fleet is down. Such a client chooses the message's id itself, and may give an
 * idempotency key too.
 */
import { boundedKey, getField, InvalidOptionError } from '../../../core/kernel/index.ts';
import type { Contract } from '../../../core/protocol/index.ts';
import { acceptInput } from '../engine/client/client.ts';
import type { Input } from '../engine/client/input.ts';
import { namedUser } from '../engine/core/index.ts';
import type { Receipt } from '../engine/index.ts';
import { newId } from '../engine/client/real-time.ts';
import type { FleetDefinition, SendWithChosenId } from '../types.ts';
import { userFields } from '../users/methods.ts';
import { isGeneratedId } from './generated-id.ts';
import { withRejection } from '../engine/client/input-rejection.ts';

/**
 * Returns a function that validates such a message against the fleet's inputs and passes it to
 * `submit`.
 */
export function createChosenIdSender(
  definition: FleetDefinition,
  submit: (input: Input, contract: Contract) => Promise<Receipt>,
): SendWithChosenId {
  const inputs = new Map(
    [...definition.inputs, ...definition.offers].map((one) => [one.type, one]),
  );
  const hasUsers = Object.keys(userFields(definition)).length > 0;
  return async ({ type, data, key, user, ...options }) => {
    const named = [...inputs.values()].filter(({ name }) => name === type);
    const contract = inputs.get(type) ?? (named.length === 1 ? named[0] : undefined);
    if (contract === undefined) {
      const error = new InvalidOptionError(
        `${type} is not an input of the fleet ${definition.name}, which accepts ${[...inputs.keys()].join(', ')}`,
      );
      throw withRejection(error, 'contract');
    }
    // A queued message repeats the user that its data names. That must not count against the size
    // of its options.
    const sender =
      user === undefined || user === namedUser(contract, data)
        ? { isUserFixed: undefined }
        : { user };
    // An empty `traceparent` keeps the message from joining this process's active span, which is
    // not the client's.
    const [, accepted] = acceptInput(
      inputs,
      contract,
      data,
      { traceparent: '', ...options, ...sender },
      newId(),
    );
    // A fleet in which no contract names a user has no ids per user. A generated id needs none.
    const field =
      contract.idempotencyField === null
        ? undefined
        : getField(contract.parse(data), contract.idempotencyField);
    const isIdCommon =
      !hasUsers &&
      user !== undefined &&
      isGeneratedId(options.id ?? '', { type, key, field, user });
    const input: Input = isIdCommon ? { ...accepted, isIdCommon } : accepted;
    // Using the client's key also deduplicates the message against those that other senders sent
    // under the same key.
    return submit(
      key === undefined ? input : { ...input, idempotencyKey: boundedKey(key) },
      contract,
    );
  };
}
