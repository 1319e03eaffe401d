/** Tells requests with the same idempotency key apart. The host keeps it with the key, as part of its first answer. */
import type { fleet } from '../../../core/contracts/index.ts';
import { sha256Hex } from '../../../core/kernel/index.ts';

export function checksumOf({ need_type: capability, input, entity_id: entity }: fleet.Asked): string {
  // The name of a payload file differs each time, and ends with the hash of its content.
  const content = input.startsWith('file:') ? input.slice(input.lastIndexOf('-')) : input;
  return sha256Hex(JSON.stringify([capability, entity ?? null, content])).slice(0, 8);
}
