/**
 * Splits a sync request that does not fit in one message, and reassembles it. A request can list
 * every log of a scope, and a memory that is written from the command line has one log per command.
 * Fragments may arrive in any order. If one is lost, the whole request is lost and the sync starts
 * again.
 *
 *   fragment   request id · request length · fragment index · bytes
 */
import { type ByteReader, ByteWriter } from '../log/byte-codec.ts';

/** A request of up to this size needs no fragments. */
export const FRAGMENT_BYTES = 180_000;
// Enough to list the most logs that a scope can have (`LOGS_MAX` in `scope.ts`).
const REQUEST_BYTES_MAX = 33_554_432;

/** Splits a request into fragments. `id` distinguishes it from earlier requests. */
export function splitIntoFragments(request: Uint8Array, id: number): readonly Uint8Array[] {
  return Array.from({ length: Math.ceil(request.length / FRAGMENT_BYTES) }, (_, i) => {
    const writer = new ByteWriter();
    for (const number of [id, request.length, i]) writer.varint(number);
    writer.raw(request.subarray(i * FRAGMENT_BYTES, (i + 1) * FRAGMENT_BYTES));
    return writer.toBytes();
  });
}

/** Reassembles the latest request from one peer. */
export class Reassembly {
  #key = '';
  readonly #fragments: Map<number, Uint8Array> = new Map();

  /**
   * Adds a fragment. Returns the request once it is complete, otherwise null. A malformed fragment
   * marks the reader as failed.
   */
  add(reader: ByteReader): Uint8Array | null {
    const id = reader.varint();
    const length = reader.varint();
    const number = reader.varint();
    const bytes = reader.rest();
    const expected = Math.min(FRAGMENT_BYTES, length - number * FRAGMENT_BYTES);
    if (length > REQUEST_BYTES_MAX || expected <= 0 || bytes.length !== expected) reader.fail();
    if (reader.failed) return null;
    if (this.#key !== `${id} ${length}`) this.#fragments.clear();
    this.#key = `${id} ${length}`;
    this.#fragments.set(number, bytes.slice());
    if (this.#fragments.size * FRAGMENT_BYTES < length) return null;
    const request = new Uint8Array(length);
    for (const [i, each] of this.#fragments) request.set(each, i * FRAGMENT_BYTES);
    this.#fragments.clear();
    return request;
  }
}
