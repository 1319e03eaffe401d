/** The fleet's side of a send from a client that may queue: the message has a chosen id, and may have an idempotency key too. */
import { boundedKey, InvalidOptionError } from '../../../core/kernel/index.ts';
import { acceptInput, type Input } from '../../flow/client.ts';
import type { Receipt, SendOptions } from '../../flow/index.ts';
import { newId } from '../../flow/real-time.ts';
import type { FleetDefinition } from '../types.ts';

export type SendChosen = (message: { readonly type: string; readonly data: unknown } & SendOptions) => Promise<Receipt>;

export function chosenSender(definition: FleetDefinition, submit: (input: Input) => Promise<Receipt>): SendChosen {
  const inputs = new Map([...definition.inputs, ...definition.offers].map((one) => [one.type, one]));
  return async ({ type, data, key, ...options }) => {
    const named = [...inputs.values()].filter(({ name }) => name === type);
    const contract = inputs.get(type) ?? (named.length === 1 ? named[0] : undefined);
    if (contract === undefined)
      throw new InvalidOptionError(
        `${type} is not an input of the fleet ${definition.name}, which accepts ${[...inputs.keys()].join(', ')}`,
      );
    // The active span here is not the client's.
    const [, input] = acceptInput(inputs, contract, data, { traceparent: '', ...options }, newId());
    // With the key itself, it is also a duplicate of what another sender has sent under that key.
    return submit(key === undefined ? input : { ...input, idempotencyKey: boundedKey(key) });
  };
}
