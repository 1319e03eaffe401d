/**
 * The queueing and fan-out logic that all message bus implementations share, for the addresses that
 * one process serves. A bus adds only the transport, such as a socket, NATS or virtual time. The
 * exchange never blocks, reads a clock, or calls a receiver from inside `send`.
 *
 * - An individual address has one receiver and one queue with four priority lanes (0 is the most
 *   urgent).
 * - A group or topic copies each message into the queue of every current member. A topic can be
 *   divided into *buckets*, each with its own address. A message to a bucket also goes to the
 *   members of the whole topic.
 * - A pool has one queue, and offers each message to its members in round-robin order until one
 *   accepts it.
 *
 * If a receiver declines a message, that lane and the less urgent ones pause until `resume`. More
 * urgent lanes continue, so a host that is full of bulk work still receives halts and replies.
 * Undeliverable messages are reported with a reason.
 *
 * A slow group member is first warned. It is then *demoted*, which means that it gets one batch of
 * messages for each call of `resume`. When its queue is full, it is removed from its groups.
 */
import { assert, Lanes, type Millis, type Priority } from '../../kernel/index.ts';
import { deliveryAddress, type Envelope } from './envelope.ts';
import type { Refusal } from '../refusal.ts';
import { parseSubject } from './subject.ts';

export const PRESSURED_ABOVE = 1024;
// Senders pause bulk work when a queue holds more than `PRESSURED_ABOVE` messages, but still send
// the batches that they have in progress. This capacity leaves space for the batches of about 64
// senders.
const QUEUE_MAX = 64 * 1024;
const RESERVE = 1024; // slots reserved for control messages and replies
// Messages per address in one turn: about 5 ms of work, so that timers and I/O can run.
const TURN_MAX = 256;
// Enough for the hosts, groups and topic buckets of 30,000 agents, at about 500 bytes each.
const ADDRESSES_MAX = 128 * 1024;
const SKEW: Millis = 2000; // the clock skew that hosts tolerate
/**
 * The fractions of a queue's capacity at which a slow member is warned, demoted, and considered
 * recovered.
 */
const WARNED_AT = 0.5;
const DEMOTED_AT = 0.8;
const RECOVERED_AT = 0.25; // well below the warning level, to prevent flapping

/**
 * Accepts a message, or returns false if the receiver is full.
 *
 * `pull` is true while the address is demoted. The receiver must then call `resume` for each batch
 * of 256 messages, except for those of priority 0.
 *
 * `received` is set if the bus has dropped fields from `envelope` because the local contract does
 * not know them. It is the message as it arrived.
 */
export type Receive = (envelope: Envelope, pull: boolean, received?: Envelope) => boolean;

/**
 * Reports a change in how a slow member is treated. `cut` means that it was removed from its
 * groups. `waiting` is the length of its queue.
 */
export interface ConsumerNotice {
  readonly address: string;
  readonly state: 'warned' | 'demoted' | 'cut' | 'recovered';
  readonly waiting: number;
  /** A readable explanation. */
  readonly detail: string;
}

export interface ExchangeOptions {
  /**
   * Signals that messages are ready. The bus should call `deliver` in a later turn, and is not
   * signalled again until then.
   */
  readonly onReady: () => void;
  /**
   * Reports a message, or one member's copy, that is dropped because it expired or its queue is
   * full.
   */
  readonly onUndelivered: (envelope: Envelope, refusal: Refusal) => void;
  readonly onConsumer?: (notice: ConsumerNotice) => void;
  /** The capacity of each queue, including the reserve for control messages. */
  readonly queueMax?: number;
}

