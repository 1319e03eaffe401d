/**
 * The only path of a message to its actor, also for a retried dead letter. On arrival, `accept`
 * checks the message and queues it. Later, `handle` deduplicates it and checks it against its ttl,
 * halts and the policy gate. The sender is acknowledged once the batch (the effects of the turn) is
 * durable.
 *
 * The code branches on three fields of a `Message`:
 * - `outbox` is set for a *local* message, which an actor of this host sent. It is the key of the
 *   message's stored record.
 * - `letter` is set for a retry. It is the dead letter.
 * - `lookup` is the lookup of the idempotency key. The message is *parked* while that lookup, or a
 *   read of other records that it needs, waits for the store.
 *
 * A *breach* is a safety violation that may trigger a halt.
 */
import { host } from '../contracts/index.ts';
import { assert, type Id, type Json, type Millis, HighChurnMap } from '../kernel/index.ts';
import type { Diagnosis, FailedAttempt } from '../ports/index.ts';
import { messageIdentityKey, type Envelope, type Refusal } from '../protocol/index.ts';
import { type Admission, decisionText, isPerson, outOfTime } from './admission.ts';
import { type Batch, type Buried, HOST_RECORD_VERSION, type AfterCommit } from './batch.ts';
import type { DeadLetters } from './dead-letters.ts';
import type { Dedupe } from './dedupe.ts';
import type { Lookup } from './key-lookup.ts';
import { FloodGuard } from './flood.ts';
import { Inbox } from './inbox.ts';
import { Message, type Submission, type Submitted } from './message.ts';
import type { Acknowledge, Delivered, HostOptions } from './options.ts';
import { commandedLetter, type HostActor } from './host-actor.ts';
import type { Peers } from './peers.ts';

const ACCEPTED: Delivered = Object.freeze({ ok: true });

export interface IntakeParts {
  readonly admission: Admission;
  readonly letters: DeadLetters;
  readonly peers: Peers;
  readonly hostActor: HostActor;
  readonly dedupe: Dedupe;
  /** The last error of a message that has made its actor throw too often, or null. */
  findFailure(envelope: Envelope): string | null;
  feed(actor: string, envelope: Envelope, now: Millis, batch: Batch): void;
  /** Requests the records that an actor needs for a message. Returns false if it needs none. */
  prefetch(actor: string, message: host.MessageRoute): boolean;
  /** Calls back when all reads that were requested so far have been handled. */
  afterReads(callback: () => void): void;
  readonly nextId: () => Id;
}

export class Intake {
  readonly inbox: Inbox<Message | Submitted> = new Inbox();
  /**
   * Messages that were taken from the inbox but wait for a key lookup. Later messages wait behind
   * them, to keep the order.
   */
  readonly #parked: Message[] = [];
  readonly #options: HostOptions;
  readonly #parts: IntakeParts;
  readonly #flood: FloodGuard | null;
  /**
   * The callbacks that have not been called yet. They are keyed by input, because a sender may pass
   * the same callback for all its inputs.
   */
  readonly #unacknowledged = new HighChurnMap<Message | Submitted, Acknowledge>();

  constructor(options: HostOptions, parts: IntakeParts) {
    this.#options = options;
    this.#parts = parts;
    this.#flood = options.flood === undefined ? null : new FloodGuard(options.flood);
  }

  accept(envelope: Envelope, acknowledge: Acknowledge | null, now: Millis): Delivered {
    if (this.#flood?.admit(envelope.priority, now) === false) {
      this.#options.telemetry.measure('skein_host_shed_messages_total', 1);
      return refused(
        'overloaded',
        'the message rate is far above normal, so low-priority messages are shed: try again later',
      );
    }

    const admitted = this.#parts.admission.admit(envelope, now);
    const delivered: Delivered = admitted.ok
      ? this.#enqueue(admitted.envelope, admitted.actor, acknowledge, envelope, now)
      : { ok: false, refusal: admitted.refusal };
    if (delivered.ok) return delivered;

    // A message without a signing key is a caller's mistake or comes from an unknown sender, so it
    // is not reported as a breach.
    if (delivered.refusal.reason === 'bad-signature' && envelope.keyId !== '') {
      this.#reportBreach('bad-signature', envelope.source, delivered.refusal.detail);
    }
    this.#options.telemetry.measure('skein_host_refused_messages_total', 1);
    if (admitted.ok || admitted.authentic) {
      this.#notifyPeer(envelope, delivered.refusal, delivered.result ?? null);
    }
    return delivered;
  }

