/**
 * Handles the messages for the host itself: acknowledgements from other hosts (*peers*), halt
 * requests, reports of safety violations (*breaches*), agents that move to or from this host, and
 * commands for dead letters. A retried message goes through every check of a first delivery, and
 * remains a dead letter until it has passed them. A refused retry leaves it as it was.
 */
import { host, system } from '../contracts/index.ts';
import type { Id, Millis } from '../kernel/index.ts';
import type { Contract, Envelope, Refusal } from '../protocol/index.ts';
import type { Observed } from '../ports/index.ts';
import { type Admission, decisionText, isPerson } from './admission.ts';
import { type Batch, HOST_RECORD_VERSION } from './batch.ts';
import type { DeadLetters } from './dead-letters.ts';
import type { Dedupe } from './dedupe.ts';
import type { Delivery } from './delivery.ts';
import { Message } from './message.ts';
import type { HostOptions } from './options.ts';
import type { Ended } from './outbox.ts';
import type { Peers } from './peers.ts';

const CONTRACTS = [
  host.Ack,
  host.RetryDead,
  host.RestartDead,
  host.DropDead,
  host.AdoptAgent,
  host.ReleaseAgent,
  host.Breach,
  system.HaltIntent,
  system.AlertEvent, // handled here unless another actor of this host registers the contract
];

/**
 * The key of the dead letter that a command to retry, restart or drop names. Null for any other
 * message.
 */
export function commandedLetter({ type, data }: Envelope): string | null {
  const isCommand =
    type === host.RetryDead.type || type === host.RestartDead.type || type === host.DropDead.type;
  return isCommand ? (data as { readonly key: string }).key : null;
}

export interface HostActorParts {
  readonly admission: Admission;
  readonly letters: DeadLetters;
  readonly peers: Peers;
  readonly delivery: Delivery;
  readonly dedupe: Dedupe;
  readonly nextId: () => Id;
  /** Lets an actor delete what it keeps for a dropped letter. */
  readonly discard: (actor: string, message: host.MessageRoute, now: Millis, batch: Batch) => void;
  /** The halt scopes of the activities that an actor would start for a message to this audience. */
  readonly haltScopes: (actor: string, audience: string) => readonly string[];
  /** Reports halt requests and breaches to the code that decides on halts. */
  readonly observe: ((seen: Observed) => void) | undefined;
  /**
   * Returns the latest ledger entry for a dead letter. Comparing the two shows whether the letter
   * was modified in the store.
   */
  readonly witnessed: HostOptions['witnessed'];
  /**
   * Queues a retried message for its actor. If the actor throws again, the message becomes a dead
   * letter at once.
   */
  enqueue(message: Message): void;
  /** Lets a timer fire once more, although it has made its actor throw too often. */
  readmit(key: string, now: Millis): void;
  /** Makes a timer due now. */
  fire(key: string, now: Millis): void;
}

interface RetryRequest {
  readonly from: string | undefined;
  readonly person: string | undefined;
}

export class HostActor {
  readonly #parts: HostActorParts;

  constructor(parts: HostActorParts) {
    this.#parts = parts;
    for (const contract of CONTRACTS) parts.admission.register(contract, host.HOST_ACTOR);
  }

  handle(envelope: Envelope, now: Millis, batch: Batch): Refusal | null {
    const { peers, letters } = this.#parts;
    if (envelope.type === host.Ack.type) {
      for (const ended of peers.acknowledged(envelope, now, batch)) this.ended(ended, now, batch);
      return null;
    }

    if (envelope.type === host.Breach.type) {
      const { breach, scope, detail } = envelope.data as host.Breach;
      this.#parts.observe?.({ kind: 'breach', breach, scope, source: envelope.source, detail });
      return null;
    }

    if (envelope.type === system.HaltIntent.type) return this.#requestHalt(envelope);
    if (envelope.type === system.AlertEvent.type) {
      if (envelope.source !== envelope.audience) {
        return {
          reason: 'denied',
          detail: `${envelope.source} may only record alerts in its own ledger`,
        };
      }
      const alert = envelope.data as system.Alert;
      batch.audit(
        { kind: 'decision', body: { ...alert, alert: alert.rule } },
        this.#parts.nextId(),
        envelope.id,
        now,
      );
      return null;
    }

    if (envelope.type === host.AdoptAgent.type) return this.#adopt(envelope, now, batch);
    if (envelope.type === host.ReleaseAgent.type) {
      this.#recordPlacement(
        (envelope.data as { readonly agent: string }).agent,
        null,
        envelope,
        now,
        batch,
      );
      return null;
    }

    // The remaining contracts are the commands that retry, restart or drop a dead letter.
    const { key, from } = envelope.data as { readonly key: string; readonly from?: string };
    const letter = letters.get(key) ?? null;
    if (letter === null) {
      return {
        reason: 'not-found',
        detail: `dead letter ${key} does not exist: it may already have been retried or dropped`,
      };
    }

