/**
 * Connects the hosts of a realm on one machine. One host is the hub, which listens on a Unix socket
 * and routes all messages. The others are spokes, which connect to it. This file elects the hub
 * through one key of the coordination store (`Register`): the first host to write the key wins, and
 * another takes over when the hub becomes unreachable.
 *
 *   no entry, or hub unreachable ──▶ listen ──▶ compare-and-swap ──won───▶ hub
 *                                                                └─lost──▶ spoke
 *   entry names another host ──▶ spoke (also a former hub that hung and was replaced)
 */
import { randomBytes } from 'node:crypto';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import type { Bus, Membership, Receive, Register, Registered } from '../../../core/ports/index.ts';
import type { Envelope, Refusal } from '../../../core/protocol/index.ts';
import { ensurePrivateDirectory } from '../control/server.ts';
import { socketHome } from '../places.ts';
import type { SocketBusOptions } from './socket-bus.ts';
import { SocketHub } from './socket-hub.ts';
import { SocketSpoke } from './socket-spoke.ts';

const HUB = 'hub';
const RETRY_MS = 100; // delay after a coordination store error

export interface MachineBusOptions extends Omit<SocketBusOptions, 'path'> {
  readonly register: Register;
  /** Directory for the sockets. It must be short, because a socket path is limited to 107 bytes. */
  readonly sockets?: string;
}

/** The value stored under the `hub` key. */
interface HubEntry {
  /** `host:<realm>/<host>` */
  readonly host: string;
  readonly path: string;
}

export class MachineBus implements Bus, Membership {
  readonly #options: MachineBusOptions;
  readonly #name: string;
  readonly #receivers = new Map<string, Receive>();
  /**
   * The groups, topics and pools that each local address has joined. They are joined again after a
   * role change.
   */
  readonly #joined = new Map<string, Set<string>>();
  #bus: SocketHub | SocketSpoke | null = null;
  /**
   * The bus that is delivering a message right now. After a role change, this may still be the
   * previous bus.
   */
  #deliveringBus: SocketHub | SocketSpoke | null = null;
  /** Revision of the hub entry on which the current role is based. */
  #revision = 0;
  #election: Promise<void> | null = null;
  #unwatch: () => void = () => {};
  #closed = false;

  private constructor(options: MachineBusOptions) {
    this.#options = options;
    this.#name = `host:${options.identity.realm}/${options.identity.host}`;
  }

  /**
   * Joins the bus as hub or spoke. Rejects with `RegisterError`, or if the socket cannot be
   * created.
   */
  static async open(options: MachineBusOptions): Promise<MachineBus> {
    const bus = new MachineBus(options);
    await bus.#elect();
    bus.#unwatch = options.register.watch(HUB, ({ revision }) => bus.#onHubChanged(revision));
    return bus;
  }

  get role(): 'hub' | 'spoke' {
    return this.#bus instanceof SocketHub ? 'hub' : 'spoke';
  }