/** The state of one address. The kind `fan` stands for a group or a topic. */
interface Queue {
  readonly address: string;
  readonly kind: 'address' | 'pool' | 'fan';
  readonly lanes: Lanes<Envelope>;
  /**
   * Lanes 0 to `open` may be delivered, and the rest are paused. It is -1 if the receiver declined
   * even priority 0.
   */
  open: Priority | -1;
  receive: Receive | null;
  /**
   * The members of a pool, group or topic. The array is replaced instead of mutated, because a
   * member may leave during iteration.
   */
  members: readonly Queue[];
  /** For a topic bucket, the queue of the whole topic. */
  readonly above: Queue | null;
  /** The groups, topics and pools that this address has joined. */
  readonly memberOf: Set<Queue>;
  /** For a pool, the round-robin position in `members`. */
  next: number;
  /** True while the queue is in the exchange's list of ready queues, or is being delivered. */
  listed: boolean;
  /** How many more messages may be offered in this turn. */
  budget: number;
  /** While demoted, how many more messages may be offered before the next `resume`. */
  pulls: number;
  /** True for a whole topic, which is never removed because its buckets refer to it. */
  readonly pinned: boolean;
  /** How a slow member is treated. `well` is the normal state. */
  grade: 'well' | 'warned' | 'demoted';
}

export class Exchange {
  readonly #options: ExchangeOptions;
  readonly #queueMax: number;
  readonly #queues = new Map<string, Queue>();
  #ready: Queue[] = [];
  #waiting = 0;
  #earliestExpiry = Number.POSITIVE_INFINITY;
  #delivering = false;

  constructor(options: ExchangeOptions) {
    this.#options = options;
    this.#queueMax = options.queueMax ?? QUEUE_MAX;
  }

  get ready(): boolean {
    return this.#ready.length > 0;
  }

  /** The number of messages in all queues. */
  get waiting(): number {
    return this.#waiting;
  }

  /** A lower bound on the next expiry of a queued message, or Infinity if none is queued. */
  get expiry(): Millis {
    return this.#waiting === 0 ? Number.POSITIVE_INFINITY : this.#earliestExpiry;
  }

  send(envelope: Envelope): void {
    const queue = this.#ensureQueue(deliveryAddress(envelope));
    if (queue === null) return this.#refuseAddress(envelope);
    if (queue.kind !== 'fan') return this.#enqueue(queue, envelope);
    for (const target of this.#fanOutTargets(queue)) {
      if (target === queue) this.#enqueue(queue, envelope);
      else this.#enqueueCopy(target, envelope);
    }
  }

  /**
   * The addresses that a message to this audience would be queued for: the members of a group or
   * topic, or else the audience itself.
   */
  targets(audience: string): readonly string[] {
    const queue = this.#ensureQueue(audience);
    if (queue === null || queue.kind !== 'fan') return [audience];
    return this.#fanOutTargets(queue).map(({ address }) => address);
  }

  /**
   * Queues a message for one address of its `targets`. A transport that does the fan-out itself
   * calls this instead of `send`.
   */
  arrive(address: string, envelope: Envelope): void {
    const queue = this.#ensureQueue(address);
    if (queue === null) return this.#refuseAddress(envelope);
    if (address === deliveryAddress(envelope)) this.#enqueue(queue, envelope);
    else this.#enqueueCopy(queue, envelope);
  }

  /**
   * The number of messages queued for this audience. For a group or topic, the longest queue among
   * its members.
   */
  depth(audience: string): number {
    const queue = this.#queues.get(audience);
    if (queue === undefined) return 0;
    if (queue.kind !== 'fan') return queue.lanes.size;
    return this.#memberQueues(queue).reduce((most, target) => Math.max(most, target.lanes.size), 0);
  }

  attach(address: string, receive: Receive): void {
    const queue = this.#ensureQueue(address);
    assert(
      queue,
      `cannot attach ${address}: the bus has reached its limit of ${ADDRESSES_MAX} addresses; detach some first`,
    );
    assert(queue.receive === null, `${address} already has a receiver on this bus`);
    queue.receive = receive;
    this.#reopen(queue);
  }

  detach(address: string): void {
    const queue = this.#queues.get(address);
    if (queue === undefined) return;
    queue.receive = null;
    this.#removeIfUnused(queue);
  }

  /**
   * Resumes delivery to a receiver that has space again. A demoted receiver gets one more batch.
   */
  resume(address: string): void {
    const queue = this.#queues.get(address);
    if (queue !== undefined) this.#reopen(queue);
  }

