/**
 * Routes an actor's message to another actor of this host, to the outbox for another host (a
 * *peer*), or to the dead letters if the gate denies it. Nothing is transmitted before its batch,
 * the effects of one turn, is durable.
 *
 * A message is *gated* if its contract requires an approval from the policy gate. The gate may
 * *trim* it, which means lowering its amounts to fit a limit.
 */
import { host } from '../contracts/index.ts';
import { canonicalJson, getField, type Id, type Millis } from '../kernel/index.ts';
import type { Envelope, Refusal } from '../protocol/index.ts';
import { type Admission, decisionText, type Gated } from './admission.ts';
import { type Batch, HOST_RECORD_VERSION, type Send } from './batch.ts';
import { canonicalMessage } from './canonical-text.ts';
import type { DeadLetters } from './dead-letters.ts';
import { Message } from './message.ts';
import type { HostOptions } from './options.ts';
import type { Pending } from './pending.ts';
import type { Peers } from './peers.ts';

const NO_APPROVALS: readonly string[] = Object.freeze([]);

export class Delivery {
  readonly #options: HostOptions;
  readonly #admission: Admission;
  readonly #letters: DeadLetters;
  readonly #peers: Peers;
  readonly #nextId: () => Id;
  /** By actor: the `source` of its messages. */
  readonly #sources = new Map<string, string>();
  #outboxNext = 0;

  constructor(
    options: HostOptions,
    admission: Admission,
    letters: DeadLetters,
    peers: Peers,
    nextId: () => Id,
  ) {
    this.#options = options;
    this.#admission = admission;
    this.#letters = letters;
    this.#peers = peers;
    this.#nextId = nextId;
  }

  /**
   * Restores a stored message between two actors of this host, which an earlier incarnation did not
   * handle.
   */
  load(key: string, envelope: Envelope): Message {
    this.#outboxNext = Math.max(this.#outboxNext, Number(key));
    // The message was loaded from the store, so it no longer has to wait for a commit
    // (`dependsOn`).
    return new Message({ ...envelope, dependsOn: 0 }, key, null, null);
  }

