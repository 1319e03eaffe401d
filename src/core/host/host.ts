/**
 * One host: the unit of total order, identity, storage and replay. It passes inputs to its actors
 * one at a time. A *turn* handles up to 64 inputs and collects their effects in a *batch*, which is
 * committed as one transaction. No effect is released before that commit is durable. The host
 * imports no actor, never blocks, and does all I/O through ports.
 *
 * This file has the host's lifecycle, turns and recovery. After a failure the host *reloads*: it
 * discards its `Incarnation`, which has the actors, queues and timers, and builds a new one from
 * the stored records.
 *
 *   deliver ──▶ admission ──▶ inbox ──▶ dedupe · halt · gate ──▶ actor ──▶ batch ──▶ store.commit ──▶ sends · acks · activities
 *   submit ─────────────────▶ inbox ───────────────────────────▶ actor       └─ it fails, or an actor throws: reload from records
 */
import { assert, InvalidOptionError, errorMessage, type Millis } from '../kernel/index.ts';
import { queryProblem } from '../ports/cold-records.ts';
import type {
  AuditEntry,
  Commit,
  HaltRecord,
  RecordQuery,
  Actor,
  StoredRecord,
  StoredWrite,
  StoreQuery,
} from '../ports/index.ts';
import { NewerStoreError, StoreError } from '../ports/store.ts';
import type { Envelope, KeyFact, Refusal } from '../protocol/index.ts';
import { Batch } from './batch.ts';
import { ClockSteps } from './clock-steps.ts';
import { Commits } from './commits.ts';
import { Dispatcher, giveUp } from './dispatcher.ts';
import { EffectAdapter } from './effects.ts';
import { FailureCounts, FAILURES_MAX } from './failure-counts.ts';
import { HaltReader } from './halt-reader.ts';
import { type HostParts, Incarnation } from './incarnation.ts';
import {
  inputCausation,
  type Input,
  inputName,
  keyFactHash,
  messageName,
  toRefusedInput,
  submissionName,
} from './inputs.ts';
import { refused } from './intake.ts';
import type { Submission } from './message.ts';
import type { Acknowledge, Delivered, HostOptions } from './options.ts';
import { Queries, type Query } from './queries.ts';
import { StoreFailures } from './store-failures.ts';

const INPUTS_PER_TURN = 64;
const TURN_MS = 1; // 64 inputs of 2 ms each would otherwise block the event loop for 128 ms
// The most that the store commits as one group; beyond it, inputs wait.
const COMMITS_PENDING_MAX = 512;
// How long `#onePerTurnUntil` lasts; long enough for senders to resend their messages.
const ONE_PER_TURN_MS = 60_000;
const EVIDENCE_CHARS_MAX = 4000;

export class Host {
  readonly #options: HostOptions;
  readonly #parts: HostParts;
  readonly #commits = new Commits();
  readonly #effects: EffectAdapter;
  readonly #dispatcher: Dispatcher;
  readonly #queries: Queries;
  readonly #clockSteps = new ClockSteps();
  readonly #storeFailures = new StoreFailures();
  /**
   * `waiting` means that a commit has failed, and the host waits before it reopens the store.
   * `failed` means that it has stopped permanently.
   */
  #phase: 'closed' | 'opening' | 'open' | 'waiting' | 'failed' = 'closed';
  /** Null until the first load begins. */
  #latest: Incarnation | null = null;
  #incarnation = 0;
  /**
   * True if the actors may answer queries, because their state is durable or will be. It stays true
   * after an orderly close.
   */
  #isLoaded = false;
  /**
   * The time for which the clock's alarm is set, null if it is off, or undefined after it has
   * fired.
   */
  #wakesAt: Millis | null | undefined = undefined;
  #isTurnScheduled = false;
  /** Too many commits are pending. The next one that becomes durable schedules a turn. */
  #isStalled = false;
  /**
   * Until this time, each turn handles only one input. It is set after `Incarnation.issue` has
   * thrown, to find the input that is to blame.
   */
  #onePerTurnUntil: Millis = 0;
  /** The error that put the host in the phase `waiting`. */
  #storeError: StoreError | null = null;
  /** The error of a commit that found the disk full. It is cleared when the store is open again. */
  #diskFull: StoreError | null = null;
  #onClosed: (() => void) | null = null;

