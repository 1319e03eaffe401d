/**
 * Frames: the batches of up to 1,000 messages in which hosts send, authenticate and acknowledge
 * traffic. One authentication tag covers the whole frame, because signing 64 messages separately
 * costs eleven times as much. The caller supplies the functions that compute the tag (*seal*) and
 * verify it (*unseal*), and decides when to flush. Frames are not encrypted.
 *
 * The tag is of one of three kinds. `signature` is the host's signature, `session` is a MAC under
 * the keys from the two hosts' handshake, and `stub` is a placeholder for simulations. The *wire
 * table* numbers the contracts that both hosts share, and its fingerprint shows that both use the
 * same table.
 *
 * The layout is big-endian:
 *
 *   offset  size  field
 *   0       4     "SKF" and the layout version 2
 *   4       1     authentication: 0 stub, 1 host signature, 2 session MAC
 *   5       1     zero
 *   6       2     number of messages, 1 to 1000
 *   8       4     frame length, including the tag
 *   12      4     the sender's incarnation
 *   16      16    key: first half of SHA-256(public key), or an 8-byte session id and 8 zeros, or zeros
 *   32      8     sequence number
 *   40      6     sending host
 *   46      6     receiving host, or zeros for any receiver
 *   52      4     signing time in seconds, or zero
 *   56      8     fingerprint of the wire table
 *   64            the messages (see envelope-wire.ts)
 *                 tag: 8 bytes (stub), 64 (Ed25519) or 32 (keyed BLAKE3 of the SHA-256)
 */
import { assert, equalBytes, fromHex, hex } from '../../kernel/index.ts';
import type { Envelope } from './envelope.ts';
import { MESSAGE_BYTES_MIN, u16, u32, WireMessage, writeEnvelope } from './envelope-wire.ts';
import { FRAME_BYTES_MAX, FRAME_MESSAGES_FLUSH, FRAME_MESSAGES_MAX } from '../limits.ts';
import type { Refusal } from '../refusal.ts';
import { Writer } from './wire-lanes.ts';
import { FINGERPRINT_BYTES, type Result, type WireTable } from './wire-table.ts';

export const FRAME_HEADER_BYTES = 64;
// "SKF" and layout version 2, in which messages omit their default fields.
const MAGIC = new Uint8Array([0x53, 0x4b, 0x46, 2]);
const NO_HOST = '000000000000';
const TAG_BYTES_MAX = 64;

/** The authentication methods. The index is sent on the wire, so only append to this list. */
export const FRAME_AUTHENTICATIONS = ['stub', 'signature', 'session'] as const;
export type FrameAuthentication = (typeof FRAME_AUTHENTICATIONS)[number];
const TAG_BYTES: Readonly<Record<FrameAuthentication, number>> = {
  stub: 8,
  signature: 64,
  session: 32,
};
const KEY_BYTES: Readonly<Record<FrameAuthentication, number>> = {
  stub: 0,
  signature: 16,
  session: 8,
};

export interface FrameHeader {
  readonly authentication: FrameAuthentication;
  /**
   * For `signature`, the first 16 bytes of SHA-256(public key). For `session`, the 8-byte session
   * id. For `stub`, empty.
   */
  readonly key: Uint8Array;
  /** Counts the sender's frames to this receiver, which uses it to detect replays. */
  readonly sequence: number;
  /** Host ids of 12 hexadecimal digits. `to` is null if any host may receive the frame. */
  readonly from: string;
  readonly to: string | null;
  readonly incarnation: number;
  /** For `signature`, the signing time in seconds since the Unix epoch. Otherwise 0. */
  readonly signedAt: number;
}

/** Computes the authentication tag of a frame's header and messages. */
export type Seal = (bytes: Uint8Array) => Uint8Array;
/** Verifies a frame's tag under the key that its header names. Returns null if it is valid. */
export type Unseal = (header: FrameHeader, bytes: Uint8Array, tag: Uint8Array) => Refusal | null;

/** Collects the messages for one peer into a frame. The builder is reused for successive frames. */
export class FrameBuilder {
  readonly #table: WireTable;
  readonly #writer: Writer = new Writer(FRAME_BYTES_MAX - TAG_BYTES_MAX);
  #count = 0;

