/**
 * What is said to the host itself: acknowledgements of its peers, which agents live here, and what a person wants done with a dead
 * letter. A letter that is handed in again passes every gate of a first delivery, and stays a dead letter until it has passed them.
 */
import { host, system } from '../contracts/index.ts';
import type { Id, Millis } from '../kernel/index.ts';
import type { Envelope, Refusal } from '../protocol/index.ts';
import type { Observed } from '../ports/index.ts';
import { type Admission, isPerson } from './admission.ts';
import { type Batch, HOST_RECORD_VERSION } from './batch.ts';
import type { DeadLetters } from './dead-letters.ts';
import type { Dedupe } from './dedupe.ts';
import type { Delivery } from './delivery.ts';
import { Message } from './message.ts';
import type { HostOptions } from './options.ts';
import type { Ended } from './outbox.ts';
import type { Peers } from './peers.ts';

const OWN = [
  host.Ack,
  host.RetryDead,
  host.RestartDead,
  host.DropDead,
  host.AdoptAgent,
  host.ReleaseAgent,
  host.Breach,
  system.HaltIntent,
  system.AlertEvent, // where no room of this host wants to hear them
];

export interface Desk {
  readonly admission: Admission;
  readonly letters: DeadLetters;
  readonly peers: Peers;
  readonly delivery: Delivery;
  readonly dedupe: Dedupe;
  readonly nextId: () => Id;
  readonly observe: ((seen: Observed) => void) | undefined;
  readonly witnessed: HostOptions['witnessed'];
  /** The message goes to its room in this turn or a later one; when it fails there again, it is a dead letter at once. */
  handIn(message: Message): void;
  /** The timer is handed to its room again when it is due, on the same terms. */
  readmit(key: string, now: Millis): void;
  fire(key: string, now: Millis): void;
}

export class OwnRoom {
  readonly #desk: Desk;

  constructor(desk: Desk) {
    this.#desk = desk;
    for (const contract of OWN) desk.admission.register(contract, host.HOST_ROOM);
  }

  handle(envelope: Envelope, now: Millis, batch: Batch): Refusal | null {
    const { peers, letters } = this.#desk;
    if (envelope.type === host.Ack.type) {
      for (const ended of peers.heard(envelope, now, batch)) this.ended(ended, now, batch);
      return null;
    }
    if (envelope.type === host.Breach.type) {
      const { breach, scope, detail } = envelope.data as host.Breach;
      this.#desk.observe?.({ kind: 'breach', breach, scope, source: envelope.source, detail });
      return null;
    }
    if (envelope.type === system.HaltIntent.type) return this.#halt(envelope);
    if (envelope.type === system.AlertEvent.type) {
      if (envelope.source !== envelope.audience)
        return { reason: 'denied', detail: `${envelope.source} may only record alerts in its own ledger` };
      const alert = envelope.data as system.Alert;
      batch.audit({ kind: 'decision', body: { ...alert, alert: alert.rule } }, this.#desk.nextId(), envelope.id, now);
      return null;
    }
    if (envelope.type === host.AdoptAgent.type) return this.#adopt(envelope, now, batch);
    if (envelope.type === host.ReleaseAgent.type) {
      this.#place((envelope.data as { readonly agent: string }).agent, null, envelope, now, batch);
      return null;
    }
    const { key, from } = envelope.data as { readonly key: string; readonly from?: string };
    const letter = letters.get(key);
    if (letter === null)
      return { reason: 'not-found', detail: `dead letter ${key} does not exist: it may already have been retried or dropped` };
    const drops = envelope.type === host.DropDead.type;
    // The host's own command names the person in the subject. A peer speaks only for itself.
    const by = envelope.source === envelope.audience && envelope.subject !== '' ? envelope.subject : envelope.source;
    const body = { letter: key, done: drops ? 'dropped' : 'retried', by, ...(from === undefined ? {} : { from }) };
    batch.audit({ kind: 'decision', body }, this.#desk.nextId(), host.messageIn(letter) ?? envelope.id, now);
    if (!drops) return this.retry(letter, from, now, batch);
    letters.remove(key, batch);
    if (letter.kind === 'timer') this.#desk.readmit(timerIn(letter), now); // else what its room arms later would vanish unseen
    return null;
  }

  /** Any person halts anything; an agent itself and its own. */
  #halt({ source, data }: Envelope): Refusal | null {
    const { scope, level, reason } = data as system.HaltAsked;
    const halted = scope.kind === 'global' || scope.kind === 'realm' ? 'global' : `${scope.kind}/${scope.target}`;
    const own = `agent/${source.slice(source.indexOf('/') + 1)}`;
    if (!isPerson(source) && halted !== own && !halted.startsWith(`${own}/`))
      return { reason: 'denied', detail: `${source} may only halt ${own}; halting ${halted} requires an operator` };
    this.#desk.observe?.({ kind: 'asked', level, scope: halted, by: source, reason });
    return null;
  }

  #adopt(envelope: Envelope, now: Millis, batch: Batch): Refusal | null {
    const { agent, since, handled } = envelope.data as host.Adopt;
    for (const one of handled) this.#desk.dedupe.inherit(one, agent, now, batch);
    if (since !== null) this.#place(agent, since, envelope, now, batch);
    return null;
  }

