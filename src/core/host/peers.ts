/**
 * What this host owes other hosts and they owe it: sends what the outbox holds, again and again until it is acknowledged, and
 * acknowledges what became durable here, many at a time. It decides nothing about a message; what ends badly it gives back.
 * What is for an agent goes to the host that the directory names; when that one answers `moved`, it goes on to the next place as
 * soon as the directory names one.
 */
import { host } from '../contracts/index.ts';
import { type Id, type Json, type Millis, PassingMap } from '../kernel/index.ts';
import { type Envelope, makeEnvelope, type Place, type Refusal, Routes } from '../protocol/index.ts';
import type { Admission } from './admission.ts';
import type { Batch } from './batch.ts';
import type { HostOptions } from './options.ts';
import type { Ended, Outbox } from './outbox.ts';
import type { Pending } from './pending.ts';

const DETAIL_MAX = 4000;
const SEND = `${host.HOST_ROOM}\u0000send/`;
const BROUGHT_MAX = 4096; // messages to agents that may still be answered `moved`; an older one waits for its redelivery
const ASKED_MAX = 1024; // agents that are waited for; messages of more wait for their redelivery as well
const SENDERS_MAX = 1024; // names whose host is known without looking: rooms of the peers; agents may be many more

/** Messages that go as soon as their agent is somewhere. */
interface Asked {
  readonly waiting: Map<string, Envelope>;
  readonly end: () => void;
}

export class Peers {
  readonly outbox: Outbox;
  readonly #options: HostOptions;
  readonly #admission: Admission;
  readonly #arm: (timer: string, at: Millis | null) => void;
  readonly #acks = new PassingMap<string, host.Acknowledgement[]>();
  readonly #hostName: RegExp;
  readonly #own: string;
  /** By source: the name of the host it stands for, null where there is none. */
  readonly #senders = new Map<string, string | null>();
  readonly #routes = new Routes();
  /** What was sent to where its agent was known to be, by id, the oldest first. */
  readonly #brought = new Map<string, { readonly envelope: Envelope; readonly epoch: number }>();
  /** By agent. */
  readonly #asked = new Map<string, Asked>();

  /** `arm` sets a timer by its key, that of the host among all; `due` is called when it fires. */
  constructor(options: HostOptions, admission: Admission, outbox: Outbox, arm: (timer: string, at: Millis | null) => void) {
    this.#options = options;
    this.#admission = admission;
    this.outbox = outbox;
    this.#arm = arm;
    this.#own = `host:${options.realm}/${options.host}`;
    this.#hostName = new RegExp(`^host:${options.realm.replace(/[^\w-]/g, '\\$&')}/[0-9a-f]{12}(?=/|$)`);
  }

  /** The other host that keeps a message until it hears of it; null: who sent it is here, or hears by a callback. */
  sender({ source, place }: Envelope): string | null {
    const peer = this.#hostOf(source);
    // What this host said to an agent went out, and came back because the agent had come here.
    return peer === this.#own && place === null ? null : peer;
  }

  #hostOf(source: string): string | null {
    let peer = this.#senders.get(source);
    if (peer === undefined) {
      peer = this.#hostName.exec(source)?.[0] ?? null;
      if (this.#senders.size >= SENDERS_MAX) this.#senders.clear();
      this.#senders.set(source, peer);
    }
    return peer;
  }

  /** Whether the way to this audience is full. */
  pressured(audience: string): boolean {
    return this.#options.bus.pressured(this.#routes.to(audience)?.host ?? audience);
  }

  /** Sends it now, an agent's by way of the host that has it. */
  send(envelope: Envelope): void {
    const { directory, bus } = this.#options;
    const { audience } = envelope;
    if (directory === undefined || !audience.startsWith('agent:')) return bus.send(envelope);
    const known = this.#routes.to(audience);
    if (known === null) this.#ask(envelope, 0);
    else this.#bring(envelope, known);
  }

