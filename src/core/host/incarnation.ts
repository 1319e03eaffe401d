/**
 * Everything that a host holds in memory from one load of its store to the next: its actors, and
 * the parts that serve them. A crash, a failed commit or an actor that throws ends an incarnation,
 * and the next one is built from the records alone.
 *
 * The host's own tables, under the actor name `host`:
 *
 *   activity                  intents without an outcome
 *   outbox                    messages between its actors that are not handled yet
 *   peer-outbox, peer-tries   messages to other hosts that are not acknowledged yet
 *   seen, seen-state          idempotency keys with their results
 *   dead                      dead letters, which are read on demand
 *   dead-index, dead-mark     what must be known about them at startup
 *   key                       the facts about signing keys that the ledger has
 *   agent                     the agents that this host has adopted
 */
import { host as own } from '../contracts/index.ts';
import {
  assert,
  type Id,
  type IdSource,
  idSource,
  type Json,
  type Millis,
  type Random,
  seededRandom,
} from '../kernel/index.ts';
import type {
  ColdActorInput,
  Commit,
  LocalInput,
  Actor,
  StoredWrite,
  StoreError,
  TableName,
} from '../ports/index.ts';
import { READ_RECORDS_MAX } from '../ports/cold-records.ts';
import { type TableOf, recordValue } from '../ports/tables.ts';
import type { Envelope, Refusal } from '../protocol/index.ts';
import { KeyMigration, NUMBERED_KEYS_TABLE } from '../../migrations/core/host/numbered-keys.ts';
import { ActorSlot } from './actor-slot.ts';
import { Admission } from './admission.ts';
import { Batch, HOST_RECORD_VERSION, type ReadOrder } from './batch.ts';
import { ColdReads } from './cold-reads.ts';
import type { Commits } from './commits.ts';
import { DeadLetters, LETTERS } from './dead-letters.ts';
import { Dedupe, KEYS_STATE_TABLE, KEYS_TABLE, type OnRecords } from './dedupe.ts';
import { Delivery } from './delivery.ts';
import type { EffectAdapter, StoredIntent } from './effects.ts';
import { type FailureCounts, FAILURES_MAX } from './failure-counts.ts';
import type { HaltReader } from './halt-reader.ts';
import { HostActor } from './host-actor.ts';
import type { InFlight } from './in-flight.ts';
import { type Input, inputName, messageName } from './inputs.ts';
import { Intake } from './intake.ts';
import { LetterRecovery } from './letter-recovery.ts';
import type { HostOptions } from './options.ts';
import { Outbox } from './outbox.ts';
import { Peers } from './peers.ts';
import { checkVersion, parseRecord, parseRecords } from './records.ts';
import { actorRandom } from './replay.ts';
import { Timers } from './timers.ts';

const HOST = own.HOST_ACTOR;
const AGENT_TABLE: TableOf<'agent', number> = 'agent';
const OUTBOX_TABLE: TableOf<'outbox', Envelope> = 'outbox';
const ACTIVITY_TABLE: TableOf<'activity', StoredIntent> = 'activity';

/** The parts of a host that survive a reload, which replaces one incarnation with the next. */
export interface HostParts {
  readonly options: HostOptions;
  readonly commits: Commits;
  readonly effects: EffectAdapter;
  readonly failures: FailureCounts;
  readonly halts: HaltReader;
  /**
   * Inputs that only write a ledger entry. No sender would resubmit them after a reload, so they
   * are kept here until they are durable.
   */
  readonly unwritten: Set<Input>;
}

/** Callbacks to the host. They are never called after the incarnation has ended. */
export interface IncarnationEvents {
  onTimerChanged(): void;
  /** A read of cold records may be ready, or has failed. */
  onRead(error: StoreError | null): void;
  onCommitted(error: StoreError | null, commit: Commit): void;
}

export class Incarnation {
  readonly actors: Map<string, ActorSlot> = new Map();
  /**
   * The cold tables, whose records are not loaded when the store opens, but are read on demand
   * through `cold`.
   */
  readonly coldTables: readonly TableName[];
  readonly cold: ColdReads<ReadOrder | OnRecords>;
  readonly admission: Admission;
  readonly intake: Intake;
  readonly dedupe: Dedupe;
  readonly keyMigration: KeyMigration;
  readonly letters: DeadLetters = new DeadLetters((query, onRecords) =>
    this.cold.request(query, onRecords),
  );
  readonly letterRecovery: LetterRecovery;
  readonly peers: Peers;
  readonly hostActor: HostActor;
  readonly timers: Timers = new Timers();
  /**
   * The hashes of the facts about signing keys that are already in the ledger, so that each is
   * recorded once.
   */
  readonly keyFacts: Set<string> = new Set();
  /** The inputs that go before the inbox: outcomes, messages between actors, and ledger entries. */
  urgent: Input[] = [];
  /** Once it is set, the store's callbacks are ignored. */
  hasEnded = false;
  readonly #parts: HostParts;
  readonly #events: IncarnationEvents;
  readonly #actors: readonly Actor[];
  readonly #delivery: Delivery;
  #ids: IdSource | null = null;
  #jitter: Random | null = null;

