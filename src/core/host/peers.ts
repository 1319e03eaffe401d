/**
 * The traffic with other hosts (*peers*). This class sends the messages of the outbox until they
 * are acknowledged, and sends batched acknowledgements for the messages that have become durable
 * here.
 *
 * A message for an agent goes to the host that the *directory* names. The envelope's `place`
 * records that host and the directory's *epoch*, which increases whenever an agent moves. If the
 * host answers `moved`, the message is resent as soon as the directory names a newer host.
 */
import { escapeRegExp } from '../kernel/escape-regexp.ts';
import { host } from '../contracts/index.ts';
import { type Id, type Json, type Millis, HighChurnMap } from '../kernel/index.ts';
import {
  type Envelope,
  makeEnvelope,
  type Place,
  type Refusal,
  Routes,
} from '../protocol/index.ts';
import type { Admission } from './admission.ts';
import type { Batch } from './batch.ts';
import type { HostOptions } from './options.ts';
import type { Ended, Outbox } from './outbox.ts';
import type { Pending } from './pending.ts';

const DETAIL_MAX = 4000;
const REDELIVERY_TIMER_PREFIX = `${host.HOST_ACTOR}\u0000send/`;
// The size limit of `#routed`; an evicted message cannot follow a `moved` answer until its next
// redelivery.
const ROUTED_MAX = 4096;
// The most agents with a pending directory lookup; further messages wait for their redelivery.
const LOOKUPS_MAX = 1024;
// The size of the cache `#senders`; enough for the actors of all peers, though not for all agents.
const SENDERS_MAX = 1024;

/**
 * The messages that wait until the directory names their agent's host. `end` stops watching the
 * directory.
 */
interface DirectoryLookup {
  readonly waiting: Map<string, Envelope>;
  readonly end: () => void;
}

export class Peers {
  readonly outbox: Outbox;
  readonly #options: HostOptions;
  readonly #admission: Admission;
  readonly #arm: (timer: string, at: Millis | null) => void;
  readonly #acks = new HighChurnMap<string, host.Acknowledgement[]>();
  readonly #hostName: RegExp;
  readonly #hostAddress: string;
  /** Caches the host address in each `source`, or null if the source is not a host. */
  readonly #senders = new Map<string, string | null>();
  readonly #routes = new Routes();
  /**
   * The messages that were sent to an agent's host, by id and oldest first. They are kept, with the
   * epoch that was used, so that they can be resent after a `moved` answer.
   */
  readonly #routed = new Map<string, { readonly envelope: Envelope; readonly epoch: number }>();
  /** By agent. */
  readonly #lookups = new Map<string, DirectoryLookup>();

  /** `arm` sets one of the host's timers. Call `due` when it fires. */
  constructor(
    options: HostOptions,
    admission: Admission,
    outbox: Outbox,
    arm: (timer: string, at: Millis | null) => void,
  ) {
    this.#options = options;
    this.#admission = admission;
    this.outbox = outbox;
    this.#arm = arm;
    this.#hostAddress = `host:${options.realm}/${options.host}`;
    this.#hostName = new RegExp(`^host:${escapeRegExp(options.realm)}/[0-9a-f]{12}(?=/|$)`);
  }

  /**
   * The address of the host that waits for this message's acknowledgement. Null if the sender is an
   * actor of this host, or is not a host at all.
   */
  sender({ source, place }: Envelope): string | null {
    const peer = this.#senderHost(source);
    // Exception: this host's own message has a `place` if it went through the outbox to an agent
    // that has since moved here. The outbox still waits for its acknowledgement.
    return peer === this.#hostAddress && place === null ? null : peer;
  }

  #senderHost(source: string): string | null {
    let peer = this.#senders.get(source);
    if (peer === undefined) {
      peer = this.#hostName.exec(source)?.[0] ?? null;
      if (this.#senders.size >= SENDERS_MAX) this.#senders.clear();
      this.#senders.set(source, peer);
    }
    return peer;
  }

  /** Whether the bus has backpressure towards this audience. */
  pressured(audience: string): boolean {
    return this.#options.bus.pressured(this.#routes.to(audience)?.host ?? audience);
  }

  /** Sends a message now. One for an agent goes to the agent's host. */
  send(envelope: Envelope): void {
    const { directory, bus } = this.#options;
    const { audience } = envelope;
    if (directory === undefined || !audience.startsWith('agent:')) return bus.send(envelope);
    const known = this.#routes.to(audience);
    if (known === null) this.#lookUp(envelope, 0);
    else this.#sendTo(envelope, known);
  }

