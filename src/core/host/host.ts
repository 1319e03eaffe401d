/**
 * One host: the unit of total order, identity, store partition and replay. It takes inputs one at a time, has its rooms handle
 * them, commits what they caused as one transaction per turn, and lets nothing leave before that transaction is durable.
 * It imports no room, waits for nothing, and reaches the world only through ports.
 *
 *   deliver ──▶ admission ──▶ inbox ──▶ dedupe · halt · gate ──▶ room ──▶ batch ──▶ store.commit ──▶ sends · acks · effects
 *                                                                            └─ fails, or a room throws: reload from records
 *
 * Durable: room records, and under the name `host`: `activity` (intents without an outcome), `outbox` (messages between its
 * rooms, not yet handled), `peer-outbox` and `peer-tries` (messages to other hosts, not yet acknowledged), `seen` (idempotency
 * keys with results), `dead` (what was given up on), `key` (what the ledger says about keys), `agent` (who lives here). Soft: the inbox, armed timers, strikes, what is in flight.
 */
import { host as own } from '../contracts/index.ts';
import {
  assert,
  canonicalJson,
  ClosedError,
  hex,
  type Id,
  type IdSource,
  idSource,
  InvalidOptionError,
  type Json,
  messageOf,
  type Millis,
  type Random,
  seededRandom,
  sha256,
  utf8,
} from '../kernel/index.ts';
import type { Envelope, KeyFact, Refusal } from '../protocol/index.ts';
import { queryProblem } from '../ports/cold-records.ts';
import type {
  AuditEntry,
  ColdRoomInput,
  Commit,
  HaltRecord,
  LocalInput,
  RecordQuery,
  Room,
  StoredRecord,
  StoredWrite,
  StoreQuery,
  TableName,
} from '../ports/index.ts';
import { NewerStoreError, StoreError } from '../ports/store.ts';
import { Admission } from './admission.ts';
import { Batch, HOST_RECORD_VERSION, type ReadOrder } from './batch.ts';
import { ClockSteps } from './clock-steps.ts';
import { ColdReads } from './cold-reads.ts';
import { DeadLetters } from './dead-letters.ts';
import { Dedupe, handledIn, KEYS_STATE_TABLE, KEYS_TABLE, LEGACY_KEYS_TABLE, type OnRecords } from './dedupe.ts';
import { Delivery } from './delivery.ts';
import { EffectAdapter } from './effects.ts';
import type { InFlight } from './in-flight.ts';
import { HaltRecords } from './halt-records.ts';
import { causeOf, type Input, inputName, messageName, subjectOf, submissionName } from './inputs.ts';
import { Intake } from './intake.ts';
import type { Submission } from './message.ts';
import type { Acknowledge, Delivered, HostOptions } from './options.ts';
import { Outbox } from './outbox.ts';
import { OwnRoom } from './own-room.ts';
import { Peers } from './peers.ts';
import { roomRandom } from './replay.ts';
import { RoomSlot } from './room-slot.ts';
import { StoreFailures } from './store-failures.ts';
import { Strikes, STRIKES_MAX } from './strikes.ts';
import { splitTimer, Timers } from './timers.ts';

const INPUTS_PER_TURN = 64;
const TURN_MS = 1; // then whoever else has this loop comes first: at 2 ms a piece 64 inputs would hold it for 128
const COMMITS_PENDING_MAX = 512; // one group of the store; beyond it inputs wait
const CROWDED_TURNS_MAX = 16; // in a row that end before the inbox; from then on every other one begins with a control message
const CAUTIOUS_MS = 60_000; // long enough for senders to offer their messages again
const HOST = own.HOST_ROOM;

interface Question {
  readonly room: string;
  readonly asked: unknown;
  /** Set if the store answers it instead of the room. */
  readonly read: StoreQuery | null;
  /** It waits for the store, which does not answer after it is closed. */
  isReading?: true;
  readonly done: (answer: unknown) => void;
  readonly failed: (error: unknown) => void;
}

