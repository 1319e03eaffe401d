/**
 * The actor `flow`. It owns every message from its arrival until each agent that receives it has
 * finished. A handler runs as an activity, and what it emits is committed with the completion of
 * its input, so that a crash neither loses nor duplicates it.
 *
 * This file loads the records and dispatches the inputs to three helpers:
 * - `Intake` checks a message that arrives, and hands it to its agents.
 * - `Workload` holds the agents' queues (`lines`) and the *items*: one for each open message and
 *   agent that receives it.
 * - `HandlerRuns` starts handlers and processes their reports and outcomes.
 *
 * A *gated* message, whose contract has the risk `gated`, passes through the host's policy gate and
 * then comes back to the actor.
 *
 * In a cluster, each partition of a fleet has its own actor. `streams` carries numbered
 * *transfers*, such as messages and results, between partitions. `spans` tracks which partitions
 * work on an input. One of them stores the input's signals, and `isBranch` is true in the others.
 */
import { flow } from '../../../../core/contracts/index.ts';
import { assert, type Id, type Json, type Millis } from '../../../../core/kernel/index.ts';
import { type AnswerTo, type QuestionOf, dispatchQuery } from '../../../../core/kernel/queries.ts';
import type {
  ColdActor,
  ColdActorInput,
  Context,
  LocalInput,
  RecordsInput,
  StoredRecord,
} from '../../../../core/ports/index.ts';
import { isRecordOf, recordValue } from '../../../../core/ports/tables.ts';
import type { Contract, Envelope } from '../../../../core/protocol/index.ts';
import { convertRecord } from '../../../../migrations/features/fleet/engine/core/record-version-1.ts';
import {
  sparesTurn,
  TURN_READ,
  withoutTurns,
} from '../../../../migrations/features/fleet/engine/core/unindexed-turns.ts';
import { sendingPerson } from './person.ts';
import { APPROVAL_TABLE, type ApprovalDecision } from './approvals.ts';
import {
  EXPIRY,
  OUTPUT_TABLE,
  type OutputRelease,
  RELEASE_READ,
  RESULT_AGE_TABLE,
  RESULT_HOLD_TABLE,
  RESULT_TABLE,
  TRIM,
} from './retention/archive.ts';
import { RANGE_TABLE } from './retention/output-range.ts';
import { Arrivals } from './partitions/arrivals.ts';
import type { ReservationState } from './limits/accounting.ts';
import { RESERVATION_TABLE } from './limits/reservations.ts';
import { CLAIM_TABLE } from './limits/claims.ts';
import { HOLD_TABLE, HOLD_TIMER } from './limits/holds.ts';
import { SITE_COST_TABLE } from './limits/site-costs.ts';
import { BREAKER_TABLE } from './limits/breaker.ts';
import {
  type Reservation,
  BUDGET_TABLE,
  type Charge,
  ChargeIntent,
  type Spend,
} from './limits/budgets.ts';
import { type Release, RELEASE_TABLE } from './canary.ts';
import { COMPENSATING_TABLE } from './handlers/cancellation.ts';
import { type Advance, AdvanceIntent } from './canary-releases.ts';
import {
  COLD_COUNT_TABLE,
  type ColdRetained,
  PARENT_READ,
  RECALL_READ,
} from './retention/cold-retained.ts';
import { EMITTED_KEY_TABLE, KEY_CLAIM_TABLE, KEY_READ, KEY_SWEEP } from './emitted-keys.ts';
import { TTL_TIMER } from './limits/deadlines.ts';
import { type HolderState, readHolderState } from './leases.ts';
import { Erasure, ERASURE_READ } from './retention/erasure.ts';
import { EVENT_TABLE } from './reports/events.ts';
import { EXPIRE_READ, Expiry } from './retention/expiry.ts';
import { Intake } from './intake.ts';
import { type Item, ITEM_TABLE, decodeMessageRecord, PAYLOAD_TABLE } from './items.ts';
import { loadRetirement, RETIRED_SUFFIX } from './retirements.ts';
import { INSTANCE_TABLE, KEY_TABLES, KEY_TIMER } from './limits/key-limits.ts';
import { RESULT_READ } from './handlers/message-requests.ts';
import { type OpenPart, openParts } from './reports/open-parts.ts';
import { ORIGIN_TABLE } from './origins.ts';
import { FLOW_ACTOR, FLOW_RECORD_VERSION, findPlanProblems } from './plan.ts';
import { RateAllowance, RATE_TABLE, type RateRecord } from './limits/rate.ts';
import { makeReceipt } from './receipt.ts';
import { COLD_KEY_TABLE, COLD_RETAINED_TABLE, RETAINED_TABLE } from './retention/retained.ts';
import { HandlerRuns } from './handlers/runs.ts';
import { SAMPLE_TABLE, SERIES_TABLE } from './reports/series.ts';
import { continueUserFields, type UserFieldHistory } from './reports/user-fields.ts';
import { findStalls, type Stall } from './reports/stalls.ts';
import { SPENDING_HEAD_TABLE, SPENDING_TABLE, USER_SPENDING_TABLE } from './limits/spending.ts';
import { SPAN_TABLE, SPAN_TIMER, WANT_TABLE } from './partitions/spans.ts';
import { STATE_TABLE, STATE_USE_TABLE, STATEFUL_TABLE } from './state.ts';
import { REPLACE_READ, StateReplacements } from './state-replacement.ts';
import {
  type FlowStatus,
  type Outline,
  buildOutline,
  inputCapacity,
  buildFlowStatus,
  COUNT_TABLE,
} from './reports/status.ts';
import { type Report, type SignalState, STEP_TABLE } from './handlers/steps.ts';
import {
  OUTBOUND_TABLE,
  STREAM_TABLE,
  type StreamTotals,
  type Transfer,
  type TransferBatch,
} from './partitions/streams.ts';
import { USER_TABLE } from './retention/user-index.ts';
import { ATTRIBUTE_TABLE, CHUNK_TABLE, type ExpiredView, VIEW_TABLE } from './reports/views.ts';
import { CALLBACK_PREFIX, SIGNAL_TABLE, WAIT_TABLE } from './handlers/waits.ts';
import { type FlowActorOptions, Workload } from './workload.ts';
import type { ColdEffects } from './tables.ts';

