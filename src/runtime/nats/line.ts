/**
 * One line between two hosts over a server: bytes in order, or an end. What it carries is sealed before the server sees it, under
 * keys that only these two ends have and for this line only; a message that the server lost ends the line, and whoever uses it begins
 * another one. Who the other end is it does not know: the two hosts show each other over it.
 *
 *   piece   0 u8 kind (0 bytes, 1 end, 2 still here) · 1 7 B number of the piece in its direction · 8 XSalsa20-Poly1305 box
 */
import { Duplex } from 'node:stream';
import type { Crypto } from '../../core/protocol/index.ts';

const HEAD_BYTES = 8;
const NONCE_BYTES = 24;
const PIECE_BYTES_MAX: number = 256 * 1024; // a server takes 1 MiB by default; less holds up less behind it
const QUIET_MS = 4000; // then it says that it is still here: a server answers at once for a host that is not
const SILENT_MS = 15_000; // three words of the other end were lost, or it hangs

const KINDS = ['bytes', 'end', 'here'] as const;
type Kind = (typeof KINDS)[number];

export interface LineKeys {
  readonly send: Uint8Array;
  readonly receive: Uint8Array;
}

export interface NatsLineOptions {
  readonly crypto: Crypto;
  readonly publish: (piece: Uint8Array) => void;
  readonly onClosed: () => void;
}

export class NatsLine extends Duplex {
  /** As a socket counts them. */
  bytesRead = 0;
  readonly #options: NatsLineOptions;
  #keys: LineKeys | null = null;
  #sent = 0;
  #received = 0;
  #saidAt = performance.now();
  #heardAt = performance.now();

  constructor(options: NatsLineOptions) {
    super({ allowHalfOpen: false });
    this.#options = options;
  }

  get isOpen(): boolean {
    return this.#keys !== null;
  }

  open(keys: LineKeys): void {
    this.#keys = keys;
    this.#heardAt = performance.now();
    this.emit('connect');
  }

  /** What came for this line; whoever has not its key has no say in it. */
  hear(piece: Uint8Array): void {
    if (this.#keys === null || piece.length < HEAD_BYTES || this.destroyed) return;
    const plain = this.#options.crypto.unseal(this.#keys.receive, nonceOf(piece), piece.subarray(HEAD_BYTES));
    const number = numberOf(piece);
    if (plain === null || number <= this.#received) return;
    if (number !== this.#received + 1) return void this.destroy(broken('ECONNRESET', 'the server dropped part of the stream'));
    this.#received = number;
    this.#heardAt = performance.now();
    this.bytesRead += plain.length;
    const kind = KINDS[piece[0]!];
    if (kind === 'bytes') this.push(plain);
    else if (kind === 'end') this.push(null);
  }

  /** To be called every second or so. */
  tend(now: number): void {
    if (now - this.#heardAt > SILENT_MS) this.destroy(broken('ETIMEDOUT', `no data received for ${SILENT_MS} ms`));
    else if (now - this.#saidAt > QUIET_MS) this.#say('here', new Uint8Array(0));
  }

  override _read(): void {}

  override _write(bytes: Uint8Array, _: string, done: () => void): void {
    for (let at = 0; at < bytes.length; at += PIECE_BYTES_MAX) this.#say('bytes', bytes.subarray(at, at + PIECE_BYTES_MAX));
    done();
  }

  override _final(done: () => void): void {
    this.#say('end', new Uint8Array(0));
    done();
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    if (!this.writableFinished) this.#say('end', new Uint8Array(0));
    this.#options.onClosed();
    done(error);
  }

  #say(kind: Kind, bytes: Uint8Array): void {
    if (this.#keys === null) return;
    this.#sent += 1;
    this.#saidAt = performance.now();
    const head = new Uint8Array(HEAD_BYTES);
    new DataView(head.buffer).setBigUint64(0, BigInt(this.#sent));
    head[0] = KINDS.indexOf(kind);
    const box = this.#options.crypto.seal(this.#keys.send, nonceOf(head), bytes);
    const piece = new Uint8Array(HEAD_BYTES + box.length);
    piece.set(head);
    piece.set(box, HEAD_BYTES);
    this.#options.publish(piece);
  }
}

export function broken(code: 'ECONNREFUSED' | 'ECONNRESET' | 'ETIMEDOUT', why: string): Error {
  return Object.assign(new Error(`the connection to a host over NATS ended: ${why}`), { code });
}

/** Once under a key, because the number is counted and the kind goes with it. */
function nonceOf(piece: Uint8Array): Uint8Array {
  const nonce = new Uint8Array(NONCE_BYTES);
  nonce.set(piece.subarray(0, HEAD_BYTES));
  return nonce;
}

function numberOf(piece: Uint8Array): number {
  let number = 0;
  for (const byte of piece.subarray(1, HEAD_BYTES)) number = number * 256 + byte;
  return number;
}