  /**
   * Removes and returns the queued messages of this address that match the predicate. Must not be
   * called from inside a receiver.
   */
  withdraw(address: string, predicate: (envelope: Envelope) => boolean): readonly Envelope[] {
    const withdrawn = this.#queues.get(address)?.lanes.remove(predicate) ?? [];
    this.#waiting -= withdrawn.length;
    return withdrawn;
  }

  /** Adds an address to a group, a topic, a topic bucket or a pool. Joining again has no effect. */
  join(address: string, to: string): void {
    assertJoinable(address, to);
    const queue = this.#ensureQueue(address);
    const target = this.#ensureQueue(to);
    assert(
      queue && target,
      `${address} cannot join ${to}: the bus has reached its limit of ${ADDRESSES_MAX} addresses; leave some groups first`,
    );
    if (queue.memberOf.has(target)) return;
    queue.memberOf.add(target);
    target.members = [...target.members, queue];
    this.#markReady(target);
  }

  leave(address: string, from: string): void {
    const queue = this.#queues.get(address);
    const target = this.#queues.get(from);
    if (queue === undefined || target === undefined || !queue.memberOf.delete(target)) return;
    target.members = target.members.filter((member) => member !== queue);
    this.#removeIfUnused(target);
    this.#removeIfUnused(queue);
  }

  /**
   * Offers the ready messages, at most 256 for each address. Messages sent during the call wait for
   * the next turn.
   */
  deliver(now: Millis): void {
    assert(!this.#delivering, 'a receiver must not call deliver: delivery is not reentrant');
    this.#delivering = true;
    const turn = this.#ready;
    this.#ready = [];
    for (const queue of turn) queue.budget = Math.min(queue.lanes.size, TURN_MAX);
    try {
      for (const queue of turn) {
        if (queue.kind === 'pool') this.#deliverPool(queue, now);
        else this.#deliverQueue(queue, now);
      }
    } finally {
      this.#delivering = false;
      for (const queue of turn) {
        queue.listed = false;
        // Even if a receiver threw, so that the other queues are not stranded.
        this.#markReady(queue);
        this.#removeIfUnused(queue);
      }
    }
  }

  /**
   * Removes and reports expired messages. It scans all queued messages, so call it at `expiry` and
   * at most once a second.
   */
  sweep(now: Millis): void {
    // Reset first, because `onUndelivered` may send.
    this.#earliestExpiry = Number.POSITIVE_INFINITY;
    for (const queue of this.#queues.values()) {
      if (queue.lanes.size === 0) continue;
      const expired = queue.lanes.remove((envelope) => {
        const expiry = expiresAt(envelope);
        if (expiry < now) return true;
        if (expiry < this.#earliestExpiry) this.#earliestExpiry = expiry;
        return false;
      });
      this.#waiting -= expired.length;
      for (const envelope of expired) this.#expire(queue, envelope, now);
      if (expired.length === 0) continue;
      this.#recover(queue);
      this.#markReady(queue);
      this.#removeIfUnused(queue);
    }
  }

  #deliverQueue(queue: Queue, now: Millis): void {
    while (queue.budget > 0 && queue.receive !== null) {
      const envelope = queue.lanes.peek(deliverableLane(queue));
      if (envelope === undefined) break;
      if (expiresAt(envelope) < now) {
        this.#dequeue(queue, envelope.priority);
        this.#expire(queue, envelope, now);
      } else if (queue.receive(envelope, queue.grade === 'demoted')) {
        // It is still the head of its lane, because anything that the receiver sent was appended.
        this.#dequeue(queue, envelope.priority);
      } else {
        queue.open = (envelope.priority - 1) as Priority | -1;
      }
      queue.budget -= 1;
    }
    this.#recover(queue);
  }

  #deliverPool(pool: Queue, now: Millis): void {
    while (pool.budget > 0) {
      const envelope = pool.lanes.peek();
      if (envelope === undefined) return;
      pool.budget -= 1;
      if (expiresAt(envelope) < now) {
        this.#dequeue(pool, envelope.priority);
        this.#expire(pool, envelope, now);
      } else if (this.#offer(pool, envelope)) {
        this.#dequeue(pool, envelope.priority);
      } else {
        return; // no member accepts this lane, so none accepts a less urgent one
      }
    }
  }

