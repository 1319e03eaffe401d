/**
 * Extends the message bus of an open memory with peers that are connected over a byte stream.
 * Messages of the sync protocol (`SessionEvent`) travel as raw bytes. All others, such as shared
 * memories, messages between agents and snapshots, travel as CloudEvents.
 */
import { randomBytes } from 'node:crypto';
import { memory, memorySync } from '../../../core/contracts/index.ts';
import { base64, fromBase64, type Id } from '../../../core/kernel/index.ts';
import type { Bus, Membership } from '../../../core/ports/index.ts';
import {
  type Envelope,
  makeEnvelope,
  readCloudEvent,
  writeCloudEvent,
} from '../../../core/protocol/index.ts';
import { inProcessBus } from '../../../runtime/embedded/bus/in-process-bus.ts';
import { MemoryRefused } from '../errors.ts';
import type { MemoryOptions } from '../options.ts';

/** The first byte of a JSON CloudEvent (`{`). No sync protocol message starts with it. */
export const CLOUD_EVENT = 0x7b;

/**
 * Message types whose timestamp is replaced by the local time on arrival, so that they do not
 * expire when the clocks differ. Like sync protocol messages, they are never stored or retried, so
 * their age does not matter.
 */
const RESTAMPED_TYPES: ReadonlySet<string> = new Set([
  memory.SnapshotIntent.type,
  memory.SnapshotEvent.type,
  memory.HeadsState.type,
]);

export interface Route {
  /** This memory's address. */
  readonly own: string;
  /** The address under which this memory knows the peer. */
  readonly peer: string;
  /**
   * Whether the peer has the same address as this memory, which happens if its state directory is a
   * copy. Each side then knows the other under an alias.
   */
  readonly isAlias: boolean;
}

/** Sends frames to a peer. `pressed` is true while the stream's buffer is full (backpressure). */
export interface FrameSink {
  send(bytes: Uint8Array): void;
  readonly pressed: boolean;
}

export interface Connection {
  /** Handles a frame from the peer. */
  receive(bytes: Uint8Array): void;
  close(): void;
}

export class StreamBus {
  /**
   * Whether no other host uses the underlying bus. That is so if the memory has no peers, or if it
   * was given a bus for one short task (`brief`). Only then is a peer's address attached to that
   * bus.
   */
  readonly #isPrivate: boolean;
  readonly #sinks: Map<string, FrameSink> = new Map();
  /** The messages that arrived over a stream. */
  readonly #fromStreams: WeakSet<Envelope> = new WeakSet();
  readonly #onClose: (() => void)[] = [];
  /** The host's own bus. `#inbound` delivers the messages from streams to the same receivers. */
  #base: (Bus & Membership) | null = null;
  #inbound: Bus | null = null;
  /**
   * The host's clock minus `performance.now()`, estimated from the timestamps of outgoing messages.
   * It is needed to timestamp incoming messages, because the host's clock never goes back and so
   * can be ahead of the wall clock.
   */
  #hostOffset = -Infinity;

  constructor({ brief = false, bus, peers = 'none' }: MemoryOptions) {
    this.#isPrivate = bus === undefined ? peers === 'none' : brief;
  }

  /** Wraps the host's bus, so that messages for connected peers go to their streams. */
  wrap(base: Bus & Membership): Bus & Membership {
    const inbound = inProcessBus({ now: () => Date.now(), onUndelivered: () => {} });
    this.#base = base;
    this.#inbound = inbound;
    return {
      get isAway() {
        return base.isAway === true;
      },
      send: (envelope) => {
        const sink =
          this.#sinks.size === 0 ? undefined : this.#sinks.get(hostPrefix(envelope.audience));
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

  /**
   * Whether a message came over a stream. Such a message has no signature, because access to the
   * stream is the credential.
   */
  carries(envelope: Envelope): boolean {
    return this.#fromStreams.has(envelope);
  }

  connect({ own, peer, isAlias }: Route, sink: FrameSink): Connection {
    if (this.#sinks.has(peer)) {
      throw new MemoryRefused(
        'unavailable',
        `a sync with ${peer} is already in progress: retry when it has ended`,
      );
    }
    this.#sinks.set(peer, sink);
    // Attaching the peer's address delivers the messages that the bus has queued for it. Queued
    // sync protocol messages are dropped, because the sync starts over.
    if (this.#isPrivate) {
      this.#base!.attach(peer, (envelope) => {
        if (envelope.type !== memorySync.SessionEvent.type) forward(envelope, sink);
        return true;
      });
    }
    return {
      receive: (bytes) => {
        // Sync messages get this host's time, or the host would drop them as expired when the
        // clocks differ.
        const time = Math.max(Date.now(), Math.floor(this.#hostOffset + performance.now()));
        const read =
          bytes[0] === CLOUD_EVENT
            ? readEvent(bytes, { own, peer, isAlias })
            : sessionEvent(bytes, peer, own, time);
        if (read === null || this.#sinks.get(peer) !== sink) return;
        const envelope = RESTAMPED_TYPES.has(read.type) ? { ...read, time } : read;
        this.#fromStreams.add(envelope);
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
    return () =>
      void (
        this.#onClose.includes(listener) && this.#onClose.splice(this.#onClose.indexOf(listener), 1)
      );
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
  const headers = { id, source, time, subject: memory.MEMORY_ACTOR, audience };
  return makeEnvelope(memorySync.SessionEvent, { bytes: base64(bytes) }, headers);
}

/**
 * Parses a CloudEvent. Returns null unless it is a valid event from the peer to this host. With
 * `isAlias`, the peer has this host's address as its own and calls this host by an alias, so the
 * source and the audience are rewritten to the local names.
 */
function readEvent(bytes: Uint8Array, { own, peer, isAlias }: Route): Envelope | null {
  const read = readCloudEvent(bytes, Date.now());
  if (!read.ok) return null;
  const { source, audience } = read.value;
  if (!isAlias) {
    return hostPrefix(source) === peer && hostPrefix(audience) === own ? read.value : null;
  }
  if (hostPrefix(source) !== own) return null;
  return {
    ...read.value,
    source: peer + source.slice(own.length),
    audience: own + audience.slice(hostPrefix(audience).length),
  };
}

/** Returns the `host:<realm>/<id>` prefix of an address. */
function hostPrefix(address: string): string {
  return address.split('/', 2).join('/');
}
