/**
 * The binary format of membership records, which assign a signing key to a *member* (a host, agent
 * or operator) for a period, or revoke it. In an *admission*, an *authority* (a configured root
 * key) assigns the key. In a *succession*, a member replaces its own key.
 *
 * The records are signed, so anyone who trusts the authorities' keys can verify from the ledger
 * which key was valid when. `key-ring.ts` interprets them.
 *
 * The layout is big-endian:
 *
 *   offset  size  field
 *   0       1     layout version (1)
 *   1       1     kind: 1 admitted, 2 succeeded, 3 revoked
 *   2       1     zero
 *   3       1     length of the member's name
 *   4       16    the signer's key id
 *   20      8     valid from, in ms
 *   28      8     valid until, in ms; 0 in a revocation
 *   36      32    public key; zeros in a revocation
 *   68      16    id of the predecessor or the revoked key; zeros in an admission
 *   84            the member's name, and a 64-byte signature over all preceding bytes
 *
 * Admissions and successions end with a second signature of the same bytes by the new key. This
 * proof of possession keeps a member from claiming another member's key.
 */
import { assert, concat, equalBytes, fromUtf8, type Millis, utf8 } from '../../kernel/index.ts';
import type { Crypto } from './crypto.ts';
import {
  isPrincipal,
  KEY_ID_BYTES,
  computeKeyId,
  SIGNATURE_BYTES,
  type Signer,
  verifyInContext,
} from './keys.ts';

const HEAD_BYTES = 84;
const KINDS = ['admitted', 'succeeded', 'revoked'] as const;
const NO_ID = new Uint8Array(KEY_ID_BYTES);
const NO_KEY = new Uint8Array(32);

export interface Membership {
  readonly kind: (typeof KINDS)[number];
  readonly member: string;
  readonly from: Millis;
  /** 0 for a revocation. */
  readonly until: Millis;
  /** 32 bytes; zeros for a revocation. */
  readonly publicKey: Uint8Array;
  /** The 16-byte id of the key that is replaced or revoked; zeros for an admission. */
  readonly about: Uint8Array;
}

export interface Admission {
  readonly member: string;
  readonly from: Millis;
  readonly until: Millis;
  /** The member's key, which signs the proof of possession. */
  readonly key: Signer;
}

/**
 * Creates a member's request to the authority with this key id. It is an admission record with the
 * authority's signature left blank.
 */
export function requestAdmission(
  { key, ...record }: Admission,
  authorityId: Uint8Array,
): Uint8Array {
  const body = encodeRecordBody(
    { kind: 'admitted', about: NO_ID, publicKey: key.publicKey, ...record },
    authorityId,
  );
  return concat(body, new Uint8Array(SIGNATURE_BYTES), key.sign('possession', body));
}

/**
 * Signs an admission request as the authority. `decided` is the member and key that the authority
 * has agreed to admit. Returns null if the request is for anything else.
 */
export function grantAdmission(
  request: Uint8Array,
  decided: { readonly member: string; readonly publicKey: Uint8Array },
  authority: Signer,
): Uint8Array | null {
  const id = membershipSigner(request);
  if (id === null || !equalBytes(id, authority.id) || KINDS[request[1]! - 1] !== 'admitted') {
    return null;
  }
  const end = bodyLength(request);
  const isDecided =
    equalBytes(request.subarray(HEAD_BYTES, end), utf8(decided.member)) &&
    equalBytes(request.subarray(36, 68), decided.publicKey);
  if (!isDecided) return null;
  const record = request.slice();
  record.set(authority.sign('membership', request.subarray(0, end)), end);
  return record;
}

/**
 * Requests and grants an admission in one step, for a member and an authority on the same machine.
 */
export function admitMember(admission: Admission, authority: Signer): Uint8Array {
  const decided = { member: admission.member, publicKey: admission.key.publicKey };
  return grantAdmission(requestAdmission(admission, authority.id), decided, authority)!;
}

/**
 * Creates the record with which a member rotates from its active key to a new one, without an
 * authority.
 */
export function succeedKey(
  record: {
    readonly member: string;
    readonly from: Millis;
    readonly until: Millis;
    readonly key: Signer;
  },
  active: Signer,
): Uint8Array {
  return encodeSignedRecord(
    { kind: 'succeeded', about: active.id, publicKey: record.key.publicKey, ...record },
    active,
    record.key,
  );
}

/**
 * Creates a revocation, signed by an authority or by the member's active key. Only an authority may
 * set `from` in the past.
 */
