/**
 * Returns a checksum of a shard's request, to detect an idempotency key that is reused for a different request. The host stores
 * it with the key, as part of the first answer.
 */
import type { fleet } from '../../../core/contracts/index.ts';
import { sha256Hex } from '../../../core/kernel/index.ts';

export function requestChecksum({ need_type: capability, input, entity_id: entity }: fleet.Asked): string {
  // A large input is the name of a file. That name differs each time but ends with the hash of the content, so use only that
  // part.
  const content = input.startsWith('file:') ? input.slice(input.lastIndexOf('-')) : input;
  return sha256Hex(JSON.stringify([capability, entity ?? null, content])).slice(0, 8);
}
