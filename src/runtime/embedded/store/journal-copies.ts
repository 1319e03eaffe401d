/**
 * Keeps a payload once in a row of the `journal` table. A commit copies its input's payload into records, so the row's writes repeat
 * long runs of its inputs. The `writes` column then refers to those bytes, which costs far less than compressing the row. Only
 * `recentRows` reads this form: digests, erasure and archive blocks have the whole row. Numbers are u32, little endian.
 *
 *   writes   0xffffffff, the number of copies, the copies, then the packed writes without the copied bytes
 *   copy     its offset in the packed writes, its offset in the inputs, its length
 */
import { asBuffer } from './history-blocks.ts';
import { LARGE_VALUE_BYTES, largeValueRanges } from './packing.ts';

/** Packed writes start with the version of a record, which is never this. */
const MARK = 0xffffffff;
const HEAD_BYTES = 8;
const COPY_BYTES = 12;
const COPIED_BYTES_MIN = 1024;
const PROBE_BYTES = 64;

type Copy = readonly [at: number, source: number, length: number];

/** Returns the `writes` column of a row. */
export function withoutCopies(inputs: Uint8Array, writes: Uint8Array): Uint8Array {
  if (inputs.length < LARGE_VALUE_BYTES) return writes;
  const [source, target] = [asBuffer(inputs), asBuffer(writes)];
  const copies: Copy[] = [];
  const search = (start: number, end: number): void => {
    const copy = end - start < LARGE_VALUE_BYTES ? null : findCopy(source, target, [start, end], copies.at(-1)?.[1] ?? 0);
    if (copy === null) return;
    search(start, copy[0]);
    copies.push(copy);
    search(copy[0] + copy[2], end);
  };
  for (const [start, end] of largeValueRanges(writes)) search(start, end);
  if (copies.length === 0) return writes;
  const head = Buffer.allocUnsafe(HEAD_BYTES + copies.length * COPY_BYTES);
  for (const [i, number] of [MARK, copies.length, ...copies.flat()].entries()) head.writeUInt32LE(number, i * 4);
  const parts: Uint8Array[] = [head];
  let kept = 0;
  for (const [at, , length] of copies) {
    parts.push(target.subarray(kept, at));
    kept = at + length;
  }
  return Buffer.concat([...parts, target.subarray(kept)]);
}

/** Reverses `withoutCopies`. A damaged column is returned as it is, and then fails to decode like any other. */
export function withCopies(inputs: Uint8Array, stored: Uint8Array): Uint8Array {
  const bytes = asBuffer(stored);
  if (bytes.length < HEAD_BYTES || bytes.readUInt32LE(0) !== MARK) return stored;
  const restAt = HEAD_BYTES + bytes.readUInt32LE(4) * COPY_BYTES;
  if (restAt > bytes.length) return stored;
  const parts: Uint8Array[] = [];
  let [read, written] = [restAt, 0];
  for (let copy = HEAD_BYTES; copy < restAt; copy += COPY_BYTES) {
    const [at, source, length] = [bytes.readUInt32LE(copy), bytes.readUInt32LE(copy + 4), bytes.readUInt32LE(copy + 8)];
    const end = read + at - written;
    if (end < read || end > bytes.length || source + length > inputs.length) return stored;
    parts.push(bytes.subarray(read, end), inputs.subarray(source, source + length));
    [read, written] = [end, at + length];
  }
  return Buffer.concat([...parts, bytes.subarray(read)]);
}

/**
 * Finds the middle of a range of `target` in `source`, and extends the match in both directions. Writes tend to have the order of
 * their inputs, so the search starts at the previous match, `hint`.
 */
function findCopy(source: Buffer, target: Buffer, [start, end]: readonly [number, number], hint: number): Copy | null {
  // Not exactly the middle, where two values of equal size would meet.
  const middle = start + Math.floor(((end - start) * 3) / 7);
  const probe = target.subarray(middle, middle + PROBE_BYTES);
  const later = source.indexOf(probe, hint);
  const found = later >= 0 ? later : source.subarray(0, hint + PROBE_BYTES).indexOf(probe);
  if (found < 0) return null;
  const isEqual = (from: number, to: number): boolean =>
    source.compare(target, middle + from, middle + to, found + from, found + to) === 0;
  const before = longestMatch(Math.min(middle - start, found), (from, to) => isEqual(-to, -from));
  const after = longestMatch(Math.min(end - middle, source.length - found), isEqual);
  return before + after < COPIED_BYTES_MIN ? null : [middle - before, found - before, before + after];
}

/** The length, up to `max`, of the run in which two sequences agree. Bisects, because each comparison is a native call. */
function longestMatch(max: number, isEqual: (from: number, to: number) => boolean): number {
  let [known, limit] = [0, max];
  while (known < limit) {
    const next = (known + limit + 1) >>> 1;
    if (isEqual(known, next)) known = next;
    else limit = next - 1;
  }
  return known;
}
