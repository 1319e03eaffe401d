/**
 * The stores of the shards of 0.7.0 and earlier may have dead letters of the protocol between
 * shards, which nothing handles now.
 */
import type { DeadLetter } from '../../core/contracts/host.ts';

/** Why a retry of this letter would never be delivered, or null. */
export function findRemovedReceiver({ key, type, room: actor }: DeadLetter): string | null {
  if (actor !== 'fleet' || !/^(?:fleet\.(?:intent|event|state)\.[a-z]+\.v1)?$/.test(type)) {
    return null;
  }
  return `${key} is a message between standalone shards, which no longer run. A fleet takes over their entities and open requests without it, so drop it`;
}
