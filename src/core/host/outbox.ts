/**
 * Keeps durable messages to other hosts (*peers*) from their commit until they are acknowledged
 * (the transactional outbox pattern). A message is redelivered five times with exponential backoff
 * and full jitter. After that, or when it expires, it becomes a dead letter. Messages with one
 * ordering key go to a peer one at a time, so that a redelivery never overtakes. `peers.ts` does
 * the sending.
 *
 *   add ──▶ durable ──▶ send ──▶ ack ──▶ deleted          final refusal, 5 redeliveries, or expiry ──▶ dead letter
 *                         ▲──wait, attempt is stored──┘
 *
 * A `Pending` is one such message. Its `order` is its ordering key, and `history` lists its failed
 * attempts. If a halt kept the last attempt from being sent, `withheld` has the refusal.
 */
import { host } from '../contracts/index.ts';
import { canonicalJson, type Json, type Millis, HighChurnMap } from '../kernel/index.ts';
import { withActor, type WithRoom } from '../ports/stored-names.ts';
import { type TableOf, recordValue } from '../ports/tables.ts';
import { isRetryable, type Refusal } from '../protocol/index.ts';
import { fullJitter } from '../structures/retry.ts';
import { type Batch, HOST_RECORD_VERSION } from './batch.ts';
import { canonicalMessage } from './canonical-text.ts';
import { SKEW } from './dedupe.ts';
import type { Pending } from './pending.ts';

export const REDELIVERIES_MAX = 5;
// At this many unacknowledged messages for one peer, or at `PEER_BYTES_MAX`, the sending actors get
// only control messages.
export const PEER_PENDING_MAX = 1024;
export const PEER_BYTES_MAX: number = 4 * 1024 * 1024;
/**
 * The shortest wait for an acknowledgement, enough for a commit and a round trip on a busy machine.
 * It doubles with every redelivery, so even with zero jitter a restarting peer has half a minute.
 */
const ACK_WAIT: Millis = 1000;
const WAIT_BASE: Millis = 1000;
const WAIT_MAX: Millis = 60_000;
const TABLE: TableOf<'peer-outbox', WithRoom<Omit<Pending, Transient>>> = 'peer-outbox';
/** Separate from the message, so that a redelivery does not rewrite it. */
const TRIES_TABLE: TableOf<'peer-tries', Pick<Pending, 'redeliveries' | 'history'>> = 'peer-tries';

const NO_ACTORS: ReadonlySet<string> = new Set();

/** The fields of `Pending` that are not in the message's stored record. */
type Transient = 'bytes' | 'redeliveries' | 'timer' | 'withheld';

interface Peer {
  pending: number;
  bytes: number;
  readonly byActor: Map<string, number>;
  /** The queued messages by ordering key. The first of each is in flight. */
  readonly lines: Map<string, Pending[]>;
}

/** A message that has left the outbox. */
export interface Ended {
  readonly pending: Pending;
  /** Why delivery failed, or null if the message was acknowledged or revoked. */
  readonly refusal: Refusal | null;
  /** The next message with the same ordering key, which may now be sent. */
  readonly next: Pending | null;
}

export class Outbox {
  readonly #random: () => number;
  readonly #pending = new HighChurnMap<string, Pending>();
  readonly #peers = new HighChurnMap<string, Peer>();
  #overfullPeers = 0;

  /** `unit` returns a random number in [0, 1), for jitter. */
  constructor(unit: () => number) {
    this.#random = unit;
  }

  get size(): number {
    return this.#pending.size;
  }

  get(id: string): Pending | undefined {
    return this.#pending.get(id);
  }