  constructor(options: HostOptions) {
    this.#options = options;
    this.#effects = new EffectAdapter(
      options,
      () => this.#current.admission,
      (flight, outcome) => this.#enqueue({ kind: 'outcome', flight, outcome }),
    );
    options.clock.onWake(() => this.#wake());
    const halts = new HaltReader(options.halt, (record) => this.#onHalt(record));
    this.#parts = {
      options,
      commits: this.#commits,
      effects: this.#effects,
      failures: new FailureCounts(),
      halts,
      unwritten: new Set(),
    };
    this.#dispatcher = new Dispatcher(this.#parts);
    this.#queries = new Queries(options, this.#commits, () => this.#phase);
  }

  get incarnation(): number {
    return this.#incarnation;
  }

  /**
   * Reads the halt record and then the store, rebuilds the actors and continues their work. `done`
   * is called once.
   */
  open(done: (error: Error | null) => void): void {
    assert(this.#phase === 'closed', `host ${this.#options.host} is already ${this.#phase}`);
    this.#phase = 'opening';
    const opened = (error: Error | null): void => {
      if (error !== null) this.#failQueries();
      // The store may be open although its records could not be loaded.
      if (this.#phase === 'failed') this.close(() => done(error));
      else done(error);
    };
    this.#parts.halts.read((error) => {
      if (this.#phase !== 'opening') return;
      if (error === null) return this.#reload(opened);
      this.#phase = 'closed';
      opened(error);
    });
  }

  /**
   * Queues a message for one of the actors. `acknowledge` is called with null once the message has
   * been handled durably. Until then, the sender must keep the message, and may resend it with the
   * same id and idempotency key. A sender on another host gets a `host.event.ack.v1` message
   * instead of the callback.
   */
  deliver(envelope: Envelope, acknowledge: Acknowledge | null = null): Delivered {
    const rejection = this.#findRefusal(() => messageName(envelope));
    if (rejection !== null) return rejection;
    const delivered = this.#current.intake.accept(envelope, acknowledge, this.#options.clock.now());
    this.#scheduleTurn(); // also after a refusal, which must be sent to the waiting peer
    return delivered;
  }

  /**
   * Like `deliver`, but for the reports of running activities to their actor, such as a handler's
   * finished step. The actor receives them as one input of the kind `local`. They are not copied.
   */
  submit(submission: Submission, acknowledge: Acknowledge): Delivered {
    const { failures } = this.#parts;
    const rejection = this.#findRefusal(() => submissionName(submission));
    if (rejection !== null) return rejection;
    const failure = failures.isEmpty ? null : failures.whyExhausted(submissionName(submission));
    if (failure !== null) {
      return refused('corrupt', `${submissionName(submission)} made the actor fail: ${failure}`);
    }
    this.#scheduleTurn();
    return this.#current.intake.submit(submission, acknowledge);
  }

  /**
   * Records a fact about a signing key in the ledger, once: that the key was admitted, replaced or
   * revoked, or that an authority is trusted.
   */
  learnKey(fact: KeyFact): void {
    if (this.#latest?.keyFacts.has(keyFactHash(fact)) !== true) {
      this.#enqueueLedgerInput({ kind: 'key', fact });
    }
  }

  /** Appends an entry to the ledger with the next commit, also if the host reloads first. */
  audit(entry: AuditEntry): void {
    this.#enqueueLedgerInput({ kind: 'audit', entry });
  }

  /**
   * The bus could not deliver a message. An invalid one becomes a dead letter now; any other is
   * sent again.
   */
  undelivered({ id }: Envelope, refusal: Refusal): void {
    if (refusal.reason === 'invalid') this.#enqueue({ kind: 'unsendable', id, refusal });
  }

  /**
   * Asks an actor a question, and calls `done` once everything that the answer depends on is
   * durable. The actor name `host` selects the host's own questions (`HostQuestion` in
   * `contracts/host.ts`). `failed` is called instead if there is no such actor, if the actor
   * throws, or if the host stops without knowing what is durable.
   */
  query(actor: string, asked: unknown, done: Query['done'], failed: Query['failed']): void {
    this.#addQuery({ actor, asked, read: null, done, failed });
  }

  /** Reads durable records of any table of an actor. Exactly one of the callbacks is called. */
  read(
    actor: string,
    query: RecordQuery,
    done: (records: readonly StoredRecord[]) => void,
    failed: Query['failed'],
  ): void {
    const problem =
      typeof actor === 'string' ? queryProblem(query) : 'the name of the actor must be a string';
    if (problem !== null) return failed(new InvalidOptionError(`cannot read records: ${problem}`));
    const { table } = query;
    const read: StoreQuery =
      'keys' in query
        ? { actor, table, keys: [...query.keys] }
        : {
            actor,
            table,
            prefix: query.prefix,
            limit: query.limit,
            ...(query.after === undefined ? {} : { after: query.after }),
          };
    this.#addQuery({
      actor,
      asked: null,
      read,
      done: (records) => done(records as readonly StoredRecord[]),
      failed,
    });
  }

  /** The names of the running activities in a halt scope, or of all if it is null. */
  running(scope: string | null): readonly string[] {
    return this.#phase === 'open' ? this.#effects.running(scope) : [];
  }

  /**
   * Cancels all activities. Call it when the halts can no longer be read. No new activity starts
   * either, because the host's lease to start effects is then not renewed.
   */
  endEffects(): void {
    this.#effects.cancelAll();
  }

  /**
   * Stops accepting inputs, cancels the activities, and closes the store once the pending commits
   * are durable.
   */
  close(done: () => void): void {
    const wasOpened = this.#phase !== 'closed' && this.#latest !== null;
    this.#phase = 'closed';
    this.#diskFull = null;
    if (!this.#isLoaded) this.#failQueries();
    if (!wasOpened) return done();
    this.#setWake(null);
    this.#effects.abandon();
    this.#onClosed = () => this.#options.store.close(done);
    this.#commits.whenDurable(() => this.#finishClosing());
  }

  get #current(): Incarnation {
    return this.#latest!;
  }

  #finishClosing(): void {
    const onClosed = this.#onClosed;
    this.#onClosed = null;
    this.#current.hasEnded = true;
    if (this.#commits.pending > 0) this.#failQueries();
    this.#queries.failReads();
    this.#current.intake.refuseAll({
      reason: 'unavailable',
      detail: `host ${this.#options.host} was closed`,
    });
    onClosed?.();
  }

  /** Why the host cannot accept the input with this name now, or null. */
  #findRefusal(name: () => string): Delivered | null {
    if (this.#diskFull !== null) return { ok: false, refusal: storeRefusal(this.#diskFull) };
    const refusal = this.#storeFailures.whyRefused(name);
    if (refusal !== null) return refused('invalid', `the store refuses this message: ${refusal}`);
    if (this.#phase === 'waiting') return { ok: false, refusal: storeRefusal(this.#storeError!) };
    if (this.#phase === 'open') return null;
    return refused(
      'unavailable',
      `host ${this.#options.host} is ${this.#phase}: try again when it is open`,
    );
  }

  #addQuery(query: Query): void {
    const isLoaded = this.#isLoaded;
    this.#queries.add(query, isLoaded ? this.#current : null);
    if (
      !isLoaded &&
      (this.#phase === 'closed' || this.#phase === 'failed' || this.#diskFull !== null)
    ) {
      this.#failQueries();
    }
  }

  #failQueries(): void {
    this.#isLoaded = false;
    this.#queries.failAll(this.#diskFull);
  }

  /** Drops the input unless the host is open. */
  #enqueue(input: Input): void {
    if (this.#phase !== 'open') return;
    this.#current.urgent.push(input);
    this.#scheduleTurn();
  }

  /** Keeps the input across reloads until its ledger entry is durable. */
  #enqueueLedgerInput(input: Input): void {
    this.#parts.unwritten.add(input);
    this.#enqueue(input);
  }

  #onHalt(record: HaltRecord): void {
    if (this.#latest === null) return;
    if (this.#phase === 'open') this.#effects.cancelHalted();
    else if (this.#phase === 'waiting') this.#effects.cancelAll();
    this.#enqueueLedgerInput({ kind: 'halt', record });
  }

  // ---- turns ----

  #scheduleTurn(): void {
    if (this.#isTurnScheduled || this.#phase !== 'open') return;
    const current = this.#current;
    this.#isTurnScheduled = true;
    this.#options.schedule(() => current.hasEnded || this.#turn(current));
  }

  /** Handles the inputs that fit into one turn, and commits their effects together. */
  #turn(current: Incarnation): void {
    this.#isTurnScheduled = false;
    if (this.#phase !== 'open') return;

    const { clock } = this.#options;
    const { peers } = current;
    peers.flush(current.nextId);
    const now = clock.now();

    // After the store has rejected the data of a commit, the host *isolates* inputs: it commits one
    // at a time, so that the next rejection shows which input is to blame.
    const isIsolating = this.#storeFailures.isIsolating(now);
    this.#isStalled = this.#commits.pending >= (isIsolating ? 1 : COMMITS_PENDING_MAX);
    if (this.#isStalled) return;

    const batch = new Batch(current.cold);
    const clockStepMs = this.#clockSteps.measure(now, clock.monotonic());
    if (clockStepMs !== 0) current.urgent.push({ kind: 'clock', by: clockStepMs });
    const isMigrating = current.keyMigration.step(now, batch);
    current.dedupe.sweepIfDue(now);

    // Backpressure: an actor that sends to a congested peer is held, and gets only control
    // messages.
    const congested = peers.outbox.actorsSendingTo((audience) => peers.pressured(audience));
    const isHeld = (actor: string): boolean => congested.has(actor) || peers.outbox.holds(actor);
    const until = clock.monotonic() + TURN_MS;
    const inputsMax = isIsolating || now < this.#onePerTurnUntil ? 1 : INPUTS_PER_TURN;

    this.#dispatcher.beginTurn(current);
    let hasMore = true;
    let last: Input | null = null;
    let handled = 0;
    for (; handled < inputsMax && (handled === 0 || clock.monotonic() < until); handled++) {
      const input = this.#dispatcher.next(current, now, isHeld);
      if (input === null) {
        hasMore = false;
        break;
      }
      last = input;
      try {
        this.#dispatcher.handle(current, input, now, batch);
      } catch (error) {
        return this.#inputFailed(input, asError(error), batch);
      }
    }

    // `issue` passes the batch to the store, and returns the function that releases its effects. If
    // it throws and the batch has several inputs, the host reloads and handles them one by one to
    // find the cause.
    let release: () => void;
    try {
      release = current.issue(batch);
    } catch (error) {
      if (last === null) return this.#fail(asError(error));
      if (handled === 1) return this.#inputFailed(last, asError(error), batch);
      this.#onePerTurnUntil = now + ONE_PER_TURN_MS;
      this.#effects.suspend(batch.finished);
      return this.#recover();
    }

    this.#storeFailures.input = isIsolating ? last : null;
    this.#commits.addOutcomes(batch.finished);
    this.#commits.whenDurable(release);
    if (current.urgent.length > 0 || hasMore || isMigrating) this.#scheduleTurn();
    this.#armWake();
  }

  #onCommitResult(error: StoreError | null, { sequence, writes }: Commit): void {
    if (error !== null) return this.#storeFailed(error);
    this.#commits.markDurable(sequence);
    this.#current.cold.durable(writes);
    this.#options.onCommitted(writes, false);
    this.#commits.release();
    if (this.#isStalled || this.#current.urgent.length > 0 || this.#current.intake.inbox.size > 0) {
      this.#scheduleTurn();
    }
  }

  #armWake(): void {
    const at = this.#current.timers.next();
    if (at !== this.#wakesAt) this.#setWake(at);
  }

  #setWake(at: Millis | null): void {
    this.#wakesAt = at;
    this.#options.clock.wakeAt(at);
  }

  #wake(): void {
    this.#wakesAt = undefined;
    if (this.#phase === 'open') this.#scheduleTurn();
    else if (this.#phase === 'waiting') this.#recover();
  }

  // ---- loading and recovery ----

  /** Discards everything in memory and rebuilds it from the records, as after a crash. */
  #reload(done: (error: Error | null) => void): void {
    this.#phase = 'opening';
    this.#isLoaded = false;
    if (this.#latest !== null) {
      this.#latest.hasEnded = true;
      const detail = `host ${this.#options.host} is reloading its state: send the message again`;
      this.#latest.intake.refuseAll({ reason: 'unavailable', detail });
    }
    this.#commits.reset();
    this.#isTurnScheduled = this.#isStalled = false;
    const failed = (failure: unknown): void => {
      this.#phase = 'failed';
      this.#commits.reset();
      done(asError(failure));
    };
    let current: Incarnation;
    try {
      current = this.#newIncarnation(this.#options.actors.map((make) => make()));
    } catch (failure) {
      // Closing the host needs an incarnation, so create an empty one.
      this.#newIncarnation([]);
      return failed(failure);
    }
    this.#options.store.open((error, opened) => {
      if (current.hasEnded) return;
      if (error !== null) {
        this.#phase = 'closed';
        return done(error);
      }
      assert(opened, 'a store opens with records or an error');
      try {
        this.#load(current, opened.incarnation, opened.records);
      } catch (failure) {
        return failed(failure);
      }
      done(null);
    }, current.coldTables);
  }

  #newIncarnation(actors: readonly Actor[]): Incarnation {
    return (this.#latest = new Incarnation(this.#parts, actors, {
      onTimerChanged: () => this.#phase === 'open' && this.#armWake(),
      onRead: (error) =>
        this.#phase === 'open' &&
        (error === null ? this.#scheduleTurn() : this.#storeFailed(error)),
      onCommitted: (error, commit) => this.#onCommitResult(error, commit),
    }));
  }

  #load(current: Incarnation, incarnation: number, records: readonly StoredWrite[]): void {
    const now = this.#options.clock.now();
    this.#incarnation = incarnation;
    const batch = current.loadActors(incarnation, records, now);
    this.#phase = 'open';
    this.#diskFull = null;
    current.urgent = [...this.#parts.unwritten];
    this.#options.onCommitted(records, true);
    current.recover(incarnation, records, now, batch);
    this.#commits.whenDurable(current.issue(batch));
    this.#isLoaded = true;
    this.#queries.answerAll(current);
    this.#scheduleTurn();
    this.#armWake();
  }

  /** Reloads after a failure. If that fails too, the host waits for disk space or stops. */
  #recover(onLoaded?: () => void): void {
    this.#reload((error) => {
      if (error === null) return onLoaded?.();
      if (!this.#waitsForSpace(error)) return this.#fail(error);
      this.#effects.abandon();
      this.#waitForStore(error, this.#storeFailures.add(error, this.#options.clock.now()).waitMs);
      this.#options.onStoreFailed?.(error, null);
    });
  }

  /**
   * Handles an input whose actor has thrown. The host discards the batch, reloads, and records the
   * failure. An input that fails again becomes a dead letter.
   */
  #inputFailed(input: Input, error: Error, discarded: Batch): void {
    const name = inputName(input);
    const count = this.#parts.failures.add(name, this.#options.clock.now(), error.message);
    this.#options.telemetry.measure('skein_host_room_failures_total', 1);
    // A message or timer becomes a dead letter after `FAILURES_MAX` failures. An activity's outcome
    // is instead replaced by a refusal. A higher count means that the actor threw on that refusal
    // too, so the host stops. It also stops if a newer version of Skein wrote the records.
    if (count > FAILURES_MAX || error instanceof NewerStoreError) return this.#fail(error);
    this.#effects.suspend(discarded.finished);
    this.#recover(() => {
      const current = this.#current;
      const batch = new Batch(current.cold);
      const now = this.#options.clock.now();
      const body = {
        input: name.slice(0, EVIDENCE_CHARS_MAX),
        error: error.message.slice(0, EVIDENCE_CHARS_MAX),
        strikes: count,
      };
      try {
        batch.audit({ kind: 'input.refused', body }, current.nextId(), inputCausation(input), now);
        if (count === FAILURES_MAX) {
          giveUp(current, input, { reason: 'corrupt', detail: error.message }, now, batch);
        }
        this.#commits.whenDurable(current.issue(batch));
      } catch (failure) {
        this.#fail(asError(failure));
      }
    });
  }

  #storeFailed(error: StoreError): void {
    if (this.#phase === 'closed') return this.#finishClosing();
    const { waitMs, cause } = this.#storeFailures.add(error, this.#options.clock.now());
    const report = (): void =>
      this.#options.onStoreFailed?.(error, cause === null ? null : toRefusedInput(cause));
    this.#options.telemetry.measure('skein_host_failed_commits_total', 1);
    // `isRefusal` means that the store works but rejected this data. It can be reopened at once, so
    // running activities continue. Their uncommitted outcomes are delivered again, unless the input
    // to blame (`cause`) is known. After any other error, all activities are cancelled.
    if (error.isRefusal) this.#effects.suspend(cause === null ? this.#commits.pendingOutcomes : []);
    else this.#effects.abandon();
    if (waitMs === 0 || (error.code === 'full' && !this.#waitsForSpace(error))) {
      return this.#recover(report);
    }
    this.#waitForStore(error, waitMs);
    report();
  }

  #waitsForSpace(error: Error): error is StoreError {
    return (
      this.#options.waitsForSpace === true && error instanceof StoreError && error.code === 'full'
    );
  }

  /**
   * Enters the phase `waiting` for `ms`, after which `#wake` reopens the store. Meanwhile messages
   * are rejected with the store's error. If the disk is full, queries are rejected too.
   */
  #waitForStore(error: StoreError, ms: number): void {
    this.#storeError = error;
    this.#phase = 'waiting';
    this.#isLoaded = false;
    this.#current.hasEnded = true;
    this.#commits.reset();
    this.#setWake(this.#options.clock.now() + ms);
    if (error.code === 'full') {
      this.#diskFull = error;
      this.#options.telemetry.measure('skein_host_disk_full_total', 1);
      this.#failQueries();
    }
    this.#current.intake.refuseAll(storeRefusal(error));
  }

  #fail(error: Error): void {
    this.#phase = 'failed';
    this.#diskFull = null;
    this.#setWake(null);
    this.#effects.abandon();
    this.#current.hasEnded = true;
    this.#commits.reset();
    this.#failQueries();
    this.#current.intake.refuseAll({
      reason: 'unavailable',
      detail: `host ${this.#options.host} has stopped: ${error.message}`,
    });
    this.#options.onFailed(error);
  }
}

function storeRefusal({ code, message, isFromServer }: StoreError): Refusal {
  const refusal: Refusal = { reason: 'unavailable', detail: message };
  return code === 'full' && !isFromServer ? { ...refusal, isDiskFull: true } : refusal;
}

function asError(thrown: unknown): Error {
  return thrown instanceof Error ? thrown : new Error(errorMessage(thrown));
}
