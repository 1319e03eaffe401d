/**
 * Authentication and authorization for one process on the socket bus. This class does three things:
 * - It creates the authenticated connections.
 * - It checks, with `SenderAuthenticator`, that a peer may send each message in its author's name.
 *   That needs a certificate, by which an agent lets a host send for it. Some contracts also need
 *   the author's own signature. Both travel as control messages, which this class writes and reads.
 * - It drops the message properties that a local receiver's contract version does not know.
 */
import { base64, fromBase64, fromHex } from '../../../core/kernel/index.ts';
import {
  type Envelope,
  FrameAuthenticator,
  projectMessage,
  type Receive,
  type Refusal,
  SenderAuthenticator,
} from '../../../core/protocol/index.ts';
import type { SocketBusOptions } from './socket-bus.ts';
import { type Line, Outgoing } from './socket-frames.ts';
import { type LinkOptions, SocketLink } from './socket-link.ts';
import { type ControlMessage, controlEnvelope, LinkContract } from './socket-control.ts';

// Wire number of the control contract; no other built-in or fleet contract has it.
const LINK_NUMBER = 20;
const REJECTIONS_MAX = 16; // rejected messages after which a connection is closed

interface ConnectionState {
  /** The signature of the message that comes next. */
  signature: { readonly id: string; readonly bytes: Uint8Array } | null;
  refused: number;
}

export class SocketTrust {
  readonly #options: SocketBusOptions;
  readonly #relayed: boolean;
  readonly #frameVerifier: FrameAuthenticator;
  readonly #senderAuthenticator: SenderAuthenticator;
  readonly #signedFrameCounts = new Map<string, number>();
  readonly #connectionStates = new WeakMap<SocketLink, ConnectionState>();
  /**
   * The message being delivered, as the receiver sees it and as it was before unknown properties
   * were dropped.
   */
  #delivering: readonly [Envelope, Envelope] | null = null;

