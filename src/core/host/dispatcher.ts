/** Chooses a host's next input and passes it to whatever handles it. */
import { host } from '../contracts/index.ts';
import type { Millis } from '../kernel/index.ts';
import type { Refusal } from '../protocol/index.ts';
import { type Batch, HOST_RECORD_VERSION } from './batch.ts';
import type { HostParts, Incarnation } from './incarnation.ts';
import { type Input, inputName, keyFactHash } from './inputs.ts';
import type { Ended } from './outbox.ts';
import { checkVersion, parseRecord } from './records.ts';
import { splitTimer } from './timers.ts';

const { HOST_ACTOR } = host;
const STARVED_TURNS_MAX = 16;

export class Dispatcher {
  readonly #parts: HostParts;
  /** Consecutive turns that ended before they reached the inbox. */
  #starvedTurns = 0;

  constructor(parts: HostParts) {
    this.#parts = parts;
  }

  /** Actors that keep themselves busy must still receive control messages, so one goes first in every other starved turn. */
  beginTurn({ intake, urgent }: Incarnation): void {
    this.#starvedTurns += 1;
    if (this.#starvedTurns < STARVED_TURNS_MAX || this.#starvedTurns % 2 !== 0) return;
    const control = intake.inbox.shift(() => true);
    if (control !== undefined) urgent.unshift(control);
  }

  /** In this order: answered reads, messages that waited for their keys, urgent inputs, timers, the inbox. */
  next({ cold, intake, urgent, timers }: Incarnation, now: Millis, isHeld: (actor: string) => boolean): Input | null {
    const { failures } = this.#parts;
    const answered = cold.next();
    if (answered !== null) {
      const { reader, records } = answered;
      if (typeof reader === 'function') return { kind: 'host-records', onRecords: reader, records };
      return { kind: 'records', read: reader, records };
    }
    const unparked = intake.unpark();
    if (unparked !== null) return unparked;
    if (urgent.length > 0) return urgent.shift()!;
    for (let key = timers.due(now); key !== null; key = timers.due(now)) {
      const timer: Input = { kind: 'timer', key };
      // An exhausted timer is already a dead letter.
      if (failures.isEmpty || !failures.isExhausted(inputName(timer))) return timer;
    }
    this.#starvedTurns = 0;
    return intake.next(isHeld);
  }

  /** Throws if an actor does. */
  handle(current: Incarnation, input: Input, now: Millis, batch: Batch): void {
    const { options, effects, failures, unwritten } = this.#parts;
    const { nextId } = current;
    if (input.kind === 'audit' || input.kind === 'key' || input.kind === 'halt')
      batch.after.push({ run: () => unwritten.delete(input) });
    switch (input.kind) {
      case 'message':
        return current.intake.handle(input, now, batch);
      case 'local':
        current.feed(input.room, { kind: 'local', requests: input.requests }, null, now, batch);
        return current.intake.acknowledgeAfter(input, batch);
      case 'timer': {
        const [actor, key] = splitTimer(input.key);
        if (actor === HOST_ACTOR) return endSend(current, current.peers.due(input.key, now, batch), now, batch);
        current.feed(actor, { kind: 'timer', key }, null, now, batch);
        return failures.isEmpty ? undefined : failures.succeeded(inputName(input), now);
      }
      case 'host-records':
        return input.onRecords(input.records, now, batch);
      case 'records': {
        const { key, query, causation } = input.read;
        for (const record of input.records) checkVersion(record, current.actors.get(query.room)!.room.recordVersion);
        current.feed(query.room, { kind: 'records', key, records: input.records.map(parseRecord) }, causation, now, batch);
        return failures.isEmpty ? undefined : failures.succeeded(inputName(input), now);
      }
      case 'unsendable':
        return endSend(current, current.peers.refused(input.id, input.refusal, batch), now, batch);
      case 'clock':
        return batch.audit({ kind: 'clock.stepped', body: { by: input.by } }, nextId(), null, now);
      case 'audit':
        return batch.audit(input.entry, nextId(), null, now);
      case 'key': {
        const hash = keyFactHash(input.fact);
        if (current.keyFacts.has(hash)) return;
        current.keyFacts.add(hash);
        batch.put(HOST_ACTOR, HOST_RECORD_VERSION, 'key', hash, true);
        return batch.audit({ kind: 'membership', body: { ...input.fact } }, nextId(), null, now);
      }
      case 'halt':
        return batch.audit({ kind: 'halt', body: { ...input.record } }, nextId(), null, now);
      case 'outcome': {
        const { flight, outcome } = input;
        if (!effects.finish(flight, outcome, now, batch, nextId))
          return options.telemetry.measure('skein_host_late_outcomes_total', 1);
        const { room, key, fence, attempt, causation } = flight.request;
        current.feed(room, { kind: 'activity', key, fence, attempt, outcome }, causation, now, batch);
      }
    }
  }
}

/** Makes a dead letter of a message or timer that keeps making its actor throw. */
export function giveUp(current: Incarnation, input: Input, refusal: Refusal, now: Millis, batch: Batch): void {
  if (input.kind === 'message') {
    current.intake.bury(input, refusal, now, batch);
    const { outbox } = input;
    if (outbox === null) return;
    batch.put(HOST_ACTOR, HOST_RECORD_VERSION, 'outbox', outbox, null);
    current.urgent = current.urgent.filter((other) => other.kind !== 'message' || other.outbox !== outbox);
  } else if (input.kind === 'timer') {
    const [room, key] = splitTimer(input.key);
    const noMessage = { type: '', source: '', audience: '', bytes: null, order: null, gated: false } as const;
    current.letters.add(
      { key: `timer/${room}/${key}`, kind: 'timer', room, ...noMessage },
      refusal,
      [],
      now,
      batch,
      current.nextId,
    );
  }
}

function endSend({ hostActor }: Incarnation, ended: Ended | null, now: Millis, batch: Batch): void {
  if (ended !== null) hostActor.ended(ended, now, batch);
}
