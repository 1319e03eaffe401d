/**
 * Encodes a list of byte strings in PostgreSQL's binary array format. `pg` would send it as
 * hexadecimal text, twice as long.
 */

const BYTEA_OID = 17;
const HEADER_BYTES = 20;

/** Returns the value for a parameter of type `bytea[]`. */
export function byteaArray(items: readonly (Uint8Array | null)[]): Buffer {
  const bytes = Buffer.allocUnsafe(
    items.reduce((sum, item) => sum + 4 + (item?.length ?? 0), HEADER_BYTES),
  );
  let at = 0;
  // The header: dimensions, a has-nulls flag, the item type, the item count and the first index.
  for (const field of [1, items.includes(null) ? 1 : 0, BYTEA_OID, items.length, 1]) {
    at = bytes.writeInt32BE(field, at);
  }
  for (const item of items) {
    at = bytes.writeInt32BE(item?.length ?? -1, at);
    if (item === null) continue;
    bytes.set(item, at);
    at += item.length;
  }
  return bytes;
}
