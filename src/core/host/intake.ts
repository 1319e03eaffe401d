/**
 * A message's way into its room: admission and a place in the inbox when it comes, dedupe, life, halt and gate when its turn has
 * come, and word to whoever keeps it once the batch is durable. The only way in: what is handed in again takes it too.
 */
import { host } from '../contracts/index.ts';
import { assert, type Id, type Json, type Millis, PassingMap } from '../kernel/index.ts';
import type { Diagnosis, Tried } from '../ports/index.ts';
import { deedOf, type Envelope, type Refusal } from '../protocol/index.ts';
import { type Admission, decisionText, isPerson, outOfTime } from './admission.ts';
import { type Batch, type Buried, HOST_RECORD_VERSION, type Leaving } from './batch.ts';
import type { DeadLetters } from './dead-letters.ts';
import type { Dedupe } from './dedupe.ts';
import type { Lookup } from './key-lookup.ts';
import { FloodGuard } from './flood.ts';
import { Inbox } from './inbox.ts';
import { Message, type Submission, type Submitted } from './message.ts';
import type { Acknowledge, Delivered, HostOptions } from './options.ts';
import type { OwnRoom } from './own-room.ts';
import type { Peers } from './peers.ts';

const TAKEN: Delivered = Object.freeze({ ok: true });

export interface Behind {
  readonly admission: Admission;
  readonly letters: DeadLetters;
  readonly peers: Peers;
  readonly own: OwnRoom;
  readonly dedupe: Dedupe;
  /** The last error, if it made its room fail so often that it is not offered again. */
  struckOut(envelope: Envelope): string | null;
  feed(room: string, envelope: Envelope, now: Millis, batch: Batch): void;
  readonly nextId: () => Id;
}

export class Intake {
  readonly inbox: Inbox<Message | Submitted> = new Inbox();
  /** Messages whose turn has come, in order, behind one whose key is still being looked up. */
  readonly #parked: Message[] = [];
  readonly #options: HostOptions;
  readonly #behind: Behind;
  readonly #flood: FloodGuard | null;
  /** Messages whose senders still wait; a sender may hand in the same function for all of them. */
  readonly #unacknowledged = new PassingMap<Message | Submitted, Acknowledge>();

  constructor(options: HostOptions, behind: Behind) {
    this.#options = options;
    this.#behind = behind;
    this.#flood = options.flood === undefined ? null : new FloodGuard(options.flood);
  }

  take(envelope: Envelope, acknowledge: Acknowledge | null, now: Millis): Delivered {
    if (this.#flood?.admit(envelope.priority, now) === false) {
      this.#options.telemetry.measure('skein_host_shed_messages_total', 1);
      return refused('overloaded', 'the message rate is far above normal, so low-priority messages are shed: try again later');
    }
    const admitted = this.#behind.admission.admit(envelope, now);
    const delivered: Delivered = admitted.ok
      ? this.#place(admitted.envelope, admitted.room, acknowledge, envelope, now)
      : { ok: false, refusal: admitted.refusal };
    if (delivered.ok) return delivered;
    // What claims no key is a caller's mistake or a stranger at the door: refused, and no more.
    if (delivered.refusal.reason === 'bad-signature' && envelope.keyId !== '')
      this.#breach('bad-signature', envelope.source, delivered.refusal.detail);
    this.#options.telemetry.measure('skein_host_refused_messages_total', 1);
    if (admitted.ok || admitted.authentic) this.#tell(envelope, delivered.refusal, delivered.result ?? null);
    return delivered;
  }

  /** Requests share the lane of control messages, and so stay in order with a signal or a cancellation. */
  submit({ number, room, requests }: Submission, acknowledge: Acknowledge): Delivered {
    const input: Submitted = { kind: 'local', number, room, requests };
    if (!this.inbox.push(room, input, 0)) return this.#inboxFull();
    this.#unacknowledged.set(input, acknowledge);
    return TAKEN;
  }

  /** Acknowledges a submission once the batch is durable. */
  acknowledgeAfter(input: Submitted, batch: Batch): void {
    const leave = (): void => {
      const acknowledge = this.#unacknowledged.get(input);
      if (this.#unacknowledged.delete(input)) acknowledge!(null);
    };
    batch.after.push({ leave });
  }

  #inboxFull(): Delivered {
    return refused(
      'overloaded',
      `the inbox of host ${this.#options.host} is full (${this.inbox.size} messages): try again later`,
    );
  }