    const isDrop = envelope.type === host.DropDead.type;
    // A local operator's command arrives as a message from the host to itself, with the operator's
    // name in `subject`. For any other message the `source` is used, so that a peer cannot claim to
    // be someone else.
    const isLocalOperator = envelope.source === envelope.audience && envelope.subject !== '';
    const person = isLocalOperator ? envelope.subject : undefined;
    const refusal = isDrop ? null : this.#retry(letter, { from, person }, now, batch);
    if (refusal !== null) return refusal;

    const by = person ?? envelope.source;
    const body = {
      letter: key,
      done: isDrop ? 'dropped' : 'retried',
      by,
      ...(from === undefined ? {} : { from }),
    };
    batch.audit(
      { kind: 'decision', body },
      this.#parts.nextId(),
      host.letterMessageId(letter) ?? envelope.id,
      now,
    );
    if (!isDrop) return null;

    letters.remove(key, batch);
    const route = host.letterRoute(letter);
    if (route !== null) this.#parts.discard(letter.room, route, now, batch);
    // Clears the timer's failures, or a later timer with this key would be dropped silently.
    if (letter.kind === 'timer') this.#parts.readmit(letterTimerKey(letter), now);
    return null;
  }

  /** An operator may halt any scope, and an agent only its own. */
  #requestHalt({ source, data }: Envelope): Refusal | null {
    const { scope, level, reason } = data as system.HaltRequest;
    const halted =
      scope.kind === 'global' || scope.kind === 'realm'
        ? 'global'
        : `${scope.kind}/${scope.target}`;
    const own = `agent/${source.slice(source.indexOf('/') + 1)}`;
    if (!isPerson(source) && halted !== own && !halted.startsWith(`${own}/`)) {
      return {
        reason: 'denied',
        detail: `${source} may only halt ${own}; halting ${halted} requires an operator`,
      };
    }
    this.#parts.observe?.({ kind: 'asked', level, scope: halted, by: source, reason });
    return null;
  }

  #adopt(envelope: Envelope, now: Millis, batch: Batch): Refusal | null {
    const { agent, since, handled } = envelope.data as host.Adopt;
    for (const one of handled) this.#parts.dedupe.inherit(one, agent, now, batch);
    if (since !== null) this.#recordPlacement(agent, since, envelope, now, batch);
    return null;
  }

  /**
   * Records that the agent has moved to this host, or has left it if `since` is null. `since` is
   * the sequence number (epoch) of the move.
   */
  #recordPlacement(
    agent: string,
    since: number | null,
    { id, source }: Envelope,
    now: Millis,
    batch: Batch,
  ): void {
    this.#parts.admission.agents.set(agent, since);
    batch.put(host.HOST_ACTOR, HOST_RECORD_VERSION, 'agent', agent, since);
    const done = since === null ? 'released' : 'adopted';
    batch.audit(
      { kind: 'decision', body: { agent, done, by: source } },
      this.#parts.nextId(),
      id,
      now,
    );
  }

  /**
   * Retries a letter as an operator requested while the host was stopped. Nobody waits for the
   * answer, so a refusal goes into the ledger, and withdraws the request.
   */
  retryMarked(letter: host.DeadLetter, now: Millis, batch: Batch): void {
    const refusal = this.#retry(
      letter,
      { from: letter.retryFrom, person: letter.retryBy },
      now,
      batch,
    );
    if (refusal === null) return;

    this.#parts.letters.withdrawRetry(letter, batch);
    const body = {
      letter: letter.key,
      done: 'kept',
      by: `the host, which refused the retry: ${refusal.detail}`,
    };
    batch.audit(
      { kind: 'decision', body },
      this.#parts.nextId(),
      host.letterMessageId(letter),
      now,
    );
  }

  /**
   * Retries a dead letter, optionally from the handler step `from`. Returns null if it is queued
   * again.
   */
  #retry(
    letter: host.DeadLetter,
    request: RetryRequest,
    now: Millis,
    batch: Batch,
  ): Refusal | null {
    const futile = host.findFutileRetry(letter, request.from);
    if (futile !== null) return { reason: 'invalid', detail: futile };

    const { letters, nextId, witnessed } = this.#parts;
    // The first answer of `witnessed` may be an earlier entry of the letter, so a difference is
    // checked twice.
    const tampering =
      witnessed === undefined
        ? null
        : letters.findTampering(letter, witnessed) && letters.findTampering(letter, witnessed);
    if (tampering !== null) {
      // Unlike other refusals, this one is recorded, because it is evidence of a modified store.
      batch.audit(
        { kind: 'input.refused', body: { letter: letter.key, ...tampering } },
        nextId(),
        host.letterMessageId(letter),
        now,
      );
      return tampering;
    }

    letters.pin(letter.key, letter);
    const refusal = this.#redeliver(letter, request, now, batch);
    letters.unpin(letter.key);
    return refusal;
  }

  /** Removes a dead letter whose message an actor has resumed by itself. */
  settleLetter(key: string, actor: string, now: Millis, batch: Batch): void {
    const { letters, nextId } = this.#parts;
    if (letters.get(key) === null) return;
    letters.remove(key, batch);
    batch.audit(
      { kind: 'decision', body: { letter: key, done: 'retried', by: `the actor ${actor}` } },
      nextId(),
      host.letterMessageId({ kind: 'own', key }),
      now,
    );
  }

  /**
   * Call when a message to a peer has left the outbox. Sends the `next` message with the same
   * ordering key, and creates a dead letter if delivery failed.
   */
  ended({ pending, refusal, next }: Ended, now: Millis, batch: Batch): void {
    const { letters, peers, nextId } = this.#parts;
    if (next !== null) batch.after.push({ run: () => peers.transmit(next) });
    if (refusal === null) return;
    const { envelope, actor, order, gated, history } = pending;
    const { id, type, source, audience } = envelope;
    const bytes = JSON.stringify(envelope);
    const newLetter = {
      key: `out/${id}`,
      kind: 'out',
      actor,
      type,
      source,
      audience,
      bytes,
      order,
      gated,
    } as const;
    letters.add(newLetter, refusal, history, now, batch, nextId);
  }

  answer(question: Extract<host.HostQuestion, { kind: 'outbox' | 'agents' }>): host.HostAnswer {
    const { peers } = this.#parts;
    switch (question.kind) {
      case 'outbox':
        return { kind: 'outbox', peers: peers.outbox.peers() };
      case 'agents':
        return { kind: 'agents', agents: this.#parts.admission.agents.names() };
    }
  }

  #redeliver(
    letter: host.DeadLetter,
    { from, person }: RetryRequest,
    now: Millis,
    batch: Batch,
  ): Refusal | null {
    const { admission, letters, delivery } = this.#parts;
    const { room: actor, audience } = letter;
    const scopes = [`room/${actor}`, ...this.#parts.haltScopes(actor, audience)];
    const halted = admission.frozen() ?? admission.haltRefusal(scopes, admission.workPhase(actor));
    if (halted !== null) return halted;
    if (letter.kind !== 'timer' && letter.bytes === null) {
      return {
        reason: 'invalid',
        detail: `dead letter ${letter.key} was too large to keep: drop it and send a smaller message`,
      };
    }

    switch (letter.kind) {
      case 'timer':
        letters.remove(letter.key, batch);
        this.#parts.readmit(letterTimerKey(letter), now);
        this.#parts.fire(letterTimerKey(letter), now);
        return null;
      case 'out':
        return delivery.redeliver(letter, now, batch, (message) => this.#parts.enqueue(message));
      // A message from outside (`in`), or between two actors of this host (`own`), which has no
      // signature.
      case 'in':
      case 'own': {
        const signed = JSON.parse(letter.bytes!) as Envelope;
        // The envelope's `session` field tells the actor who retries, and from which step. The ttl
        // of a retried message counts from now.
        const restart = from === undefined ? signed.session : host.RESTART_PREFIX + from;
        const session =
          letter.resume === undefined ? signed.session : host.withRetrier(restart, person);
        const data =
          letter.kind === 'own'
            ? withDefaults(admission.target(signed.type)?.contract, signed.data)
            : signed.data;
        const admitted = admission.admit(
          { ...signed, data, time: now, session },
          now,
          letter.kind === 'own' ? null : signed,
        );
        if (!admitted.ok) return admitted.refusal;

        // The gate is asked now instead of in the message's turn, so that its refusal is the answer
        // to the retry.
        const gated = admission.gate(
          admitted.envelope,
          admission.target(signed.type)!.contract,
          now,
          true,
        );
        if (gated.decision !== null) {
          batch.auditText(
            'decision',
            decisionText(signed.id, gated.decision),
            this.#parts.nextId(),
            signed.id,
            now,
          );
        }
        if (!gated.ok) return gated.refusal;

        const message = new Message(gated.envelope, null, null, letter);
        letters.pin((message.pinned = letter.key), letter);
        this.#parts.enqueue(message);
        return null;
      }
    }
  }
}

/**
 * The contract may have gained defaults since the message failed. Data that it rejects is left for
 * the admission to refuse.
 */
function withDefaults(contract: Contract | undefined, data: unknown): unknown {
  try {
    return contract === undefined || contract.check(data) ? data : contract.parse(data);
  } catch {
    return data;
  }
}

function letterTimerKey({ key }: host.DeadLetter): string {
  return key.slice('timer/'.length);
}