  /**
   * `relayed` is true if incoming messages were already authorized by the hub, the process that
   * routes all messages of the bus.
   */
  constructor(options: SocketBusOptions, relayed: boolean) {
    const { realm, host, ring, contracts, signer } = options.identity;
    contracts.add(LinkContract, LINK_NUMBER);
    this.#options = options;
    this.#relayed = relayed;
    this.#frameVerifier = new FrameAuthenticator({ ring, realm, host, since: options.now() });
    this.#senderAuthenticator = new SenderAuthenticator({
      ring,
      host: `host:${realm}/${host}`,
      contract: (type) => contracts.get(type),
      signer,
    });
  }

  /**
   * Creates an authenticated connection. `peer` is the host to connect to, or null on the listening
   * side.
   */
  link(
    socket: Line,
    peer: string | null,
    on: Pick<LinkOptions, 'onFirstHandshake' | 'onKeyRenewed' | 'onFrame'>,
  ): SocketLink {
    const { identity, now, onBroken } = this.#options;
    const connection = new SocketLink({
      ...on,
      socket,
      identity,
      now,
      peer,
      door: this.#frameVerifier,
      nextSigned: (to) => {
        const next = (this.#signedFrameCounts.get(to) ?? 0) + 1;
        this.#signedFrameCounts.set(to, next);
        return next;
      },
      onBroken: (refusal, from, fromPeer) => onBroken?.(refusal, from, fromPeer),
      onForged: (refusal, key) => this.#reportForgery(refusal, key, connection.peer!),
    });
    this.#connectionStates.set(connection, { signature: null, refused: 0 });
    return connection;
  }

  /**
   * Creates a send queue that puts the author's signature, if there is one, in front of each
   * message.
   */
  outgoing(onRefused: (envelope: Envelope, refusal: Refusal) => void): Outgoing {
    const { now } = this.#options;
    const before = (envelope: Envelope): Envelope | null => {
      const signature = this.#senderAuthenticator.findSignature(envelope);
      if (signature === undefined) return null;
      return controlEnvelope(
        { do: 'signed', address: envelope.id, other: base64(signature) },
        now(),
        envelope.priority,
      );
    };
    return new Outgoing({ now, before, onRefused });
  }

  /**
   * Signs the message if its contract requires it. On failure, calls `onUndelivered` and returns
   * null.
   */
  sign(envelope: Envelope): Envelope | null {
    const { now, onUndelivered } = this.#options;
    const signed = this.#senderAuthenticator.sign(envelope, now());
    if (signed.ok) return signed.envelope;
    onUndelivered(envelope, signed.refusal);
    return null;
  }

  certificates(): readonly (Pick<ControlMessage, 'do'> & Partial<ControlMessage>)[] {
    const ownCertificates = this.#options.identity.certificates?.() ?? [];
    return ownCertificates.map((bytes) => ({ do: 'certificate', other: base64(bytes) }));
  }

  /** Handles a certificate or signature control message. Returns false for any other kind. */
  handleTrustControl(control: ControlMessage, from: SocketLink): boolean {
    const bytes =
      control.do === 'certificate' || control.do === 'signed' ? fromBase64(control.other) : null;
    if (control.do === 'certificate') {
      const refusal =
        bytes === null
          ? ({ reason: 'invalid', detail: 'a certificate is not valid base64' } as const)
          : this.#senderAuthenticator.addCertificate(bytes, from.peer!, this.#options.now());
      if (refusal !== null) this.#countRejection(refusal, from);
      return true;
    }
    if (control.do !== 'signed') return false;
    this.#connectionStates.get(from)!.signature =
      bytes === null ? null : { id: control.address, bytes };
    return true;
  }

  /**
   * Returns why the peer may not send this message, or null if it may. Too many rejections close
   * the connection.
   */
  authorize(envelope: Envelope, from: SocketLink): Refusal | null {
    const state = this.#connectionStates.get(from)!;
    const signature = state.signature?.id === envelope.id ? state.signature.bytes : null;
    state.signature = null;
    const refusal = this.#senderAuthenticator.checkSender(
      envelope,
      from.peer!,
      signature,
      this.#relayed,
      this.#options.now(),
    );
    if (refusal === null) return null;
    this.#countRejection(refusal, from);
    const { identity, onBreach } = this.#options;
    if (signature !== null) {
      this.#reportForgery(refusal, fromHex(envelope.keyId), from.peer!);
    }
    // A contract with the risk `gated` needs a policy decision, and a correct sender always signs
    // such a message. An unsigned one has therefore bypassed the sender's bus and its policy gate.
    else if (
      refusal.reason === 'bad-signature' &&
      identity.contracts.get(envelope.type)?.risk === 'gated'
    ) {
      onBreach?.('gate-bypass', from.peer!, refusal.detail);
    }
    return refusal;
  }

  /**
   * Checks a message's authenticity for the local host. `again` is true for a retried dead letter.
   * The message that is being delivered right now was already authorized or was sent locally, so it
   * is only checked for a revoked key.
   */
  verify(envelope: Envelope, again: boolean): Refusal | null {
    const { now } = this.#options;
    if (this.#delivering?.includes(envelope) === true) {
      return this.#senderAuthenticator.revoked(envelope, now());
    }
    return this.#senderAuthenticator.verify(envelope, again, now());
  }

  /**
   * Wraps a receiver so that it sees only the properties that its version of the contract defines.
   */
  wrapReceiver(receive: Receive): Receive {
    const { identity, onProjected } = this.#options;
    const deliver = (envelope: Envelope, pull: boolean, received: Envelope): boolean => {
      this.#delivering = [envelope, received];
      try {
        return receive(envelope, pull, received);
      } finally {
        this.#delivering = null;
      }
    };
    return (envelope, pull) => {
      const contract = identity.contracts.get(envelope.type);
      if (contract === undefined || envelope.dataschema === contract.hash) {
        return deliver(envelope, pull, envelope);
      }
      const projected = projectMessage(contract, envelope.data);
      if (!projected.ok || projected.dropped.length === 0) return deliver(envelope, pull, envelope);
      if (!deliver({ ...envelope, data: projected.value }, pull, envelope)) return false;
      onProjected?.(envelope.type, projected.dropped);
      return true;
    };
  }

  /**
   * Reports a bad signature as a security violation (`onBreach`), but only if the key is currently
   * valid. `ring.accepts` returns null for a valid key. A message with a revoked or unknown key is
   * merely rejected.
   */
  #reportForgery(refusal: Refusal, key: Uint8Array | null, peer: string): void {
    const { identity, now, onBreach } = this.#options;
    if (
      refusal.reason !== 'bad-signature' ||
      key === null ||
      identity.ring.accepts(key, now()) !== null
    ) {
      return;
    }
    onBreach?.('bad-signature', peer, refusal.detail);
  }

  #countRejection(refusal: Refusal, from: SocketLink): void {
    const state = this.#connectionStates.get(from)!;
    state.refused += 1;
    if (state.refused !== REJECTIONS_MAX) return;
    const detail = `${state.refused} messages were rejected, most recently because ${refusal.detail}`;
    // Wait two turns, so that the sender first receives each rejection and does not resend those
    // messages after reconnecting.
    setImmediate(() => setImmediate(() => from.closeWithError({ ...refusal, detail })));
  }
}