  /** Tells everybody who still waits for an acknowledgement that there will be none. */
  disown(refusal: Refusal): void {
    const waiting = [...this.#unacknowledged.values()];
    this.#unacknowledged.clear();
    for (const acknowledge of waiting) acknowledge(refusal);
  }

  /** The oldest parked message, if it can be handled now. Pass it to `handle` at once. */
  unpark(): Message | null {
    const first = this.#parked[0];
    return first === undefined || first.lookup?.isReady === false ? null : first;
  }

  /** The next message of the inbox, unless messages are parked. */
  next(held: (room: string) => boolean): Message | Submitted | null {
    return this.#parked.length === 0 ? (this.inbox.shift(held) ?? null) : null;
  }

  /** Holds a message back if it, or one before it, waits for its key. */
  #park(input: Message, now: Millis): boolean {
    if (this.#parked[0] === input) {
      this.#parked.shift();
      return false;
    }
    input.lookup ??= this.#lookUp(input.envelope, input.outbox !== null, now);
    if (this.#parked.length === 0 && input.lookup?.isReady !== false) return false;
    this.#parked.push(input);
    return true;
  }

  /** Null if the message needs no key. */
  #lookUp(envelope: Envelope, isLocal: boolean, now: Millis): Lookup | null {
    const contract = this.#behind.admission.target(envelope.type)?.contract;
    if (contract?.durability !== 'durable') return null;
    // Its outbox record is deleted in the transaction that handles it, and no other message has its id.
    if (isLocal && contract.idempotency === 'id' && envelope.idempotencyKey === envelope.id) return null;
    return this.#behind.dedupe.lookUp(deedOf(contract, envelope), envelope.idempotencyKey, now);
  }

  handle(input: Message, now: Millis, batch: Batch): void {
    if (this.#park(input, now)) return;
    const { admission, letters, own, nextId } = this.#behind;
    const { envelope, outbox, letter, lookup } = input;
    const target = admission.target(envelope.type);
    if (target === undefined) assert(false, `no actor handles ${envelope.type}`);
    const { contract, room } = target;
    if (outbox !== null) batch.put(host.HOST_ROOM, HOST_RECORD_VERSION, 'outbox', outbox, null);
    // Its actor took the message up again, or a person dropped it, while this retry was on its way.
    if (letter !== null && outbox === null && letters.get(letter) === null) return this.#settle(input, null, null, false, batch);
    const earlier = lookup?.earlier(now) ?? null;
    if (earlier !== null) {
      this.#options.telemetry.measure('skein_host_duplicate_messages_total', 1);
      if (letter !== null) letters.remove(letter, batch);
      return this.#settle(input, null, earlier.result, false, batch);
    }
    const moved = admission.agents.moved(envelope);
    if (moved !== null) return this.#refuse(input, moved, now, batch);
    const late = outbox === null ? outOfTime(envelope, now) : null;
    if (late !== null) return this.#refuse(input, late, now, batch);
    if (contract.kind === 'intent' && isPerson(envelope.source)) {
      this.#options.observe?.({ kind: 'command', by: envelope.source, name: envelope.type, from: null, home: null });
      // New work comes from people; agents finish theirs, and control gets through.
      const frozen = envelope.priority === 0 || room === host.HOST_ROOM ? null : admission.frozen();
      if (frozen !== null) return this.#refuse(input, frozen, now, batch);
    }
    let passed = envelope;
    if (contract.risk === 'gated') {
      const gated = admission.gate(envelope, contract, now, letter !== null);
      if (gated.decision !== null)
        batch.auditText('decision', decisionText(envelope.id, gated.decision), nextId(), envelope.id, now);
      if (!gated.ok) {
        // Another host that asked its own gate names the decision; one under another policy is late, one without any went around it.
        const remote = envelope.source.startsWith('host:') && !admission.hears(envelope.source);
        if (remote && envelope.approvals.length === 0) this.#breach('gate-bypass', envelope.source, gated.refusal.detail);
        return this.#refuse(input, gated.refusal, now, batch);
      }
      passed = gated.envelope;
    }
    batch.answer = null;
    if (room === host.HOST_ROOM) {
      const refusal = own.handle(passed, now, batch);
      if (refusal !== null) return this.#refuse(input, refusal, now, batch);
    } else this.#behind.feed(room, passed, now, batch);
    const result = batch.answer as string | null;
    if (lookup !== null) {
      const agent = admission.agents.has(envelope.audience) ? envelope.audience : null;
      this.#behind.dedupe.take(lookup, envelope.ttl, result, agent, now, batch);
    }
    if (letter !== null) letters.remove(letter, batch);
    this.#settle(input, null, result === null ? null : (JSON.parse(result) as Json), lookup !== null, batch);
  }

  #breach(breach: string, source: string, detail: string): void {
    this.#options.observe?.({ kind: 'breach', breach, scope: null, source, detail });
  }

