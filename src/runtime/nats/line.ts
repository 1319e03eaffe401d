/**
 * A line: an ordered, encrypted byte stream between two hosts, carried in NATS messages called
 * pieces. Its keys are unique to the line and known only to its two ends. If the server loses a
 * piece, the line fails and the caller opens another. The hosts authenticate each other in a
 * handshake on top of this stream.
 *
 *   piece   u8 kind (0 data, 1 end, 2 keep-alive), 7 B sequence number per direction, XSalsa20-Poly1305 box
 */
import { Duplex } from 'node:stream';
import type { Crypto } from '../../core/protocol/index.ts';

const HEAD_BYTES = 8;
const NONCE_BYTES = 24;
// The server's default limit is 1 MiB; smaller pieces delay other traffic less.
const PIECE_BYTES_MAX: number = 256 * 1024;
// Idle time before a keep-alive is sent; if the peer is gone, the server reports that at once.
const KEEPALIVE_MS = 4000;
const IDLE_TIMEOUT_MS = 15_000; // three keep-alives were lost, or the peer hangs

/** The kinds of piece, by their number: data, end of stream and keep-alive. */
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
  /** The number of data bytes received, like `bytesRead` of a socket. */
  bytesRead = 0;
  readonly #options: NatsLineOptions;
  #keys: LineKeys | null = null;
  #sent = 0;
  #received = 0;
  #sentAt = performance.now();
  #receivedAt = performance.now();

  constructor(options: NatsLineOptions) {
    super({ allowHalfOpen: false });
    this.#options = options;
  }

  get isOpen(): boolean {
    return this.#keys !== null;
  }

  open(keys: LineKeys): void {
    this.#keys = keys;
    this.#receivedAt = performance.now();
    this.emit('connect');
  }

  /** Handles an incoming piece. Pieces that fail authentication are ignored. */
  receivePiece(piece: Uint8Array): void {
    if (this.#keys === null || piece.length < HEAD_BYTES || this.destroyed) return;
    const plain = this.#options.crypto.unseal(
      this.#keys.receive,
      pieceNonce(piece),
      piece.subarray(HEAD_BYTES),
    );
    const number = pieceSequence(piece);
    if (plain === null || number <= this.#received) return;
    if (number !== this.#received + 1) {
      return void this.destroy(
        connectionError('ECONNRESET', 'the server dropped part of the stream'),
      );
    }
    this.#received = number;
    this.#receivedAt = performance.now();
    this.bytesRead += plain.length;
    const kind = KINDS[piece[0]!];
    if (kind === 'bytes') this.push(plain);
    else if (kind === 'end') this.push(null);
  }

  /** Call about once a second, to send keep-alives and detect a timeout. */
  checkTimeouts(now: number): void {
    if (now - this.#receivedAt > IDLE_TIMEOUT_MS) {
      this.destroy(connectionError('ETIMEDOUT', `no data received for ${IDLE_TIMEOUT_MS} ms`));
    } else if (now - this.#sentAt > KEEPALIVE_MS) {
      this.#sendPiece('here', new Uint8Array(0));
    }
  }

  override _read(): void {}

  override _write(bytes: Uint8Array, _: string, done: () => void): void {
    for (let at = 0; at < bytes.length; at += PIECE_BYTES_MAX) {
      this.#sendPiece('bytes', bytes.subarray(at, at + PIECE_BYTES_MAX));
    }
    done();
  }

  override _final(done: () => void): void {
    this.#sendPiece('end', new Uint8Array(0));
    done();
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    if (!this.writableFinished) this.#sendPiece('end', new Uint8Array(0));
    this.#options.onClosed();
    done(error);
  }

  #sendPiece(kind: Kind, bytes: Uint8Array): void {
    if (this.#keys === null) return;
    this.#sent += 1;
    this.#sentAt = performance.now();
    const head = new Uint8Array(HEAD_BYTES);
    new DataView(head.buffer).setBigUint64(0, BigInt(this.#sent));
    head[0] = KINDS.indexOf(kind);
    const box = this.#options.crypto.seal(this.#keys.send, pieceNonce(head), bytes);
    const piece = new Uint8Array(HEAD_BYTES + box.length);
    piece.set(head);
    piece.set(box, HEAD_BYTES);
    this.#options.publish(piece);
  }
}

export function connectionError(
  code: 'ECONNREFUSED' | 'ECONNRESET' | 'ETIMEDOUT',
  why: string,
): Error {
  return Object.assign(new Error(`the connection to a host over NATS ended: ${why}`), { code });
}

/**
 * Returns the nonce for a piece, which is its header padded with zeros. The sequence number makes
 * it unique for each key. Using the header also authenticates the piece's kind.
 */
function pieceNonce(piece: Uint8Array): Uint8Array {
  const nonce = new Uint8Array(NONCE_BYTES);
  nonce.set(piece.subarray(0, HEAD_BYTES));
  return nonce;
}

function pieceSequence(piece: Uint8Array): number {
  let number = 0;
  for (const byte of piece.subarray(1, HEAD_BYTES)) number = number * 256 + byte;
  return number;
}