  /**
   * Stores a message, whose `data` is canonical JSON. In the result, `isFirst` is true if no
   * earlier message has the same ordering key, so that the message may be sent once the batch is
   * durable.
   */
  add(
    message: Omit<Pending, Transient>,
    data: string,
    batch: Batch,
  ): { readonly pending: Pending; readonly isFirst: boolean } {
    const { envelope, actor, order, gated, history } = message;
    const text = canonicalMessage(envelope, data);
    const tries = history.length === 0 ? '[]' : canonicalJson(history, 1);
    const record = `{"envelope":${text},"gated":${gated},"history":${tries},"order":${canonicalJson(order)},"room":${canonicalJson(actor)}}`;
    batch.putText(host.HOST_ACTOR, HOST_RECORD_VERSION, TABLE, envelope.id, record);

    const pending: Pending = {
      envelope,
      actor,
      order,
      gated,
      history,
      bytes: text.length,
      redeliveries: 0,
      timer: null,
      withheld: null,
    };
    return { pending, isFirst: this.#add(pending) };
  }

  load(table: string, key: string, value: Json, chars: number): void {
    if (table === TABLE) {
      const stored = withActor<Omit<Pending, Transient>>(recordValue(TABLE, value));
      // `dependsOn` is cleared, because the commit that the message depended on is durable, or this
      // record would not exist.
      const envelope = { ...stored.envelope, dependsOn: 0 };
      this.#add({
        ...stored,
        envelope,
        bytes: chars,
        redeliveries: 0,
        timer: null,
        withheld: null,
      });
    } else if (table === TRIES_TABLE) {
      const pending = this.#pending.get(key);
      if (pending !== undefined) Object.assign(pending, recordValue(TRIES_TABLE, value));
    }
  }

  /**
   * The messages that wait for no earlier message. A new incarnation sends them at once, which does
   * not count as a redelivery.
   */
  heads(): Pending[] {
    return [...this.#pending.values()].filter((pending) => this.#isHead(pending));
  }

  /** How long to wait for an acknowledgement after sending this message now. */
  wait(pending: Pending): Millis {
    const { redeliveries } = pending;
    return (
      ACK_WAIT * (1 << redeliveries) + fullJitter(redeliveries, WAIT_BASE, WAIT_MAX, this.#random())
    );
  }

  /**
   * Call when no acknowledgement came in time. Returns null if the message is to be sent again.
   * `isAway` is true if the bus is down, in which case no attempt is counted.
   */
  due(pending: Pending, now: Millis, batch: Batch, isAway: boolean): Ended | null {
    const { envelope, withheld } = pending;
    if (withheld !== null) addFailedAttempt(pending, withheld, now);
    pending.withheld = null;

    const last = pending.history.at(-1);
    const cause =
      last === undefined
        ? `no acknowledgement from ${envelope.audience}`
        : `last error was ${last.reason}: ${last.detail}`;
    if (envelope.time + envelope.ttl + SKEW < now) {
      const detail = `message ${envelope.id} expired after ${envelope.ttl} ms: ${cause}`;
      return this.#end(pending, { reason: 'timed-out', detail }, batch);
    }
    if (isAway) return null;
    if (pending.redeliveries >= REDELIVERIES_MAX) {
      const detail = `message ${envelope.id} was not delivered after ${REDELIVERIES_MAX + 1} attempts: ${cause}`;
      return this.#end(pending, { reason: last?.reason ?? 'timed-out', detail }, batch);
    }

    pending.redeliveries += 1;
    this.#storeAttempts(pending, batch);
    return null;
  }

  /**
   * Handles the answer of the host `from` to a message. Returns null if the message is unknown or
   * stays in the outbox for another attempt.
   */
  acknowledged(
    id: string,
    from: string,
    refusal: Refusal | null,
    now: Millis,
    batch: Batch,
  ): Ended | null {
    const pending = this.#pending.get(id);
    if (pending === undefined) return null;
    const { audience } = pending.envelope;
    // A message that is addressed to a host may be acknowledged only by that host. Any other
    // message may be acknowledged by any host.
    if (audience.startsWith('host:') && audience !== from && !audience.startsWith(`${from}/`)) {
      return null;
    }
    if (refusal === null || refusal.reason === 'duplicate') return this.#end(pending, null, batch);
    if (!isRetryable(refusal.reason)) return this.#end(pending, refusal, batch);
    addFailedAttempt(pending, refusal, now);
    this.#storeAttempts(pending, batch);
    return null;
  }

  /** Removes a message that can never be delivered. Returns null if the message is unknown. */
  refused(id: string, refusal: Refusal, batch: Batch): Ended | null {
    const pending = this.#pending.get(id);
    return pending === undefined ? null : this.#end(pending, refusal, batch);
  }

  /**
   * Removes an actor's unacknowledged messages with this idempotency key. It scans the whole
   * outbox.
   */
  revoke(actor: string, idempotencyKey: string, batch: Batch): readonly Ended[] {
    const all = [...this.#pending.values()].filter(
      (each) => each.actor === actor && each.envelope.idempotencyKey === idempotencyKey,
    );
    return all.map((each) => this.#end(each, null, batch));
  }

  /**
   * Whether the actor is under backpressure, because it has messages for a peer that has reached
   * its limit.
   */
  holds(actor: string): boolean {
    if (this.#overfullPeers === 0) return false;
    for (const peer of this.#peers.values()) {
      if (isOverfull(peer) && peer.byActor.has(actor)) return true;
    }
    return false;
  }

  /** The actors that have messages for a matching peer. */
  actorsSendingTo(matchesPeer: (audience: string) => boolean): ReadonlySet<string> {
    if (this.#peers.size === 0) return NO_ACTORS;
    const actors = new Set<string>();
    for (const [audience, { byActor }] of this.#peers) {
      if (matchesPeer(audience)) for (const actor of byActor.keys()) actors.add(actor);
    }
    return actors;
  }

  peers(): Extract<host.HostAnswer, { kind: 'outbox' }>['peers'] {
    return [...this.#peers].map(([audience, { pending, bytes }]) => ({ audience, pending, bytes }));
  }

  #add(pending: Pending): boolean {
    const { envelope, actor, order, bytes } = pending;
    let peer = this.#peers.get(envelope.audience);
    if (peer === undefined) {
      peer = { pending: 0, bytes: 0, byActor: new Map(), lines: new Map() };
      this.#peers.set(envelope.audience, peer);
    }

    const wasOverfull = isOverfull(peer);
    this.#pending.set(envelope.id, pending);
    peer.pending += 1;
    peer.bytes += bytes;
    peer.byActor.set(actor, (peer.byActor.get(actor) ?? 0) + 1);
    if (!wasOverfull && isOverfull(peer)) this.#overfullPeers += 1;

    if (order === null) return true;
    const queue = peer.lines.get(order);
    if (queue === undefined) peer.lines.set(order, [pending]);
    else queue.push(pending);
    return queue === undefined;
  }

  #isHead(pending: Pending): boolean {
    if (pending.order === null) return true;
    return this.#peers.get(pending.envelope.audience)?.lines.get(pending.order)?.[0] === pending;
  }

  #end(pending: Pending, refusal: Refusal | null, batch: Batch): Ended {
    const { envelope, actor, order, bytes } = pending;
    const peer = this.#peers.get(envelope.audience)!;
    const wasOverfull = isOverfull(peer);
    this.#pending.delete(envelope.id);
    peer.pending -= 1;
    peer.bytes -= bytes;
    const left = peer.byActor.get(actor)! - 1;
    if (left === 0) peer.byActor.delete(actor);
    else peer.byActor.set(actor, left);
    if (wasOverfull && !isOverfull(peer)) this.#overfullPeers -= 1;
    if (peer.pending === 0) this.#peers.delete(envelope.audience);

    batch.put(host.HOST_ACTOR, HOST_RECORD_VERSION, TABLE, envelope.id, null);
    if (pending.redeliveries > 0 || pending.history.length > 0) {
      batch.put(host.HOST_ACTOR, HOST_RECORD_VERSION, TRIES_TABLE, envelope.id, null);
    }

    if (order === null) return { pending, refusal, next: null };
    const queue = peer.lines.get(order)!;
    const wasHead = queue[0] === pending;
    queue.splice(queue.indexOf(pending), 1);
    if (queue.length === 0) peer.lines.delete(order);
    return { pending, refusal, next: wasHead ? (queue[0] ?? null) : null };
  }

  #storeAttempts({ envelope, redeliveries, history }: Pending, batch: Batch): void {
    const value = { redeliveries, history } as unknown as Json;
    batch.put(host.HOST_ACTOR, HOST_RECORD_VERSION, TRIES_TABLE, envelope.id, value);
  }
}

function addFailedAttempt(pending: Pending, { reason, detail }: Refusal, at: Millis): void {
  pending.history = [...pending.history, { at, reason, detail }].slice(-16);
}

function isOverfull({ pending, bytes }: Peer): boolean {
  return pending >= PEER_PENDING_MAX || bytes >= PEER_BYTES_MAX;
}
