/**
 * The bus of hosts that reach each other directly, whatever carries their lines. Each host is the hub of what it says itself and a
 * spoke of every other one, so that nothing goes through a third host and none of them is needed by the rest.
 *
 *   a says ──▶ exchange of a ──▶ line a-b ──▶ receiver of b        b says ──▶ exchange of b ──▶ line b-a ──▶ receiver of a
 *
 * What a host says waits in its own process: in turns for a pool, in a queue for each member of a group, until it expires for a host
 * that is not there. Owns who is there; it finds nobody itself: the lines say whom they hear of.
 */
import type { Bus, Membership, Receive } from '../../../core/ports/index.ts';
import type { Envelope, Refusal } from '../../../core/protocol/index.ts';
import type { SocketBusOptions } from './socket-bus.ts';
import type { Line } from './socket-frames.ts';
import { SocketHub } from './socket-hub.ts';
import { SocketSpoke } from './socket-spoke.ts';

const PEERS_MAX = 255; // as many as a hub has places for

/** How the hosts of one realm reach each other, below everything that they believe. Hosts are 12 hexadecimal digits. */
export interface Lines {
  /** Ends with the code ECONNREFUSED when that host is not there. */
  dial(host: string): Line;
  /** False while no host can be reached. */
  readonly isUp: boolean;
  listen(on: {
    /** Another host began one. */
    readonly line: (line: Line) => void;
    /** That host is there, now or still. */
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
  /** By host. */
  readonly #peers = new Map<string, SocketSpoke>();
  readonly #receivers = new Map<string, Receive>();
  readonly #joined = new Map<string, Set<string>>();
  /** Who is handing something over right now. */
  #speaking: SocketHub | SocketSpoke;

  constructor(options: PeerBusOptions) {
    this.#options = options;
    this.#hub = new SocketHub({ ...options, path: '', direct: true });
    this.#speaking = this.#hub;
    options.lines.listen({ line: (line) => this.#hub.accept(line), present: (host) => this.#meet(host) });
  }

  get isAway(): boolean {
    return !this.#options.lines.isUp;
  }

  /** Hosts whose messages are heard here. */
  get peers(): readonly string[] {
    return [...this.#peers].filter(([, { connected }]) => connected).map(([host]) => host);
  }

  verify(envelope: Envelope, again: boolean): Refusal | null {
    return this.#speaking.verify(envelope, again);
  }

  /** The identity has new certificates. */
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
    for (const each of this.#all()) each.detach(address);
  }

  resume(address: string): void {
    for (const each of this.#all()) each.resume(address);
  }

  join(address: string, to: string): void {
    for (const each of this.#all()) each.join(address, to);
    this.#joined.set(address, (this.#joined.get(address) ?? new Set()).add(to));
  }

  leave(address: string, from: string): void {
    this.#joined.get(address)?.delete(from);
    for (const each of this.#all()) each.leave(address, from);
  }

  async close(): Promise<void> {
    for (const peer of this.#peers.values()) peer.close();
    this.#peers.clear();
    await this.#hub.close();
    await this.#options.lines.close();
  }

  #all(): readonly (SocketHub | SocketSpoke)[] {
    return [this.#hub, ...this.#peers.values()];
  }

  #meet(host: string): void {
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
        peer.close(); // it is met again when it is heard of
      },
    });
    this.#peers.set(host, peer);
    for (const [address, receive] of this.#receivers) this.#attachTo(peer, address, receive);
    for (const [address, joined] of this.#joined) for (const to of joined) peer.join(address, to);
  }

  #attachTo(peer: SocketSpoke, address: string, receive: Receive): void {
    peer.attach(address, (envelope, pull, received) => {
      this.#speaking = peer;
      try {
        return receive(envelope, pull, received);
      } finally {
        this.#speaking = this.#hub;
      }
    });
  }
}
