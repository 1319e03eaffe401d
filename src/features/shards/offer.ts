/**
 * Typed handlers for shards (long-lived worker processes), and the capability name under which they negotiate work for a
 * contract.
 */
import { checkArgument, is, MessageFailedError, errorMessage, sha256Hex } from '../../core/kernel/index.ts';
import { aContract, type Contract, type Validator } from '../../core/protocol/index.ts';
import type { Offer, ShardWork } from './types.ts';

const NAME_CHARS_MAX = 64;
const DIGEST_CHARS = 12;

/**
 * Declares a typed handler for the `offers` of a shard. A request or result that violates the contract ends the request with the
 * code `rejected`.
 *
 * @example
 * const quote = offer(Quote, ({ text }) => ({ amount: text.length * 0.5 }));
 * await openShard({ home: '.skein', name: 'billing', offers: [quote] });
 */
export function offer<T, R>(
  contract: Contract<T, R>,
  handler: (request: T, work: ShardWork) => NoInfer<R> | Promise<NoInfer<R>>,
): Offer {
  checkArgument('offer', 'contract', contract, aContract);
  checkArgument('offer', 'handler', handler, is.function);
  return {
    contract,
    async handler(work) {
      const request = orReject(() => validateReceived(contract, work.input, `the request for ${contract.type}`));
      const result = (await handler(request, work)) ?? null;
      return orReject(() => (contract.result === null ? result : contract.result.parse(result)));
    },
  };
}

/** The capability name of a contract, as `status` shows it: `shop_intent_quote_v1` for `shop.intent.quote.v1`. */
export function capabilityOf(contract: Pick<Contract, 'type'>): string {
  checkArgument('capabilityOf', 'contract', contract, is.object);
  const { type } = contract;
  checkArgument('capabilityOf', 'contract.type', type, is.string);
  const name = type.replaceAll('-', '__').replaceAll('.', '_');
  if (name.length <= NAME_CHARS_MAX) return name;
  return `${name.slice(0, NAME_CHARS_MAX - DIGEST_CHARS - 1)}_${sha256Hex(type).slice(0, DIGEST_CHARS)}`;
}

/** Validates a received value, applying the defaults unless a typed sender already has. Throws `InvalidDataError`. */
export function validateReceived<T>(validator: Validator<T>, value: unknown, what: string): T {
  return validator.check(value) ? value : validator.parse(value, what);
}

/** Runs `compute` and makes any error final, so that no other shard is tried. */
export function orReject<T>(compute: () => T): T {
  try {
    return compute();
  } catch (cause) {
    throw new MessageFailedError(errorMessage(cause), { cause, reason: 'invalid' });
  }
}