export class Host {
  readonly #options: HostOptions;
  readonly #strikes = new Strikes();
  /** What its ledger is to say and nobody tells it twice: kept over reloads until it is durable. */
  readonly #unwritten = new Set<Input>();
  /** Without an answer so far: after a reload they are asked again. */
  readonly #questions = new Set<Question>();
  readonly #halts = new HaltRecords();
  readonly #steps = new ClockSteps();
  #phase: 'closed' | 'opening' | 'open' | 'waiting' | 'failed' = 'closed';
  /** Grows with every (re)load; callbacks of an older life are ignored. */
  #life = 0;
  /** Its rooms know what is durable or will be; also after it was closed in order. */
  #isLoaded = false;
  #incarnation = 0;
  #ids: IdSource | null = null;
  #jitter: Random | null = null;
  #slots = new Map<string, RoomSlot>();
  #admission!: Admission;
  #intake!: Intake;
  /** What goes before the inbox: outcomes, messages between rooms, halts. */
  #urgent: Input[] = [];
  /** What its ledger says about keys already, by hash. */
  #keyFacts = new Set<string>();
  #timers = new Timers();
  readonly #effects: EffectAdapter;
  #cold!: ColdReads<ReadOrder | OnRecords>;
  #dedupe!: Dedupe;
  #letters!: DeadLetters;
  #peers!: Peers;
  #sequence = 0;
  #durable = 0;
  #waiting: { readonly sequence: number; readonly leave: () => void }[] = [];
  /** What the clock is armed for; undefined after it has fired. */
  #wakesAt: Millis | null | undefined = undefined;
  #turnScheduled = false;
  /** A turn of this life. */
  #taken: () => void = () => {};
  #stalled = false;
  /** Turns since one came as far as the inbox. */
  #crowded = 0;
  #delivery!: Delivery;
  #own!: OwnRoom;
  #readingHalts = false;
  #closed: (() => void) | null = null;
  /** Until then each turn handles one input, to find the one whose effects could not be committed. */
  #cautiousUntil: Millis = 0;
  /** Set from a commit that found the disk full until the store is open again. */
  #diskFull: StoreError | null = null;
  readonly #storeFailures = new StoreFailures();
  /** The activities whose outcomes are in commits that are not durable yet. */
  #finishing: { readonly sequence: number; readonly finished: readonly InFlight[] }[] = [];
  /** Why the host is waiting. */
  #storeError: StoreError | null = null;