  /**
   * Queues the reports of running activities to their actor, such as a handler's finished step.
   * They use priority 0, like control messages, so that they stay in order with signals and
   * cancellations.
   */
  submit({ number, actor, requests }: Submission, acknowledge: Acknowledge): Delivered {
    const input: Submitted = { kind: 'local', number, actor, requests };
    if (!this.inbox.push(actor, input, 0)) return this.#inboxFull();
    this.#unacknowledged.set(input, acknowledge);
    return ACCEPTED;
  }

  /** Acknowledges a submission once the batch is durable. */
  acknowledgeAfter(input: Submitted, batch: Batch): void {
    const run = (): void => {
      const acknowledge = this.#unacknowledged.get(input);
      if (this.#unacknowledged.delete(input)) acknowledge!(null);
    };
    batch.after.push({ run });
  }

  #inboxFull(): Delivered {
    return refused(
      'overloaded',
      `the inbox of host ${this.#options.host} is full (${this.inbox.size} messages): try again later`,
    );
  }

  /** Refuses every input whose sender still waits for an acknowledgement. */
  refuseAll(refusal: Refusal): void {
    const waiting = [...this.#unacknowledged.values()];
    this.#unacknowledged.clear();
    for (const acknowledge of waiting) acknowledge(refusal);
  }

  /** The oldest parked message, if it can be handled now. Pass it to `handle` at once. */
  unpark(): Message | null {
    const first = this.#parked[0];
    return first === undefined || first.isReading || first.lookup?.isReady === false ? null : first;
  }

  /**
   * Whether a retry of the dead letter is parked or among the `queued` inputs, and will not be
   * skipped.
   */
  isRetrying(letter: string, queued: readonly unknown[]): boolean {
    const isRetry = (input: unknown): boolean =>
      input instanceof Message && input.letter?.key === letter;
    return (
      (this.#parts.letters.get(letter) ?? null) !== null &&
      (this.#parked.some(isRetry) || queued.some(isRetry))
    );
  }

  /** The next message of the inbox, unless messages are parked. */
  next(held: (actor: string) => boolean): Message | Submitted | null {
    return this.#parked.length === 0 ? (this.inbox.shift(held) ?? null) : null;
  }

  /**
   * Parks a message if it, or an earlier message, waits for the store. Returns true if the message
   * is now parked.
   */
  #park(input: Message): boolean {
    if (this.#parked[0] === input) {
      if (this.#readRecords(input)) return true;
      this.#parked.shift();
      return false;
    }
    input.lookup ??= this.#lookUp(input.envelope, input.outbox !== null);
    if (!this.#readRecords(input) && this.#parked.length === 0 && input.lookup?.isReady !== false) {
      return false;
    }
    this.#parked.push(input);
    return true;
  }

  /**
   * Requests the records that the message needs and that are not in memory. Returns false if there
   * are none.
   */
  #readRecords(input: Message): boolean {
    if (!this.#requestRecords(input)) return false;
    input.isReading = true;
    this.#parts.afterReads(() => (input.isReading = false));
    return true;
  }

  #requestRecords(input: Message): boolean {
    const { admission, letters } = this.#parts;
    const { envelope } = input;
    const key = commandedLetter(envelope);
    if (key === null) {
      return this.#parts.prefetch(admission.target(envelope.type)?.actor ?? '', envelope);
    }
    if (input.pinned === null) letters.pin((input.pinned = key));
    const letter = letters.get(key);
    if (letter === undefined || letter === null) {
      return letter === undefined && input.pinned === key;
    }
    const route = envelope.type === host.DropDead.type ? host.letterRoute(letter) : null;
    return route !== null && this.#parts.prefetch(letter.room, route);
  }

  /**
   * Starts to look up the message's idempotency key. Returns null if the message needs no
   * deduplication.
   */
  #lookUp(envelope: Envelope, isLocal: boolean): Lookup | null {
    const contract = this.#parts.admission.target(envelope.type)?.contract;
    if (contract?.durability !== 'durable') return null;
    // A local message without an explicit key cannot be duplicated: its outbox record is deleted in
    // the transaction that handles it.
    if (isLocal && contract.idempotencyField === null && envelope.idempotencyKey === envelope.id) {
      return null;
    }
    return this.#parts.dedupe.lookUp(messageIdentityKey(contract, envelope));
  }

  /**
   * Runs the remaining checks and passes the message to its actor. In order, it tests for a
   * duplicate, an agent that has moved, expiry, a freeze and the policy gate.
   */
  handle(input: Message, now: Millis, batch: Batch): void {
    if (this.#park(input)) return;
    this.#handleReady(input, now, batch);
    if (input.pinned !== null) this.#parts.letters.unpin(input.pinned);
  }

  #handleReady(input: Message, now: Millis, batch: Batch): void {
    const { admission, letters, hostActor, nextId } = this.#parts;
    const { envelope, outbox, lookup } = input;
    const letter = input.letter?.key ?? null;
    const target = admission.target(envelope.type);
    if (target === undefined) assert(false, `no actor handles ${envelope.type}`);
    const { contract, actor } = target;
    if (outbox !== null) batch.put(host.HOST_ACTOR, HOST_RECORD_VERSION, 'outbox', outbox, null);

    // Skip a retry whose dead letter no longer exists. While the retry was queued, either the actor
    // resumed the message by itself, or an operator dropped the letter.
    if (letter !== null && outbox === null && letters.get(letter) === null) {
      return this.#acknowledgeWhenDurable(input, null, null, false, batch);
    }

    const earlier = lookup?.earlier(now) ?? null;
    if (earlier !== null) {
      this.#options.telemetry.measure('skein_host_duplicate_messages_total', 1);
      if (letter !== null) letters.remove(letter, batch);
      // An actor gets no reply to what it sends, so only the ledger can show that a gated message
      // went no further.
      if (contract.risk === 'gated' && outbox !== null) {
        const by = `deduplication: an earlier ${envelope.type} had the same ${contract.idempotencyField}, so this one was dropped`;
        batch.audit(
          { kind: 'decision', body: { message: envelope.id, cancelled: 1, by } },
          nextId(),
          envelope.id,
          now,
        );
      }
      return this.#acknowledgeWhenDurable(input, null, earlier.result, false, batch);
    }

    const moved = admission.agents.moved(envelope);
    if (moved !== null) return this.#refuse(input, moved, now, batch);
    const timeRefusal = outbox === null ? outOfTime(envelope, now) : null;
    if (timeRefusal !== null) return this.#refuse(input, timeRefusal, now, batch);

    if (contract.kind === 'intent' && isPerson(envelope.source)) {
      // Operators' commands are watched for signs of a stolen credential. The machines (`from`,
      // `home`) are not known here.
      this.#options.observe?.({
        kind: 'command',
        by: envelope.source,
        name: envelope.type,
        from: null,
        home: null,
      });
      // A freeze refuses new work from operators. Messages of agents and control messages pass.
      const isExemptFromFreeze = envelope.priority === 0 || actor === host.HOST_ACTOR;
      const frozen = isExemptFromFreeze ? null : admission.frozen();
      if (frozen !== null) return this.#refuse(input, frozen, now, batch);
    }