  /** Sends now what is durable and unacknowledged. While halted a risky message stays here; its time and its tries run on. */
  transmit(pending: Pending): void {
    const { envelope, gated } = pending;
    if (this.outbox.get(envelope.id) !== pending) return;
    pending.timer ??= SEND + envelope.id;
    this.#arm(pending.timer, this.#options.clock.now() + this.outbox.wait(pending));
    if (this.#options.bus.isAway === true) return;
    pending.withheld = gated ? this.#admission.haltRefusal([], 'continuing') : null;
    if (pending.withheld === null) this.send(envelope);
  }

  /** The message of a timer that fired. */
  due(timer: string, now: Millis, batch: Batch): Ended | null {
    const pending = this.outbox.get(timer.slice(SEND.length));
    if (pending === undefined) return null;
    const ended = this.outbox.due(pending, now, batch, this.#options.bus.isAway === true);
    if (ended === null) batch.after.push({ leave: () => this.transmit(pending) });
    else this.#settled(pending.envelope);
    return ended;
  }

  /** What an acknowledgement ends. */
  heard(envelope: Envelope, now: Millis, batch: Batch): Ended[] {
    const from = this.#hostOf(envelope.source);
    if (from === null) return [];
    const { acks } = envelope.data as { readonly acks: readonly host.Acknowledgement[] };
    const ended = acks.flatMap(({ id, refusal, epoch }) => {
      if (refusal?.reason === 'moved') this.#moved(id, epoch, batch);
      return this.outbox.acknowledged(id, from, refusal, now, batch) ?? [];
    });
    this.#forgotten(ended);
    return ended;
  }

  /** It cannot be sent at all. */
  refused(id: Id, refusal: Refusal, batch: Batch): Ended | null {
    const ended = this.outbox.refused(id, refusal, batch);
    if (ended !== null) this.#forgotten([ended]);
    return ended;
  }

  /** What a room takes back. */
  revoke(room: string, idempotencyKey: string, batch: Batch): void {
    const ended = this.outbox.revoke(room, idempotencyKey, batch);
    this.#forgotten(ended);
    for (const { next } of ended) if (next !== null) batch.after.push({ leave: () => this.transmit(next) });
  }

  #forgotten(ended: readonly Ended[]): void {
    for (const { pending } of ended) {
      if (pending.timer !== null) this.#arm(pending.timer, null);
      this.#settled(pending.envelope);
    }
  }

  #bring(envelope: Envelope, place: Place): void {
    this.#brought.set(envelope.id, { envelope, epoch: place.epoch });
    if (this.#brought.size > BROUGHT_MAX) this.#brought.delete(this.#brought.keys().next().value!);
    this.#options.bus.send({ ...envelope, place });
  }

  /** It goes when the directory names a later place than the one of that epoch. */
  #ask(envelope: Envelope, epoch: number): void {
    const { audience, id } = envelope;
    const asked = this.#asked.get(audience);
    if (asked !== undefined) return void asked.waiting.set(id, envelope);
    const waiting = new Map([[id, envelope]]);
    const end = this.#options.directory!.follow(audience, epoch, (found) => {
      this.#asked.delete(audience);
      this.#routes.learn(audience, { host: found.host, epoch: found.epoch });
      for (const one of waiting.values()) this.#again(one);
    });
    this.#asked.set(audience, { waiting, end });
    if (this.#asked.size > ASKED_MAX) this.#forget(this.#asked.keys().next().value!);
  }

  #again(envelope: Envelope): void {
    const pending = this.outbox.get(envelope.id);
    if (pending === undefined) this.send(envelope);
    else this.transmit(pending);
  }

  #moved(id: string, epoch: number | undefined, batch: Batch): void {
    const brought = this.#brought.get(id);
    // Of an earlier copy, or so long ago that its redelivery looks the place up.
    if (brought === undefined || brought.epoch !== epoch) return;
    const { envelope } = brought;
    const knowsBetter = this.#routes.moved(envelope.audience, epoch);
    batch.after.push({ leave: () => (knowsBetter ? this.#again(envelope) : this.#ask(envelope, epoch)) });
  }

  /** Nobody waits for its answer any more. */
  #settled({ id, audience }: Envelope): void {
    this.#brought.delete(id);
    const asked = this.#asked.get(audience);
    if (asked?.waiting.delete(id) === true && asked.waiting.size === 0) this.#forget(audience);
  }

  #forget(agent: string): void {
    this.#asked.get(agent)?.end();
    this.#asked.delete(agent);
  }

  /** To be called when it is durable; `flush` sends it. */
  acknowledge(peer: string, { id, place }: Envelope, refusal: Refusal | null, result: Json): void {
    const acks = this.#acks.get(peer) ?? [];
    if (acks.length === 0) this.#acks.set(peer, acks);
    acks.push({
      id,
      refusal: refusal === null ? null : { reason: refusal.reason, detail: refusal.detail.slice(0, DETAIL_MAX) },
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
        const spoken = { id: nextId(), source, time: clock.now(), subject: 'ack', audience, priority: 0 } as const;
        bus.send(makeEnvelope(host.Ack, data, spoken));
      }
    }
    this.#acks.clear();
  }
}
