/**
 * Authenticates the senders of messages between hosts. A host may send as itself or as one of its
 * actors. It may send as an agent only if it presents a *delegation certificate*, in which the
 * agent's key authorizes that host for a limited time. Some contracts (see `needsOwnSignature`)
 * require more: each message must be signed by its author's own key.
 *
 * This module signs such messages for the local host and its agents, and caches verified
 * certificates. A signature is sent beside its message, not inside it, so signatures are kept in a
 * weak map keyed by the envelope.
 */
import { assert, canonicalJson, fromHex, type Millis, utf8 } from '../../kernel/index.ts';
import {
  type Delegation,
  needsOwnSignature,
  openCertificate,
  checkDelegation,
} from './certificate.ts';
import type { Contract } from '../schemas/contract.ts';
import type { Envelope } from '../transport/envelope.ts';
import { type KeyRing, SKEW } from './key-ring.ts';
import { keyText, type Signer } from './keys.ts';
import type { Refusal } from '../refusal.ts';
import { signMessage, verifyMessage } from './signature.ts';

// About twice 30,000 agents; an evicted certificate must be presented again.
const DELEGATIONS_MAX = 65_536;

export interface SenderAuthenticatorOptions {
  /** The public keys of the realm's members, with their validity and revocations. */
  readonly ring: KeyRing;
  /** `host:<realm>/<host>` */
  readonly host: string;
  /**
   * Looks up a contract. Returns undefined for an unknown type, whose message becomes a dead
   * letter.
   */
  readonly contract: (type: string) => Contract | undefined;
  /** The key of this host or of one of its agents. */
  readonly signer: (member: string, now: Millis) => Signer;
}

/** A verified certificate: what it permits (`delegation`), and the id of the key that signed it. */
interface PresentedCertificate {
  readonly delegation: Delegation;
  readonly key: string;
}

export class SenderAuthenticator {
  readonly #options: SenderAuthenticatorOptions;
  /**
   * Certificates by agent and then by host. An agent that has moved may still have messages in
   * flight from its old host.
   */
  readonly #delegations = new Map<string, Map<string, PresentedCertificate>>();
  readonly #signatures = new WeakMap<Envelope, Uint8Array>();
  #hasSignatures = false;

  constructor(options: SenderAuthenticatorOptions) {
    this.#options = options;
  }

  /**
   * Signs the envelope as its author if the contract requires it. A forwarded message keeps its
   * existing signature.
   */
  sign(
    envelope: Envelope,
    now: Millis,
  ):
    | { readonly ok: true; readonly envelope: Envelope }
    | { readonly ok: false; readonly refusal: Refusal } {
    const contract = this.#options.contract(envelope.type);
    if (contract === undefined || !needsOwnSignature(contract) || this.#signatures.has(envelope)) {
      return { ok: true, envelope };
    }
    const author = signingPrincipal(envelope.source);
    if (author !== this.#options.host && !author.startsWith('agent:')) {
      return {
        ok: false,
        refusal: { reason: 'denied', detail: `${this.#options.host} has no key for ${author}` },
      };
    }
    const key = this.#options.signer(author, now);
    const signed = { ...envelope, keyId: keyText(key.id) };
    const bytes = signedBytes(signed);
    if (bytes === null) {
      const detail = `${envelope.type} ${envelope.id} contains a value that cannot be signed: write fractional numbers as strings`;
      return { ok: false, refusal: { reason: 'invalid', detail } };
    }
    this.#storeSignature(signed, signMessage(bytes, key));
    return { ok: true, envelope: signed };
  }

  /** The 80-byte signature to send before the message, or undefined if it has none. */
  findSignature(envelope: Envelope): Uint8Array | undefined {
    return this.#hasSignatures ? this.#signatures.get(envelope) : undefined;
  }