  constructor(options: HostOptions) {
    this.#options = options;
    this.#effects = new EffectAdapter(
      options,
      () => this.#admission,
      (flight, outcome) => {
        if (this.#phase !== 'open') return;
        this.#urgent.push({ kind: 'outcome', flight, outcome });
        this.#scheduleTurn();
      },
    );
    options.clock.onWake(() => this.#wake());
    options.halt?.onRecord((record) => this.#hearHalt(record));
  }

  get incarnation(): number {
    return this.#incarnation;
  }

  /** Reads the halt record, then its own, rebuilds the rooms and goes on. `done` is called once. */
  open(done: (error: Error | null) => void): void {
    assert(this.#phase === 'closed', `host ${this.#options.host} is already ${this.#phase}`);
    this.#phase = 'opening';
    const opened = (error: Error | null): void => {
      if (error !== null) this.#endQuestions();
      // The store may be open although its records could not be loaded.
      if (this.#phase === 'failed') this.close(() => done(error));
      else done(error);
    };
    if (this.#options.halt === undefined) return this.#reload(opened);
    this.#readHalts((error) => {
      if (this.#phase !== 'opening') return;
      if (error === null) return this.#reload(opened);
      this.#phase = 'closed';
      opened(error);
    });
  }

  /**
   * Takes a message for one of its rooms. Taken is not yet handled: a sender keeps the message until `acknowledge` says null,
   * and offers it again under the same id and idempotency key until then. Other hosts hear by `host.event.ack.v1`.
   */
  deliver(envelope: Envelope, acknowledge: Acknowledge | null = null): Delivered {
    const delivered =
      this.#findObstacle(() => messageName(envelope)) ?? this.#intake.take(envelope, acknowledge, this.#options.clock.now());
    this.#scheduleTurn(); // also after a refusal, which is sent to a host that waits
    return delivered;
  }

  /** Like `deliver`, for the requests of running activities. Their actor gets a `LocalInput`. The requests are not copied. */
  submit(submission: Submission, acknowledge: Acknowledge): Delivered {
    const obstacle = this.#findObstacle(() => submissionName(submission));
    if (obstacle !== null) return obstacle;
    const failure = this.#strikes.isEmpty ? null : this.#strikes.whyOut(submissionName(submission));
    if (failure !== null) return refused('corrupt', `${submissionName(submission)} made the actor fail: ${failure}`);
    this.#scheduleTurn();
    return this.#intake.submit(submission, acknowledge);
  }

  /** Why the host cannot accept the input with this name now, or null. */
  #findObstacle(name: () => string): Delivered | null {
    if (this.#diskFull !== null) return refused('unavailable', this.#diskFull.message);
    const refusal = this.#storeFailures.whyRefused(name);
    if (refusal !== null) return refused('invalid', `the store refuses this message: ${refusal}`);
    if (this.#phase === 'waiting') return refused('unavailable', this.#storeError!.message);
    if (this.#phase === 'open') return null;
    return refused('unavailable', `host ${this.#options.host} is ${this.#phase}: try again when it is open`);
  }

  /** Around this host a key was admitted, succeeded or revoked, or an authority is trusted: its ledger says so, once. */
  learnKey(fact: KeyFact): void {
    if (!this.#keyFacts.has(factKey(fact))) this.#note({ kind: 'key', fact });
  }

  /** Appends an entry to the ledger with the next commit, also if the host reloads first. */
  audit(entry: AuditEntry): void {
    this.#note({ kind: 'audit', entry });
  }

  /** The bus did not bring it. What is wrong with the message itself ends it now; whatever else it was, it is sent again. */
  undelivered({ id }: Envelope, refusal: Refusal): void {
    if (this.#phase !== 'open' || refusal.reason !== 'invalid') return;
    this.#urgent.push({ kind: 'unsendable', id, refusal });
    this.#scheduleTurn();
  }

  /**
   * Answers once everything the answer depends on is durable. The room `host` answers about itself: see `contracts/host`.
   * `failed`: there is no such room, it threw, or the host ended without knowing what is durable. One of the two is called, once.
   */
  query(room: string, asked: unknown, done: Question['done'], failed: Question['failed']): void {
    this.#ask({ room, asked, read: null, done, failed });
  }

  /** Reads durable records of any table of an actor. Exactly one of the callbacks is called. */
  read(room: string, query: RecordQuery, done: (records: readonly StoredRecord[]) => void, failed: Question['failed']): void {
    const problem = typeof room === 'string' ? queryProblem(query) : 'the name of the actor must be a string';
    if (problem !== null) return failed(new InvalidOptionError(`cannot read records: ${problem}`));
    const { table } = query;
    const read: StoreQuery =
      'keys' in query
        ? { room, table, keys: [...query.keys] }
        : { room, table, prefix: query.prefix, limit: query.limit, ...(query.after === undefined ? {} : { after: query.after }) };
    this.#ask({ room, asked: null, read, done: (records) => done(records as readonly StoredRecord[]), failed });
  }

  #ask(question: Question): void {
    this.#questions.add(question);
    if (this.#isLoaded) this.#answer(question);
    else if (this.#phase === 'closed' || this.#phase === 'failed' || this.#diskFull !== null) this.#endQuestions();
  }

  #answer(question: Question): void {
    const { room, asked, done, failed } = question;
    const slot = this.#slots.get(room);
    let answer: unknown;
    try {
      assert(slot !== undefined || room === HOST, `host ${this.#options.host} has no actor named ${room}`);
      if (question.read !== null) return this.#answerFromStore(question, question.read, (records) => records.map(parsed));
      const ownQuestion = asked as own.HostQuestion;
      if (slot !== undefined) answer = slot.room.query(asked);
      else if (ownQuestion.kind !== 'handled') answer = this.#own.answer(ownQuestion);
      else {
        const query = this.#dedupe.handledQuery(ownQuestion.agent, ownQuestion.after);
        return this.#answerFromStore(question, query, (records) => ({ kind: 'handled', handled: handledIn(records) }));
      }
    } catch (error) {
      this.#questions.delete(question);
      return failed(error);
    }
    this.#leave(this.#sequence, () => this.#questions.delete(question) && done(answer));
  }

  #answerFromStore(question: Question, query: StoreQuery, decode: (records: readonly StoredWrite[]) => unknown): void {
    if (this.#phase !== 'open')
      throw new ClosedError(`host ${this.#options.host} is ${this.#phase}: reopen it to read ${query.room}`);
    const life = this.#life;
    question.isReading = true;
    this.#options.store.readRecords([query], (error, [records]) => {
      if (life !== this.#life) return; // it is asked again after a reload
      if (error !== null) return void (this.#questions.delete(question) && question.failed(error));
      this.#leave(this.#sequence, () => this.#questions.delete(question) && question.done(decode(records!)));
    });
  }

  #endQuestions(): void {
    this.#isLoaded = false;
    for (const question of this.#questions) {
      this.#questions.delete(question);
      question.failed(
        this.#diskFull ?? new ClosedError(`host ${this.#options.host} is ${this.#phase}: reopen it to query ${question.room}`),
      );
    }
  }

  #note(input: Input): void {
    this.#unwritten.add(input);
    if (this.#phase !== 'open') return;
    this.#urgent.push(input);
    this.#scheduleTurn();
  }

  /** Names of the activities that run in this scope of the halt record; null = of all. */
  running(scope: string | null): readonly string[] {
    return this.#phase === 'open' ? this.#effects.running(scope) : [];
  }

  /** Nobody can say any more whether something is halted: what is in flight ends, and without a lease nothing starts. */
  endEffects(): void {
    this.#effects.cancelAll();
  }

  /** Stops taking inputs and lets go of the store once what was issued is durable. Activities in flight are cancelled. */
  close(done: () => void): void {
    const was = this.#phase;
    this.#phase = 'closed';
    this.#diskFull = null;
    if (!this.#isLoaded) this.#endQuestions();
    if (was === 'closed' || this.#life === 0) return done(); // nothing was opened yet
    this.#setWake(null);
    this.#effects.abandon();
    this.#closed = () => this.#options.store.close(done);
    this.#leave(this.#sequence, () => this.#finishClosing());
  }

  #finishClosing(): void {
    const closed = this.#closed;
    this.#closed = null;
    this.#life += 1;
    if (this.#durable < this.#sequence) this.#endQuestions();
    for (const question of this.#questions) {
      if (question.isReading !== true) continue;
      this.#questions.delete(question);
      question.failed(new ClosedError(`host ${this.#options.host} was closed before ${question.room} answered`));
    }
    this.#intake.disown({ reason: 'unavailable', detail: `host ${this.#options.host} was closed` });
    closed?.();
  }

  // ---- one turn -----------------------------------------------------------------------------------------------------

  #turn(): void {
    this.#turnScheduled = false;
    if (this.#phase !== 'open') return;
    this.#peers.flush(this.#nextId);
    const now = this.#options.clock.now();
    const isIsolating = this.#storeFailures.isIsolating(now);
    this.#stalled = this.#sequence - this.#durable >= (isIsolating ? 1 : COMMITS_PENDING_MAX);
    if (this.#stalled) return; // the next commit that becomes durable takes it up again
    const batch = new Batch(this.#cold);
    const by = this.#steps.look(now, this.#options.clock.monotonic());
    if (by !== 0) this.#urgent.push({ kind: 'clock', by });
    const isMaintaining = this.#dedupe.maintain(now, batch);
    const { outbox } = this.#peers;
    const pressed = outbox.roomsOf((audience) => this.#peers.pressured(audience));
    const held = (room: string): boolean => pressed.has(room) || outbox.holds(room);
    const { clock } = this.#options;
    const until = clock.monotonic() + TURN_MS;
    let isMore = true;
    this.#crowded += 1;
    if (this.#crowded >= CROWDED_TURNS_MAX && this.#crowded % 2 === 0) this.#letControlIn();
    const most = isIsolating || now < this.#cautiousUntil ? 1 : INPUTS_PER_TURN;
    let last: Input | null = null;
    let handled = 0;
    for (; handled < most && (handled === 0 || clock.monotonic() < until); handled++) {
      const input = this.#nextInput(now, held);
      if (input === null) {
        isMore = false;
        break;
      }
      last = input;
      try {
        this.#handle(input, now, batch);
      } catch (error) {
        return this.#strike(input, asError(error), batch);
      }
    }
    let release: () => void;
    try {
      release = this.#issue(batch);
    } catch (error) {
      if (last === null) return this.#fail(asError(error));
      if (handled === 1) return this.#strike(last, asError(error), batch);
      this.#cautiousUntil = now + CAUTIOUS_MS;
      this.#effects.suspend(batch.finished);
      return this.#reload((failed) => failed !== null && this.#reloadFailed(failed));
    }
    this.#storeFailures.input = isIsolating ? last : null;
    if (batch.finished.length > 0) this.#finishing.push({ sequence: this.#sequence, finished: batch.finished });
    this.#leave(this.#sequence, release);
    if (this.#urgent.length > 0 || isMore || isMaintaining) this.#scheduleTurn();
    this.#armWake();
  }

  /** Rooms that keep themselves busy by timers, outcomes or each other must still hear that they are to stop. */
  #letControlIn(): void {
    const control = this.#intake.inbox.shift(() => true);
    if (control !== undefined) this.#urgent.unshift(control);
  }

  #nextInput(now: Millis, held: (room: string) => boolean): Input | null {
    const answered = this.#cold.next();
    if (answered !== null) {
      const { reader, records } = answered;
      if (typeof reader === 'function') return { kind: 'host-records', onRecords: reader, records };
      return { kind: 'records', read: reader, records };
    }
    const unparked = this.#intake.unpark();
    if (unparked !== null) return unparked;
    if (this.#urgent.length > 0) return this.#urgent.shift()!;
    for (let key = this.#timers.due(now); key !== null; key = this.#timers.due(now)) {
      const timer: Input = { kind: 'timer', key };
      if (this.#strikes.isEmpty || !this.#strikes.isOut(inputName(timer))) return timer; // else it is among the dead letters
    }
    this.#crowded = 0;
    return this.#intake.next(held);
  }

  #handle(input: Input, now: Millis, batch: Batch): void {
    switch (input.kind) {
      case 'message':
        return this.#intake.handle(input, now, batch);
      case 'local':
        this.#feed(input.room, { kind: 'local', requests: input.requests }, null, now, batch);
        return this.#intake.acknowledgeAfter(input, batch);
      case 'timer': {
        const [room, key] = splitTimer(input.key);
        if (room === HOST) {
          const ended = this.#peers.due(input.key, now, batch);
          return ended === null ? undefined : this.#own.ended(ended, now, batch);
        }
        this.#feed(room, { kind: 'timer', key }, null, now, batch);
        return this.#strikes.isEmpty ? undefined : this.#strikes.wentWell(inputName(input), now);
      }
      case 'host-records':
        return input.onRecords(input.records, now, batch);
      case 'records': {
        const { key, query, causation } = input.read;
        for (const record of input.records) checkVersion(record, this.#slots.get(query.room)!.room.recordVersion);
        this.#feed(query.room, { kind: 'records', key, records: input.records.map(parsed) }, causation, now, batch);
        return this.#strikes.isEmpty ? undefined : this.#strikes.wentWell(inputName(input), now);
      }
      case 'unsendable': {
        const ended = this.#peers.refused(input.id, input.refusal, batch);
        return ended === null ? undefined : this.#own.ended(ended, now, batch);
      }
      case 'clock':
        return batch.audit({ kind: 'clock.stepped', body: { by: input.by } }, this.#nextId(), null, now);
      case 'audit':
        batch.after.push({ leave: () => this.#unwritten.delete(input) });
        return batch.audit(input.entry, this.#nextId(), null, now);
      case 'key': {
        batch.after.push({ leave: () => this.#unwritten.delete(input) });
        const key = factKey(input.fact);
        if (this.#keyFacts.has(key)) return;
        this.#keyFacts.add(key);
        batch.put(HOST, HOST_RECORD_VERSION, 'key', key, true);
        return batch.audit({ kind: 'membership', body: { ...input.fact } }, this.#nextId(), null, now);
      }
      case 'halt': {
        batch.after.push({ leave: () => this.#unwritten.delete(input) });
        const { record } = input;
        return batch.audit({ kind: 'halt', body: { ...record } }, this.#nextId(), null, now);
      }
      case 'outcome': {
        const { flight, outcome } = input;
        if (!this.#effects.finish(flight, outcome, now, batch, this.#nextId)) {
          this.#options.telemetry.measure('skein_host_late_outcomes_total', 1);
          return;
        }
        const { room, key, fence, attempt, causation } = flight.request;
        this.#feed(room, { kind: 'activity', key, fence, attempt, outcome }, causation, now, batch);
      }
    }
  }

  #feed(room: string, input: ColdRoomInput | LocalInput, causation: Id | null, now: Millis, batch: Batch): void {
    const slot = this.#slots.get(room);
    if (slot === undefined) assert(false, `host ${this.#options.host} has no actor named ${room}`);
    const orders = batch.orders.length;
    const sends = batch.sends.length;
    const buried = batch.buried.length;
    const ids = slot.handle(input, causation, now, batch);
    // At once: an input later in this turn must not meet a timer that this one has moved or disarmed.
    this.#armTimers(batch);
    this.#requestReads(batch);
    // What cannot be committed has to fail here, where the input that caused it is known.
    for (let i = orders; i < batch.orders.length; i++) this.#effects.check(batch.orders[i]!, batch);
    // A durable message is in its peer's account before the next input is looked at.
    for (let i = sends; i < batch.sends.length; i++) {
      const send = batch.sends[i]!;
      if (send.data !== null) this.#delivery.post(send, now, this.#sequence + 1, batch);
    }
    for (let i = buried; i < batch.buried.length; i++) this.#intake.buryOwn(batch.buried[i]!, now, batch);
    for (const key of batch.settledLetters?.splice(0) ?? []) this.#own.settleLetter(key, room, now, batch);
    if (ids === null) return;
    const keep = input.kind === 'message' ? this.#admission.target(input.envelope.type)?.contract.journal : 'full';
    this.#options.journal?.record({ room, input, at: now, causation, ids }, keep ?? 'full');
  }

  #requestReads(batch: Batch): void {
    if (batch.reads.length === 0) return;
    for (const read of batch.reads) {
      const { room, table } = read.query;
      if (!this.#cold.isCold(room, table)) assert(false, `actor ${room} read the table ${table}: add it to its coldTables`);
      this.#cold.request(read.query, read);
    }
    batch.reads.length = 0;
  }

  /** Everything of a batch becomes durable in one transaction; then, and only then, does it leave. */
  #commit(batch: Batch): void {
    const release = this.#issue(batch);
    this.#leave(this.#sequence, release);
  }

  /** Hands a batch to the store, or throws. Returns what to do once it is durable. */
  #issue(batch: Batch): () => void {
    const now = this.#options.clock.now();
    const writesSomething =
      batch.writes.list.length > 0 ||
      batch.entries.length > 0 ||
      batch.orders.length > 0 ||
      batch.sends.some(
        ({ draft: { contract, revokes } }) =>
          contract.durability === 'durable' || contract.risk === 'gated' || revokes !== undefined,
      );
    const sequence = writesSomething ? this.#sequence + 1 : this.#sequence;
    for (const send of batch.sends) if (!send.posted) this.#delivery.post(send, now, sequence, batch);
    const actions = this.#effects.intend(batch, now, this.#nextId);
    this.#armTimers(batch);
    for (const { name, value } of batch.measures) this.#options.telemetry.measure(name, value);

    this.#dedupe.flush();
    this.#cold.flush();
    if (batch.writes.list.length > 0 || batch.entries.length > 0) {
      this.#sequence = sequence;
      const life = this.#life;
      const commit: Commit = { sequence, writes: batch.writes.list, entries: batch.entries };
      this.#options.store.commit(commit, (error) => {
        if (life === this.#life) this.#committed(error, commit);
      });
    }
    // Local delivery right after the batch, in send order: the receiver's own effects wait for a later sequence anyway.
    for (const { local } of batch.sends) if (local !== null) this.#urgent.push(local);
    return () => {
      for (const send of batch.sends) this.#delivery.leave(send);
      for (const act of actions) act();
      for (const leaving of batch.after) leaving.leave();
      this.#peers.flush(this.#nextId);
    };
  }

  #committed(error: StoreError | null, commit: Commit): void {
    if (error !== null) return this.#storeFailed(error);
    this.#durable = commit.sequence;
    while (this.#finishing.length > 0 && this.#finishing[0]!.sequence <= commit.sequence) this.#finishing.shift();
    this.#cold.durable(commit.writes);
    this.#options.onCommitted(commit.writes, false);
    while (this.#waiting.length > 0 && this.#waiting[0]!.sequence <= this.#durable) this.#waiting.shift()!.leave();
    if (this.#stalled || this.#urgent.length > 0 || this.#intake.inbox.size > 0) this.#scheduleTurn();
  }

  #storeFailed(error: StoreError): void {
    if (this.#phase === 'closed') return this.#finishClosing();
    const { waitMs, cause } = this.#storeFailures.add(error, this.#options.clock.now());
    const report = (): void => this.#options.onStoreFailed?.(error, cause === null ? null : subjectOf(cause));
    this.#options.telemetry.measure('skein_host_failed_commits_total', 1);
    // After a refusal the store opens at once, so running work continues. A refused outcome is not offered again.
    if (error.isRefusal) this.#effects.suspend(cause === null ? this.#finishing.flatMap(({ finished }) => finished) : []);
    else this.#effects.abandon();
    if (waitMs > 0 && (error.code !== 'full' || this.#waitsFor(error))) {
      this.#waitForStore(error, waitMs);
      return report();
    }
    this.#reload((failed) => (failed === null ? report() : this.#reloadFailed(failed)));
  }

  #reloadFailed(error: Error): void {
    if (!this.#waitsFor(error)) return this.#fail(error);
    this.#effects.abandon();
    this.#waitForStore(error, this.#storeFailures.add(error, this.#options.clock.now()).waitMs);
    this.#options.onStoreFailed?.(error, null);
  }

  #waitsFor(error: Error): error is StoreError {
    return this.#options.waitsForSpace === true && error instanceof StoreError && error.code === 'full';
  }

  /** Rejects messages, and on a full disk also questions, with the store's error until `#wake` has reopened the store. */
  #waitForStore(error: StoreError, ms: number): void {
    this.#storeError = error;
    this.#phase = 'waiting';
    this.#isLoaded = false;
    this.#life += 1;
    this.#waiting = [];
    this.#sequence = this.#durable = 0;
    this.#setWake(this.#options.clock.now() + ms);
    if (error.code === 'full') {
      this.#diskFull = error;
      this.#options.telemetry.measure('skein_host_disk_full_total', 1);
      this.#endQuestions();
    }
    this.#intake.disown({ reason: 'unavailable', detail: error.message });
  }

  #leave(sequence: number, leave: () => void): void {
    if (sequence <= this.#durable) leave();
    else this.#waiting.push({ sequence, leave });
  }

  readonly #nextId = (): Id => this.#ids!.next();

  // ---- reload -------------------------------------------------------------------------------------------------------

  #forgetAll(): void {
    const options = this.#options;
    const life = this.#life;
    this.#taken = () => {
      if (life === this.#life) this.#turn();
    };
    this.#slots = new Map();
    this.#urgent = [];
    this.#keyFacts = new Set();
    this.#timers = new Timers();
    this.#letters = new DeadLetters();
    const admission = new Admission(options, this.#halts, () => this.#missedHalt());
    const outbox = new Outbox(() => this.#jitter!.unit());
    this.#admission = admission;
    this.#dedupe = new Dedupe({
      read: (query, onRecords) => this.#cold.request(query, onRecords),
      secret: () => options.secret ?? options.seed,
      cacheMax: options.idempotencyKeysMax,
    });
    this.#peers = new Peers(options, admission, outbox, (timer, at) => {
      this.#timers.arm(timer, at);
      if (life === this.#life && this.#phase === 'open') this.#armWake();
    });
    this.#delivery = new Delivery(options, admission, this.#letters, this.#peers, this.#nextId);
    this.#own = new OwnRoom({
      admission,
      letters: this.#letters,
      peers: this.#peers,
      delivery: this.#delivery,
      dedupe: this.#dedupe,
      nextId: this.#nextId,
      observe: options.observe,
      witnessed: options.witnessed,
      handIn: (message) => {
        this.#strikes.lastChance(messageName(message.envelope), options.clock.now());
        this.#urgent.push(message);
      },
      readmit: (key, now) => this.#strikes.lastChance(`timer ${key}`, now),
      fire: (key, now) => this.#timers.arm(key.replace('/', '\u0000'), now),
    });
    this.#intake = new Intake(options, {
      admission,
      letters: this.#letters,
      peers: this.#peers,
      own: this.#own,
      dedupe: this.#dedupe,
      struckOut: (envelope) => (this.#strikes.isEmpty ? null : this.#strikes.whyOut(messageName(envelope))),
      feed: (room, envelope, now, batch) => this.#feed(room, { kind: 'message', envelope }, envelope.id, now, batch),
      nextId: this.#nextId,
    });
    this.#waiting = [];
    this.#finishing = [];
    this.#sequence = 0;
    this.#durable = 0;
    this.#turnScheduled = false;
    this.#stalled = false;
  }

  /** Drops all memory and rebuilds it from records under a new incarnation, as after a crash. */
  #reload(done: (error: Error | null) => void): void {
    this.#phase = 'opening';
    this.#isLoaded = false;
    this.#life += 1;
    if (this.#life > 1) {
      const { host } = this.#options;
      this.#intake.disown({
        reason: 'unavailable',
        detail: `host ${host} is reloading its state: send the message again`,
      });
    }
    this.#forgetAll();
    const life = this.#life;
    const failed = (failure: unknown): void => {
      this.#phase = 'failed';
      this.#sequence = this.#durable; // closing must not wait for a commit that was never issued
      done(asError(failure));
    };
    let rooms: readonly Room[];
    let cold: readonly TableName[];
    try {
      rooms = this.#options.rooms.map((make) => make());
      const ofRooms = rooms.flatMap(({ name, coldTables = [] }) => coldTables.map((table) => [name, table] as const));
      cold = [[HOST, KEYS_TABLE], ...ofRooms];
    } catch (failure) {
      return failed(failure);
    }
    this.#cold = new ColdReads(this.#options.store, cold, (error) => {
      if (life !== this.#life || this.#phase !== 'open') return;
      if (error === null) this.#scheduleTurn();
      else this.#storeFailed(error);
    });
    this.#options.store.open((error, opened) => {
      if (life !== this.#life) return;
      if (error !== null) {
        this.#phase = 'closed';
        return done(error);
      }
      assert(opened, 'a store opens with records or an error');
      try {
        this.#load(opened.incarnation, rooms, opened.records);
      } catch (failure) {
        return failed(failure);
      }
      done(null);
    }, cold);
  }

  #load(incarnation: number, rooms: readonly Room[], records: readonly StoredWrite[]): void {
    const { host, seed } = this.#options;
    this.#incarnation = incarnation;
    this.#ids = idSource(host, incarnation);
    this.#jitter = seededRandom(`${seed}/${host}/${HOST}/${incarnation}`);
    const now = this.#options.clock.now();
    const batch = new Batch(this.#cold);
    batch.audit({ kind: 'host.started', body: { host, incarnation, records: records.length } }, this.#nextId(), null, now);
    for (const room of rooms) {
      assert(!this.#slots.has(room.name) && room.name !== HOST, `two actors are named ${room.name}: give each a unique name`);
      const random = roomRandom(seed, host, room.name, incarnation);
      const slot = new RoomSlot(room, { random, host, incarnation }, this.#nextId, this.#options.journal !== undefined);
      this.#slots.set(room.name, slot);
      if (room.startsWork === true) this.#admission.startingWork.add(room.name);
      for (const contract of room.contracts) this.#admission.register(contract, room.name);
      const stored = records.filter((record) => record.room === room.name && !this.#cold.isCold(room.name, record.table));
      for (const record of stored) checkVersion(record, room.recordVersion);
      slot.load(parsedAll(stored), now, batch);
      this.#requestReads(batch);
      this.#options.journal?.record({ room: room.name, input: { kind: 'load' }, at: now, causation: null, ids: [] }, 'full');
    }
    const ownRecords = records.filter((record) => record.room === HOST);
    for (const record of ownRecords) checkVersion(record, HOST_RECORD_VERSION);
    this.#phase = 'open';
    this.#diskFull = null;
    this.#urgent = [...this.#unwritten];
    this.#options.onCommitted(records, true);
    const keysState = ownRecords.find(({ table }) => table === KEYS_STATE_TABLE);
    if (keysState !== undefined) this.#dedupe.loadState(parsed(keysState).value);
    for (const record of ownRecords) this.#loadOwn(record, now, batch);
    this.#effects.resume();
    for (const pending of this.#peers.outbox.heads()) batch.after.push({ leave: () => this.#peers.transmit(pending) });
    for (const letter of this.#letters.asked()) this.#own.retry(letter, letter.retryFrom, now, batch);
    this.#commit(batch);
    this.#isLoaded = true;
    for (const question of this.#questions) this.#answer(question);
    this.#scheduleTurn();
    this.#armWake();
  }

  #loadOwn({ table, key, value: text }: StoredWrite, now: Millis, batch: Batch): void {
    const value = JSON.parse(text) as Json;
    switch (table) {
      case 'key':
        return void this.#keyFacts.add(key);
      case 'agent':
        return this.#admission.agents.set(key, value as number);
      case LEGACY_KEYS_TABLE:
        return this.#dedupe.loadLegacy(key, value, now, batch);
      case 'outbox':
        return void this.#urgent.push(this.#delivery.load(key, value as unknown as Envelope));
      case own.DEAD_TABLE:
        return this.#letters.load(value as unknown as own.DeadLetter, text.length);
      case 'activity':
        return this.#effects.recover(value as never, (flight) => this.#givenUp(flight), batch);
      default:
        this.#peers.outbox.load(table, key, value, text.length);
    }
  }

  /** An outcome that its room could not bear is given as a refusal. */
  #givenUp(flight: InFlight): Refusal | null {
    const { room, key } = flight.request;
    const name = inputName({ kind: 'outcome', flight, outcome: { status: 'unknown', detail: '' } });
    if (!this.#strikes.isOut(name)) return null;
    return {
      reason: 'corrupt',
      detail: `actor ${room} failed ${STRIKES_MAX} times while handling the outcome of ${room}/${key}`,
    };
  }

  /** A room threw: keep the evidence, start over without this batch, and give the input up when it throws again. */
  #strike(input: Input, error: Error, discarded: Batch): void {
    const name = inputName(input);
    const strikes = this.#strikes.add(name, this.#options.clock.now(), error.message);
    this.#options.telemetry.measure('skein_host_room_failures_total', 1);
    // Even the refusal of an outcome makes the room fail, or no retry can help.
    if (strikes > STRIKES_MAX || error instanceof NewerStoreError) return this.#fail(error);
    this.#effects.suspend(discarded.finished);
    this.#reload((failed) => {
      if (failed !== null) return this.#reloadFailed(failed);
      const batch = new Batch(this.#cold);
      const now = this.#options.clock.now();
      const evidence = { input: name.slice(0, 4000), error: error.message.slice(0, 4000), strikes };
      try {
        batch.audit({ kind: 'input.refused', body: evidence }, this.#nextId(), causeOf(input), now);
        if (strikes === STRIKES_MAX) this.#giveUp(input, { reason: 'corrupt', detail: error.message }, now, batch);
        this.#commit(batch);
      } catch (failure) {
        this.#fail(asError(failure));
      }
    });
  }

  #giveUp(input: Input, refusal: Refusal, now: Millis, batch: Batch): void {
    if (input.kind === 'message') {
      this.#intake.bury(input, refusal, now, batch);
      const { outbox } = input;
      if (outbox === null) return;
      batch.put(HOST, HOST_RECORD_VERSION, 'outbox', outbox, null);
      this.#urgent = this.#urgent.filter((other) => other.kind !== 'message' || other.outbox !== outbox);
    } else if (input.kind === 'timer') {
      const [room, key] = splitTimer(input.key);
      const nothing = { type: '', source: '', audience: '', bytes: null, order: null, gated: false } as const;
      const dying = { key: `timer/${room}/${key}`, kind: 'timer', room, ...nothing } as const;
      this.#letters.add(dying, refusal, [], now, batch, this.#nextId);
    }
  }

  #fail(error: Error): void {
    this.#phase = 'failed';
    this.#diskFull = null;
    this.#setWake(null);
    this.#effects.abandon();
    this.#life += 1;
    this.#waiting = [];
    this.#sequence = this.#durable = 0; // no commit will be reported, so closing must not wait for one
    this.#endQuestions();
    this.#intake.disown({ reason: 'unavailable', detail: `host ${this.#options.host} has stopped: ${error.message}` });
    this.#options.onFailed(error);
  }

  // ---- halts --------------------------------------------------------------------------------------------------------

  #readHalts(done: (error: Error | null) => void): void {
    this.#options.halt!.read((error, records) => {
      if (error !== null) return done(error);
      for (const record of records) this.#hearHalt(record);
      this.#halts.complete();
      done(null);
    });
  }

  #hearHalt(record: HaltRecord): void {
    if (!this.#halts.merge(record) || this.#life === 0) return;
    if (this.#phase === 'open') this.#effects.cancelHalted();
    else if (this.#phase === 'waiting') this.#effects.cancelAll();
    this.#note({ kind: 'halt', record });
  }

  /** Somebody halted and this host did not hear it: until the record is here, its lease permits nothing. */
  #missedHalt(): void {
    if (this.#readingHalts) return;
    this.#readingHalts = true;
    this.#readHalts(() => (this.#readingHalts = false)); // a failed one is tried again with the next effect that is refused
  }

  #wake(): void {
    this.#wakesAt = undefined;
    if (this.#phase === 'open') this.#scheduleTurn();
    else if (this.#phase === 'waiting') this.#reload((failed) => failed !== null && this.#reloadFailed(failed));
  }

  #armTimers(batch: Batch): void {
    if (batch.timers.length === 0) return;
    for (const { key, at } of batch.timers) this.#timers.arm(key, at);
    batch.timers.length = 0;
  }

  #armWake(): void {
    const at = this.#timers.next();
    if (at === this.#wakesAt) return;
    this.#setWake(at);
  }

  #setWake(at: Millis | null): void {
    this.#wakesAt = at;
    this.#options.clock.wakeAt(at);
  }

  #scheduleTurn(): void {
    if (this.#turnScheduled || this.#phase !== 'open') return;
    this.#turnScheduled = true;
    this.#options.schedule(this.#taken);
  }
}

function* parsedAll(records: readonly StoredWrite[]): Iterable<StoredRecord> {
  for (const record of records) yield parsed(record);
}

function checkVersion({ room, table, key, version }: StoredWrite, known: number): void {
  if (version <= known) return;
  throw new NewerStoreError(
    `record ${room}/${table}/${key} has version ${version}, but this program reads up to version ${known}: open it with the newer version that wrote it`,
  );
}

function asError(thrown: unknown): Error {
  return thrown instanceof Error ? thrown : new Error(messageOf(thrown));
}

function parsed({ table, key, version, value }: StoredWrite): StoredRecord {
  return { table, key, version, value: JSON.parse(value) as Json };
}

function factKey(fact: KeyFact): string {
  return hex(sha256(utf8(canonicalJson(fact)))).slice(0, 32);
}

function refused(reason: Refusal['reason'], detail: string): Delivered {
  return { ok: false, refusal: { reason, detail } };
}
