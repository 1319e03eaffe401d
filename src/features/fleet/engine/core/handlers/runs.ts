/**
 * The runs of handlers, as the flow actor sees them: when a run starts, how its requests are handled, and what its outcome does
 * to its item. A *run* is one activity that calls the handler for an item. An attempt spans several runs if the handler is
 * suspended in between.
 *
 * - `lines` are the agents' queues, and an item's *lane* is its ordering key.
 * - `queue.end` frees an item's concurrency slot and tells the agent's circuit breaker how the run went: `worked`, `failed`,
 * `halted`, or `unclear` if it says nothing about the agent's health.
 * - `editions` chooses between an agent's canary and its stable version.
 * - A *suspect* is an item that repeated crashes have interrupted. It may have to run alone, so that a further crash can be
 * blamed on it (see `suspects.ts`).
 * - A gather runs as a call of `MESH_AGENT`. The agents that it asks (the mesh members) spend from the caller's budget.
 * - Under `perKey` limits a run needs a *permit*, which comes with an *allowance* to spend (see `key-limits.ts`).
 * - A *compensation* is an undo function from `ctx.onAbort`, which runs when an item is cancelled.
 * - A *gated* message is one whose contract has `risk: 'gated'`. It must pass the host's policy gate before it is routed.
 */
import { assert, type Json, type Millis } from '../../../../../core/kernel/index.ts';
import type { Activity, Context, ActivityOutcome, FailedAttempt } from '../../../../../core/ports/index.ts';
import { packTrace, sampledIds } from '../../../../../core/ports/trace-context.ts';
import type { Refusal } from '../../../../../core/protocol/index.ts';
import { deleteUnhashedState, unhashedPayload } from '../../../../../migrations/features/fleet/engine/core/unhashed-states.ts';
import { OUTPUT_AGENT } from '../approvals.ts';
import { BREAKER_TABLE, type BreakerStatus } from '../limits/breaker.ts';
import { Accounting } from '../limits/accounting.ts';
import { Budgets } from '../limits/budgets.ts';
import { CanaryReleases } from '../canary-releases.ts';
import type { Item } from '../items.ts';
import { poolGroup } from '../limits/key-limits.ts';
import { reportLateWork, reportLeftovers } from '../reports/leftovers.ts';
import type { AgentQueue } from '../limits/agent-queue.ts';
import { isSystemAgent, MESH_AGENT, WHOLE } from '../plan.ts';
import { RATE_TABLE } from '../limits/rate.ts';
import {
  type AgentPayload,
  type Emitted,
  findUndeclared,
  type RunOutcome,
  shardRequestKey,
  type Completed,
  type Suspended,
} from './run-payload.ts';
import { relayBatch } from './relay.ts';
import { planRetry } from './retries.ts';
import { type StateChange, stateOwner, States } from '../state.ts';
import { EMITTED, errorInfo, type Failure, operationIdentity, type Report, type StoredError } from './steps.ts';
import { countCrash, isSuspect } from './suspects.ts';
import { linkToUser, linkState, traceUser } from '../retention/user-index.ts';
import { addToThread, applyWrite, discardStream } from '../reports/views.ts';
import { inheritedOptions, type Workload } from '../workload.ts';
import { encodeSession, pickUser, withUser } from '../users.ts';
import { hasThreads } from '../threads.ts';
import type { ColdEffects } from '../tables.ts';
import { COUNT_TABLE } from '../reports/status.ts';

/** The failure reasons that count against a canary. A halt or a policy denial does not. */
const CANARY_FAULT_REASONS: ReadonlySet<string> = new Set(['unavailable', 'timed-out', 'invalid']);
/** Why a person's question has ended without an answer, by the name of the error that its handler throws. */
const UNANSWERED: ReadonlyMap<string | undefined, string> = new Map([
  ['DeclinedError', 'declined'],
  ['ExpiredError', 'expired'],
]);
const TRIES_DETAILED = 16; // an item's record lists its failed attempts, and has to stay small
const TRIES_LISTED = 1_000;
const AUDITED_TYPES_MAX = 256;
const BREAKER_ERROR_CHARS_MAX = 500;
/**
 * A timer whose only purpose is to give the actor another input, after which waiting operations are checked against the budgets.
 */
const BUDGET_CHECK_TIMER = '#budget-check';

export class HandlerRuns {
  readonly editions: CanaryReleases;
  readonly budgets: Budgets;
  readonly accounting: Accounting;
  readonly states: States = new States();
  /** By agent: the breakers that are open. */
  readonly breakers: Map<string, BreakerStatus> = new Map();
  /** Set when the flow is closing, so that no more handlers start. */
  isStopped = false;
  /**
   * Counts the gated messages that were emitted. Until the host's next turn such a message is in no queue, although it is
   * unfinished work.
   */
  gatedSent = 0;
  readonly #workload: Workload;
  /** The shards with instances, by the names of their scalers. */
  readonly #scaledShards: ReadonlyMap<string, string>;
  /** Items whose run began before the actor was loaded. The host restarts their activities, which do not call the handler. */
  readonly #startedBeforeLoad = new Set<Item>();
  /** How the previous process ended. `alone` means that it crashed while only one handler was running. */
  #lastEnd: 'closed' | 'crashed' | 'alone' = 'closed';
  /**
   * Running at-most-once handlers that have made a call. They cannot be suspended, so they keep their slots while they wait.
   * While any exists, backpressure is switched off, because it could keep the called agents from starting.
   */
  readonly #blockingCallers = new Set<Item>();