  /** Verifies and caches an agent's certificate that `host` has presented. */
  addCertificate(certificate: Uint8Array, host: string, now: Millis): Refusal | null {
    const opened = openCertificate(certificate, this.#options.ring, now);
    if (!opened.ok) return opened.refusal;
    const { delegation } = opened;
    if (delegation.host !== host) {
      return {
        reason: 'bad-signature',
        detail: `${host} presented a certificate that ${delegation.agent} issued to ${delegation.host}`,
      };
    }
    const hosts =
      this.#delegations.get(delegation.agent) ?? new Map<string, PresentedCertificate>();
    for (const [other, presented] of hosts) {
      if (now >= presented.delegation.until + SKEW) hosts.delete(other);
    }
    this.#delegations.delete(delegation.agent);
    this.#delegations.set(delegation.agent, hosts.set(host, opened));
    if (this.#delegations.size > DELEGATIONS_MAX) {
      this.#delegations.delete(this.#delegations.keys().next().value!);
    }
    return null;
  }

  /**
   * Checks that the peer `host` may send this envelope, and returns null if so. The first matching
   * case applies:
   * - The contract needs the author's own signature, which is then verified.
   * - The peer is the source, or is the hub of the bus (`relays`), which has already checked the
   *   original sender. The message passes.
   * - Otherwise the peer needs a certificate from the agent.
   */
  checkSender(
    envelope: Envelope,
    host: string,
    signature: Uint8Array | null,
    relays: boolean,
    now: Millis,
  ): Refusal | null {
    const { source } = envelope;
    const isFromHostItself =
      source.startsWith(host) && (source.length === host.length || source[host.length] === '/');
    const contract = this.#options.contract(envelope.type);
    const needsSignature = contract !== undefined && needsOwnSignature(contract);
    const refusal = needsSignature
      ? this.#checkOwnSignature(envelope, signature, now)
      : isFromHostItself || relays
        ? null
        : this.#checkCertificate(envelope, host, contract, now);
    if (refusal !== null) return refusal;
    if (
      needsSignature &&
      !isFromHostItself &&
      !relays &&
      !source.startsWith('agent:') &&
      !source.startsWith('operator:')
    ) {
      return {
        reason: 'bad-signature',
        detail: `${host} sent a message in the name of another host, ${source}`,
      };
    }
    if (signature !== null) this.#storeSignature(envelope, signature);
    return null;
  }

  /**
   * Checks the sender of a message that does not come from the bus, and so has not passed
   * `checkSender`.
   * - A message that this host wrote passes.
   * - A retried dead letter (`isRetry`) passes if its author's key is still valid.
   * - Any other message is refused.
   */
  verify(envelope: Envelope, isRetry: boolean, now: Millis): Refusal | null {
    const { source, keyId } = envelope;
    if (signingPrincipal(source) === this.#options.host) return null;
    if (!isRetry) {
      return {
        reason: 'bad-signature',
        detail: `message ${envelope.id} from ${source} did not arrive over an authenticated session`,
      };
    }
    const id = fromHex(keyId);
    return keyId === '' || id === null
      ? this.revoked(envelope, now)
      : this.#options.ring.accepts(id, now);
  }

  /** Rejects a message whose author has been revoked, however it arrived. */
  revoked({ id, source }: Envelope, now: Millis): Refusal | null {
    const { ring, host } = this.#options;
    if (!ring.hasRevoked) return null;
    const author = signingPrincipal(source);
    if (author === host || !ring.isOut(author, now)) return null;
    return {
      reason: 'bad-signature',
      detail: `message ${id} is from ${author}, which was revoked`,
    };
  }

  #storeSignature(envelope: Envelope, signature: Uint8Array): void {
    this.#hasSignatures = true;
    this.#signatures.set(envelope, signature);
  }

  #checkOwnSignature(
    envelope: Envelope,
    signature: Uint8Array | null,
    now: Millis,
  ): Refusal | null {
    const author = signingPrincipal(envelope.source);
    const what = `${envelope.type} ${envelope.id} from ${author}`;
    if (signature === null) {
      return {
        reason: 'bad-signature',
        detail: `${what} needs its own signature: no certificate covers it`,
      };
    }
    const { time, ttl } = envelope;
    if (now > time + ttl + SKEW || time > now + SKEW) {
      return {
        reason: 'expired',
        detail: `${what} was signed ${now - time} ms ago and its ttl is ${ttl} ms: sign it again`,
      };
    }
    const bytes = signedBytes(envelope);
    if (bytes === null) {
      return { reason: 'invalid', detail: `${what} contains a value that cannot be signed` };
    }
    return verifyMessage(bytes, signature, author, this.#options.ring, now);
  }

  /**
   * Checks that `host` has presented a valid certificate for the sending agent, and that it covers
   * this kind of contract.
   */
  #checkCertificate(
    envelope: Envelope,
    host: string,
    contract: Contract | undefined,
    now: Millis,
  ): Refusal | null {
    const { source, type } = envelope;
    if (!source.startsWith('agent:')) {
      return {
        reason: 'bad-signature',
        detail: `${host} may not send messages as ${source.slice(0, 200)}`,
      };
    }
    const presented = this.#delegations.get(source)?.get(host);
    if (presented === undefined) {
      return {
        reason: 'bad-signature',
        detail: `${host} presented no certificate for ${source.slice(0, 200)}`,
      };
    }
    if (this.#options.ring.isRevoked(presented.key, now)) {
      return {
        reason: 'bad-signature',
        detail: `${host} sent a message as ${source} using key ${presented.key}, which was revoked`,
      };
    }
    const kind = contract?.kind ?? KIND.exec(type)?.[1];
    if (kind === undefined) {
      return { reason: 'invalid', detail: `"${type.slice(0, 100)}" is not a valid contract name` };
    }
    return checkDelegation(
      presented.delegation,
      { agent: source, host, kind: kind as Contract['kind'] },
      now,
    );
  }
}

const KIND = /^[a-z][a-z0-9-]*\.(intent|event|state|audit|dlq)\./;

/**
 * The principal whose key signs for a source. An actor's messages are signed with its host's key.
 */
function signingPrincipal(source: string): string {
  if (!source.startsWith('host:')) return source;
  const [realm, host] = source.split('/', 2);
  return `${realm}/${host}`;
}

/**
 * The bytes that a signature covers: the whole envelope except `dependsOn` and `place`, which the
 * host sets. Null if it cannot be signed.
 */
function signedBytes(envelope: Envelope): Uint8Array | null {
  assert(envelope.data !== undefined, `message ${envelope.id} was not read yet`);
  try {
    return utf8(canonicalJson({ ...envelope, dependsOn: 0, place: null }));
  } catch {
    return null; // the envelope contains a value that is not JSON
  }
}
