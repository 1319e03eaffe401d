/**
 * Delegation certificates. With a certificate, an agent authorizes a host to send some kinds of
 * message on its behalf for a limited time. The host can then authenticate a whole frame (a batch
 * of messages) at once. A certificate names the host rather than its key, because keys rotate.
 * `needsOwnSignature` selects the messages that the agent must still sign itself.
 *
 * The layout is big-endian:
 *
 *   offset  size  field
 *   0       1     layout version (1)
 *   1       1     kinds: bit 0 intent, 1 event, 2 state, 3 audit, 4 dlq
 *   2       1     length of the agent's name
 *   3       1     length of the host's name
 *   4       16    id of the agent's key
 *   20      8     valid from, in ms
 *   28      8     valid until, in ms
 *   36            agent name, host name, and a 64-byte signature over all preceding bytes
 *
 * The encoding is canonical: unknown bits, wrong lengths and malformed names are rejected. Only the
 * fixed-size header is read before the signature is verified.
 */
import { assert, concat, fromUtf8, type Millis, utf8 } from '../../kernel/index.ts';
import type { Contract, ContractKind } from '../schemas/contract.ts';
import { type KeyRing, SKEW } from './key-ring.ts';
import { isPrincipal, KEY_ID_BYTES, keyText, SIGNATURE_BYTES, type Signer } from './keys.ts';
import type { Refusal } from '../refusal.ts';

const HEAD_BYTES = 36;
export const CERTIFICATE_BYTES_MAX: number = HEAD_BYTES + 255 + 255 + SIGNATURE_BYTES;
/**
 * A day limits how long a compromised host can act for the agent. Renewing that often is cheap,
 * because it takes one local signature.
 */
export const CERTIFICATE_LIFE_MAX: Millis = 24 * 60 * 60 * 1000;

const KINDS: readonly ContractKind[] = ['intent', 'event', 'state', 'audit', 'dlq'];

export interface Delegation {
  readonly agent: string;
  readonly host: string;
  /** In the order of `ContractKind`: intent, event, state, audit, dlq. */
  readonly kinds: readonly ContractKind[];
  readonly from: Millis;
  readonly until: Millis;
}

/**
 * Encodes and signs a certificate with the agent's key. Throws `InvariantError` for invalid names,
 * kinds or times.
 */
export function issueCertificate(delegation: Delegation, key: Signer): Uint8Array {
  const { agent, host, kinds, from, until } = delegation;
  assert(isPrincipal(agent) && agent.startsWith('agent:'), `"${agent}" is not a valid agent name`);
  assert(isPrincipal(host) && host.startsWith('host:'), `"${host}" is not a valid host name`);
  assert(kinds.length > 0, 'a certificate must cover at least one message kind');
  assert(
    Number.isSafeInteger(from) &&
      Number.isSafeInteger(until) &&
      from >= 0 &&
      until > from &&
      until - from <= CERTIFICATE_LIFE_MAX,
    `a certificate must be valid for 1 to ${CERTIFICATE_LIFE_MAX} ms, got ${from} to ${until}`,
  );
  const head = new Uint8Array(HEAD_BYTES);
  const view = new DataView(head.buffer);
  head[0] = 1;
  for (const kind of kinds) head[1]! |= 1 << KINDS.indexOf(kind);
  head[2] = agent.length;
  head[3] = host.length;
  head.set(key.id, 4);
  view.setBigUint64(20, BigInt(from));
  view.setBigUint64(28, BigInt(until));
  const body = concat(head, utf8(agent), utf8(host));
  return concat(body, key.sign('certificate', body));
}

export type OpenedCertificate =
  /** `key` is the id of the signing key, as text. */
  | { readonly ok: true; readonly delegation: Delegation; readonly key: string }
  | { readonly ok: false; readonly refusal: Refusal };

/**
 * Parses an untrusted certificate. Checks its size, then its key and signature as of `now`, and
 * then its fields. Never throws.
 */
