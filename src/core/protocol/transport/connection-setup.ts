/**
 * Connection setup between two hosts, as a state machine without I/O. The hosts authenticate each
 * other with a handshake (`handshake.ts`), in which each signs the hash of its list of contracts.
 * They then exchange the lists themselves.
 *
 * The result is a *session*, which holds the keys that authenticate the connection's frames
 * (batches of messages), and a *wire table*, which numbers the contracts that both hosts define
 * identically. The same exchange renews a session on a live connection.
 *
 *   initiator                        responder
 *      │ hello ──────────────────────▶│
 *      │◀───────────── reply, contracts
 *      │ finish, contracts ──────────▶│
 *
 * Each step is sent as a *setup record*. A setup record has its length at the same offset as a
 * frame, so both can share a stream:
 *
 *   offset  size  field
 *   0       4     "SKH" and the version 1
 *   4       1     kind: 1 hello, 2 reply, 3 finish, 4 contracts, 5 refusal
 *   5       3     zero
 *   8       4     record length, big-endian
 *   12            content
 */
import {
  assert,
  canonicalJson,
  concat,
  equalBytes,
  type Json,
  type Millis,
  utf8,
} from '../../kernel/index.ts';
import type { Contract } from '../schemas/contract.ts';
import type {
  ContractIdentity,
  ContractRegistry,
  ContractMatch,
} from '../schemas/contract-registry.ts';
import type { Crypto } from '../identity/crypto.ts';
import { parseForeignJson } from '../untrusted-json.ts';
import { Handshake } from './handshake.ts';
import type { KeyRing } from '../identity/key-ring.ts';
import type { Signer } from '../identity/keys.ts';
import { type Refusal, REFUSALS } from '../refusal.ts';
import type { PeerSession } from './session.ts';
import { type Result, WireTable } from './wire-table.ts';

export const RECORD_HEAD_BYTES = 12;
/**
 * Enough for 1,500 contracts. The limit is low because records are read before the peer is
 * authenticated.
 */
export const RECORD_BYTES_MAX: number = 256 * 1024;
const MAGIC = utf8('SKH\u0001');
const KINDS = ['hello', 'reply', 'finish', 'contracts', 'refusal'] as const;
type RecordKind = (typeof KINDS)[number];
const DETAIL_MAX = 1000;

/** Whether the bytes start a setup record instead of a frame. Four bytes are enough to tell. */
export function isSetupRecord(bytes: Uint8Array): boolean {
  return equalBytes(bytes.subarray(0, 4), MAGIC);
}

export interface ConnectionSetupOptions {
  readonly crypto: Crypto;
  /** The public keys of the realm's members. */
  readonly ring: KeyRing;
  /** This host's name: `host:<realm>/<12 hexadecimal digits>`. */
  readonly name: string;
  /** Returns the host's current key, which changes on rotation. */
  readonly signer: (now: Millis) => Signer;
  readonly contracts: ContractRegistry;
}

/** An established connection: the session, and the negotiated contracts. */
export interface EstablishedConnection {
  readonly session: PeerSession;
  readonly table: WireTable;
  /**
   * For each of the peer's contracts, by type: whether this host has the same version, another
   * minor version, or none.
   */
  readonly understood: ReadonlyMap<string, ContractMatch>;
  /** The id of the local key that authenticated the session. */
  readonly ownKeyId: Uint8Array;
}

/**
 * The result of one record. `send` holds any bytes to send to the peer. `met` is the established
 * connection, or null while the setup is incomplete.
 */
export interface ConnectionSetupStep {
  readonly send: Uint8Array | null;
  readonly met: EstablishedConnection | null;
}

export class ConnectionSetup {
  readonly #self: ConnectionSetupOptions;
  readonly #ownList: Uint8Array;
  readonly #ownKeyId: Uint8Array;
  #handshake: Handshake;
  #session: PeerSession | null = null;
  #peerList: Uint8Array | null = null;

  private constructor(
    self: ConnectionSetupOptions,
    list: Uint8Array,
    key: Signer,
    handshake: Handshake,
  ) {
    this.#self = self;
    this.#ownList = list;
    this.#ownKeyId = key.id;
    this.#handshake = handshake;
  }

  /**
   * Starts the setup with the host named `peer`. `seed` must be 32 random bytes. Returns the new
   * state machine as `meeting`, and the hello record as `send`.
   */
  static begin(
    self: ConnectionSetupOptions,
    peer: string,
    seed: Uint8Array,
    now: Millis,
  ): { readonly meeting: ConnectionSetup; readonly send: Uint8Array } {
    const { list, part } = handshakeIdentity(self, now);
    const { handshake, hello } = Handshake.initiate(part, peer, seed, now);
    return {
      meeting: new ConnectionSetup(self, list, part.key, handshake),
      send: encodeRecord('hello', hello),
    };
  }

  /** Creates the responding side, which accepts a hello from any known host. */
  static answer(self: ConnectionSetupOptions, seed: Uint8Array, now: Millis): ConnectionSetup {
    const { list, part } = handshakeIdentity(self, now);
    return new ConnectionSetup(self, list, part.key, Handshake.respond(part, seed, now));
  }