  /**
   * Chooses the destination of a message, and records the choice in `send`:
   * - `local`: an actor of this host.
   * - `ephemeral`: another host, for a message that is not durable (`send.data` is null).
   * - `pending`: another host, through the outbox. It stays null if the message must wait for an
   *   earlier one.
   *
   * None is set if the gate denies the message. A durable message's record is added to the batch.
   * `sequence` is the commit that must be durable before the message leaves the host.
   */
  route(send: Send, now: Millis, sequence: number, batch: Batch): void {
    send.isRouted = true;
    const { actor, draft } = send;
    const { contract, revokes } = draft;
    const original = this.#makeEnvelope(send, now, sequence);
    if (revokes !== undefined) this.#revoke(actor, revokes, original, now, batch);

    const gated = contract.risk === 'gated';
    let envelope = original;
    if (gated) {
      const approved = this.#admission.approve(original, contract, now, false);
      this.#auditDecision(original.id, approved, now, batch);
      if (!approved.ok) {
        const { id, type, source, audience } = original;
        const bytes = JSON.stringify(original);
        const newLetter = {
          key: `out/${id}`,
          kind: 'out',
          actor,
          type,
          source,
          audience,
          bytes,
          order: sendOrderingKey(send),
          gated,
        } as const;
        return this.#letters.add(newLetter, approved.refusal, [], now, batch, this.#nextId);
      }
      envelope = approved.envelope;
    }

    const local = this.#isLocal(envelope);
    if (send.data === null) {
      if (local) send.local = new Message(envelope, null, null, null);
      else send.ephemeral = envelope;
      return;
    }

    const text = envelope.data === draft.data ? send.data : canonicalJson(envelope.data);
    if (local) {
      send.local = this.#storeLocalMessage(envelope, text, batch);
    } else {
      send.pending = this.#addToOutbox(
        envelope,
        actor,
        sendOrderingKey(send),
        gated,
        [],
        text,
        batch,
      );
    }
  }

  /**
   * Withdraws the actor's earlier messages with this idempotency key from the outbox and from the
   * dead letters.
   */
  #revoke(
    actor: string,
    idempotencyKey: string,
    { id, source }: Envelope,
    now: Millis,
    batch: Batch,
  ): void {
    this.#peers.revoke(actor, idempotencyKey, batch);
    for (const letter of this.#letters.index.revocable(actor, idempotencyKey)) {
      this.#letters.remove(letter, batch);
      batch.audit(
        { kind: 'decision', body: { letter, done: 'dropped', by: source } },
        this.#nextId(),
        id,
        now,
      );
    }
  }

  /**
   * Whether an actor of this host is the receiver. A message to a group address (`sk.…`) always
   * goes to the bus, which delivers it here too if this host is a member.
   */
  #isLocal({ type, audience }: Envelope): boolean {
    return (
      !audience.startsWith('sk.') &&
      this.#admission.target(type) !== undefined &&
      this.#admission.hears(audience)
    );
  }

  /** The message stays in the table `outbox` until its actor has handled it. */
  #storeLocalMessage(envelope: Envelope, data: string, batch: Batch): Message {
    const outbox = String((this.#outboxNext += 1)).padStart(16, '0');
    batch.putText(
      host.HOST_ACTOR,
      HOST_RECORD_VERSION,
      'outbox',
      outbox,
      canonicalMessage(envelope, data),
    );
    return new Message(envelope, outbox, null, null);
  }

  /**
   * Sends a routed message to another host. Call it once the batch is durable. An ephemeral gated
   * message is dropped during a halt.
   */
  transmit({ draft, ephemeral, pending }: Send): void {
    if (pending !== null) {
      this.#peers.transmit(pending);
    } else if (
      ephemeral !== null &&
      (draft.contract.risk !== 'gated' || this.#admission.haltRefusal([], 'continuing') === null)
    ) {
      this.#peers.send(ephemeral);
    }
  }

  /**
   * Builds the envelope in one object literal, so that all messages of a host have the same hidden
   * class in V8.
   */
  #makeEnvelope({ actor, draft, causation }: Send, now: Millis, sequence: number): Envelope {
    const id = this.#nextId();
    let source = this.#sources.get(actor);
    if (source === undefined) {
      source = `host:${this.#options.realm}/${this.#options.host}/${actor}`;
      this.#sources.set(actor, source);
    }

    const { contract } = draft;
    return {
      type: contract.type,
      dataschema: contract.hash,
      data: draft.data,
      correlation: draft.correlation ?? id,
      causation: draft.causation === undefined ? causation : draft.causation,
      idempotencyKey: draft.idempotencyKey ?? id,
      ttl: draft.ttl ?? contract.ttlMax,
      priority: draft.priority ?? 1,
      place: null,
      routing: draft.routing ?? 'direct',
      keyId: '',
      session: draft.session ?? '',
      sequence: 0,
      haltEpoch: 0,
      approvals: NO_APPROVALS,
      traceparent: draft.traceparent ?? '',
      coordination: null,
      dependsOn: sequence,
      id,
      source,
      time: now,
      subject: draft.subject,
      audience: draft.audience,
    };
  }

  /**
   * Retries an outgoing dead letter through the gate. If an actor of this host now handles the
   * message, the message is passed to `enqueue`.
   */
  redeliver(
    letter: host.DeadLetter,
    now: Millis,
    batch: Batch,
    enqueue: (message: Message) => void,
  ): Refusal | null {
    const original = {
      ...(JSON.parse(letter.bytes!) as Envelope),
      time: now,
      approvals: [],
      dependsOn: 0,
    };
    // The contract is not available here, so trimmed data could not be validated. The `check` that
    // always fails therefore denies any message that the gate trims.
    const risk = letter.gated ? 'gated' : 'open';
    const approved = this.#admission.approve(original, { risk, check: () => false }, now, true);
    this.#auditDecision(original.id, approved, now, batch);
    if (!approved.ok) return approved.refusal;

    this.#letters.remove(letter.key, batch);
    const { room: actor, order, gated, history } = letter;
    const { envelope } = approved;
    if (this.#isLocal(envelope)) {
      enqueue(this.#storeLocalMessage(envelope, canonicalJson(envelope.data), batch));
      return null;
    }

    const pending = this.#addToOutbox(
      envelope,
      actor,
      order,
      gated,
      history,
      canonicalJson(original.data),
      batch,
    );
    if (pending !== null) batch.after.push({ run: () => this.#peers.transmit(pending) });
    return null;
  }

  /**
   * Adds a message to the outbox for other hosts. Returns its entry if it may be sent once the
   * batch is durable, or null if it waits for an earlier message with the same ordering key.
   */
  #addToOutbox(
    envelope: Envelope,
    actor: string,
    order: string | null,
    gated: boolean,
    history: readonly host.DeadTry[],
    data: string,
    batch: Batch,
  ): Pending | null {
    const { pending, isFirst } = this.#peers.outbox.add(
      { envelope, actor, order, gated, history },
      data,
      batch,
    );
    return isFirst ? pending : null;
  }

  #auditDecision(id: Id, { decision }: Gated, now: Millis, batch: Batch): void {
    if (decision !== null) {
      batch.auditText('decision', decisionText(id, decision), this.#nextId(), id, now);
    }
  }
}

/**
 * The message's ordering key, or null if it has none. Messages with the same key reach a peer in
 * the order in which they were sent.
 */
function sendOrderingKey({ draft: { contract, data } }: Send): string | null {
  const field = contract.orderingKey;
  const value = field === null || field === 'id' ? undefined : getField(data, field);
  return value === undefined ? null : `${contract.type}/${canonicalJson(value)}`;
}