export function revokeKey(
  record: { readonly member: string; readonly from: Millis; readonly about: Uint8Array },
  signer: Signer,
): Uint8Array {
  return encodeSignedRecord(
    { kind: 'revoked', until: 0, publicKey: NO_KEY, ...record },
    signer,
    null,
  );
}

function encodeSignedRecord(record: Membership, signer: Signer, newKey: Signer | null): Uint8Array {
  const body = encodeRecordBody(record, signer.id);
  const signature = signer.sign('membership', body);
  return newKey === null
    ? concat(body, signature)
    : concat(body, signature, newKey.sign('possession', body));
}

function encodeRecordBody(
  { kind, member, from, until, publicKey, about }: Membership,
  signerId: Uint8Array,
): Uint8Array {
  assert(isPrincipal(member), `"${member}" is not a valid member name`);
  assert(
    Number.isSafeInteger(from) && Number.isSafeInteger(until) && from >= 0,
    `${from} to ${until} is not a valid time range`,
  );
  const head = new Uint8Array(HEAD_BYTES);
  const view = new DataView(head.buffer);
  head[0] = 1;
  head[1] = KINDS.indexOf(kind) + 1;
  head[3] = member.length;
  head.set(signerId, 4);
  view.setBigUint64(20, BigInt(from));
  view.setBigUint64(28, BigInt(until));
  head.set(publicKey, 36);
  head.set(about, 68);
  return concat(head, utf8(member));
}

/**
 * The key id of the claimed signer, or null if the bytes are not a membership record. It reads only
 * the fixed header and verifies nothing.
 */
export function membershipSigner(bytes: Uint8Array): Uint8Array | null {
  if (
    bytes.length < HEAD_BYTES + SIGNATURE_BYTES ||
    bytes[0] !== 1 ||
    bytes[1]! < 1 ||
    bytes[1]! > KINDS.length
  ) {
    return null;
  }
  return bytes.length === bodyLength(bytes) + signatureCount(bytes) * SIGNATURE_BYTES
    ? bytes.subarray(4, 4 + KEY_ID_BYTES)
    : null;
}

export type ReadMembership = { readonly record: Membership } | { readonly why: string };

/**
 * Verifies and parses a record that `membershipSigner` has accepted, given that signer's public
 * key. Never throws.
 */
export function readMembership(
  bytes: Uint8Array,
  signerKey: Uint8Array,
  primitives: Crypto,
): ReadMembership {
  const end = bodyLength(bytes);
  const body = bytes.subarray(0, end);
  const signature = bytes.subarray(end, end + SIGNATURE_BYTES);
  if (!verifyInContext('membership', body, signature, signerKey, primitives)) {
    return { why: 'the signature is invalid' };
  }
  const kind = KINDS[body[1]! - 1]!;
  const publicKey = body.slice(36, 68);
  const about = body.slice(68, HEAD_BYTES);
  if (
    kind !== 'revoked' &&
    !verifyInContext(
      'possession',
      body,
      bytes.subarray(end + SIGNATURE_BYTES),
      publicKey,
      primitives,
    )
  ) {
    return { why: 'the record is not signed by the new key' };
  }
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const from = Number(view.getBigUint64(20));
  const until = Number(view.getBigUint64(28));
  const name = body.subarray(HEAD_BYTES);
  const member = name.every((byte) => byte < 0x80) ? fromUtf8(name) : '';
  const hasBlankFields = kind === 'revoked' ? until === 0 && equalBytes(publicKey, NO_KEY) : true;
  const hasValidSubject =
    kind === 'admitted' ? equalBytes(about, NO_ID) : !equalBytes(about, NO_ID);
  if (
    body[2] !== 0 ||
    !isPrincipal(member) ||
    !hasBlankFields ||
    !hasValidSubject ||
    !Number.isSafeInteger(from) ||
    !Number.isSafeInteger(until)
  ) {
    return { why: 'a field is invalid for this kind of record' };
  }
  return { record: { kind, member, from, until, publicKey, about } };
}

/** The id of the key that a record introduces. */
export function newKeyId(record: Membership, primitives: Crypto): Uint8Array {
  return computeKeyId(record.publicKey, primitives);
}

function bodyLength(bytes: Uint8Array): number {
  return HEAD_BYTES + bytes[3]!;
}

function signatureCount(bytes: Uint8Array): number {
  return KINDS[bytes[1]! - 1] === 'revoked' ? 1 : 2;
}
