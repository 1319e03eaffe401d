/**
 * Adds peers at the end of a stream to the bus of an open memory. Messages of the sync protocol travel as their bytes, and all others
 * as CloudEvents: shares, messages between agents, and snapshots.
 */
import { randomBytes } from 'node:crypto';
import { memory, memorySync } from '../../core/contracts/index.ts';
import { base64, fromBase64, type Id } from '../../core/kernel/index.ts';
import type { Bus, Membership } from '../../core/ports/index.ts';
import { type Envelope, makeEnvelope, readCloudEvent, writeCloudEvent } from '../../core/protocol/index.ts';
import { inProcessBus } from '../../runtime/embedded/index.ts';
import { MemoryRefused } from './errors.ts';
import type { MemoryOptions } from './options.ts';

/** The first byte of a CloudEvent, and of no message of the sync protocol. */
export const CLOUD_EVENT = 0x7b;

/** Neither these nor session messages are stored or retried by the host, so their age does not matter. */
const TIMELESS: ReadonlySet<string> = new Set([memory.SnapshotIntent.type, memory.SnapshotEvent.type, memory.HeadsState.type]);

export interface Route {
  /** This memory's address. */
  readonly own: string;
  /** The address under which this memory knows the peer. */
  readonly peer: string;
  /** The peer is a copy or a namesake with the same address, so each side knows the other under an alias. */
  readonly isAlias: boolean;
}

/** Where the frames for a peer go. */
export interface FrameSink {
  send(bytes: Uint8Array): void;
  readonly pressed: boolean;
}

export interface Connection {
  /** Takes a frame from the peer. */
  receive(bytes: Uint8Array): void;
  close(): void;
}

export class StreamBus {
  readonly #isPrivate: boolean;
  readonly #sinks: Map<string, FrameSink> = new Map();
  readonly #carried: WeakSet<Envelope> = new WeakSet();
  readonly #onClose: (() => void)[] = [];
  #base: (Bus & Membership) | null = null;
  #inbound: Bus | null = null;
  /** The host's time minus the monotonic time. A host runs ahead of the wall clock after that was set back. */
  #hostOffset = -Infinity;

  constructor({ brief = false, bus, peers = 'none' }: MemoryOptions) {
    this.#isPrivate = bus === undefined ? peers === 'none' : brief;
  }

  /** The host's bus, with the connected peers as further addresses. */
  wrap(base: Bus & Membership): Bus & Membership {
    const inbound = inProcessBus({ now: () => Date.now(), onUndelivered: () => {} });
    [this.#base, this.#inbound] = [base, inbound];
    return {
      get isAway() {
        return base.isAway === true;
      },
      send: (envelope) => {
        const sink = this.#sinks.size === 0 ? undefined : this.#sinks.get(hostOf(envelope.audience));
        if (sink === undefined) return base.send(envelope);
        this.#hostOffset = Math.max(this.#hostOffset, envelope.time - performance.now());
        forward(envelope, sink);
      },
      pressured: (audience) => this.#sinks.get(audience)?.pressed ?? base.pressured(audience),
      attach(address, receive) {
        base.attach(address, receive);
        inbound.attach(address, receive);
      },
      detach(address) {
        base.detach(address);
        inbound.detach(address);
      },
      resume(address) {
        base.resume(address);
        inbound.resume(address);
      },
      join: (address, to) => base.join(address, to),
      leave: (address, from) => base.leave(address, from),
    };
  }

  /** Whether a message came over a stream. It has no signature: the stream is the credential. */
  carries(envelope: Envelope): boolean {
    return this.#carried.has(envelope);
  }

  connect({ own, peer, isAlias }: Route, sink: FrameSink): Connection {
    if (this.#sinks.has(peer))
      throw new MemoryRefused('unavailable', `a sync with ${peer} is already in progress: retry when it has ended`);
    this.#sinks.set(peer, sink);
    // Durable messages that have waited for this peer leave now. A sync session starts over, so its messages are stale.
    if (this.#isPrivate) {
      this.#base!.attach(peer, (envelope) => {
        if (envelope.type !== memorySync.SessionEvent.type) forward(envelope, sink);
        return true;
      });
    }
    return {
      receive: (bytes) => {
        // Sync messages get this host's time, or it would drop them as expired when the clocks differ.
        const time = Math.max(Date.now(), Math.floor(this.#hostOffset + performance.now()));
        const read = bytes[0] === CLOUD_EVENT ? readEvent(bytes, { own, peer, isAlias }) : sessionEvent(bytes, peer, own, time);
        if (read === null || this.#sinks.get(peer) !== sink) return;
        const envelope = TIMELESS.has(read.type) ? { ...read, time } : read;
        this.#carried.add(envelope);
        this.#inbound!.send(envelope);
      },
      close: () => {
        if (this.#sinks.get(peer) !== sink) return;
        this.#sinks.delete(peer);
        if (this.#isPrivate) this.#base!.detach(peer);
      },
    };
  }

  /** Calls `listener` when the host closes. Returns a function that cancels it. */
  onClose(listener: () => void): () => void {
    this.#onClose.push(listener);
    return () => void (this.#onClose.includes(listener) && this.#onClose.splice(this.#onClose.indexOf(listener), 1));
  }

  close(): void {
    for (const listener of this.#onClose.splice(0)) listener();
  }
}

function forward(envelope: Envelope, sink: FrameSink): void {
  if (envelope.type === memorySync.SessionEvent.type) {
    const bytes = fromBase64((envelope.data as { readonly bytes: string }).bytes);
    if (bytes !== null) sink.send(bytes);
    return;
  }
  const event = writeCloudEvent(envelope);
  if (event.ok) sink.send(event.value);
}

function sessionEvent(bytes: Uint8Array, source: string, audience: string, time: number): Envelope {
  const id = randomBytes(16).toString('hex') as Id;
  const headers = { id, source, time, subject: memory.MEMORY_ROOM, audience };
  return makeEnvelope(memorySync.SessionEvent, { bytes: base64(bytes) }, headers);
}

/** Null unless it is a valid event from the peer to this host. */
function readEvent(bytes: Uint8Array, { own, peer, isAlias }: Route): Envelope | null {
  const read = readCloudEvent(bytes, Date.now());
  if (!read.ok) return null;
  const { source, audience } = read.value;
  if (!isAlias) return hostOf(source) === peer && hostOf(audience) === own ? read.value : null;
  if (hostOf(source) !== own) return null;
  return { ...read.value, source: peer + source.slice(own.length), audience: own + audience.slice(hostOf(audience).length) };
}

/** `host:<realm>/<id>` of an address at that host. */
function hostOf(address: string): string {
  return address.split('/', 2).join('/');
}