  #place(agent: string, since: number | null, { id, source }: Envelope, now: Millis, batch: Batch): void {
    this.#desk.admission.agents.set(agent, since);
    batch.put(host.HOST_ROOM, HOST_RECORD_VERSION, 'agent', agent, since);
    const done = since === null ? 'released' : 'adopted';
    batch.audit({ kind: 'decision', body: { agent, done, by: source } }, this.#desk.nextId(), id, now);
  }

  /** null: it is on its way. Else the gate that said no, which its history keeps. */
  retry(letter: host.DeadLetter, from: string | undefined, now: Millis, batch: Batch): Refusal | null {
    const { letters, nextId, witnessed } = this.#desk;
    const changed = witnessed === undefined ? null : letters.changed(letter, witnessed);
    if (changed !== null) {
      // Laid down again it would have the ledger's word for what it is now.
      batch.audit({ kind: 'input.refused', body: { letter: letter.key, ...changed } }, nextId(), host.messageIn(letter), now);
      return changed;
    }
    const refusal = this.#handIn(letter, from, now, batch);
    if (refusal !== null) letters.add(letter, refusal, [], now, batch, nextId);
    return refusal;
  }

  /** An actor has taken up the message of a dead letter by itself. */
  settleLetter(key: string, room: string, now: Millis, batch: Batch): void {
    const { letters, nextId } = this.#desk;
    const letter = letters.get(key);
    if (letter === null) return;
    letters.remove(key, batch);
    batch.audit(
      { kind: 'decision', body: { letter: key, done: 'retried', by: `the actor ${room}` } },
      nextId(),
      host.messageIn(letter),
      now,
    );
  }

  /** A message to a peer came to its end. */
  ended({ pending, refusal, next }: Ended, now: Millis, batch: Batch): void {
    const { letters, peers, nextId } = this.#desk;
    if (next !== null) batch.after.push({ leave: () => peers.transmit(next) });
    if (refusal === null) return;
    const { envelope, room, order, gated, history } = pending;
    const { id, type, source, audience } = envelope;
    const bytes = JSON.stringify(envelope);
    const dying = { key: `out/${id}`, kind: 'out', room, type, source, audience, bytes, order, gated } as const;
    letters.add(dying, refusal, history, now, batch, nextId);
  }

  answer(question: Exclude<host.HostQuestion, { kind: 'handled' }>): host.HostAnswer {
    const { letters, peers } = this.#desk;
    switch (question.kind) {
      case 'dead-letters':
        return letters.page(question.after);
      case 'dead-letter':
        return { kind: 'dead-letter', letter: letters.get(question.key) };
      case 'outbox':
        return { kind: 'outbox', peers: peers.outbox.peers() };
      case 'agents':
        return { kind: 'agents', agents: this.#desk.admission.agents.names() };
    }
  }

  #handIn(letter: host.DeadLetter, from: string | undefined, now: Millis, batch: Batch): Refusal | null {
    const { admission, letters, delivery } = this.#desk;
    const halted = admission.frozen() ?? admission.haltRefusal([`room/${letter.room}`], 'continuing');
    if (halted !== null) return halted;
    if (letter.kind !== 'timer' && letter.bytes === null)
      return { reason: 'invalid', detail: `dead letter ${letter.key} was too large to keep: drop it and send a smaller message` };
    switch (letter.kind) {
      case 'timer':
        letters.remove(letter.key, batch);
        this.#desk.readmit(timerIn(letter), now);
        this.#desk.fire(timerIn(letter), now);
        return null;
      case 'out':
        return delivery.redeliver(letter, now, batch, (message) => this.#desk.handIn(message));
      case 'in':
      case 'own': {
        const signed = JSON.parse(letter.bytes!) as Envelope;
        // Its ttl counts from now: that a person asks for it is what makes it young.
        const session = from === undefined || letter.resume === undefined ? signed.session : host.RESTART_PREFIX + from;
        const admitted = admission.admit({ ...signed, time: now, session }, now, letter.kind === 'own' ? null : signed);
        if (!admitted.ok) return admitted.refusal;
        this.#desk.handIn(new Message(admitted.envelope, null, null, letter.key));
        return null;
      }
    }
  }
}

function timerIn({ key }: host.DeadLetter): string {
  return key.slice('timer/'.length);
}