/**
 * Has a record if the flow was stopped while handlers were running, so that the next load does not
 * count that as a crash.
 */
const STOPPED_TABLE = 'stopped';

const COLD_TABLES = [
  PAYLOAD_TABLE,
  STEP_TABLE,
  STATE_TABLE,
  STATE_USE_TABLE,
  OUTPUT_TABLE,
  RESULT_TABLE,
  RESULT_AGE_TABLE,
  RESULT_HOLD_TABLE,
  EVENT_TABLE,
  VIEW_TABLE,
  CHUNK_TABLE,
  ATTRIBUTE_TABLE,
  USER_TABLE,
  SAMPLE_TABLE,
  SPENDING_TABLE,
  USER_SPENDING_TABLE,
  COLD_RETAINED_TABLE,
  COLD_KEY_TABLE,
  EMITTED_KEY_TABLE,
];
/** Only the flow's own process may send these. */
const COMMANDS: readonly Contract[] = [
  flow.SignalIntent,
  flow.CancelIntent,
  flow.StopIntent,
  flow.DecideIntent,
  ChargeIntent,
];
const PARTITION_COMMANDS: readonly Contract[] = [
  flow.TransferIntent,
  flow.TransferredIntent,
  AdvanceIntent,
];
const COMMAND_TYPES: ReadonlySet<string> = new Set(
  [...COMMANDS, ...PARTITION_COMMANDS].map(({ type }) => type),
);

