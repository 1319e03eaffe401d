/**
 * Opens, replaces and closes the links between the tiers of a fleet's mesh: from a member host up
 * to its node's coordinator, and from a coordinator up to the root. A `Link` turns unreliable
 * frames into ordered messages.
 *
 * In the handshake, the lower tier chooses an id (`session`), and the upper tier replies with an id
 * of its own (`accepted`). From then on a frame counts only if it carries both ids, so a frame of
 * an earlier connection is never mistaken for a new one. The upper tier answers unknown ids with a
 * `reset` frame, which makes the lower tier reconnect.
 */
import { Link, LINK_TIMEOUT_MS } from './link.ts';
import type { MachineOptions } from './machines.ts';
import type { Frame } from './messages.ts';

/** `up` is called when the link becomes usable, and `down` when it is lost. */
export interface UplinkListener<In> {
  up(now: number): void;
  down(now: number): void;
  message(message: In, now: number): void;
}

/** The lower tier's end of a link. It reconnects whenever the link is lost. */
export class Uplink<Out, In> {
  link: Link<Out>;
  readonly #options: MachineOptions;
  readonly #listener: UplinkListener<In>;
  #sessions = 0;

  constructor(options: MachineOptions, listener: UplinkListener<In>) {
    this.#options = options;
    this.#listener = listener;
    this.link = this.#open();
  }

  /**
   * Drops the message while the link is down. Nothing is lost, because the listener resends its
   * state when `up` is called.
   */
  send(message: Out): void {
    if (this.link.isReady) this.link.send(message);
  }

  receive(frame: Frame, now: number): void {
    const { link } = this;
    if (frame.session !== link.session) return;
    if (frame.reset !== true) link.accepted ??= frame.accepted;
    if (frame.accepted !== link.accepted) return;
    if (frame.reset === true) return this.reset(now);
    const wasReady = link.isReady;
    const messages = link.receive(frame, now);
    if (!wasReady && link.isReady) this.#listener.up(now);
    for (const message of messages) this.#listener.message(message as In, now);
  }

  reset(now: number): void {
    const wasReady = this.link.isReady;
    this.link = this.#open();
    if (wasReady) this.#listener.down(now);
  }

  flush(now: number): Frame[] {
    if (this.link.isLost) this.reset(now);
    return this.link.flush(now);
  }

  #open(): Link<Out> {
    const { incarnation, linkTimeoutMs = LINK_TIMEOUT_MS, isDirect } = this.#options;
    return new Link(`${incarnation}.${this.#sessions++}`, undefined, linkTimeoutMs, isDirect);
  }
}

export interface DownlinkListener {
  up(peer: string, now: number): void;
  down(peer: string, now: number): void;
  message(peer: string, message: unknown, now: number): void;
}

/** The upper tier's ends of its links, keyed by the name that the transport gives each peer. */
export class Downlinks<Out> {
  readonly links: Map<string, Link<Out>> = new Map();
  /**
   * Links whose handshake is not complete yet. They are kept apart from `links`, so that a stale
   * handshake cannot replace a working link.
   */
  readonly #opening = new Map<string, Link<Out>>();
  readonly #options: MachineOptions;
  readonly #listener: DownlinkListener;
  #resets: [string, Frame][] = [];
  #sessions = 0;

  constructor(options: MachineOptions, listener: DownlinkListener) {
    this.#options = options;
    this.#listener = listener;
  }

  send(peer: string, message: Out): void {
    this.links.get(peer)?.send(message);
  }

  receive(peer: string, frame: Frame, now: number, isDirect = false): void {
    const { session, accepted } = frame;
    let link = [this.links.get(peer), this.#opening.get(peer)].find(
      (each) => each?.session === session && (accepted === undefined || accepted === each.accepted),
    );
    if (link === undefined) {
      // Unknown ids get a `reset`. A frame without `accepted` starts a new handshake.
      if (accepted !== undefined) {
        return void this.#resets.push([peer, { session, accepted, reset: true }]);
      }
      const { incarnation, linkTimeoutMs = LINK_TIMEOUT_MS } = this.#options;
      link = new Link(session, `${incarnation}.${this.#sessions++}`, linkTimeoutMs, isDirect);
      this.#opening.set(peer, link);
    }
    const messages = link.receive(frame, now);
    if (link.isReady && this.links.get(peer) !== link) {
      this.close(peer, now);
      this.links.set(peer, link);
      this.#listener.up(peer, now);
    }
    for (const message of messages) {
      if (this.links.get(peer) === link) this.#listener.message(peer, message, now);
    }
  }

  close(peer: string, now: number): void {
    this.#opening.delete(peer);
    if (this.links.delete(peer)) this.#listener.down(peer, now);
  }

  /** Ends the links that have been silent for too long. */
  expire(now: number): void {
    for (const [peer, link] of this.#opening) if (link.isLost) this.#opening.delete(peer);
    for (const [peer, link] of this.links) if (link.isLost) this.close(peer, now);
  }

  flush(now: number): [peer: string, frame: Frame][] {
    const frames = this.#resets;
    this.#resets = [];
    for (const links of [this.links, this.#opening]) {
      for (const [peer, link] of links) {
        for (const frame of link.flush(now)) frames.push([peer, frame]);
      }
    }
    return frames;
  }

  wakeAt(): number {
    return Math.min(earliest(this.links.values()), earliest(this.#opening.values()));
  }
}

/** Returns the earliest time at which one of the items must be polled again, or Infinity. */
export function earliest(items: Iterable<{ wakeAt(): number }>): number {
  let at = Infinity;
  for (const item of items) at = Math.min(at, item.wakeAt());
  return at;
}