  readonly nextId = (): Id => this.#ids!.next();

  constructor(parts: HostParts, actors: readonly Actor[], events: IncarnationEvents) {
    const { options, failures, halts } = parts;
    const { letters, nextId } = this;
    this.#parts = parts;
    this.#events = events;
    this.#actors = actors;

    const actorColdTables = actors.flatMap(({ name, coldTables = [] }) =>
      coldTables.map((table) => [name, table] as const),
    );
    this.coldTables = [[HOST, KEYS_TABLE], [HOST, own.DEAD_TABLE], ...actorColdTables];
    this.cold = new ColdReads(
      options.store,
      this.coldTables,
      (error) => this.hasEnded || events.onRead(error),
    );

    const admission = (this.admission = new Admission(options, halts.records, () =>
      halts.reread(),
    ));
    const dedupe = (this.dedupe = new Dedupe({
      read: (query, onRecords) => this.cold.request(query, onRecords),
      secret: () => options.secret ?? options.seed,
      cacheMax: options.idempotencyKeysMax,
    }));
    this.keyMigration = new KeyMigration(dedupe);
    const peers = (this.peers = new Peers(
      options,
      admission,
      new Outbox(() => this.#jitter!.unit()),
      (timer, at) => {
        this.timers.arm(timer, at);
        if (!this.hasEnded) events.onTimerChanged();
      },
    ));
    this.#delivery = new Delivery(options, admission, letters, peers, nextId);

    const shared = { admission, letters, peers, dedupe, nextId };
    this.hostActor = new HostActor({
      ...shared,
      delivery: this.#delivery,
      observe: options.observe,
      witnessed: options.witnessed,
      haltScopes: (actor, audience) => this.actors.get(actor)?.actor.haltScopes?.(audience) ?? [],
      enqueue: (message) => {
        failures.allowOneMore(messageName(message.envelope), options.clock.now());
        this.urgent.push(message);
      },
      discard: (actor, message, now, batch) => this.#discard(actor, message, now, batch),
      readmit: (key, now) => failures.allowOneMore(`timer ${key}`, now),
      // A dead letter names a timer as `<actor>/<key>`, whereas `Timers` separates the two with a
      // NUL.
      fire: (key, now) => this.timers.arm(key.replace('/', '\u0000'), now),
    });

    this.intake = new Intake(options, {
      ...shared,
      hostActor: this.hostActor,
      findFailure: (envelope) =>
        failures.isEmpty ? null : failures.whyExhausted(messageName(envelope)),
      feed: (actor, envelope, now, batch) =>
        this.feed(actor, { kind: 'message', envelope }, envelope.id, now, batch),
      prefetch: (actor, message) => this.#prefetch(actor, message),
      afterReads: (callback) => this.cold.request({ ...LETTERS, keys: [] }, callback),
    });

    this.letterRecovery = new LetterRecovery({
      letters,
      read: (query, onRecords) => this.cold.request(query, onRecords),
      retry: (letter, now, batch) => this.hostActor.retryMarked(letter, now, batch),
      prefetch: (actor, message) => this.#prefetch(actor, message),
      discard: (actor, message, now, batch) => this.#discard(actor, message, now, batch),
    });
  }

  /**
   * The first half of loading, which gives each actor its records. Returns a batch with the
   * resulting effects, to which `recover` adds before it is committed. Throws if an actor throws.
   */
  loadActors(incarnation: number, records: readonly StoredWrite[], now: Millis): Batch {
    const { host, seed, journal, hasTimedIds } = this.#parts.options;
    this.#ids = idSource(host, incarnation, hasTimedIds === true ? now : 0);
    this.#jitter = seededRandom(`${seed}/${host}/${HOST}/${incarnation}`);

    const batch = new Batch(this.cold);
    batch.audit(
      { kind: 'host.started', body: { host, incarnation, records: records.length } },
      this.nextId(),
      null,
      now,
    );

    for (const actor of this.#actors) {
      assert(
        !this.actors.has(actor.name) && actor.name !== HOST,
        `two actors are named ${actor.name}: give each a unique name`,
      );
      const random = actorRandom(seed, host, actor.name, incarnation);
      const slot = new ActorSlot(
        actor,
        { random, host, incarnation },
        this.nextId,
        journal !== undefined,
      );
      this.actors.set(actor.name, slot);
      if (actor.startsWork === true) this.admission.startingWork.add(actor.name);
      for (const contract of actor.contracts) this.admission.register(contract, actor.name);

      const stored = records.filter(
        (record) => record.actor === actor.name && !this.cold.isCold(actor.name, record.table),
      );
      for (const record of stored) checkVersion(record, actor.recordVersion);
      slot.load(parseRecords(stored), now, batch);
      this.#requestReads(batch);
      journal?.record(
        { room: actor.name, input: { kind: 'load' }, at: now, causation: null, ids: [] },
        'full',
      );
    }

    for (const record of records) {
      if (record.actor === HOST) checkVersion(record, HOST_RECORD_VERSION);
    }
    return batch;
  }

  /**
   * The second half, once the host is open: continues the activities, messages and retries that
   * were unfinished.
   */
  recover(incarnation: number, records: readonly StoredWrite[], now: Millis, batch: Batch): void {
    const ownRecords = records.filter((record) => record.actor === HOST);
    const keysState = ownRecords.find(({ table }) => table === KEYS_STATE_TABLE);
    if (keysState !== undefined) this.dedupe.loadState(parseRecord(keysState).value);
    for (const record of ownRecords) this.#loadHostRecord(record, now, batch);
    this.#parts.effects.resume();
    for (const pending of this.peers.outbox.heads()) {
      batch.after.push({ run: () => this.peers.transmit(pending) });
    }
    this.letterRecovery.start(incarnation === 1 && records.length === 0);
  }

  /**
   * Passes one input to an actor, collects its effects in the batch, and journals it. Throws if the
   * actor does.
   */
  feed(
    actor: string,
    input: ColdActorInput | LocalInput,
    causation: Id | null,
    now: Millis,
    batch: Batch,
  ): void {
    const { options, effects, commits } = this.#parts;
    const slot = this.actors.get(actor);
    if (slot === undefined) assert(false, `host ${options.host} has no actor named ${actor}`);

    const ordersBefore = batch.orders.length;
    const sendsBefore = batch.sends.length;
    const buriedBefore = batch.buried.length;
    const ids = slot.handle(input, causation, now, batch);

    // Arm at once, so that a timer which this input has moved or cancelled does not fire later in
    // the same turn.
    this.#armTimers(batch);
    this.#requestReads(batch);
    // Check the new activity orders now, so that an invalid order fails while the input that caused
    // it is known.
    for (let i = ordersBefore; i < batch.orders.length; i++) effects.check(batch.orders[i]!, batch);

    // Route durable messages (those with `data`) now, so that they count towards their peer's
    // backpressure before the next input is chosen.
    for (let i = sendsBefore; i < batch.sends.length; i++) {
      const send = batch.sends[i]!;
      if (send.data !== null) this.#delivery.route(send, now, commits.issued + 1, batch);
    }

    // Create dead letters for the messages that the actor gave up on (`buried`), and remove the
    // letters whose messages it has resumed by itself (`settledLetters`).
    for (let i = buriedBefore; i < batch.buried.length; i++) {
      this.intake.buryOwn(batch.buried[i]!, now, batch);
    }
    for (const key of batch.settledLetters?.splice(0) ?? []) {
      this.hostActor.settleLetter(key, actor, now, batch);
    }

    // `ids` lists the ids that the actor generated, which a replay needs. It is null if the host
    // has no journal.
    if (ids === null) return;
    const journalClass =
      input.kind === 'message'
        ? this.admission.target(input.envelope.type)?.contract.journal
        : 'full';
    options.journal?.record(
      { room: actor, input, at: now, causation, ids },
      journalClass ?? 'full',
    );
  }

  /**
   * Passes a batch to the store as one transaction, or throws. Returns a function to call once the
   * batch is durable, which sends its messages and starts its activities.
   */
  issue(batch: Batch): () => void {
    const { options, effects, commits } = this.#parts;
    const now = options.clock.now();
    const sequence = willWrite(batch) ? commits.issued + 1 : commits.issued;

    for (const send of batch.sends) {
      if (!send.isRouted) this.#delivery.route(send, now, sequence, batch);
    }
    const actions = effects.writeIntents(batch, now, this.nextId);
    this.#armTimers(batch);
    for (const { name, value } of batch.measures) options.telemetry.measure(name, value);

    this.dedupe.flush();
    this.cold.flush();
    if (batch.writes.list.length > 0 || batch.entries.length > 0) {
      commits.issued = sequence;
      const commit: Commit = { sequence, writes: batch.writes.list, entries: batch.entries };
      options.store.commit(commit, (error) => {
        if (!this.hasEnded) this.#events.onCommitted(error, commit);
      });
    }

    // A message to an actor of this host need not wait for this commit, because the receiver's own
    // effects wait for a later commit.
    for (const { local } of batch.sends) if (local !== null) this.urgent.push(local);

    return () => {
      for (const send of batch.sends) this.#delivery.transmit(send);
      for (const action of actions) action();
      for (const task of batch.after) task.run();
      this.peers.flush(this.nextId);
    };
  }

  #loadHostRecord({ table, key, value: text }: StoredWrite, now: Millis, batch: Batch): void {
    const value = JSON.parse(text) as Json;
    if (table === 'key') {
      this.keyFacts.add(key);
    } else if (table === AGENT_TABLE) {
      this.admission.agents.set(key, recordValue(AGENT_TABLE, value));
    } else if (table === NUMBERED_KEYS_TABLE) {
      this.keyMigration.load(key, value, now, batch);
    } else if (table === OUTBOX_TABLE) {
      this.urgent.push(this.#delivery.load(key, recordValue(OUTBOX_TABLE, value)));
    } else if (table === own.DEAD_INDEX_TABLE) {
      this.letters.index.load(key, value);
    } else if (table === own.DEAD_MARK_TABLE) {
      this.letterRecovery.loadMark(key, recordValue(own.DEAD_MARK_TABLE, value));
    } else if (table === ACTIVITY_TABLE) {
      this.#parts.effects.recover(
        recordValue(ACTIVITY_TABLE, value),
        (flight) => this.#findOutcomeFailure(flight),
        batch,
      );
    } else {
      this.peers.outbox.load(table, key, value, text.length);
    }
  }