export interface FlowQueries {
  status(): FlowStatus;
  /** How many inputs may be sent now. */
  capacity(): number;
  /** How many handlers are running. */
  running(): number;
  /** Whether the result of this input is still to come. */
  pending(question: { id: string }): boolean;
  /**
   * Whether this input, or a message that it has caused, is unfinished. In a cluster, ask a
   * partition that has handled it.
   */
  'has-open-work'(question: { id: string }): boolean;
  /** The receipt of the open input with this `messageIdentityKey`, or null. */
  receipt(question: { key: string }): string | null;
  reservation(question: { key: string }): Reservation | null;
  'call-reservation'(question: { key: string; id: string }): ReservationState;
  /**
   * In a cluster: what a running item's operation has reserved, or null if the budgets have not
   * admitted it.
   */
  admission(question: { key: string; at: number }): { readonly ceiling?: Spend } | null;
  /** Whether the item `key` still has the lease with this token. */
  'lease-holder'(question: { key: string; token: string }): HolderState;
  signals(question: { id: string }): SignalState;
  'takes-signal'(question: { id: string }): boolean;
  parts(question: { id: string }): readonly OpenPart[];
  /** In a cluster: the next transfers that this partition has for the partition `to`. */
  transfers(question: { to: number; after: number }): TransferBatch;
  streams(): StreamTotals;
  congested(): readonly string[];
  stalls(): readonly Stall[];
}

export class FlowActor implements ColdActor<QuestionOf<FlowQueries>, AnswerTo<FlowQueries>> {
  readonly name: string = FLOW_ACTOR;
  readonly recordVersion: number = FLOW_RECORD_VERSION;
  /** Each activity begins new work, so no handler starts during a freeze. */
  readonly startsWork = true;
  readonly contracts: readonly Contract[];
  readonly coldTables: readonly string[] = COLD_TABLES;
  readonly #options: FlowActorOptions;
  readonly #outline: Outline;
  readonly #work: Workload;
  readonly #runs: HandlerRuns;
  readonly #erasure: Erasure;
  readonly #expiry: Expiry;
  readonly #replacements: StateReplacements;
  readonly #intake: Intake;
  readonly #queries: FlowQueries;