  /**
   * Sends a message of the outbox, and sets its redelivery timer. During a halt, a message that
   * requires policy approval (`gated`) is not sent, but its ttl and attempts still run out.
   */
  transmit(pending: Pending): void {
    const { envelope, gated } = pending;
    if (this.outbox.get(envelope.id) !== pending) return;
    pending.timer ??= REDELIVERY_TIMER_PREFIX + envelope.id;
    this.#arm(pending.timer, this.#options.clock.now() + this.outbox.wait(pending));
    if (this.#options.bus.isAway === true) return;
    pending.withheld = gated ? this.#admission.haltRefusal([], 'continuing') : null;
    if (pending.withheld === null) this.send(envelope);
  }

  /** Handles the redelivery timer of a message. */
  due(timer: string, now: Millis, batch: Batch): Ended | null {
    const pending = this.outbox.get(timer.slice(REDELIVERY_TIMER_PREFIX.length));
    if (pending === undefined) return null;
    const ended = this.outbox.due(pending, now, batch, this.#options.bus.isAway === true);
    if (ended === null) batch.after.push({ run: () => this.transmit(pending) });
    else this.#untrack(pending.envelope);
    return ended;
  }

  /** Returns the messages that these acknowledgements remove from the outbox. */
  acknowledged(envelope: Envelope, now: Millis, batch: Batch): Ended[] {
    const from = this.#senderHost(envelope.source);
    if (from === null) return [];
    const { acks } = envelope.data as { readonly acks: readonly host.Acknowledgement[] };
    const ended = acks.flatMap(({ id, refusal, epoch }) => {
      if (refusal?.reason === 'moved') this.#onMoved(id, epoch, batch);
      return this.outbox.acknowledged(id, from, refusal, now, batch) ?? [];
    });
    this.#cleanUpEnded(ended);
    return ended;
  }

  /** Removes a message that can never be sent. */
  refused(id: Id, refusal: Refusal, batch: Batch): Ended | null {
    const ended = this.outbox.refused(id, refusal, batch);
    if (ended !== null) this.#cleanUpEnded([ended]);
    return ended;
  }

  /** Removes the messages that an actor withdraws, and sends those that were queued behind them. */
  revoke(actor: string, idempotencyKey: string, batch: Batch): void {
    const ended = this.outbox.revoke(actor, idempotencyKey, batch);
    this.#cleanUpEnded(ended);
    for (const { next } of ended) {
      if (next !== null) batch.after.push({ run: () => this.transmit(next) });
    }
  }

  #cleanUpEnded(ended: readonly Ended[]): void {
    for (const { pending } of ended) {
      if (pending.timer !== null) this.#arm(pending.timer, null);
      this.#untrack(pending.envelope);
    }
  }

  #sendTo(envelope: Envelope, place: Place): void {
    this.#routed.set(envelope.id, { envelope, epoch: place.epoch });
    if (this.#routed.size > ROUTED_MAX) this.#routed.delete(this.#routed.keys().next().value!);
    this.#options.bus.send({ ...envelope, place });
  }

  /**
   * Waits until the directory names a host for the agent with an epoch later than `epoch`, and then
   * sends the message.
   */
  #lookUp(envelope: Envelope, epoch: number): void {
    const { audience, id } = envelope;
    const lookup = this.#lookups.get(audience);
    if (lookup !== undefined) return void lookup.waiting.set(id, envelope);
    const waiting = new Map([[id, envelope]]);
    const end = this.#options.directory!.follow(audience, epoch, (found) => {
      this.#lookups.delete(audience);
      this.#routes.learn(audience, { host: found.host, epoch: found.epoch });
      for (const one of waiting.values()) this.#resend(one);
    });
    this.#lookups.set(audience, { waiting, end });
    if (this.#lookups.size > LOOKUPS_MAX) this.#cancelLookup(this.#lookups.keys().next().value!);
  }

  #resend(envelope: Envelope): void {
    const pending = this.outbox.get(envelope.id);
    if (pending === undefined) this.send(envelope);
    else this.transmit(pending);
  }

  #onMoved(id: string, epoch: number | undefined, batch: Batch): void {
    const routed = this.#routed.get(id);
    // Ignore the answer if the message has since been resent under another epoch. If the message is
    // no longer tracked, its next redelivery finds the host.
    if (routed === undefined || routed.epoch !== epoch) return;
    const { envelope } = routed;
    const hasNewerRoute = this.#routes.moved(envelope.audience, epoch);
    batch.after.push({
      run: () => (hasNewerRoute ? this.#resend(envelope) : this.#lookUp(envelope, epoch)),
    });
  }

  /** Forgets a message that has left the outbox. */
  #untrack({ id, audience }: Envelope): void {
    this.#routed.delete(id);
    const lookup = this.#lookups.get(audience);
    if (lookup?.waiting.delete(id) === true && lookup.waiting.size === 0) {
      this.#cancelLookup(audience);
    }
  }

  #cancelLookup(agent: string): void {
    this.#lookups.get(agent)?.end();
    this.#lookups.delete(agent);
  }

  /** Call once the result is durable. `flush` sends the acknowledgement. */
  acknowledge(peer: string, { id, place }: Envelope, refusal: Refusal | null, result: Json): void {
    const acks = this.#acks.get(peer) ?? [];
    if (acks.length === 0) this.#acks.set(peer, acks);
    acks.push({
      id,
      refusal:
        refusal === null
          ? null
          : { reason: refusal.reason, detail: refusal.detail.slice(0, DETAIL_MAX) },
      result: result === null ? null : JSON.stringify(result),
      ...(refusal?.reason === 'moved' && place !== null ? { epoch: place.epoch } : {}),
    });
  }

  flush(nextId: () => Id): void {
    if (this.#acks.size === 0) return;
    const { realm, host: name, clock, bus } = this.#options;
    for (const [audience, acks] of this.#acks) {
      for (let at = 0; at < acks.length; at += host.ACKS_MAX) {
        const data = { acks: acks.slice(at, at + host.ACKS_MAX) };
        const source = `host:${realm}/${name}`;
        const fields = {
          id: nextId(),
          source,
          time: clock.now(),
          subject: 'ack',
          audience,
          priority: 0,
        } as const;
        bus.send(makeEnvelope(host.Ack, data, fields));
      }
    }
    this.#acks.clear();
  }
}