    let approved = envelope;
    // A retry has passed the gate before it was queued.
    if (contract.risk === 'gated' && letter === null) {
      const gated = admission.gate(envelope, contract, now, false);
      if (gated.decision !== null) {
        batch.auditText(
          'decision',
          decisionText(envelope.id, gated.decision),
          nextId(),
          envelope.id,
          now,
        );
      }
      if (!gated.ok) {
        // A peer that sends no approval at all has bypassed its own gate, which is a breach. An
        // approval under another policy is merely outdated.
        const remote = envelope.source.startsWith('host:') && !admission.hears(envelope.source);
        if (remote && envelope.approvals.length === 0) {
          this.#reportBreach('gate-bypass', envelope.source, gated.refusal.detail);
        }
        return this.#refuse(input, gated.refusal, now, batch);
      }
      approved = gated.envelope;
    }

    batch.answer = null;
    batch.isKeyReleased = false;
    if (actor === host.HOST_ACTOR) {
      const refusal = hostActor.handle(approved, now, batch);
      if (refusal !== null) return this.#refuse(input, refusal, now, batch);
    } else {
      this.#parts.feed(actor, approved, now, batch);
    }

    const result = batch.answer as string | null;
    const isKeyUsed = lookup !== null && !(batch.isKeyReleased as boolean);
    if (isKeyUsed) {
      const agent = admission.agents.has(envelope.audience) ? envelope.audience : null;
      this.#parts.dedupe.recordHandled(lookup, envelope.ttl, result, agent, now, batch);
    }
    if (letter !== null) letters.remove(letter, batch);
    this.#acknowledgeWhenDurable(
      input,
      null,
      result === null ? null : (JSON.parse(result) as Json),
      isKeyUsed,
      batch,
    );
  }

  #reportBreach(breach: string, source: string, detail: string): void {
    this.#options.observe?.({ kind: 'breach', breach, scope: null, source, detail });
  }

  /** Makes a dead letter of a message, with its original bytes. */
  bury(
    { envelope, outbox, letter, received }: Message,
    refusal: Refusal,
    now: Millis,
    batch: Batch,
  ): void {
    const { letters } = this.#parts;
    const kind = outbox !== null || letter?.kind === 'own' ? 'own' : 'in';
    // After a reload the letter is no longer pinned, and its history must continue.
    if (letter !== null) letters.pin(letter.key, letters.get(letter.key) ?? letter);
    // For a retry, keep the existing letter's bytes. The retried envelope has a new time, so it no
    // longer matches the signature.
    this.#addLetter(
      kind,
      envelope,
      letter?.bytes ?? JSON.stringify(received),
      refusal,
      [],
      now,
      batch,
    );
    if (letter !== null) letters.unpin(letter.key);
  }

  /** Makes a dead letter of a message that an actor accepted and later gave up on. */
  buryOwn({ envelope, refusal, tries, diagnosis }: Buried, now: Millis, batch: Batch): void {
    this.#addLetter(
      'own',
      envelope,
      JSON.stringify(envelope),
      refusal,
      tries,
      now,
      batch,
      diagnosis,
    );
  }

  #addLetter(
    kind: 'in' | 'own',
    { id, type, source, audience }: Envelope,
    bytes: string,
    refusal: Refusal,
    tries: readonly FailedAttempt[],
    now: Millis,
    batch: Batch,
    diagnosis?: Diagnosis,
  ): void {
    const { admission, letters, nextId } = this.#parts;
    const target = admission.target(type);
    const gated = target?.contract.risk === 'gated';
    const key = `${kind}/${id}`;

    const newLetter = {
      key,
      kind,
      actor: target?.actor ?? '',
      type,
      source,
      audience,
      bytes,
      order: null,
      gated,
      ...diagnosis,
    } as const;
    letters.add(newLetter, refusal, tries, now, batch, nextId);
  }

  #enqueue(
    envelope: Envelope,
    actor: string,
    acknowledge: Acknowledge | null,
    received: Envelope,
    now: Millis,
  ): Delivered {
    const { id, priority } = envelope;
    const { dedupe } = this.#parts;
    const failure = this.#parts.findFailure(envelope);
    if (failure !== null) {
      return refused(
        'corrupt',
        `message ${id} made its actor fail and is now a dead letter: ${failure}`,
      );
    }

    const lookup = this.#lookUp(envelope, false);
    const earlier = lookup?.earlier(now) ?? null;
    if (lookup !== null && earlier?.isDurable === true) {
      dedupe.release(lookup, false);
      const detail = `${envelope.source} already sent this message: ${lookup.deed}`;
      return { ok: false, refusal: { reason: 'duplicate', detail }, result: earlier.result };
    }

    const message = new Message(envelope, null, acknowledge, null, received, lookup);
    if (!this.inbox.push(actor, message, priority)) {
      if (lookup !== null) dedupe.release(lookup, false);
      return this.#inboxFull();
    }
    if (acknowledge !== null) this.#unacknowledged.set(message, acknowledge);
    return ACCEPTED;
  }

  /**
   * Acknowledges the message once the batch is durable. `hasKey` is true if the batch stores the
   * message's idempotency key, so that the lookup must be kept until then.
   */
  #acknowledgeWhenDurable(
    input: Message,
    refusal: Refusal | null,
    result: Json,
    hasKey: boolean,
    batch: Batch,
  ): void {
    if (!hasKey && input.lookup !== null) this.#parts.dedupe.release(input.lookup, false);
    // Nobody waits for a local message, but `settled` still measures its latency.
    const isLocal = input.outbox !== null;
    const needsSettling =
      hasKey ||
      isLocal ||
      input.acknowledge !== null ||
      this.#waitingPeer(input.envelope, refusal) !== null;
    if (!needsSettling) return;
    batch.after.push(new Settled(this, input, refusal, result, hasKey));
  }

  /**
   * Releases the key lookup and acknowledges the message. `Settled` calls this when the batch is
   * durable.
   */
  settled(input: Message, refusal: Refusal | null, result: Json, hasKey: boolean): void {
    if (hasKey) this.#parts.dedupe.release(input.lookup!, true);
    const { envelope, acknowledge } = input;
    const target = refusal === null ? this.#parts.admission.target(envelope.type) : undefined;
    if (target !== undefined) {
      this.#options.telemetry.measure(target.durableMs, this.#options.clock.now() - envelope.time);
    }
    if (acknowledge !== null && this.#unacknowledged.delete(input)) acknowledge(refusal, result);
    this.#notifyPeer(envelope, refusal, result);
  }

  /**
   * Refuses a message. If no sender keeps a copy (a local message or a retry), it becomes a dead
   * letter here.
   */
  #refuse(input: Message, refusal: Refusal, now: Millis, batch: Batch): void {
    batch.measures.push({ name: 'skein_host_refused_messages_total', value: 1 });
    if (input.outbox !== null || input.letter !== null) this.bury(input, refusal, now, batch);
    this.#acknowledgeWhenDurable(input, refusal, null, false, batch);
  }

  /** Sends an acknowledgement to the host that waits for one. */
  #notifyPeer(envelope: Envelope, refusal: Refusal | null, result: Json): void {
    const peer = this.#waitingPeer(envelope, refusal);
    if (peer !== null) this.#parts.peers.acknowledge(peer, envelope, refusal, result);
  }

  /**
   * The address of the host that expects an acknowledgement, or null. The sender of an ephemeral
   * message expects none, but is still told if the agent has `moved`.
   */
  #waitingPeer(envelope: Envelope, refusal: Refusal | null): string | null {
    const { admission, peers } = this.#parts;
    const ephemeral = admission.target(envelope.type)?.contract.durability === 'ephemeral';
    return ephemeral && refusal?.reason !== 'moved' ? null : peers.sender(envelope);
  }
}

class Settled implements AfterCommit {
  readonly #intake: Intake;
  readonly #input: Message;
  readonly #refusal: Refusal | null;
  readonly #result: Json;
  readonly #hasKey: boolean;

  constructor(
    intake: Intake,
    input: Message,
    refusal: Refusal | null,
    result: Json,
    hasKey: boolean,
  ) {
    this.#intake = intake;
    this.#input = input;
    this.#refusal = refusal;
    this.#result = result;
    this.#hasKey = hasKey;
  }

  run(): void {
    this.#intake.settled(this.#input, this.#refusal, this.#result, this.#hasKey);
  }
}

export function refused(reason: Refusal['reason'], detail: string): Delivered {
  return { ok: false, refusal: { reason, detail } };
}
