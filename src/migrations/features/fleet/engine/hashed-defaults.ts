/**
 * Up to release 0.7.0, the hash of an operation's data covered the defaults that its contract had filled in. A default may be the
 * time or a random id, so another hash does not prove that the handler has passed other data.
 */
import { hasDefaults, readNotes } from '../../../../features/fleet/engine/storage/data-hash.ts';
import type { Json } from '../../../../core/kernel/index.ts';

/** Whether a default may be all that makes `data` differ from the data whose hash is `stored`. */
export function mayDifferByDefault(data: Json, stored: string): boolean {
  return readNotes(stored).givenHash === undefined && hasDefaults(data);
}
