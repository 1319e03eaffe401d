/**
 * A peer-to-peer bus for hosts that connect to each other directly, over any transport (`Lines`).
 * Each host is the hub (router) for the messages it sends, and a spoke (client) of every other
 * host's hub. No message passes through a third host, and there is no single point of failure.
 *
 *   a sends ──▶ a's hub ──▶ connection ──▶ b's spoke ──▶ b's receiver
 *   b sends ──▶ b's hub ──▶ connection ──▶ a's spoke ──▶ a's receiver
 *
 * Messages therefore queue in the sender's process. Those for an absent host wait there until they
 * expire. This file tracks the known peers, and the transport discovers them.
 */
import type { Bus, Membership, Receive } from '../../../core/ports/index.ts';
import type { Envelope, Refusal } from '../../../core/protocol/index.ts';
import type { SocketBusOptions } from './socket-bus.ts';
import type { Line } from './socket-frames.ts';
import { SocketHub } from './socket-hub.ts';
import { SocketSpoke } from './socket-spoke.ts';

const PEERS_MAX = 255; // matches the hub's limit on spokes

/**
 * An unauthenticated transport of byte streams (lines) between the hosts of a realm. A host id is
 * 12 hexadecimal digits.
 */
export interface Lines {
  /** Opens a connection. It fails with the code ECONNREFUSED if the host is absent. */
  dial(host: string): Line;
  /** False while no host can be reached. */
  readonly isUp: boolean;
  listen(on: {
    /** Called with each incoming connection. */
    readonly line: (line: Line) => void;
    /** Called when a host announces itself, which it does repeatedly. */
    readonly present: (host: string) => void;
  }): void;
  close(): Promise<void>;
}

export interface PeerBusOptions extends Omit<SocketBusOptions, 'path' | 'direct'> {
  readonly lines: Lines;
}

export class PeerBus implements Bus, Membership {
  readonly #options: PeerBusOptions;
  readonly #hub: SocketHub;
  /** The spoke connected to each peer, by host id. */
  readonly #peers = new Map<string, SocketSpoke>();
  readonly #receivers = new Map<string, Receive>();
  /**
   * The groups, topics and pools that each local address has joined, to repeat the joins for each
   * new peer.
   */
  readonly #joined = new Map<string, Set<string>>();
  /** The hub or spoke that is delivering a message right now. */
  #deliveringBus: SocketHub | SocketSpoke;

  constructor(options: PeerBusOptions) {
    this.#options = options;
    this.#hub = new SocketHub({ ...options, path: '', direct: true });
    this.#deliveringBus = this.#hub;
    options.lines.listen({
      line: (line) => this.#hub.accept(line),
      present: (host) => this.#connectToPeer(host),
    });
  }

  /** Whether the transport is down. */
  get isAway(): boolean {
    return !this.#options.lines.isUp;
  }

  /** The hosts from which this host can currently receive messages. */
  get peers(): readonly string[] {
    return [...this.#peers].filter(([, { connected }]) => connected).map(([host]) => host);
  }

  /**
   * Checks a message's authenticity for the local host. `again` is true for a retried dead letter.
   */
  verify(envelope: Envelope, again: boolean): Refusal | null {
    return this.#deliveringBus.verify(envelope, again);
  }

  /**
   * Sends the peers this host's certificates, which let it send messages for its agents. Call it
   * when there are new ones.
   */
  certify(): void {
    this.#hub.certify();
  }

  send(envelope: Envelope): void {
    this.#hub.send(envelope);
  }

  pressured(audience: string): boolean {
    return this.#hub.pressured(audience);
  }

  attach(address: string, receive: Receive): void {
    this.#hub.attach(address, receive);
    this.#receivers.set(address, receive);
    for (const peer of this.#peers.values()) this.#attachTo(peer, address, receive);
  }

  detach(address: string): void {
    this.#receivers.delete(address);
    for (const each of this.#hubAndSpokes()) each.detach(address);
  }

  resume(address: string): void {
    for (const each of this.#hubAndSpokes()) each.resume(address);
  }

  join(address: string, to: string): void {
    for (const each of this.#hubAndSpokes()) each.join(address, to);
    this.#joined.set(address, (this.#joined.get(address) ?? new Set()).add(to));
  }

  leave(address: string, from: string): void {
    this.#joined.get(address)?.delete(from);
    for (const each of this.#hubAndSpokes()) each.leave(address, from);
  }

  async close(): Promise<void> {
    for (const peer of this.#peers.values()) peer.close();
    this.#peers.clear();
    await this.#hub.close();
    await this.#options.lines.close();
  }

  #hubAndSpokes(): readonly (SocketHub | SocketSpoke)[] {
    return [this.#hub, ...this.#peers.values()];
  }

  #connectToPeer(host: string): void {
    const { identity, lines } = this.#options;
    if (host === identity.host || this.#peers.has(host) || this.#peers.size >= PEERS_MAX) return;
    const peer: SocketSpoke = new SocketSpoke({
      ...this.#options,
      path: '',
      direct: true,
      hub: `host:${identity.realm}/${host}`,
      dial: () => lines.dial(host),
      onUnreachable: () => {
        if (this.#peers.get(host) === peer) this.#peers.delete(host);
        peer.close(); // reconnects when the peer next announces itself
      },
    });
    this.#peers.set(host, peer);
    for (const [address, receive] of this.#receivers) this.#attachTo(peer, address, receive);
    for (const [address, joined] of this.#joined) for (const to of joined) peer.join(address, to);
  }

  #attachTo(peer: SocketSpoke, address: string, receive: Receive): void {
    peer.attach(address, (envelope, pull, received) => {
      this.#deliveringBus = peer;
      try {
        return receive(envelope, pull, received);
      } finally {
        this.#deliveringBus = this.#hub;
      }
    });
  }
}