  /** If an activity's outcome keeps making its actor throw, the actor gets this refusal instead. */
  #findOutcomeFailure(flight: InFlight): Refusal | null {
    const { actor, key } = flight.request;
    const name = inputName({ kind: 'outcome', flight, outcome: { status: 'unknown', detail: '' } });
    if (!this.#parts.failures.isExhausted(name)) return null;
    return {
      reason: 'corrupt',
      detail: `actor ${actor} failed ${FAILURES_MAX} times while handling the outcome of ${actor}/${key}`,
    };
  }

  #prefetch(actor: string, message: own.MessageRoute): boolean {
    const reads = this.actors.get(actor)?.actor.prefetch?.(message);
    if (reads === undefined) return false;
    for (const { key, table, prefix } of reads) {
      assert(
        this.cold.isCold(actor, table),
        `actor ${actor} prefetched the table ${table}: add it to its coldTables`,
      );
      const query = { actor, table, prefix, limit: READ_RECORDS_MAX };
      this.cold.request(query, { key, query, causation: null });
    }
    return reads.length > 0;
  }

  #discard(actor: string, { id }: own.MessageRoute, now: Millis, batch: Batch): void {
    const request = this.actors.get(actor)?.actor.discardRequest?.(id);
    if (request !== undefined) {
      this.feed(actor, { kind: 'local', requests: [request] }, null, now, batch);
    }
  }

  #requestReads(batch: Batch): void {
    if (batch.reads.length === 0) return;
    for (const read of batch.reads) {
      const { actor, table } = read.query;
      if (!this.cold.isCold(actor, table)) {
        assert(false, `actor ${actor} read the table ${table}: add it to its coldTables`);
      }
      this.cold.request(read.query, read);
    }
    batch.reads.length = 0;
  }

  #armTimers(batch: Batch): void {
    if (batch.timers.length === 0) return;
    for (const { key, at } of batch.timers) this.timers.arm(key, at);
    batch.timers.length = 0;
  }
}

/**
 * Predicts whether the batch will need a commit. Routing its messages and storing its activity
 * requests will add writes, so those count too.
 */
function willWrite({ writes, entries, orders, sends }: Batch): boolean {
  if (writes.list.length > 0 || entries.length > 0 || orders.length > 0) return true;
  return sends.some(
    ({ draft: { contract, revokes } }) =>
      contract.durability === 'durable' || contract.risk === 'gated' || revokes !== undefined,
  );
}