  constructor(options: FlowActorOptions) {
    const problems = findPlanProblems(options);
    assert(problems.length === 0, `invalid flow: ${problems.join('; ')}`);
    this.#options = options;
    this.#outline = buildOutline(options.title ?? options.address, options, options.slo ?? null);
    this.#work = new Workload(options);
    this.#intake = new Intake(this.#work);
    this.#runs = new HandlerRuns(this.#work);
    this.#erasure = new Erasure(this.#work, this.#runs.breakers);
    this.#expiry = new Expiry(this.#work, this.#runs.states);
    this.#replacements = new StateReplacements(this.#work, this.#runs.states);
    this.#queries = this.#createQueries();
    const publicContracts = [
      flow.TakeIntent,
      flow.TakeAnyIntent,
      flow.LookIntent,
      flow.ApproveIntent,
    ];
    const commands =
      options.partition === undefined ? COMMANDS : [...COMMANDS, ...PARTITION_COMMANDS];
    this.contracts = [...publicContracts, ...commands, ...this.#work.contracts.values()];
  }

  load(records: Iterable<StoredRecord>, now: Millis, out: ColdEffects, incarnation = 0): void {
    const work = this.#work;
    const runs = this.#runs;
    const items: Item[] = [];
    const releases = new Map<string, Release>();
    const rates = new Map<string, RateRecord>();
    let wasClosed = false;
    let outline: Json | undefined;

    work.waits.followClock(now, out);
    for (const record of records) {
      const { table, key } = record;
      if (convertRecord(record, work, runs.states, items, out)) continue;
      if (isRecordOf(ITEM_TABLE, record)) {
        items.push(
          work.items.load(
            key,
            record.value,
            work.contractFor(record.value.agent, record.value.type),
          ),
        );
      } else if (isRecordOf(WAIT_TABLE, record)) {
        work.waits.loadWait(key, record.value, out);
      } else if (isRecordOf(SIGNAL_TABLE, record)) {
        work.waits.loadSignal(record.value, now, out);
      } else if (isRecordOf(COUNT_TABLE, record)) {
        work.counters.load(key, record.value);
      } else if (table === 'outline') {
        outline = record.value;
      } else if (isRecordOf(SERIES_TABLE, record)) {
        work.series.load(key, record.value);
      } else if (isRecordOf(SPENDING_HEAD_TABLE, record)) {
        work.spending.load(record.value);
      } else if (isRecordOf(RELEASE_TABLE, record)) {
        releases.set(key, record.value);
      } else if (table === RATE_TABLE) {
        rates.set(key, recordValue(RATE_TABLE, record.value));
      } else if (isRecordOf(ORIGIN_TABLE, record)) {
        this.#intake.origins.load(key, record.value);
      } else if (isRecordOf(RANGE_TABLE, record)) {
        work.archive.load(record.value);
      } else if (table === STATEFUL_TABLE) {
        runs.states.load(key);
      } else if (isRecordOf(APPROVAL_TABLE, record)) {
        work.approvals.load(key, record.value);
      } else if (isRecordOf(BUDGET_TABLE, record)) {
        runs.budgets.load(key, record.value);
      } else if (isRecordOf(RESERVATION_TABLE, record)) {
        runs.accounting.reservations.load(key, record.value);
      } else if (isRecordOf(CLAIM_TABLE, record)) {
        work.claims.load(record.value);
      } else if (isRecordOf(HOLD_TABLE, record)) {
        work.claims.holds.load(record.value);
      } else if (isRecordOf(SITE_COST_TABLE, record)) {
        work.claims.sites.load(key, record.value);
      } else if (isRecordOf(RETAINED_TABLE, record)) {
        work.recovery.retained.load(key, record.value);
      } else if (isRecordOf(COLD_COUNT_TABLE, record)) {
        work.coldRetained.load(record.value);
      } else if (table === COMPENSATING_TABLE) {
        work.cancellation.load(key);
      }
      // Circuit breakers start closed, so their stored records are deleted.
      else if (table === BREAKER_TABLE) {
        out.put(table, key, null);
      } else if (table === INSTANCE_TABLE && key.endsWith(RETIRED_SUFFIX)) {
        loadRetirement(work, key, out);
      } else if (KEY_TABLES.has(table)) {
        work.keyLimits.load(record, now, out);
      } else if (table === STOPPED_TABLE) {
        wasClosed = true;
      } else if (isRecordOf(OUTBOUND_TABLE, record)) {
        this.#loadTransfer(key, record.value);
      } else if (isRecordOf(KEY_CLAIM_TABLE, record)) {
        work.emittedKeys.lookUpClaim(key, record.value, out);
      } else if (isRecordOf(STREAM_TABLE, record)) {
        work.partition!.streams.loadPosition(key, record.value);
      } else if (isRecordOf(SPAN_TABLE, record)) {
        work.partition!.spans.loadSpan(key, record.value, now, out);
      } else if (isRecordOf(WANT_TABLE, record)) {
        work.partition!.spans.loadWant(record.value);
      }
    }

    const { schedules } = this.#options;
    out.put('outline', FLOW_ACTOR, {
      ...this.#outline,
      ...continueUserFields(this.#options, outline as UserFieldHistory | undefined, incarnation),
      ...(schedules && { schedules }),
      ...this.#expiry.load(outline, now),
    });
    if (wasClosed) out.put(STOPPED_TABLE, FLOW_ACTOR, null);
    for (const [name, queue] of work.lines) {
      if (queue.agent.rateLimit !== undefined && work.partition === undefined) {
        queue.rate = new RateAllowance(queue.agent.rateLimit, now, rates.get(name));
      }
    }
    runs.canaries.load(releases, now, out);
    runs.budgets.loaded(now, out);

    runs.inherit(
      items.filter(({ record }) => record.running),
      wasClosed,
    );
    work.restore(items, now, out);
    work.emittedKeys.loaded(now, out);
    work.requests.restore(items, out);
    for (const item of items) runs.accounting.reserveForCalls(item, out);
    runs.accounting.reservations.loaded((key) => work.items.get(key)?.record.running === true, out);
    runs.accounting.loadedClaims(now, out);
    work.partition?.streams.flush(out);

    work.items.flush(out);
    // This timer also gives the actor its first input, after which it starts the handlers.
    out.timer(EXPIRY, now);
  }

  handle(input: ColdActorInput | LocalInput, context: Context, out: ColdEffects): void {
    this.#work.waits.followClock(context.now, out);
    if (input.kind === 'message') {
      this.#receive(input.envelope, context, out);
    } else if (input.kind === 'local') {
      for (const report of input.requests) this.#report(report as Report, context, out);
    } else if (input.kind === 'activity') {
      this.#runs.ended(input.key, input.outcome, context, out);
    } else if (input.kind === 'records') {
      this.#read(input, context, out);
    } else {
      this.#fire(input.key, context, out);
    }
    if (this.#work.emittedKeys.cleared.length > 0) this.#startCleared(context, out);
    // Starting handlers can end further messages, so what they retained is deleted again afterwards.
    this.#work.recovery.flush(context.now, out);
    this.#runs.startAll(context, out);
    this.#work.recovery.flush(context.now, out);
    this.#work.items.flush(out);
    this.#flushPartition(context.now, out);
  }

  prefetch(message: Parameters<ColdRetained['prefetch']>[0]): ReturnType<ColdRetained['prefetch']> {
    return this.#work.coldRetained.prefetch(message);
  }

  haltScopes(audience: string): readonly string[] {
    const agent = this.#options.agents.find(
      ({ name }) => this.#work.agentAddress(name) === audience,
    );
    return agent === undefined ? [] : [`agent/${agent.name}`, ...agent.scopes];
  }

  discardRequest(letter: string): Report {
    // This report is about a dead letter, so it names no item (`key`) or run of a handler.
    return { do: 'discard', letter, key: '', run: 0 };
  }

  query<Name extends keyof FlowQueries>(
    question: QuestionOf<FlowQueries, Name>,
  ): AnswerTo<FlowQueries, Name> {
    // A node of a later release takes an empty answer to mean that this one does not know the
    // query.
    return dispatchQuery<FlowQueries, Name>(question.ask, question, this.#queries, () => undefined);
  }

  #createQueries(): FlowQueries {
    const { lines, items, counters, approvals, archive, partition } = this.#work;
    return {
      capacity: () => {
        if (
          partition !== undefined &&
          (partition.isBacklogged || partition.streams.isCongested())
        ) {
          return 0;
        }
        return Math.min(
          ...[...lines.values()].map(({ size, suspended, agent }) =>
            inputCapacity(size - suspended, agent.waitingMax),
          ),
        );
      },
      running: () => this.#runs.count,
      reservation: ({ key }) => this.#runs.budgets.firstReservation(key),
      'call-reservation': ({ key, id }) => this.#runs.accounting.describeReservation(key, id),
      admission: ({ key, at }) => {
        const admission = items.get(key)?.admitted?.get(at);
        return admission === undefined
          ? null
          : { ...(admission.ceiling && { ceiling: admission.ceiling }) };
      },
      receipt: ({ key }) => this.#intake.findReceipt(key),
      pending: ({ id }) => [...items.causedBy(id)].some(({ record }) => record.resultId === id),
      'has-open-work': ({ id }) => this.#work.waits.isOpen(id),
      'lease-holder': ({ key, token }) => readHolderState(this.#work, key, token),
      signals: ({ id }) => this.#work.waits.describe(id),
      parts: ({ id }) => openParts(this.#work, this.#runs.accounting, id),
      'takes-signal': ({ id }) =>
        partition?.spans.isBranch(id) !== true &&
        (this.#work.waits.isOpen(id) || this.#work.recovery.retained.hasDeadLetterFor(id)),
      transfers: ({ to, after }) => partition!.streams.batch(to, after),
      congested: () => this.#work.congested,
      stalls: () => findStalls(this.#work, (queue) => this.#runs.mayStart(queue)),
      streams: () => partition!.streams.totals,
      status: () =>
        buildFlowStatus(this.#outline, {
          queues: lines,
          counts: counters.counts,
          releases: this.#runs.canaries.releases,
          approvals: approvals.waiting(),
          budgets: this.#runs.budgets.status(),
          breakers: this.#runs.breakers,
          outputs: archive.range,
        }),
    };
  }

  #report(report: Report | OutputRelease, context: Context, out: ColdEffects): void {
    if (report.do === 'erase') {
      this.#erasure.handle(report, context, out);
    } else if (report.do === 'expire') {
      this.#expiry.handle(report, context.now, out);
    } else if (report.do === 'replace-state') {
      this.#replacements.handle(report, out);
    } else if (report.do === 'release-outputs') {
      this.#work.archive.releaseOutputs(report.through, context.now, out);
    } else {
      this.#runs.report(report, context, out);
    }
  }

  #loadTransfer(key: string, transfer: Transfer): void {
    // Fail the load if the code no longer has this agent or contract. The transfer would block its
    // stream forever.
    if (transfer.is === 'message') this.#work.contractFor(transfer.agent, transfer.type);
    this.#work.partition!.streams.loadTransfer(key, transfer);
  }

  /**
   * Writes the partition's pending changes, and tells the node's shared limits how many handlers
   * are running. When the work on an input has ended, its unused signals expire. If another
   * partition (the `heir`) has a dead letter of that input, they go there instead, for the retry.
   */
  #flushPartition(now: Millis, out: ColdEffects): void {
    const { partition, items, waits, lines, recovery } = this.#work;
    if (partition === undefined) return;
    const hasDeadLetter = (id: string): boolean => recovery.retained.hasDeadLetterFor(id);
    for (const [id, heir] of partition.spans.flush(
      (one) => items.hasCausedBy(one),
      hasDeadLetter,
      out,
    )) {
      if (heir === undefined) {
        waits.expire(id, now, out);
      } else {
        for (const { name, data } of waits.takeAll(id, out)) {
          partition.streams.send(heir, { is: 'signal-returned', id, name, data }, out);
        }
      }
    }
    partition.streams.flush(out);
    for (const { agent, running } of lines.values()) {
      this.#options.partition!.limits.settle(agent, running, now);
    }
  }

  #fire(timer: string, context: Context, out: ColdEffects): void {
    const work = this.#work;
    const { now } = context;
    if (timer.startsWith(KEY_TIMER)) {
      return work.keyLimits.grant(timer.slice(KEY_TIMER.length), now, out);
    }
    if (timer.startsWith(HOLD_TIMER)) {
      return work.claims.holds.review(timer.slice(HOLD_TIMER.length), now, out);
    }
    if (timer === EXPIRY) return work.archive.sweep(now, out);
    if (timer === TRIM) return work.archive.trimReleased(now, out);
    if (timer.startsWith(SPAN_TIMER)) return work.partition!.spans.fire(timer);
    if (timer === KEY_SWEEP) return work.emittedKeys.startSweep(out);
    const expiring = timer.startsWith(TTL_TIMER)
      ? work.items.get(timer.slice(TTL_TIMER.length))
      : undefined;
    if (expiring !== undefined) return void work.deadlines.expireIfOverdue(expiring, context, out);
    // Any other timer is an item's key, for its delay or next attempt, or belongs to a budget or a
    // wait. Those two ignore the timers that are not theirs.
    const retried = work.items.get(timer);
    if (retried?.record.delayed !== undefined) return work.delays.fire(retried, context, out);
    if (retried !== undefined) return work.requeue(retried);
    this.#runs.budgets.fire(timer, now, out);
    const woken = work.waits.fire(timer, now, out);
    // Reset the loop detection for this input. A cycle of messages that waits for a timer in each
    // round is intentional.
    const input = woken === null ? undefined : work.followed.get(woken.record.correlation);
    if (input !== undefined) Object.assign(input, { looped: 0, since: now });
  }

  /**
   * Handles the result of a read from the store. A read under an item's key returns its message,
   * for one of three purposes:
   * - `unsent`: to send it to another partition
   * - `refusal`: to make it a dead letter
   * - otherwise, to start its handler
   */
  #read(input: RecordsInput, context: Context, out: ColdEffects): void {
    const work = this.#work;
    const { key, records } = input;
    if (key.startsWith(ERASURE_READ)) return this.#erasure.read(input, context, out);
    if (key.startsWith(REPLACE_READ)) return this.#replacements.read(input, out);
    if (key.startsWith(TURN_READ)) {
      return this.#expiry.dropViews(withoutTurns(records), context.now, out);
    }
    if (key.startsWith(EXPIRE_READ)) return this.#expiry.read(input, context.now, out);
    if (key.startsWith(RESULT_READ)) return work.requests.read(input, out);
    if (key.startsWith(RELEASE_READ)) return work.archive.released(records, context.now, out);
    if (key.startsWith(RECALL_READ)) return work.coldRetained.recall(input, out);
    if (key.startsWith(KEY_READ)) return work.emittedKeys.check(input, context, out);
    if (key === KEY_SWEEP) return work.emittedKeys.sweep(input, context.now, out);
    if (key === EXPIRY) return this.#expireResults(records, context.now, out);
    if (key === PARENT_READ) {
      work.coldRetained.learnParents(input);
      return work.archive.readExpired(out);
    }
    const item = work.items.get(key);
    if (item === undefined) return; // cancelled meanwhile
    assert(records.length === 1, `the message of ${key} is missing from the store`);
    item.message = decodeMessageRecord(records[0]!.value);
    if (work.deadlines.expireIfOverdue(item, context, out)) return;
    const { refusal, unsent, running } = item.record;
    if (unsent === true) work.delegate(item, out);
    else if (refusal !== undefined) work.recovery.failPermanently(item, refusal, context, out);
    // The read was for starting the handler. Do that only if the item still holds its concurrency
    // slot.
    else if (!running && work.queueFor(item).isRunning(key)) this.#runs.start(item, context, out);
  }