  /**
   * Checks a message's authenticity for the local host. `again` is true for a retried dead letter.
   */
  verify(envelope: Envelope, again: boolean): Refusal | null {
    return (this.#deliveringBus ?? this.#bus!).verify(envelope, again);
  }

  /**
   * Call when this host has new certificates, which let it send messages for its agents. Only a
   * spoke sends them, because the hub is the side that checks them.
   */
  certify(): void {
    if (this.#bus instanceof SocketSpoke) this.#bus.certify();
  }

  send(envelope: Envelope): void {
    this.#bus!.send(envelope);
  }

  pressured(audience: string): boolean {
    return this.#bus!.pressured(audience);
  }

  attach(address: string, receive: Receive): void {
    this.#attachTo(this.#bus!, address, receive);
    this.#receivers.set(address, receive);
  }

  detach(address: string): void {
    this.#receivers.delete(address);
    this.#bus!.detach(address);
  }

  resume(address: string): void {
    this.#bus!.resume(address);
  }

  join(address: string, to: string): void {
    this.#bus!.join(address, to);
    this.#joined.set(address, (this.#joined.get(address) ?? new Set()).add(to));
  }

  leave(address: string, from: string): void {
    this.#joined.get(address)?.delete(from);
    this.#bus!.leave(address, from);
  }

  /**
   * A hub first removes its entry from the coordination store, so that another host takes over
   * immediately.
   */
  async close(): Promise<void> {
    this.#closed = true;
    this.#unwatch();
    await this.#election;
    const bus = this.#bus!;
    if (bus instanceof SocketSpoke) return void bus.close();
    // On failure, the other hosts notice when they cannot connect.
    await this.#swapHubEntry(this.#revision, null).catch(() => {});
    await bus.close();
  }

  /** A change is reported only once, and a running election may have read the entry before it. */
  #onHubChanged(revision: number): void {
    if (revision <= this.#revision) return;
    if (this.#election === null) this.#scheduleElection();
    else void this.#election.then(() => this.#onHubChanged(revision));
  }

  #scheduleElection(unreachable = 0): void {
    if (this.#closed || this.#election !== null) return;
    this.#election = this.#elect(unreachable)
      .catch(() => void setTimeout(() => this.#scheduleElection(unreachable), RETRY_MS).unref())
      .finally(() => (this.#election = null));
  }

  /**
   * Becomes a spoke of the current hub, or tries to become the hub. If a hub did not respond,
   * `unreachable` is the revision of its entry, which may then be replaced. Otherwise it is 0.
   */
  async #elect(unreachable = 0): Promise<void> {
    const { register } = this.#options;
    const entry = await new Promise<Registered | null>((resolve, reject) =>
      register.read(HUB, (error, found) => (error === null ? resolve(found) : reject(error))),
    );
    if (entry !== null && entry.revision !== unreachable) {
      if (entry.revision !== this.#revision) this.#becomeSpoke(entry);
      return;
    }
    const { sockets = socketHome() } = this.#options;
    ensurePrivateDirectory(sockets);
    const path = join(sockets, `${randomBytes(6).toString('hex')}.sock`);
    const hub = new SocketHub({ ...this.#options, path });
    let swapped: number | null = null;
    try {
      await hub.listen();
      swapped = await this.#swapHubEntry(entry?.revision ?? 0, { host: this.#name, path });
    } finally {
      if (swapped === null) await hub.close();
    }
    if (swapped === null) return this.#elect();
    // Remove the previous hub's socket, which a killed process leaves behind.
    if (entry !== null) rmSync((JSON.parse(entry.value) as HubEntry).path, { force: true });
    this.#switchTo(hub, swapped);
  }

  #becomeSpoke({ value, revision }: Registered): void {
    const { host, path } = JSON.parse(value) as HubEntry;
    if (this.#bus instanceof SocketSpoke) {
      this.#revision = revision;
      return this.#bus.follow(host, path);
    }
    const spoke = new SocketSpoke({
      ...this.#options,
      hub: host,
      path,
      onUnreachable: () => this.#scheduleElection(this.#revision),
      onBroken: (refusal, peer, fromPeer) => {
        this.#options.onBroken?.(refusal, peer, fromPeer);
        // This host has rejected the hub's signature, so the hub's key is no longer valid. Elect
        // another hub.
        if (refusal.reason === 'bad-signature' && !fromPeer) this.#scheduleElection(this.#revision);
      },
    });
    this.#switchTo(spoke, revision);
  }

  /**
   * Switches to `bus`: restores the receivers and memberships, and resends unacknowledged messages.
   */
  #switchTo(bus: SocketHub | SocketSpoke, revision: number): void {
    const before = this.#bus;
    this.#bus = bus;
    this.#revision = revision;
    for (const [address, receive] of this.#receivers) this.#attachTo(bus, address, receive);
    for (const [address, joined] of this.#joined) for (const to of joined) bus.join(address, to);
    if (before instanceof SocketSpoke) for (const envelope of before.close()) bus.send(envelope);
    else void before?.close();
  }

  #attachTo(bus: SocketHub | SocketSpoke, address: string, receive: Receive): void {
    bus.attach(address, (envelope, pull, received) => {
      this.#deliveringBus = bus;
      try {
        return receive(envelope, pull, received);
      } finally {
        this.#deliveringBus = null;
      }
    });
  }

  /**
   * Compare-and-swaps the hub entry. Returns the new revision, or null if another host changed it
   * first.
   */
  #swapHubEntry(expected: number, entry: HubEntry | null): Promise<number | null> {
    return new Promise((resolve, reject) =>
      this.#options.register.swap(
        HUB,
        expected,
        entry === null ? null : JSON.stringify(entry),
        (error, swapped) => {
          if (swapped === null) {
            reject(error ?? new Error('the coordination store did not respond'));
          } else {
            resolve(swapped.ok ? swapped.revision : null);
          }
        },
      ),
    );
  }
}