  /**
   * Processes the peer's next record. A refusal ends the setup, and can be sent to the peer with
   * `refusalRecord`.
   */
  receive(bytes: Uint8Array, now: Millis): Result<ConnectionSetupStep> {
    const kind = KINDS[bytes[4]! - 1];
    const content = bytes.subarray(RECORD_HEAD_BYTES);
    if (kind === undefined || (bytes[5]! | bytes[6]! | bytes[7]!) !== 0) {
      return refuse('invalid', 'malformed connection setup record');
    }
    if (kind === 'refusal') return { ok: false, refusal: parseRefusalRecord(bytes) };
    if (kind === 'contracts') {
      if (this.#peerList !== null) return refuse('invalid', 'received a second contract list');
      this.#peerList = content.slice();
      return this.#conclude(null);
    }
    const step = this.#handshake.receive(content, now);
    if (!step.ok) return step;
    this.#session = step.session ?? this.#session;
    if (step.send === null) return this.#conclude(null);
    const answer = encodeRecord(kind === 'hello' ? 'reply' : 'finish', step.send);
    return this.#conclude(concat(answer, encodeRecord('contracts', this.#ownList)));
  }

  /**
   * Completes the setup if both the handshake and the peer's contract list have arrived. It checks
   * the list against the hash that the peer signed, and compares it with this host's contracts.
   */
  #conclude(send: Uint8Array | null): Result<ConnectionSetupStep> {
    const session = this.#session;
    const peerList = this.#peerList;
    if (session === null || peerList === null) return { ok: true, value: { send, met: null } };
    if (!equalBytes(this.#self.crypto.hash(peerList), session.peerContracts)) {
      return refuse(
        'bad-signature',
        `the contract list is not the one that ${session.peer} signed`,
      );
    }
    const read = parseForeignJson(peerList);
    if (!read.ok) return read;
    const identities = readIdentities(read.value);
    if (identities === null) {
      return refuse('invalid', `${session.peer} sent no valid contract list`);
    }
    const negotiation = this.#self.contracts.meet(identities);
    if (!negotiation.ok) {
      return {
        ok: false,
        refusal: {
          ...negotiation.refusal,
          detail: `${session.peer}: ${negotiation.refusal.detail}`,
        },
      };
    }
    const understood = new Map<string, ContractMatch>();
    const same: Contract[] = [];
    for (const { type, number } of identities) {
      const match = negotiation.byNumber.get(number)!;
      understood.set(type, match);
      if (match.how === 'same') same.push(match.contract);
    }
    return {
      ok: true,
      value: {
        send,
        met: { session, table: new WireTable(same), understood, ownKeyId: this.#ownKeyId },
      },
    };
  }
}

/**
 * Encodes the reason for closing a connection. The record is not authenticated, so it serves only
 * for diagnostics.
 */
export function refusalRecord({ reason, detail }: Refusal): Uint8Array {
  return encodeRecord(
    'refusal',
    utf8(canonicalJson({ reason, detail: detail.slice(0, DETAIL_MAX) })),
  );
}

/**
 * Returns this host's encoded contract list (`list`), and the identity that it presents in the
 * handshake (`part`).
 */
function handshakeIdentity(self: ConnectionSetupOptions, now: Millis) {
  const { crypto: primitives, ring, name, signer } = self;
  const list = utf8(canonicalJson(self.contracts.identities()));
  return {
    part: { crypto: primitives, ring, name, key: signer(now), contracts: primitives.hash(list) },
    list,
  };
}

function encodeRecord(kind: RecordKind, content: Uint8Array): Uint8Array {
  const length = RECORD_HEAD_BYTES + content.length;
  assert(
    length <= RECORD_BYTES_MAX,
    `the contract list has ${length} bytes, the limit is ${RECORD_BYTES_MAX}`,
  );
  const bytes = new Uint8Array(length);
  bytes.set(MAGIC);
  bytes[4] = KINDS.indexOf(kind) + 1;
  new DataView(bytes.buffer).setUint32(8, length);
  bytes.set(content, RECORD_HEAD_BYTES);
  return bytes;
}

function readIdentities(value: Json): readonly ContractIdentity[] | null {
  if (!Array.isArray(value)) return null;
  const isValid = value.every((each) => {
    if (typeof each !== 'object' || each === null || Array.isArray(each)) return false;
    const { type, minor, hash, number } = each as Record<string, Json>;
    return (
      typeof type === 'string' &&
      typeof hash === 'string' &&
      typeof minor === 'number' &&
      typeof number === 'number'
    );
  });
  return isValid ? (value as never) : null;
}

/** Decodes a `refusalRecord`, which may arrive at any time on a connection. */
export function parseRefusalRecord(bytes: Uint8Array): Refusal {
  const read = parseForeignJson(bytes.subarray(RECORD_HEAD_BYTES));
  const { reason, detail } = (
    read.ok && typeof read.value === 'object' && read.value !== null ? read.value : {}
  ) as Record<string, Json>;
  if (
    typeof reason !== 'string' ||
    !Object.hasOwn(REFUSALS, reason) ||
    typeof detail !== 'string'
  ) {
    return { reason: 'invalid', detail: 'the other host rejected the connection without a reason' };
  }
  return {
    reason: reason as Refusal['reason'],
    detail: `the other host reported: ${detail.slice(0, DETAIL_MAX)}`,
  };
}

function refuse(
  reason: Refusal['reason'],
  detail: string,
): { readonly ok: false; readonly refusal: Refusal } {
  return { ok: false, refusal: { reason, detail } };
}
