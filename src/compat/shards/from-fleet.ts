/** Lets the shards of `openShard` request the contracts of a fleet that does not share their state directory. */
import { CancelledError, checkArgument, is } from '../../core/kernel/index.ts';
import { aContract, type Contract } from '../../core/protocol/index.ts';
import { NonRetryableError } from '../../features/fleet/engine/index.ts';
import { offer, type Offer } from '../../features/shards/index.ts';
import type { FleetClient } from '../../features/fleet/client/connect.ts';
import { userOfCaller } from '../../migrations/features/fleet/calls/shard-callers.ts';

const METHODS = ['send', 'result', 'cancel'] as const;
const aClient = is.rule('a client from connectFleet()', (one) =>
  METHODS.every((name) => typeof Object(one)[name] === 'function'),
);

/**
 * Declares a handler for `openShard` that passes each request on to a fleet, such as one in a cluster. The fleet handles a request
 * once, however often it is reassigned, and gets its cancellation.
 *
 * @throws InvalidOptionError if an argument is invalid.
 * @example
 * const ops = await connectFleet({ name: 'ops', store, nats });
 * await openShard({ home: '.skein', name: 'gateway', offers: [offerFromFleet(Repair, ops)] });
 */
export function offerFromFleet(contract: Contract, client: Pick<FleetClient, 'send' | 'result' | 'cancel'>): Offer {
  checkArgument('offerFromFleet', 'contract', contract, aContract);
  checkArgument('offerFromFleet', 'client', client, aClient);
  return offer(contract, async (request, { idempotencyKey, caller, signal }) => {
    const user = userOfCaller(caller);
    const { id } = await client.send(contract, request, { key: `shard/${idempotencyKey}`, ...(user !== undefined && { user }) });
    try {
      return await client.result(id, { signal });
    } catch (error) {
      if (signal.reason instanceof CancelledError) await client.cancel(id);
      throw error instanceof CancelledError && !signal.aborted ? new NonRetryableError(error.message) : error;
    }
  });
}