  /** Offers a message to each member of a pool in round-robin order, until one accepts it. */
  #offer(pool: Queue, envelope: Envelope): boolean {
    const { members } = pool;
    for (let i = 0; i < members.length; i++) {
      const at = (pool.next + i) % members.length;
      const member = members[at]!;
      if (
        member.receive === null ||
        deliverableLane(member) < envelope.priority ||
        !member.memberOf.has(pool)
      ) {
        continue;
      }
      if (member.receive(envelope, member.grade === 'demoted')) {
        member.pulls -= 1;
        pool.next = at + 1;
        return true;
      }
      member.open = (envelope.priority - 1) as Priority | -1;
    }
    return false;
  }

  #enqueue(queue: Queue, envelope: Envelope): void {
    if (this.#push(queue, envelope)) return;
    const detail = `cannot deliver ${envelope.type}: the queue of ${queue.address} is full (${queue.lanes.size} messages); try again later`;
    this.#options.onUndelivered(envelope, { reason: 'overloaded', detail });
  }

  /**
   * Queues one member's copy of a group or topic message. A slow member is degraded so that it
   * cannot block the others.
   */
  #enqueueCopy(queue: Queue, envelope: Envelope): void {
    if (this.#push(queue, envelope)) {
      if (queue.lanes.size >= this.#queueMax * WARNED_AT) this.#degrade(queue);
      return;
    }
    this.#evictFromGroups(queue);
    const detail = `${queue.address} missed ${envelope.type} to ${envelope.audience} because its queue is full`;
    this.#options.onUndelivered(envelope, { reason: 'overloaded', detail });
  }

  #push(queue: Queue, envelope: Envelope): boolean {
    if (!queue.lanes.push(envelope, envelope.priority)) return false;
    this.#waiting += 1;
    const expiry = expiresAt(envelope);
    if (expiry < this.#earliestExpiry) this.#earliestExpiry = expiry;
    if (!queue.listed) this.#markReady(queue);
    return true;
  }

  #dequeue(queue: Queue, lane: Priority): void {
    queue.lanes.shiftFrom(lane);
    this.#waiting -= 1;
    if (queue.grade === 'demoted' && lane > 0) queue.pulls -= 1;
  }

  #markReady(queue: Queue): void {
    if (queue.listed || queue.lanes.size === 0) return;
    if (queue.kind === 'pool') {
      const { priority } = queue.lanes.peek()!;
      if (
        !queue.members.some(
          (member) => member.receive !== null && deliverableLane(member) >= priority,
        )
      ) {
        return;
      }
    } else if (queue.receive === null || queue.lanes.peek(deliverableLane(queue)) === undefined) {
      return;
    }
    queue.listed = true;
    this.#ready.push(queue);
    if (this.#ready.length === 1) this.#options.onReady();
  }

  #reopen(queue: Queue): void {
    queue.open = 3;
    queue.pulls = TURN_MAX;
    this.#markReady(queue);
    for (const target of queue.memberOf) if (target.kind === 'pool') this.#markReady(target);
  }

  #degrade(queue: Queue): void {
    const grade = queue.lanes.size >= this.#queueMax * DEMOTED_AT ? 'demoted' : 'warned';
    if (queue.grade === grade || queue.grade === 'demoted') return;
    queue.grade = grade;
    queue.pulls = 0;
    this.#notifyConsumer(
      queue,
      grade,
      grade === 'warned'
        ? 'it consumes messages more slowly than they arrive'
        : 'it now receives only urgent messages and one batch per resume, and is removed from its groups when its queue is full',
    );
  }

  #recover(queue: Queue): void {
    if (queue.grade === 'well' || queue.lanes.size > this.#queueMax * RECOVERED_AT) return;
    queue.grade = 'well';
    this.#notifyConsumer(queue, 'recovered', 'it has caught up and receives all messages again');
  }

  #evictFromGroups(queue: Queue): void {
    const groups = [...queue.memberOf].filter(({ kind }) => kind === 'fan');
    // It has already left its groups, and this copy was still in transit.
    if (groups.length === 0) return;
    for (const target of groups) this.leave(queue.address, target.address);
    const names = groups.map(({ address }) => address).join(', ');
    this.#notifyConsumer(
      queue,
      'cut',
      `its queue is full, so it was removed from ${names}; rejoin and fetch the missed data`,
    );
  }

  #notifyConsumer(queue: Queue, state: ConsumerNotice['state'], what: string): void {
    const waiting = queue.lanes.size;
    const detail = `${queue.address} has ${waiting} of ${this.#queueMax} messages waiting: ${what}`;
    this.#options.onConsumer?.({ address: queue.address, state, waiting, detail });
  }

  #expire(queue: Queue, envelope: Envelope, now: Millis): void {
    const late = now - envelope.time - envelope.ttl;
    const detail = `${envelope.type} to ${queue.address} expired ${late} ms ago (ttl ${envelope.ttl} ms) before it was delivered`;
    this.#options.onUndelivered(envelope, { reason: 'expired', detail });
  }

  #refuseAddress(envelope: Envelope): void {
    const detail = `cannot queue a message for ${envelope.audience}: the bus has reached its limit of ${ADDRESSES_MAX} addresses; try again later`;
    this.#options.onUndelivered(envelope, { reason: 'unavailable', detail });
  }

  #fanOutTargets(queue: Queue): readonly Queue[] {
    const targets = this.#memberQueues(queue);
    if (targets.length === 0) this.#removeIfUnused(queue);
    return targets;
  }

  /**
   * The queues that get a copy of a group or topic message:
   * - Those of its members.
   * - For a bucket, also those of the members of the whole topic.
   * - The queue itself, if a receiver is attached to it.
   */
  #memberQueues(queue: Queue): readonly Queue[] {
    const above = queue.above?.members ?? [];
    const members = above.length === 0 ? queue.members : [...new Set([...queue.members, ...above])];
    return queue.receive === null ? members : [...members, queue];
  }

  #ensureQueue(address: string): Queue | null {
    const known = this.#queues.get(address);
    if (known !== undefined) return known;
    if (this.#queues.size >= ADDRESSES_MAX) return null;
    const subject = parseSubject(address);
    const fan = subject?.kind === 'group' || subject?.kind === 'topic';
    const above =
      subject?.kind === 'topic' && subject.bucket !== null
        ? `sk.${subject.realm}.t.${subject.name}`
        : null;
    const queue: Queue = {
      address,
      kind: fan ? 'fan' : subject?.kind === 'pool' ? 'pool' : 'address',
      lanes: new Lanes(this.#queueMax, Math.min(RESERVE, this.#queueMax >> 4)),
      open: 3,
      receive: null,
      members: [],
      above: above === null ? null : this.#ensureQueue(above),
      memberOf: new Set(),
      next: 0,
      listed: false,
      budget: 0,
      pulls: 0,
      pinned: subject?.kind === 'topic' && subject.bucket === null,
      grade: 'well',
    };
    this.#queues.set(address, queue);
    return queue;
  }

  /** Removes an address's queue if it is unused. */
  #removeIfUnused(queue: Queue): void {
    if (queue.receive !== null || queue.lanes.size > 0 || queue.listed || queue.pinned) return;
    if (queue.members.length === 0 && queue.memberOf.size === 0) this.#queues.delete(queue.address);
  }
}

/** Asserts that `address` is an individual address and `to` a group, topic or pool. */
export function assertJoinable(address: string, to: string): void {
  assert(hasMembers(to), `cannot join ${to}: it is not a group, a topic or a pool`);
  assert(
    !hasMembers(address),
    `${address} cannot join ${to}: only an individual address can be a member`,
  );
}

export function hasMembers(address: string): boolean {
  const kind = parseSubject(address)?.kind;
  return kind === 'group' || kind === 'topic' || kind === 'pool';
}

/** The least urgent lane that may be delivered now, or -1 if none may. */
function deliverableLane(queue: Queue): Priority | -1 {
  return queue.grade === 'demoted' && queue.pulls <= 0 && queue.open > 0 ? 0 : queue.open;
}

function expiresAt(envelope: Envelope): Millis {
  return envelope.time + envelope.ttl + SKEW;
}