  /** Among the dead letters, with the bytes as they came. */
  bury({ envelope, outbox, letter, received }: Message, refusal: Refusal, now: Millis, batch: Batch): void {
    const kind = outbox !== null || letter?.startsWith('own/') === true ? 'own' : 'in';
    // A retry changed its time, and only that: the letter keeps what its sender signed.
    const bytes = (letter === null ? null : this.#behind.letters.get(letter)?.bytes) ?? JSON.stringify(received);
    this.#layDown(kind, envelope, bytes, refusal, [], now, batch);
  }

  /** The same for what a room had taken, and gave up. */
  buryOwn({ envelope, refusal, tries, diagnosis }: Buried, now: Millis, batch: Batch): void {
    this.#layDown('own', envelope, JSON.stringify(envelope), refusal, tries, now, batch, diagnosis);
  }

  #layDown(
    kind: 'in' | 'own',
    { id, type, source, audience }: Envelope,
    bytes: string,
    refusal: Refusal,
    tries: readonly Tried[],
    now: Millis,
    batch: Batch,
    diagnosis?: Diagnosis,
  ): void {
    const { admission, letters, nextId } = this.#behind;
    const target = admission.target(type);
    const gated = target?.contract.risk === 'gated';
    const key = `${kind}/${id}`;
    const dying = {
      key,
      kind,
      room: target?.room ?? '',
      type,
      source,
      audience,
      bytes,
      order: null,
      gated,
      ...diagnosis,
    } as const;
    letters.add(dying, refusal, tries, now, batch, nextId);
  }

  #place(envelope: Envelope, room: string, acknowledge: Acknowledge | null, received: Envelope, now: Millis): Delivered {
    const { id, priority } = envelope;
    const { dedupe } = this.#behind;
    const failure = this.#behind.struckOut(envelope);
    if (failure !== null) return refused('corrupt', `message ${id} made its actor fail and is now a dead letter: ${failure}`);
    const lookup = this.#lookUp(envelope, false, now);
    const earlier = lookup?.earlier(now) ?? null;
    if (lookup !== null && earlier?.isDurable === true) {
      dedupe.release(lookup, false);
      const detail = `${envelope.source} already sent this message: ${lookup.deed}`;
      return { ok: false, refusal: { reason: 'duplicate', detail }, result: earlier.result };
    }
    const message = new Message(envelope, null, acknowledge, null, received, lookup);
    if (!this.inbox.push(room, message, priority)) {
      if (lookup !== null) dedupe.release(lookup, false);
      return this.#inboxFull();
    }
    if (acknowledge !== null) this.#unacknowledged.set(message, acknowledge);
    return TAKEN;
  }

  /** Tells whoever keeps the message, once the batch is durable. `taken`: the batch has its idempotency key. */
  #settle(input: Message, refusal: Refusal | null, result: Json, taken: boolean, batch: Batch): void {
    if (!taken && input.lookup !== null) this.#behind.dedupe.release(input.lookup, false);
    const isLocal = input.outbox !== null; // its latency is measured too
    if (!taken && !isLocal && input.acknowledge === null && this.#keeper(input.envelope, refusal) === null) return;
    batch.after.push(new Settled(this, input, refusal, result, taken));
  }

  /** Of `Settled` alone. */
  settled(input: Message, refusal: Refusal | null, result: Json, taken: boolean): void {
    if (taken) this.#behind.dedupe.release(input.lookup!, true);
    const { envelope, acknowledge } = input;
    const target = refusal === null ? this.#behind.admission.target(envelope.type) : undefined;
    if (target !== undefined) this.#options.telemetry.measure(target.durableMs, this.#options.clock.now() - envelope.time);
    if (acknowledge !== null && this.#unacknowledged.delete(input)) acknowledge(refusal, result);
    this.#tell(envelope, refusal, result);
  }

  /** It does not get into its room. Who sent it hears why; where nobody else keeps it, it stays here as a dead letter. */
  #refuse(input: Message, refusal: Refusal, now: Millis, batch: Batch): void {
    batch.measures.push({ name: 'skein_host_refused_messages_total', value: 1 });
    if (input.outbox !== null || input.letter !== null) this.bury(input, refusal, now, batch);
    this.#settle(input, refusal, null, false, batch);
  }

  /** A host that has it in its outbox hears by a message of ours. */
  #tell(envelope: Envelope, refusal: Refusal | null, result: Json): void {
    const keeper = this.#keeper(envelope, refusal);
    if (keeper !== null) this.#behind.peers.acknowledge(keeper, envelope, refusal, result);
  }

  /** The host that waits for word of it: it has it in its outbox, or has to learn where its agent is. */
  #keeper(envelope: Envelope, refusal: Refusal | null): string | null {
    const { admission, peers } = this.#behind;
    const ephemeral = admission.target(envelope.type)?.contract.durability === 'ephemeral';
    return ephemeral && refusal?.reason !== 'moved' ? null : peers.sender(envelope);
  }
}

class Settled implements Leaving {
  readonly #intake: Intake;
  readonly #input: Message;
  readonly #refusal: Refusal | null;
  readonly #result: Json;
  readonly #taken: boolean;

  constructor(intake: Intake, input: Message, refusal: Refusal | null, result: Json, taken: boolean) {
    this.#intake = intake;
    this.#input = input;
    this.#refusal = refusal;
    this.#result = result;
    this.#taken = taken;
  }

  leave(): void {
    this.#intake.settled(this.#input, this.#refusal, this.#result, this.#taken);
  }
}

function refused(reason: Refusal['reason'], detail: string): Delivered {
  return { ok: false, refusal: { reason, detail } };
}