  constructor(table: WireTable) {
    this.#table = table;
    this.#writer.at = FRAME_HEADER_BYTES;
  }

  get count(): number {
    return this.#count;
  }

  /** The size so far, without the tag. */
  get bytes(): number {
    return this.#writer.at;
  }

  /** True if the frame has enough messages to be sent without further waiting. */
  get isDue(): boolean {
    return this.#count >= FRAME_MESSAGES_FLUSH;
  }

  /**
   * Adds a message. On `full`, the caller should seal the frame and add the message again. A
   * refusal means that no frame can carry it.
   */
  add(envelope: Envelope): 'added' | 'full' | Refusal {
    if (this.#count >= FRAME_MESSAGES_MAX) return 'full';
    this.#writer.overflow = false;
    const refusal = writeEnvelope(this.#writer, envelope, this.#table);
    if (refusal !== null) return this.#writer.overflow && this.#count > 0 ? 'full' : refusal;
    this.#count += 1;
    return 'added';
  }

  /** Returns the authenticated frame in a new array, and empties the builder. */
  seal(header: FrameHeader, seal: Seal): Uint8Array {
    assert(this.#count > 0, 'a frame holds at least one message');
    const end = this.#writer.at;
    const length = end + TAG_BYTES[header.authentication];
    writeHeader(this.#writer.bytes, header, this.#count, length, this.#table);
    const frame = new Uint8Array(length);
    frame.set(this.#writer.bytes.subarray(0, end));
    const tag = seal(frame.subarray(0, end));
    assert(
      tag.length === length - end,
      `a ${header.authentication} tag has ${length - end} bytes, not ${tag.length}`,
    );
    frame.set(tag, end);
    this.clear();
    return frame;
  }

  clear(): void {
    this.#writer.reset(FRAME_HEADER_BYTES);
    this.#count = 0;
  }
}

/** Encodes all envelopes as one frame. Fails if one is invalid or they do not fit. */
export function encodeFrame(
  header: FrameHeader,
  envelopes: readonly Envelope[],
  table: WireTable,
  seal: Seal,
): Result<Uint8Array> {
  if (envelopes.length === 0 || envelopes.length > FRAME_MESSAGES_MAX) {
    return refused(
      'invalid',
      `a frame holds 1..${FRAME_MESSAGES_MAX} messages, not ${envelopes.length}`,
    );
  }
  const builder = new FrameBuilder(table);
  for (const envelope of envelopes) {
    const added = builder.add(envelope);
    if (added === 'full') {
      return refused(
        'invalid',
        `${envelopes.length} messages do not fit into ${FRAME_BYTES_MAX} bytes`,
      );
    }
    if (added !== 'added') return { ok: false, refusal: added };
  }
  return { ok: true, value: builder.seal(header, seal) };
}

function writeHeader(
  bytes: Uint8Array,
  header: FrameHeader,
  count: number,
  length: number,
  table: WireTable,
): void {
  const { authentication, key, sequence, from, to, incarnation, signedAt } = header;
  assert(
    key.length === KEY_BYTES[authentication],
    `a ${authentication} frame names its key in ${KEY_BYTES[authentication]} bytes`,
  );
  assert(
    Number.isSafeInteger(sequence) && sequence >= 0,
    `a frame cannot have the sequence ${sequence}`,
  );
  assert(
    incarnation >= 0 && incarnation <= 0xffff_ffff,
    `a frame cannot have the incarnation ${incarnation}`,
  );
  const view = new DataView(bytes.buffer, bytes.byteOffset, FRAME_HEADER_BYTES);
  bytes.fill(0, 0, FRAME_HEADER_BYTES);
  bytes.set(MAGIC);
  view.setUint8(4, FRAME_AUTHENTICATIONS.indexOf(authentication));
  view.setUint16(6, count);
  view.setUint32(8, length);
  view.setUint32(12, incarnation);
  bytes.set(key, 16);
  view.setBigUint64(32, BigInt(sequence));
  bytes.set(hostBytes(from), 40);
  bytes.set(hostBytes(to ?? NO_HOST), 46);
  view.setUint32(52, signedAt);
  bytes.set(table.fingerprint, 56);
}

function hostBytes(host: string): Uint8Array {
  const bytes = fromHex(host);
  assert(
    bytes !== null && bytes.length === 6,
    `a host id must be 12 hexadecimal digits, got "${host}"`,
  );
  return bytes;
}

/** A frame whose tag has been verified. */
export interface Frame {
  readonly header: FrameHeader;
  /** Views of the frame's bytes, which must therefore not be modified. */
  readonly messages: readonly WireMessage[];
}

/**
 * Checks the size, header and tag before it reads any message, and then checks that the message
 * lengths add up. Errors inside a message surface when that message is decoded. Never throws.
 */
export function openFrame(bytes: Uint8Array, table: WireTable, unseal: Unseal): Result<Frame> {
  if (bytes.length > FRAME_BYTES_MAX) {
    return refused('invalid', `it has ${bytes.length} bytes, the limit is ${FRAME_BYTES_MAX}`);
  }
  if (bytes.length < FRAME_HEADER_BYTES || !equalBytes(bytes.subarray(0, 4), MAGIC)) {
    return refused('corrupt', 'its header has an unknown format');
  }
  const authentication = FRAME_AUTHENTICATIONS[bytes[4]!];
  if (authentication === undefined) {
    return refused('corrupt', `it has the unknown authentication ${bytes[4]}`);
  }
  const count = u16(bytes, 6);
  if (count === 0 || count > FRAME_MESSAGES_MAX) {
    return refused('invalid', `it claims ${count} messages, 1..${FRAME_MESSAGES_MAX} are allowed`);
  }
  const end = bytes.length - TAG_BYTES[authentication];
  if (u32(bytes, 8) !== bytes.length || end < FRAME_HEADER_BYTES + count * MESSAGE_BYTES_MIN) {
    return refused('corrupt', `it has ${bytes.length} bytes, which does not match its header`);
  }
  const keyEnd = 16 + KEY_BYTES[authentication];
  const sequence = u32(bytes, 32) * 0x1_0000_0000 + u32(bytes, 36);
  if (
    bytes[5] !== 0 ||
    (authentication !== 'signature' && u32(bytes, 52) !== 0) ||
    bytes.subarray(keyEnd, 32).some((byte) => byte !== 0) ||
    sequence > Number.MAX_SAFE_INTEGER
  ) {
    return refused('corrupt', 'a reserved byte of its header is set');
  }
  const to = hex(bytes.subarray(46, 52));
  const header: FrameHeader = {
    authentication,
    key: bytes.subarray(16, keyEnd),
    sequence,
    from: hex(bytes.subarray(40, 46)),
    to: to === NO_HOST ? null : to,
    incarnation: u32(bytes, 12),
    signedAt: u32(bytes, 52),
  };
  const refusal = unseal(header, bytes.subarray(0, end), bytes.subarray(end));
  if (refusal !== null) return { ok: false, refusal };
  if (!equalBytes(bytes.subarray(56, 56 + FINGERPRINT_BYTES), table.fingerprint)) {
    return refused(
      'unknown-contract',
      `host ${header.from} used a different contract table than this session: renegotiate the session`,
    );
  }
  const messages: WireMessage[] = [];
  let at = FRAME_HEADER_BYTES;
  while (messages.length < count) {
    const length = end - at < MESSAGE_BYTES_MIN ? 0 : u32(bytes, at);
    if (length < MESSAGE_BYTES_MIN || length > end - at) {
      return refused('corrupt', `message ${messages.length} of ${count} is truncated`);
    }
    messages.push(new WireMessage(bytes, at, table));
    at += length;
  }
  if (at !== end) return refused('corrupt', `${end - at} bytes follow its last message`);
  return { ok: true, value: { header, messages } };
}

function refused(
  reason: Refusal['reason'],
  detail: string,
): { readonly ok: false; readonly refusal: Refusal } {
  return { ok: false, refusal: { reason, detail: `invalid frame: ${detail}` } };
}
