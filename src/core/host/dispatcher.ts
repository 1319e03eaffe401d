/**
 * Chooses a host's next input and passes it to whatever handles it. The effects of each input are
 * collected in a `Batch`.
 *
 * The inputs come from these fields of the host's `Incarnation`:
 * - `cold`: the results of reads from the store.
 * - `urgent`: activity outcomes, messages between this host's actors, and ledger entries to write.
 * - `timers`: the timers that are due.
 * - `intake`: the inbox of messages from outside.
 */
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

  /**
   * Keeps control (priority 0) messages from starving while other inputs keep the host from its
   * inbox. After `STARVED_TURNS_MAX` such turns, every second turn starts with a control message.
   * The argument of `shift` selects the actors that may get only control messages, which here is
   * all of them.
   */
  beginTurn({ intake, urgent }: Incarnation): void {
    this.#starvedTurns += 1;
    if (this.#starvedTurns < STARVED_TURNS_MAX || this.#starvedTurns % 2 !== 0) return;
    const control = intake.inbox.shift(() => true);
    if (control !== undefined) urgent.unshift(control);
  }

  /**
   * Returns the next input, in this order of precedence: results of reads, messages that waited for
   * the lookup of their idempotency key, urgent inputs, timers, and the inbox. `isHeld` selects the
   * actors that get only control messages because of backpressure.
   */
  next(
    { cold, intake, urgent, timers, letterRecovery }: Incarnation,
    now: Millis,
    isHeld: (actor: string) => boolean,
  ): Input | null {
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
      // Skip a timer that has made its actor throw too often, because it is already a dead letter.
      if (failures.isEmpty || !failures.isExhausted(inputName(timer))) return timer;
    }

    this.#starvedTurns = 0;
    return letterRecovery.isBusy ? null : intake.next(isHeld);
  }

  /** Handles one input and adds its effects to the batch. Throws if an actor throws. */
  handle(current: Incarnation, input: Input, now: Millis, batch: Batch): void {
    const { options, effects, failures, unwritten } = this.#parts;
    const { nextId } = current;
    // These inputs only write to the ledger. They stay in `unwritten`, which survives a reload,
    // until their batch is durable.
    if (input.kind === 'audit' || input.kind === 'key' || input.kind === 'halt') {
      batch.after.push({ run: () => unwritten.delete(input) });
    }

    switch (input.kind) {
      case 'message':
        return current.intake.handle(input, now, batch);

      // Reports from an actor's running activities, such as a handler's finished step.
      case 'local':
        current.feed(input.actor, { kind: 'local', requests: input.requests }, null, now, batch);
        return current.intake.acknowledgeAfter(input, batch);

      case 'timer': {
        const [actor, key] = splitTimer(input.key);
        // The host's own timers are for resending unacknowledged messages.
        if (actor === HOST_ACTOR) {
          return endSend(current, current.peers.due(input.key, now, batch), now, batch);
        }
        current.feed(actor, { kind: 'timer', key }, null, now, batch);
        return failures.isEmpty ? undefined : failures.succeeded(inputName(input), now);
      }

      case 'host-records':
        return input.onRecords(input.records, now, batch);
      case 'records': {
        const { key, query, causation } = input.read;
        for (const record of input.records) {
          checkVersion(record, current.actors.get(query.actor)!.actor.recordVersion);
        }
        current.feed(
          query.actor,
          { kind: 'records', key, records: input.records.map(parseRecord) },
          causation,
          now,
          batch,
        );
        return failures.isEmpty ? undefined : failures.succeeded(inputName(input), now);
      }

      case 'unsendable':
        return endSend(current, current.peers.refused(input.id, input.refusal, batch), now, batch);
      case 'clock':
        return batch.audit({ kind: 'clock.stepped', body: { by: input.by } }, nextId(), null, now);
      case 'audit':
        return batch.audit(input.entry, nextId(), null, now);

      // A fact about a signing key, which is written to the ledger only once.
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
        if (!effects.finish(flight, outcome, now, batch, nextId)) {
          return options.telemetry.measure('skein_host_late_outcomes_total', 1);
        }
        const { actor, key, fence, attempt, causation } = flight.request;
        current.feed(
          actor,
          { kind: 'activity', key, fence, attempt, outcome },
          causation,
          now,
          batch,
        );
      }
    }
  }
}

/** Makes a dead letter of a message or timer that keeps making its actor throw. */
export function giveUp(
  current: Incarnation,
  input: Input,
  refusal: Refusal,
  now: Millis,
  batch: Batch,
): void {
  if (input.kind === 'message') {
    current.intake.bury(input, refusal, now, batch);
    const { outbox } = input;
    if (outbox === null) return;
    batch.put(HOST_ACTOR, HOST_RECORD_VERSION, 'outbox', outbox, null);
    current.urgent = current.urgent.filter(
      (other) => other.kind !== 'message' || other.outbox !== outbox,
    );
  } else if (input.kind === 'timer') {
    const [actor, key] = splitTimer(input.key);
    const noMessage = {
      type: '',
      source: '',
      audience: '',
      bytes: null,
      order: null,
      gated: false,
    } as const;
    current.letters.add(
      { key: `timer/${actor}/${key}`, kind: 'timer', actor, ...noMessage },
      refusal,
      [],
      now,
      batch,
      current.nextId,
    );
  }
}

/**
 * Passes on a message that has left the outbox for other hosts, so that the next one is sent or a
 * dead letter is made. `ended` is null if the message is still in the outbox, or unknown.
 */
function endSend({ hostActor }: Incarnation, ended: Ended | null, now: Millis, batch: Batch): void {
  if (ended !== null) hostActor.ended(ended, now, batch);
}
