/**
 * Splits a request that does not fit one message. A frontier lists every log, and a memory that is written from the command line has a
 * log for each command. Fragments may arrive in any order; if one is lost, the request is lost and the sync starts again.
 *
 *   fragment   number of the request · its length · number of the fragment · bytes
 */
import { type ByteReader, ByteWriter } from './lanes.ts';

/** A request of up to this size needs no fragments. */
export const FRAGMENT_BYTES = 180_000;
const REQUEST_BYTES_MAX = 33_554_432; // the frontier of a scope with `LOGS_MAX` logs is smaller

/** `id` tells the request from the previous ones. */
export function fragmentsOf(request: Uint8Array, id: number): readonly Uint8Array[] {
  return Array.from({ length: Math.ceil(request.length / FRAGMENT_BYTES) }, (_, i) => {
    const to = new ByteWriter();
    for (const number of [id, request.length, i]) to.whole(number);
    to.raw(request.subarray(i * FRAGMENT_BYTES, (i + 1) * FRAGMENT_BYTES));
    return to.taken();
  });
}

/** Puts the latest request of one peer together. */
export class Reassembly {
  #key = '';
  readonly #fragments: Map<number, Uint8Array> = new Map();

  /** The request once it is whole, else null. A malformed fragment makes the reader bad. */
  take(from: ByteReader): Uint8Array | null {
    const [id, length, number] = [from.whole(), from.whole(), from.whole()];
    const bytes = from.rest();
    const expected = Math.min(FRAGMENT_BYTES, length - number * FRAGMENT_BYTES);
    if (length > REQUEST_BYTES_MAX || expected <= 0 || bytes.length !== expected) from.refuse();
    if (from.bad) return null;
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