  /** Starts the items that have waited to learn that their idempotency keys are new. */
  #startCleared(context: Context, out: ColdEffects): void {
    const work = this.#work;
    for (const item of work.emittedKeys.cleared.splice(0)) {
      // A later transfer of the same batch has cancelled it.
      if (work.items.get(item.key) !== item) continue;
      if (item.record.delayed !== undefined) work.delays.fire(item, context, out);
      else if (work.queueFor(item).isRunning(item.key)) this.#runs.start(item, context, out);
    }
  }

  /**
   * The result of a message that a handler started is kept while that handler, its `parent`, may
   * continue.
   */
  #expireResults(records: readonly StoredRecord[], now: Millis, out: ColdEffects): void {
    const { items, recovery, coldRetained, archive } = this.#work;
    const isInMemory = (key: string): boolean =>
      (items.get(key) ?? recovery.retained.get(key)) !== undefined;
    const parents = records.flatMap(
      ({ value }) => (value as { readonly parent?: string }).parent ?? [],
    );
    if (
      !coldRetained.knowsParents(
        parents.filter((key) => !isInMemory(key)),
        out,
      )
    ) {
      return;
    }
    const isChatTurn = (view: ExpiredView): boolean => sparesTurn(view, this.#work, out);
    archive.deleteExpired(
      records,
      now,
      out,
      (key) => isInMemory(key) || coldRetained.hasParent(key),
      isChatTurn,
    );
    coldRetained.forgetParents();
  }

  #receive(envelope: Envelope, context: Context, out: ColdEffects): void {
    const { type, source } = envelope;
    const { items, partition } = this.#work;
    // `LookIntent` changes nothing. It reports the unfinished work, and like any input it is
    // followed by starting handlers.
    if (type === flow.LookIntent.type) {
      return out.answer({
        open: items.size + (partition?.streams.size ?? 0),
        gated: this.#runs.completions.gatedSent,
      });
    }
    if (type === flow.ApproveIntent.type) {
      return this.#approve(envelope.data as ApprovalDecision, context, out);
    }
    if (!COMMAND_TYPES.has(type)) return this.#intake.accept(envelope, context, out);
    if (source === this.#options.address) return this.#command(envelope, context, out);
    const action =
      type === flow.DecideIntent.type ? 'promote or roll back a canary' : `send ${type}`;
    return out.answer({
      refused: `${source} may not ${action}: that requires access to the host's state directory`,
    });
  }

  #command(envelope: Envelope, context: Context, out: ColdEffects): void {
    const { type, data } = envelope;
    const work = this.#work;
    const by = sendingPerson(envelope, this.#options.address);
    if (type === ChargeIntent.type) {
      const { entry } = data as Charge;
      if (entry !== undefined) out.audit({ kind: 'decision', body: entry as Json });
      out.answer(this.#runs.accounting.charge(data as Charge, context.now, out));
    } else if (type === flow.SignalIntent.type) {
      const { id, name, data: value } = data as flow.Signal;
      const outcome = this.#signal(id, name, value as Json, out);
      if (outcome === 'taken') {
        out.audit({
          kind: 'decision',
          body: { message: id, signal: name, ...(by === undefined ? {} : { by }) },
        });
      } else {
        out.releaseKey?.();
      }
      out.answer(
        envelope.idempotencyKey === envelope.id
          ? outcome
          : makeReceipt(outcome, name, value as Json),
      );
    } else if (type === flow.CancelIntent.type) {
      out.answer(work.cancellation.cancelInput((data as flow.Cancel).id as Id, context, out, by));
    } else if (type === flow.TransferIntent.type) {
      const { from, ...batch } = data as TransferBatch & { readonly from: number };
      out.answer(
        new Arrivals(work, work.partition!).receive(from, batch, context, out) as unknown as Json,
      );
    } else if (type === flow.TransferredIntent.type) {
      const { to, ...receipt } = data as flow.Transferred;
      work.partition!.streams.acknowledge(to, receipt, out);
    } else if (type === AdvanceIntent.type) {
      this.#runs.canaries.advance(data as Advance, context.now, out);
    } else if (type === flow.StopIntent.type) {
      this.#runs.isStopped = true;
      if (this.#runs.count > 0) out.put(STOPPED_TABLE, FLOW_ACTOR, true);
    } else {
      this.#runs.canaries.decide(data as flow.Decide, context.now, out);
    }
  }

  #signal(id: string, name: string, data: Json, out: ColdEffects): 'taken' | 'not-open' | 'full' {
    const { waits, partition } = this.#work;
    // A callback's signal is never buffered. Other signals are accepted only by the partition that
    // stores the input's signals.
    if (name.startsWith(CALLBACK_PREFIX)) {
      return waits.deliver(id, name, data, out) ? 'taken' : 'not-open';
    }
    return partition?.spans.isBranch(id) === true ? 'not-open' : waits.signal(id, name, data, out);
  }

  #approve(decision: ApprovalDecision, context: Context, out: ColdEffects): void {
    const work = this.#work;
    const { agents, held } = work.approvals.decide(decision, out);
    for (const agent of agents) {
      const item = work.items.get(`${agent}/${decision.message}`);
      if (item?.record.wait === 'approval') work.applyApproval(item, held, context, out);
    }
  }
}