export function openCertificate(bytes: Uint8Array, ring: KeyRing, now: Millis): OpenedCertificate {
  const end = bytes.length - SIGNATURE_BYTES;
  if (
    bytes.length > CERTIFICATE_BYTES_MAX ||
    end < HEAD_BYTES ||
    end !== HEAD_BYTES + bytes[2]! + bytes[3]!
  ) {
    return refuse('invalid', `malformed certificate (${bytes.length} bytes)`);
  }
  const body = bytes.subarray(0, end);
  const id = body.subarray(4, 4 + KEY_ID_BYTES);
  const bad = ring.verify(id, 'certificate', body, bytes.subarray(end), now);
  if (bad !== null) return { ok: false, refusal: bad };
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const layout = body[0]!;
  const bits = body[1]!;
  if (layout !== 1 || bits === 0 || bits >= 1 << KINDS.length) {
    return refuse('invalid', 'unsupported certificate format');
  }
  const from = Number(view.getBigUint64(20));
  const until = Number(view.getBigUint64(28));
  if (!Number.isSafeInteger(until) || until <= from || until - from > CERTIFICATE_LIFE_MAX) {
    return refuse(
      'invalid',
      `the certificate is valid from ${from} to ${until}, but the limit is ${CERTIFICATE_LIFE_MAX} ms`,
    );
  }
  const agent = decodePrincipal(body.subarray(HEAD_BYTES, HEAD_BYTES + body[2]!));
  const host = decodePrincipal(body.subarray(HEAD_BYTES + body[2]!));
  if (!agent.startsWith('agent:') || !host.startsWith('host:')) {
    return refuse('invalid', 'the certificate has invalid names');
  }
  if (ring.memberOf(id) !== agent) {
    return refuse('bad-signature', `the key of ${ring.memberOf(id)} may not sign for ${agent}`);
  }
  const kinds = KINDS.filter((_, bit) => (bits & (1 << bit)) !== 0);
  return { ok: true, delegation: { agent, host, kinds, from, until }, key: keyText(id) };
}

/**
 * Checks that the delegation lets this host send this kind of message for this agent at `now`.
 * Returns null if it does.
 */
export function checkDelegation(
  delegation: Delegation,
  message: { readonly agent: string; readonly host: string; readonly kind: ContractKind },
  now: Millis,
): Refusal | null {
  const { agent, host, kinds, from, until } = delegation;
  const certificateLabel = `the certificate of ${host} for ${agent}`;
  if (message.agent !== agent || message.host !== host) {
    return {
      reason: 'bad-signature',
      detail: `${message.host} sent a message as ${message.agent} using ${certificateLabel}`,
    };
  }
  if (!kinds.includes(message.kind)) {
    return {
      reason: 'denied',
      detail: `${certificateLabel} does not cover messages of kind ${message.kind}`,
    };
  }
  if (now < from - SKEW) {
    return {
      reason: 'bad-signature',
      detail: `${certificateLabel} is not valid for another ${from - now} ms`,
    };
  }
  if (now >= until + SKEW) {
    return {
      reason: 'expired',
      detail: `${certificateLabel} expired ${now - until} ms ago: renew it`,
    };
  }
  return null;
}

/**
 * Whether the agent must sign a message itself, even if its host has a certificate. There are two
 * cases:
 * - The contract has `signing: 'each'`, as for halts, resumes, policies and membership.
 * - The message is an intent that requires the policy gate's approval (`gated`).
 */
export function needsOwnSignature(contract: Pick<Contract, 'kind' | 'risk' | 'signing'>): boolean {
  return contract.signing === 'each' || (contract.kind === 'intent' && contract.risk === 'gated');
}

function decodePrincipal(bytes: Uint8Array): string {
  if (bytes.some((byte) => byte < 0x21 || byte > 0x7e)) return '';
  const text = fromUtf8(bytes);
  return isPrincipal(text) ? text : '';
}

function refuse(reason: Refusal['reason'], detail: string): OpenedCertificate {
  return { ok: false, refusal: { reason, detail } };
}