  /**
   * Items whose last run was blocked by a halt. They are tried again while the halt lasts, but only the first refusal causes a
   * `paused` event.
   */
  readonly #paused = new WeakSet<Item>();

  constructor(work: Workload) {
    const { agents, budget = null } = work.options;
    this.#workload = work;
    this.#scaledShards = new Map(
      agents.flatMap(({ name, instances }) => (instances === undefined ? [] : [[instances.scaler, name] as const])),
    );
    this.editions = new CanaryReleases(work.lines, work.options.partition !== undefined);
    this.budgets = new Budgets(
      agents.filter(({ name }) => !isSystemAgent(name)),
      budget,
      work.options.partition?.budgets,
    );
    this.accounting = new Accounting(work, this.budgets);
    work.series.spentBy = (agent) => this.budgets.spentBy(agent);
    work.spending.spentBefore = () => this.budgets.spentBy(WHOLE);
    work.onWithdrawn = ({ key }, out) => this.budgets.release(key, undefined, out);
    work.onReservedCallEnded = (item, at, out) => this.accounting.endCall(item, at, out);
  }

  /** Call after loading, with the items that were running then. Determines whether the previous process crashed. */
  inherit(running: readonly Item[], wasClosed: boolean): void {
    for (const item of running) {
      this.#startedBeforeLoad.add(item);
      if (item.record.overrun !== undefined) item.record.overrun = undefined;
    }
    // In a cluster, `previousHolder` says how the partition's last owner ended: `survived`, `died`, or `isolating` if it died
    // while running one suspect of this partition. Only then can a single running handler be blamed. An embedded flow has no
    // other partitions, so it counts as `isolating`.
    const holder = this.#workload.options.partition?.previousHolder ?? 'isolating';
    if (wasClosed || holder === 'survived' || this.#workload.options.isReloading?.() === true) {
      this.#lastEnd = 'closed';
    } else {
      this.#lastEnd =
        running.filter(({ record }) => record.agent !== MESH_AGENT).length === 1 && holder === 'isolating' ? 'alone' : 'crashed';
    }
  }

  get count(): number {
    let count = 0;
    for (const queue of this.#workload.lines.values()) count += queue.running;
    return count;
  }

  /** Starts every handler that may start now. */
  startAll(context: Context, out: ColdEffects): void {
    if (this.isStopped) return;
    const { now } = context;
    const { lines, items, keyLimits } = this.#workload;
    this.accounting.admitWaiting(now, out);
    const isIsolating = !this.#workload.suspects.isEmpty && this.#resumeInterrupted(context, out);
    for (const queue of lines.values()) {
      const isPaused = this.budgets.isPaused(queue.agent.name, now, out);
      const { name, perKey, instances } = queue.agent;
      const hasPermit = (perKey ?? instances) && ((key: string): boolean => keyLimits.acquire(items.get(key)!, now, out));
      if (!isIsolating) {
        for (let key; (key = queue.begin(now, isPaused || this.#isHeldBack(queue), hasPermit)) !== null;) {
          this.start(items.get(key)!, context, out);
        }
      }
      if (instances !== undefined) keyLimits.pools.get(poolGroup(name))!.review({ context, out, isOverBudget: isPaused });
      if (!queue.breaker.isOpen && this.breakers.delete(queue.agent.name)) out.put(BREAKER_TABLE, queue.agent.name, null);
      const wakesAt = queue.wakesAt(now);
      if (wakesAt > 0) out.timer(queue.agent.name, wakesAt);
    }
    if (this.budgets.hasChanged) out.timer(BUDGET_CHECK_TIMER, now);
  }

  /**
   * Starts an item that has its concurrency slot. If its message or its key has to be read, this is called again afterwards.
   */
  start(item: Item, context: Context, out: ColdEffects): void {
    const work = this.#workload;
    const { now } = context;
    const { record, message } = item;
    const queue = work.queueFor(item);

    if (record.uncheckedKey !== undefined || work.deadlines.expireIfOverdue(item, context, out)) return;
    if (record.awaitsCallees === true && work.cancellation.hasStoppingCallees(item)) {
      queue.end(item.key, 'unclear', now);
      work.keyLimits.release(item, now, out);
      return work.suspend(item, 'suspended');
    }
    if (work.cancellation.onlyAwaitedCallees(item)) return this.#finishCompensation(item, { said: [] }, context, out);
    if (message === null) return work.readMessage(item, out);
    if (record.awaitsCallees === true) record.awaitsCallees = undefined;

    const { name, kind, timeoutMs, scopes, order } = queue.agent;
    const lane = work.laneFor(item);
    const version = record.compensating === true ? record.edition : this.editions.choose(item, order === 'all' ? item.id : lane);
    // The item changes versions, so its earlier failures no longer count against `maxAttempts`.
    if (version !== record.edition) {
      item.discountFailures();
      if (version === undefined && this.editions.hasCanary(name)) this.#discardCanarySteps(item, context, out);
    }

    if (queue.rate !== null) out.put(RATE_TABLE, name, queue.rate.record(now));
    work.keyLimits.started(item, now, out);
    if (record.log === undefined) record.now = now - work.waits.clockOffset;
    // Only the first run may choose how idempotency keys are derived.
    if (record.run === undefined && item.failures === 0) record.named = true;
    record.edition = version;
    record.running = true;
    record.from = now;
    if (record.isRetryDue === true && record.wait !== 'resumed') record.isRetryDue = undefined;
    record.wait = undefined;
    record.run = (record.run ?? 0) + 1;
    if (message.traceparent !== undefined) record.trace = undefined;
    work.items.save(item);

    const attempt = item.failures + (record.crashes?.alone ?? 0) + 1;
    const payload: { -readonly [K in keyof AgentPayload]: AgentPayload[K] } = {
      message,
      now: record.now ?? now,
      attempt,
      run: record.run,
      ...work.approvals.approvalState(item.id),
    };

    // A call and a retry join their thread here.
    if (hasThreads(queue.agent)) addToThread(item, work.items, out);

    if (version !== undefined) payload.edition = version;
    if (record.trace !== undefined) payload.trace = record.trace;
    if (record.log !== undefined) payload.hasSteps = true;
    const requestKey = queue.agent.isShard === true ? shardRequestKey(work.recovery.callerKey(item), message) : undefined;
    if (requestKey !== undefined) payload.requestKey = requestKey;
    if (record.instance !== undefined) payload.instance = record.instance;
    if (record.named === true) payload.named = true;
    if (record.isWoken === true) payload.isWoken = true;
    if (record.restart !== undefined) payload.restart = record.restart;
    if (record.repeat !== undefined) payload.repeat = record.repeat;
    if (record.callSalt !== undefined) payload.callSalt = record.callSalt;
    if (record.compensating === true) payload.compensating = true;
    if (record.view?.attributes !== undefined) payload.attributes = record.view.attributes;
    if (record.payers !== undefined) payload.payers = record.payers;
    if (record.spends !== undefined) payload.spends = record.spends;
    if (record.unreported !== undefined) payload.unreported = record.unreported;
    if (record.resultId !== undefined || record.caller !== undefined || record.origin !== undefined) payload.hasResult = true;
    if (work.partition !== undefined && isSuspect(item)) payload.isSuspect = true;
    if (payload.isSuspect === true && record.crashes!.alone > 0) payload.isBlamed = true;

    // Only a message with an ordering key can have a state.
    if (lane !== item.id && (this.states.isUsedBy(name) || queue.agent.isMetered === true)) {
      payload.stateOf = stateOwner(name, lane).owner;
      Object.assign(payload, unhashedPayload(name, lane));
    }

    if (record.isWoken === true) record.isWoken = undefined;

    const activity: Activity = {
      name: `flow.${name}`,
      kind,
      payload,
      fence: 1, // the same for all runs, so that the handler's idempotency key is that of the message
      attempt,
      deadline: timeoutMs === Infinity ? null : now + timeoutMs,
      scopes: [`agent/${name}`, ...scopes],
      causation: record.correlation, // the ledger finds everything that an input caused under its id
    };
    out.perform(item.key, activity);
  }

  /** Handles a request of a running handler (see `StepRequest` in `steps.ts`). A `spend` counts even if the run is over. */
  report(report: Report, context: Context, out: ColdEffects): void {
    const work = this.#workload;
    const { now } = context;
    const item = work.items.get(report.key);

    if (report.do === 'spend') return this.accounting.report(report, now, out);
    if (report.do === 'settle') {
      return this.accounting.reservations.settle(report.key, report.id, report.isInterrupted === true, now, out);
    }
    if (report.do === 'offload') return work.coldRetained.offload(out);
    if (report.do === 'discard') return work.recovery.discardDeadLetter(report.letter, now, out);
    if (report.do === 'too-late') return reportLateWork(work, report.subject, report.what, out);

    if (item === undefined) return;
    if (report.do === 'write') {
      const isNew = applyWrite(item, report, work.items, out);
      if (isNew && report.relayed !== undefined) relayBatch(work, report.relayed, report.relayed.batch, out);
      return;
    }
    if (report.do === 'compensates') return work.cancellation.noteCompensation(item.record.agent, out);
    if (report.do === 'uses-database') {
      if (item.record.user !== undefined) traceUser(item.record.user, 'database', report.database, out);
      return;
    }
    if (report.do === 'wake') {
      if (item.record.run !== report.run) return;
      item.record.isWoken = true;
      work.items.save(item);
      return work.wake(item);
    }
    if (!item.record.running || item.record.run !== report.run || this.#startedBeforeLoad.has(item)) return;
    // A cancelled run may still record its progress, because a step that succeeds after the cancellation may need its
    // compensation.
    const recordsProgress =
      (report.do === 'store' && report.error === undefined) || report.do === 'patch' || report.do === 'checkpoint';
    if (isStopping(item) && !recordsProgress) return;

    item.record.trace = report.trace ?? item.record.trace;
    switch (report.do) {
      case 'erase':
      case 'expire':
      case 'trace':
        return;
      case 'note':
        return work.items.save(item); // force a commit, because the journal only records inputs that cause a commit

      case 'store': {
        const { value, error } = report;
        if (error === undefined) this.accounting.learnCost(item, report.at, out);
        this.accounting.release(item, report.at, now, out);
        return work.endOperation(item, report, error === undefined ? (value === undefined ? {} : { value }) : { error }, out);
      }
      case 'checkpoint':
        return this.#checkpoint(item, report, now, out);
      case 'wait':
        return work.waits.begin(item, report, now, out);
      case 'admit':
        return this.accounting.admit(item, report, now, out);
      case 'reserve':
        return this.accounting.reserveInStep(item, report, now, out);

      case 'overrun':
        return this.#setOverrun(item, report.step);
      case 'pause':
        this.accounting.release(item, report.at, now, out);
        if (report.error !== undefined) this.#handleStepFailure(item, report, report.error, now, out);
        return work.waits.pause(item, report, now + report.ms, report.error, out);

      // A wait received a signal after it had lost a `Promise.race`, and gives the signal back.
      case 'return':
        work.waits.withdraw(item, report.lost ?? [], out);
        work.items.append(item, { is: 'returned', at: report.at }, out);
        return void work.waits.signal(report.isDirect ? item.id : item.record.correlation, report.name, report.value, out, true);

      // `announce`, `blame` and `patch` only add an entry to the step log; `steps.ts` describes each.
      case 'announce':
        return work.items.append(item, { is: 'announced', ...operationIdentity(report) }, out);
      case 'race':
        return work.items.append(item, { is: 'begun', ...operationIdentity(report), contestants: report.contestants }, out);

      case 'abandon':
        work.waits.withdraw(item, [report.at], out);
        if (work.calls.get(item.key, report.at) !== undefined) {
          work.cancellation.cancel(work.leaveCalls(item, report.at, out), context, out);
          if (report.mayRepeat === true) item.record.awaitsCallees = true;
        }
        return work.items.append(item, { is: 'abandoned', ...operationIdentity(report) }, out);
      case 'blame':
        return work.items.append(item, { is: 'blamed', positions: report.positions }, out);
      case 'patch':
        return work.items.append(item, { is: 'patched', name: report.name }, out);
      case 'shield':
        return work.cancellation.shield(item, report, context, out);

      case 'call':
        if (work.queueFor(item).agent.kind === 'once') this.#blockingCallers.add(item);
        return work.call(item, report, context, out);
      case 'address':
        if (work.queueFor(item).agent.kind === 'once') this.#blockingCallers.add(item);
        this.budgets.release(item.key, report.at, out);
        return work.requests.begin(item, report, report.request, context, out);
      case 'start':
        this.budgets.release(item.key, report.at, out);
        return work.startDetached(item, report, context, out);

      // One part of a long list, such as the arguments of a `callAll`. It is kept in memory until the list is used.
      case 'stage': {
        const list = (item.staged ??= new Map<number, Json[]>()).get(report.at) ?? [];
        list.push(...report.list);
        return void item.staged.set(report.at, list);
      }

      case 'forget':
        if (report.discarded !== undefined) {
          out.audit({ kind: 'decision', body: { agent: item.record.agent, message: item.id, discarded: report.discarded } });
          work.event(item, 'signal-discarded', { detail: report.discarded }, out);
        }
        return work.items.append(item, { is: 'forgotten', at: report.at }, out);
    }
  }

  /**
   * Handles the outcome of a run: applies it to the item, releases the run's reservations and permit, and reports a circuit
   * breaker that has opened or closed.
   */
  ended(key: string, outcome: ActivityOutcome, context: Context, out: ColdEffects): void {
    const work = this.#workload;
    const item = work.items.get(key);
    if (item === undefined) assert(false, `${key} ended but was never started`);
    const { agent, breaker } = work.queueFor(item);
    const wasOpen = breaker.isOpen;
    const { stepError = 'it emitted an invalid message' } = item;
    const attempt = item.failures + 1;
    // The host refuses a run before it starts, as during a halt.
    if (outcome.status === 'refused') work.deadlines.arm(item, out);
    else work.deadlines.clear(item, out);
    if (outcome.status !== 'refused') work.emittedKeys.keep(item);
    this.accounting.endRun(item, context.now, out);
    this.#applyOutcome(item, outcome, context, out);
    this.accounting.reserveForCalls(item, out);
    // A suspect is restarted without passing through its queue, so it keeps its per-key permit.
    if (item.record.crashes === undefined && !this.#paysForMembers(item)) work.keyLimits.release(item, context.now, out);
    // A step of this item waits for a larger allowance, so check the waiting operations again.
    if (item.record.wanted !== undefined) this.budgets.checkAgain();
    if (breaker.isOpen === wasOpen) return;
    if (wasOpen) return work.event(item, 'breaker-closed', { attempt }, out);
    const error = ('detail' in outcome ? outcome.detail : stepError).slice(0, BREAKER_ERROR_CHARS_MAX);
    this.breakers.set(agent.name, { since: context.now, error });
    out.put(BREAKER_TABLE, agent.name, { since: context.now, error, message: item.id });
    work.event(item, 'breaker-opened', { detail: error, attempt }, out);
  }

  /**
   * Whether the item waits for mesh members that spend from its allowance, and therefore keeps its per-key permit. A gather that
   * asks the item's own agent is excluded, because that agent needs the permit in order to answer.
   */
  #paysForMembers({ key, record: { agent, allowance } }: Item): boolean {
    const isPaid = ({ record }: Item): boolean =>
      record.agent === MESH_AGENT && !this.#workload.offers(agent, record.caller!.name!.replace(/^(?:gather|delegate) /, ''));
    return allowance !== undefined && this.#workload.calls.openCallees(key).some(isPaid);
  }

  /** Completes, suspends, retries or fails an item, depending on the outcome of its run. */
  #applyOutcome(item: Item, outcome: ActivityOutcome, context: Context, out: ColdEffects): void {
    const work = this.#workload;
    const { record, key } = item;
    const { now } = context;
    const queue = work.queueFor(item);
    const staged = item.takeStaged(EMITTED) as unknown as Emitted[];
    const wasInherited = this.#startedBeforeLoad.delete(item);
    const wasPaused = this.#paused.delete(item);
    const { stepError } = item;

    if (stepError !== undefined) item.stepError = undefined;
    this.#setOverrun(item, undefined);
    item.staged = null;
    record.running = false;
    work.items.save(item);
    work.suspects.remove(item);
    this.#blockingCallers.delete(item);

    if (isStopping(item)) {
      queue.end(key, 'unclear', now);
      return work.cancellation.stopped(item, context, out);
    }

    const value = outcome.status === 'done' ? (outcome.value as RunOutcome) : null;
    record.trace = value?.trace ?? record.trace;
    // An at-most-once handler may have run, unless the host refused to start it.
    const mayHaveRunOnce = queue.agent.kind === 'once' && outcome.status !== 'refused';

    // If the actor was reloaded during the run, it has lost the messages that the run sent in advance (`staged`). The outcome is
    // then usable only if the handler completed (it has `said`) and staged nothing. A run of `OUTPUT_AGENT` is never usable then,
    // because its output is published from the message in memory. A scaler's message is applied from memory too.
    const needsMessage = record.agent === OUTPUT_AGENT || this.#scaledShards.has(record.agent);
    const isSelfContained = value !== null && 'said' in value && value.staged === undefined && !needsMessage;
    if (value !== null && ('interrupted' in value || (wasInherited && !isSelfContained))) {
      if (!mayHaveRunOnce || 'interrupted' in value) return this.#handleInterruption(item, context, out);
      queue.end(key, 'unclear', now);
      return this.#handleFailure(
        item,
        { reason: 'unavailable', detail: 'the host reloaded while it was running' },
        true,
        context,
        out,
      );
    }
    if (value === null && wasInherited && !mayHaveRunOnce) return this.#handleInterruption(item, context, out);

    if (outcome.status !== 'refused' && outcome.status !== 'cancelled') record.crashes = undefined;
    const failAttempt = (refusal: Refusal, isFinal = false): void =>
      this.#handleFailure(item, refusal, isFinal || mayHaveRunOnce, context, out);
    // A failing canary must not open the breaker for the stable version.
    const failureResult = this.editions.isTrial(item) ? 'unclear' : 'failed';

    switch (outcome.status) {
      case 'done': {
        if ('waiting' in value!) {
          // A step that waits for its next attempt, or for a budget, does not show that the agent works.
          if (!value.waiting.some(({ kind }) => kind === 'step')) queue.end(key, 'worked', now);
          else queue.end(key, stepError === undefined ? 'unclear' : failureResult, now);
          return this.#handleSuspension(item, value, out);
        }
        const done = value as Completed;
        if (record.compensating === true) return this.#finishCompensation(item, done, context, out);
        const emitted = staged.length === 0 ? done.said : [...staged, ...done.said];
        const problem = this.#findInvalid(item, emitted, done);
        queue.end(key, problem === null ? 'worked' : failureResult, now);
        return problem === null
          ? this.#complete(item, emitted, done, context, out)
          : failAttempt({ reason: 'invalid', detail: problem });
      }

      case 'failed':
        if (outcome.data !== undefined) record.failure = outcome.data as unknown as Failure;
        queue.end(key, outcome.retryable || record.failure?.isExhausted === true ? failureResult : 'unclear', now);
        if (record.failure?.isMismatch === true && record.restartsOnMismatch === true) return this.#restart(item, context, out);
        return failAttempt({ reason: 'unavailable', detail: outcome.detail }, !outcome.retryable);
      case 'timed-out':
        queue.end(key, failureResult, now);
        return failAttempt({ reason: 'timed-out', detail: outcome.detail });
      case 'unknown':
        queue.end(key, 'unclear', now);
        return failAttempt(
          { reason: 'unavailable', detail: `${outcome.detail}; check whether it took effect, then retry or drop it` },
          true,
        );

      case 'cancelled':
      case 'refused': {
        if (outcome.status === 'refused' && outcome.ask !== undefined) {
          queue.end(key, 'unclear', now);
          return work.applyApproval(item, work.approvals.ask(record.agent, item.message!, outcome.ask, now, out), context, out);
        }

        const refusal: Refusal = outcome.status === 'refused' ? outcome.refusal : { reason: 'halted', detail: outcome.detail };
        // A gated message resumes by itself only after a freeze. After any stronger halt it becomes a dead letter, so that a
        // person decides whether it still applies.
        const mayWait =
          (outcome.status === 'refused' && outcome.isFrozen === true) || work.contracts.get(record.type)!.risk !== 'gated';
        const waits = !mayHaveRunOnce && refusal.reason === 'halted' && mayWait;
        queue.end(key, waits ? 'halted' : 'unclear', now);
        if (!waits) return failAttempt(refusal, refusal.reason !== 'overloaded');
        if (!wasPaused) work.event(item, 'paused', { detail: refusal.detail }, out);
        this.#paused.add(item);
        return work.requeue(item);
      }
    }
  }

  #finishCompensation(item: Item, { steps = [] }: Completed, context: Context, out: ColdEffects): void {
    const work = this.#workload;
    work.queueFor(item).end(item.key, 'unclear', context.now);
    if (steps.length > 0) {
      out.audit({ kind: 'decision', body: { agent: item.record.agent, message: item.id, compensated: steps } });
    }
    work.waits.clear(item, context.now, out);
    work.cancellation.end(item, { value: steps.length > 0 }, context, out);
  }

  /** Restarts a retried dead letter from the top, because its step log still does not match its handler. */
  #restart(item: Item, context: Context, out: ColdEffects): void {
    const work = this.#workload;
    item.record.failure = undefined;
    work.dropOperations(item, context, out);
    work.recovery.restart(item, context.nextId(), out);
    work.event(item, 'resumed', { detail: 'from the start, because its stored steps do not match the handler' }, out);
    work.requeue(item);
  }

  #checkpoint(item: Item, report: Extract<Report, { do: 'checkpoint' }>, now: Millis, out: ColdEffects): void {
    const { record, id } = item;
    const { agent } = record;
    this.#changeState(item, report.state, report.parts, out);
    for (const note of report.notes) out.audit({ kind: 'decision', body: { ...note, agent, message: id } });
    // The item has made progress and is no longer a suspect, so other handlers need not wait until its long step has ended.
    record.crashes = undefined;
    this.#workload.suspects.remove(item);
    this.accounting.spend(item.key, report, now, out);
  }

  #changeState(item: Item, change: StateChange, parts: number, out: ColdEffects): void {
    const { agent, user } = item.record;
    const { owner } = stateOwner(agent, this.#workload.laneFor(item));
    this.states.change(owner, change, parts, out);
    if (this.#workload.hasUsers || user !== undefined) linkState(owner, user, out);
  }

  /** Returns whether all other handlers have to wait, because a suspect must run alone. */
  #resumeInterrupted(context: Context, out: ColdEffects): boolean {
    const work = this.#workload;
    const { now } = context;
    return work.suspects.resume({
      // Gathers do not count, because they wait for other handlers.
      isIdle: this.count === (work.lines.get(MESH_AGENT)?.running ?? 0),
      mayStart: (item) => work.queueFor(item).pausedUntil(now) === 0 && !this.budgets.isPaused(item.record.agent, now, out),
      admit: (item) => work.queueFor(item).admit(item.key, now, false),
      start: (item) => this.start(item, context, out),
    });
  }

  /** Backpressure: an agent starts nothing while the queue of a downstream agent is full. */
  #isHeldBack({ agent }: AgentQueue): boolean {
    const { consumers, lines, partition } = this.#workload;
    if (this.#blockingCallers.size > 0) return false;
    if (partition?.isBacklogged === true && !isSystemAgent(agent.name)) return true;
    return consumers
      .get(agent.name)!
      .downstream.some((name) => lines.get(name)!.isCongested || partition?.streams.isCongested(name) === true);
  }

  /**
   * Discards the item's steps when the stable version takes over from a canary, because the stable handler may have other steps.
   */
  #discardCanarySteps(item: Item, context: Context, out: ColdEffects): void {
    this.#workload.dropOperations(item, context, out);
    if (item.record.leftIn !== undefined && item.message!.workId !== undefined) item.record.callSalt = item.record.edition;
    this.#workload.recovery.release(item);
    this.#workload.items.clearLog(item, out);
    discardStream(item, out);
    item.record.spends = undefined;
  }

  /** Handles a run that a restart or reload cut short. The item is queued again, unless it has crashed the process too often. */
  #handleInterruption(item: Item, context: Context, out: ColdEffects): void {
    const queue = this.#workload.queueFor(item);
    queue.end(item.key, 'unclear', context.now);
    const isCrash = this.#lastEnd !== 'closed' && queue.agent.kind !== 'once' && queue.agent.name !== MESH_AGENT;
    const refusal = isCrash ? countCrash(item, this.#lastEnd === 'alone', queue.agent.retry.triesMax) : null;
    if (refusal === null) return this.#workload.requeue(item);
    this.#workload.suspects.convict(item);
    this.#handleFailure(item, refusal, true, context, out);
  }

  /**
   * Suspends an item whose handler can only wait. If an operation has ended since the log entries that the run has `seen`, the
   * item runs again at once.
   */
  #handleSuspension(item: Item, { waiting, seen, spends, unreported }: Suspended, out: ColdEffects): void {
    const work = this.#workload;
    const { record } = item;
    record.spends = spends === 0 ? undefined : spends;
    if (unreported !== undefined) record.unreported = unreported;
    if (item.endedAt > seen || record.isWoken === true) {
      record.wait = 'resumed';
      return work.requeue(item);
    }
    work.suspend(item, 'suspended');
    const on = waiting.map(({ kind, name }) => `${kind} ${name}`.trim());
    const ids = sampledIds(item.trace);
    out.audit({ kind: 'decision', body: { agent: record.agent, message: item.id, wait: waiting[0]!.kind, on, ...ids } });
    work.event(item, 'waiting', { detail: on.join(', ') }, out);
  }

  /** If the item is a message for the scaler of a shard's instances, applies it and returns its result. */
  #applyScaling({ record, message }: Item, context: Context, out: ColdEffects): Json {
    const shard = this.#scaledShards.get(record.agent);
    if (shard === undefined) return null;
    const turn = { context, out, isOverBudget: this.budgets.isPaused(shard, context.now, out) };
    return this.#workload.keyLimits.pools.get(poolGroup(shard))!.apply(message!.data, turn);
  }

  #findInvalid(item: Item, emitted: readonly Emitted[], { state }: Completed): string | null {
    const work = this.#workload;
    const { agent } = work.queueFor(item);
    for (const { type, data } of emitted) {
      const undeclared = findUndeclared(agent, type);
      if (undeclared !== null) return undeclared;
      const contract = work.contracts.get(type)!;
      if (!contract.check(data)) return `${agent.name} emitted an invalid ${type}: ${contract.explain(data).join('; ')}`;
    }
    if (state === undefined || work.laneFor(item) !== item.id) return null;
    return `${agent.name} set its state for a message without an ordering key: give the contract an orderingKey, or the agent order: 'all'`;
  }

  /**
   * Completes an item. The completion, the new state and everything that was emitted go into one transaction. In the ledger
   * entry, `took` is the input's type and `said` the emitted types.
   */
  #complete(item: Item, emitted: readonly Emitted[], done: Completed, context: Context, out: ColdEffects): void {
    const work = this.#workload;
    const { now } = context;
    const { address, until } = work.options;
    const { agent, correlation, edition, type: inputType, from, at } = item.record;

    this.editions.judge(item, now - from, true, now, out);
    if (done.state !== undefined) {
      this.#changeState(item, done.state, deleteUnhashedState(agent, work.laneFor(item), done, out), out);
    }

    const emittedTypes = emitted.slice(0, AUDITED_TYPES_MAX).map(({ type }) => type);
    const { trace } = item;
    const ids = sampledIds(trace);
    const body: Record<string, Json> = {
      agent,
      took: inputType,
      message: item.id,
      said: emittedTypes,
      tries: item.failures + 1,
      ...ids,
    };
    if (emitted.length > emittedTypes.length) body['said_count'] = emitted.length;
    if (edition !== undefined) body['edition'] = edition;
    if (item.record.instance !== undefined) body['instance'] = item.record.instance;
    if (item.record.usage !== undefined) body['usage'] = item.record.usage;
    if (done.steps !== undefined) body['steps'] = done.steps;
    if (done.results !== undefined) body['results'] = done.results;
    out.audit({ kind: 'decision', body });

    if (done.leftovers !== undefined) reportLeftovers(work, item, done.leftovers, now, out);
    work.event(item, 'completed', {}, out);
    if (agent === OUTPUT_AGENT) work.publish(item.message!, out);
    work.finish(item, { value: this.#applyScaling(item, context, out) ?? done.result ?? null }, context, out);

    const source = work.agentAddress(agent);
    for (const { type, data, held, workId, ttl } of emitted) {
      const contract = work.contracts.get(type)!;
      // A gated message goes to the host's policy gate, which allows it, trims it or makes it a dead letter. If it passes, it
      // comes back to this actor.
      if (contract.risk === 'gated') {
        this.gatedSent += 1;
        const { user } = withUser({ data, correlation, ...pickUser(item.record) }, contract);
        if (user !== undefined && user !== item.record.user) linkToUser(user, 'cause', item.id, out);
        work.partition?.spans.linger(correlation, now, out);
        const traceparent = packTrace(trace);
        const about = { correlation, causation: correlation, traceparent, session: encodeSession(item.record.user, workId, ttl) };
        out.send({ contract, data, audience: address, subject: agent, ...about });
      } else {
        const message = {
          id: context.nextId(),
          type,
          data,
          source,
          time: now,
          correlation,
          causation: item.id,
          approvals: [],
          ...trace,
          ...pickUser(item.record),
          ...(workId !== undefined && { workId }),
        };
        let options = inheritedOptions(item);
        if (ttl !== undefined) options = { ...options, ttl };
        if (!isSystemAgent(agent) && work.emittedKeys.keyFor(message) !== undefined) {
          options = { ...options, mayBeDuplicate: true };
        }
        work.route(message, { from: agent, isHeld: held === true, options }, context, out);
      }

      // A message of the contract `until` ends the flow's end-to-end latency, which began when the input arrived.
      const input = type === until?.type ? work.followed.get(correlation) : undefined;
      if (input !== undefined) this.#recordLatency(WHOLE, Math.max(0, now - input.at), out);
    }

    const latency = Math.max(0, now - at); // the clock may have been set back since an earlier incarnation accepted the message
    work.series.completed(agent, latency, now, out);
    this.#recordLatency(agent, latency, out);
  }

  /**
   * Handles a failed attempt: schedules a retry, falls back from the canary to the stable version, or fails the item permanently.
   * `isFinal` forbids a retry.
   */
  #handleFailure(item: Item, refusal: Refusal, isFinal: boolean, context: Context, out: ColdEffects): void {
    const work = this.#workload;
    const { now } = context;
    const { record } = item;
    const { agent } = work.queueFor(item);
    const { error, step } = record.failure ?? {};
    // A question that a person has declined, or that has expired, is no fault, and needs no dead letter.
    const unanswered = agent.person === undefined ? undefined : UNANSWERED.get(error?.name);
    if (unanswered !== undefined) {
      out.audit({ kind: 'decision', body: { message: item.id, cancelled: 1, unanswered } });
      work.event(item, 'cancelled', { detail: unanswered }, out);
      return work.finish(item, { error: { kind: 'failed', reason: unanswered, message: refusal.detail } }, context, out);
    }
    const retry = isFinal ? null : planRetry(item, agent, context);
    const isLast = retry?.ok !== true;
    const isFault = CANARY_FAULT_REASONS.has(refusal.reason);
    this.#countFailure(agent.name, now, out);
    if (isFault) this.editions.judge(item, null, isLast, now, out);
    const fallsBack = isLast && isFault && this.editions.isTrial(item) && agent.kind !== 'once' && record.cancelled === undefined;
    // A shard may hand the request to another one if it, or one of its steps, has only run out of attempts.
    const mayReassign = agent.isShard === true && agent.kind !== 'once' && (!isFinal || record.failure?.isExhausted === true);
    if (isLast && !fallsBack) return work.recovery.failPermanently(item, refusal, context, out, mayReassign);
    const about = { agent: agent.name, took: record.type, message: item.id, attempt: item.failures + 1 };
    const ids = sampledIds(item.trace);
    out.audit({
      kind: 'decision',
      body: { ...about, failed: refusal.reason, detail: refusal.detail, ...ids, ...(error && { error }) },
    });
    work.event(item, 'failed', { detail: refusal.detail, error, step }, out);
    record.failure = undefined;
    listFailure(item, { ...refusal, at: now });
    record.spends = undefined;
    record.from = isLast ? now : retry.at;
    if (!isLast) return out.timer(item.key, retry.at);
    // The canary has failed for good, so the stable version takes the item over.
    record.returned = true;
    work.requeue(item);
  }

  /** Handles a failed attempt of a step that is retried. Without retry options, it counts as a failure of the agent too. */
  #handleStepFailure(
    item: Item,
    report: Extract<Report, { do: 'pause' }>,
    error: StoredError,
    now: Millis,
    out: ColdEffects,
  ): void {
    const { record } = item;
    const { name: step, attempt, hasAgentPolicy } = report;
    this.#countFailure(record.agent, now, out);
    this.#workload.event(item, 'failed', { detail: error.message, error: errorInfo(error), step, attempt }, out);
    if (hasAgentPolicy !== true) return;

    const about = { agent: record.agent, took: record.type, message: item.id, step, attempt: attempt ?? 1 };
    const failure = { failed: 'unavailable', detail: error.message, error: errorInfo(error) };
    out.audit({ kind: 'decision', body: { ...about, ...failure, ...sampledIds(item.trace) } });
    this.editions.judge(item, null, false, now, out);
    listFailure(item, { reason: 'unavailable', detail: error.message, at: now });
    record.stepFailures = (record.stepFailures ?? 0) + 1;
    item.stepError = error.message;
  }

  #setOverrun(item: Item, step: string | undefined): void {
    const { record } = item;
    if (record.overrun === step) return;
    this.#workload.queueFor(item).overrun += Number(step !== undefined) - Number(record.overrun !== undefined);
    record.overrun = step;
    this.#workload.items.save(item);
  }

  #countFailure(agent: string, now: Millis, out: ColdEffects): void {
    this.#workload.series.advance(agent, now, out);
    out.put(COUNT_TABLE, agent, this.#workload.counters.add(agent, 'failed'));
  }

  #recordLatency(name: string, ms: number, out: ColdEffects): void {
    out.put(COUNT_TABLE, name, this.#workload.counters.done(name, ms));
    out.measure(`skein_flow_ms{class="${name}"}`, ms);
  }
}

/** Whether the item is cancelled, and has not begun to compensate. */
function isStopping({ record }: Item): boolean {
  return record.cancelled === true && record.compensating === undefined;
}

/** Adds a failed attempt to the item's record. Only the first and the latest attempts keep their details. */
function listFailure({ record }: Item, failure: FailedAttempt): void {
  const tries = [...record.tries, failure];
  const agedIndex = tries.length - 1 - TRIES_DETAILED;
  if (agedIndex >= TRIES_DETAILED / 2) tries[agedIndex] = { ...tries[agedIndex]!, detail: '' };
  if (tries.length > TRIES_LISTED) {
    tries.splice(TRIES_DETAILED, 1);
    record.unlisted = (record.unlisted ?? 0) + 1;
  }
  record.tries = tries;
}
