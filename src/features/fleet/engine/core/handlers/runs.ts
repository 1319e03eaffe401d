/**
 * The runs of handlers, as the flow actor sees them: when a run starts, how its requests are
 * handled, and what its outcome does to its item (see `completions.ts` and `failed-attempts.ts`). A
 * *run* is one activity that calls the handler for an item. An attempt spans several runs if the
 * handler is suspended in between.
 *
 * - `lines` are the agents' queues, and an item's *lane* is its ordering key.
 * - `queue.end` frees an item's concurrency slot and tells the agent's circuit breaker how the run
 *   went: `worked`, `failed`, `halted`, or `unclear` if it says nothing about the agent's health.
 * - `canaries` chooses between an agent's canary and its stable version.
 * - A *suspect* is an item that repeated crashes have interrupted. It may have to run alone, so
 *   that a further crash can be blamed on it (see `suspects.ts`).
 * - A gather runs as a call of `MESH_AGENT`. The agents that it asks (the mesh members) spend from
 *   the caller's budget.
 * - Under `perKey` limits a run needs a *permit*, which comes with an *allowance* to spend (see
 *   `key-limits.ts`).
 * - A *compensation* is an undo function from `ctx.onAbort`, which runs when an item is cancelled.
 */
import { assert, type Json, type Millis } from '../../../../../core/kernel/index.ts';
import type { Activity, Context, ActivityOutcome } from '../../../../../core/ports/index.ts';
import { sampledIds } from '../../../../../core/ports/trace-context.ts';
import type { Refusal } from '../../../../../core/protocol/index.ts';
import { unhashedPayload } from '../../../../../migrations/features/fleet/engine/core/unhashed-states.ts';
import { OUTPUT_AGENT } from '../approvals.ts';
import { BREAKER_TABLE, type BreakerStatus } from '../limits/breaker.ts';
import { Accounting } from '../limits/accounting.ts';
import { Budgets } from '../limits/budgets.ts';
import { CanaryReleases } from '../canary-releases.ts';
import type { Item } from '../items.ts';
import { endLease } from '../leases.ts';
import { poolGroup } from '../limits/key-limits.ts';
import { reportLateWork } from '../reports/leftovers.ts';
import type { AgentQueue } from '../limits/agent-queue.ts';
import { CALL_AGENT, isSystemAgent, MESH_AGENT, WHOLE } from '../plan.ts';
import { RATE_TABLE } from '../limits/rate.ts';
import {
  type AgentPayload,
  type Emitted,
  type RunOutcome,
  shardRequestKey,
  type Completed,
  type Suspended,
} from './run-payload.ts';
import { Completions } from './completions.ts';
import { FailedAttempts } from './failed-attempts.ts';
import { relayBatch } from './relay.ts';
import { stateOwner, States } from '../state.ts';
import { EMITTED, type Failure, operationIdentity, type Report } from './steps.ts';
import { countCrash, isSuspect } from './suspects.ts';
import { traceUser } from '../retention/user-index.ts';
import { addToThread, applyWrite, discardStream } from '../reports/views.ts';
import type { Workload } from '../workload.ts';
import { hasThreads } from '../threads.ts';
import type { ColdEffects } from '../tables.ts';

const BREAKER_ERROR_CHARS_MAX = 500;
/**
 * A timer whose only purpose is to give the actor another input, after which waiting operations are
 * checked against the budgets.
 */
const BUDGET_CHECK_TIMER = '#budget-check';

export class HandlerRuns {
  readonly canaries: CanaryReleases;
  readonly budgets: Budgets;
  readonly accounting: Accounting;
  readonly states: States = new States();
  readonly completions: Completions;
  /** By agent: the breakers that are open. */
  readonly breakers: Map<string, BreakerStatus> = new Map();
  /** Set when the flow is closing, so that no more handlers start. */
  isStopped = false;
  readonly #workload: Workload;
  readonly #failures: FailedAttempts;
  /**
   * Items whose run began before the actor was loaded. The host restarts their activities, which do
   * not call the handler.
   */
  readonly #startedBeforeLoad = new Set<Item>();
  /**
   * How the previous process ended. `alone` means that it crashed while only one handler was
   * running.
   */
  #lastEnd: 'closed' | 'crashed' | 'alone' = 'closed';
  /**
   * Running at-most-once handlers that have made a call. They cannot be suspended, so they keep
   * their slots while they wait. While any exists, backpressure is switched off, because it could
   * keep the called agents from starting.
   */
  readonly #blockingCallers = new Set<Item>();

  /**
   * Items whose last run was blocked by a halt. They are tried again while the halt lasts, but only
   * the first refusal causes a `paused` event.
   */
  readonly #paused = new WeakSet<Item>();

  constructor(work: Workload) {
    const { agents, budget = null } = work.options;
    this.#workload = work;
    this.canaries = new CanaryReleases(work.lines, work.options.partition !== undefined);
    this.budgets = new Budgets(
      agents.filter(({ name }) => !isSystemAgent(name)),
      budget,
      work.options.partition?.budgets,
    );
    this.accounting = new Accounting(work, this.budgets);
    this.completions = new Completions(work, this);
    this.#failures = new FailedAttempts(work, this.canaries);
    work.series.spentBy = (agent) => this.budgets.spentBy(agent);
    work.spending.spentBefore = () => this.budgets.spentBy(WHOLE);
    work.onWithdrawn = ({ key }, out) => this.budgets.release(key, undefined, out);
    work.onReservedCallEnded = (item, at, out) => this.accounting.endCall(item, at, out);
  }

  /**
   * Call after loading, with the items that were running then. Determines whether the previous
   * process crashed.
   */
  inherit(running: readonly Item[], wasClosed: boolean): void {
    for (const item of running) {
      this.#startedBeforeLoad.add(item);
      if (item.record.overrun !== undefined) item.record.overrun = undefined;
    }
    // In a cluster, `previousHolder` says how the partition's last owner ended: `survived`, `died`,
    // or `isolating` if it died while running one suspect of this partition. Only then can a single
    // running handler be blamed. An embedded flow has no other partitions, so it counts as
    // `isolating`.
    const holder = this.#workload.options.partition?.previousHolder ?? 'isolating';
    if (wasClosed || holder === 'survived' || this.#workload.options.isReloading?.() === true) {
      this.#lastEnd = 'closed';
    } else {
      this.#lastEnd =
        running.filter(({ record }) => record.agent !== MESH_AGENT).length === 1 &&
        holder === 'isolating'
          ? 'alone'
          : 'crashed';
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
      queue.isOverBudget = isPaused;
      const hasPermit =
        (perKey ?? instances) &&
        ((key: string): boolean => keyLimits.acquire(items.get(key)!, now, out));
      if (!isIsolating) {
        for (
          let key;
          (key = queue.begin(now, isPaused || this.#isHeldBack(queue), hasPermit)) !== null;
        ) {
          this.start(items.get(key)!, context, out);
        }
      }
      if (instances !== undefined) {
        keyLimits.pools.get(poolGroup(name))!.review({ context, out, isOverBudget: isPaused });
      }
      if (!queue.breaker.isOpen && this.breakers.delete(queue.agent.name)) {
        out.put(BREAKER_TABLE, queue.agent.name, null);
      }
      const wakesAt = queue.wakesAt(now);
      if (wakesAt > 0) out.timer(queue.agent.name, wakesAt);
    }
    if (this.budgets.hasChanged) out.timer(BUDGET_CHECK_TIMER, now);
  }

  /** Whether nothing outside its queue keeps the agent from starting handlers. */
  mayStart(queue: AgentQueue): boolean {
    return (
      !this.isStopped &&
      !queue.isOverBudget &&
      this.#workload.suspects.isEmpty &&
      !this.#isHeldBack(queue)
    );
  }

  /**
   * Starts an item that has its concurrency slot. If its message or its key has to be read, this is
   * called again afterwards.
   */
  start(item: Item, context: Context, out: ColdEffects): void {
    const work = this.#workload;
    const { now } = context;
    const { record, message } = item;
    const queue = work.queueFor(item);

    if (record.uncheckedKey !== undefined || work.deadlines.expireIfOverdue(item, context, out)) {
      return;
    }
    if (record.awaitsCallees === true && work.cancellation.hasStoppingCallees(item)) {
      queue.end(item.key, 'unclear', now);
      work.keyLimits.release(item, now, out);
      return work.suspend(item, 'suspended');
    }
    if (work.cancellation.onlyAwaitedCallees(item)) {
      return this.#finishCompensation(item, { said: [] }, context, out);
    }
    if (message === null) return work.readMessage(item, out);
    if (record.awaitsCallees === true) record.awaitsCallees = undefined;

    const { name, kind, timeoutMs, scopes, order } = queue.agent;
    const lane = work.laneFor(item);
    const version =
      record.compensating === true
        ? record.edition
        : this.canaries.choose(item, order === 'all' ? item.id : lane);
    // The item changes versions, so its earlier failures no longer count against `maxAttempts`.
    if (version !== record.edition) {
      item.discountFailures();
      if (version === undefined && this.canaries.hasCanary(name)) {
        this.#discardCanarySteps(item, context, out);
      }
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
    const requestKey =
      queue.agent.isShard === true
        ? shardRequestKey(work.recovery.callerKey(item), message)
        : undefined;
    if (requestKey !== undefined) payload.requestKey = requestKey;
    if (record.instance !== undefined) payload.instance = record.instance;
    if (record.role !== undefined) payload.role = record.role;
    if (record.named === true) payload.named = true;
    if (record.isWoken === true) payload.isWoken = true;
    if (record.restart !== undefined) payload.restart = record.restart;
    if (record.repeat !== undefined) payload.repeat = record.repeat;
    if (record.callSalt !== undefined) payload.callSalt = record.callSalt;
    if (record.compensating === true) payload.compensating = true;
    if (record.view?.attributes !== undefined) payload.attributes = record.view.attributes;
    if (name === CALL_AGENT && record.priority !== undefined) payload.priority = record.priority;
    if (record.payers !== undefined) payload.payers = record.payers;
    if (record.spends !== undefined) payload.spends = record.spends;
    if (record.unreported !== undefined) payload.unreported = record.unreported;
    if (
      record.resultId !== undefined ||
      record.caller !== undefined ||
      record.origin !== undefined
    ) {
      payload.hasResult = true;
    }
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
      // The same for all runs, so that the handler's idempotency key is that of the message.
      fence: 1,
      attempt,
      deadline: timeoutMs === Infinity ? null : now + timeoutMs,
      scopes: [`agent/${name}`, ...scopes],
      // The ledger finds everything that an input caused under its id.
      causation: record.correlation,
    };
    out.perform(item.key, activity);
  }

  /**
   * Handles a request of a running handler (see `StepRequest` in `steps.ts`). A `spend` counts even
   * if the run is over.
   */
  report(report: Report, context: Context, out: ColdEffects): void {
    const work = this.#workload;
    const { now } = context;
    const item = work.items.get(report.key);

    if (report.do === 'spend') return this.accounting.report(report, now, out);
    if (report.do === 'settle') {
      return this.accounting.reservations.settle(
        report.key,
        report.id,
        report.isInterrupted === true,
        now,
        out,
      );
    }
    if (report.do === 'offload') return work.coldRetained.offload(out);
    if (report.do === 'discard') return work.recovery.discardDeadLetter(report.letter, now, out);
    if (report.do === 'too-late') return reportLateWork(work, report.subject, report.what, out);

    if (item === undefined) return;
    if (report.do === 'write') {
      const isNew = applyWrite(item, report, work.items, out);
      if (isNew && report.relayed !== undefined) {
        relayBatch(work, report.relayed, report.relayed.batch, out);
      }
      return;
    }
    if (report.do === 'compensates') {
      return work.cancellation.noteCompensation(item.record.agent, out);
    }
    if (report.do === 'uses-database') {
      if (item.record.user !== undefined) {
        traceUser(item.record.user, 'database', report.database, out);
      }
      return;
    }
    if (report.do === 'wake') {
      if (item.record.run !== report.run) return;
      item.record.isWoken = true;
      work.items.save(item);
      return work.wake(item);
    }
    if (
      !item.record.running ||
      item.record.run !== report.run ||
      this.#startedBeforeLoad.has(item)
    ) {
      return;
    }
    // A cancelled run may still record its progress, because a step that succeeds after the
    // cancellation may need its compensation.
    const recordsProgress =
      (report.do === 'store' && report.error === undefined) ||
      report.do === 'patch' ||
      report.do === 'checkpoint';
    if (isStopping(item) && !recordsProgress) return;

    item.record.trace = report.trace ?? item.record.trace;
    switch (report.do) {
      case 'erase':
      case 'expire':
      case 'replace-state':
      case 'trace':
        return;
      case 'note':
        return work.items.save(item); // force a commit, because the journal only records inputs that cause a commit

      case 'store': {
        const { value, error } = report;
        if (error === undefined) this.accounting.learnCost(item, report.at, out);
        this.accounting.release(item, report.at, now, out);
        return work.endOperation(
          item,
          report,
          error === undefined ? (value === undefined ? {} : { value }) : { error },
          out,
        );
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
        if (report.error !== undefined) {
          this.#failures.handleStep(item, report, report.error, now, out);
        }
        return work.waits.pause(item, report, now + report.ms, report.error, out);

      // A wait received a signal after it had lost a `Promise.race`, and gives the signal back.
      case 'return':
        work.waits.withdraw(item, report.lost ?? [], out);
        work.items.append(item, { is: 'returned', at: report.at }, out);
        return void work.waits.signal(
          report.isDirect ? item.id : item.record.correlation,
          report.name,
          report.value,
          out,
          true,
        );

      // `announce`, `blame` and `patch` only add an entry to the step log; `steps.ts` describes
      // each.
      case 'announce':
        return work.items.append(item, { is: 'announced', ...operationIdentity(report) }, out);
      case 'race':
        return work.items.append(
          item,
          { is: 'begun', ...operationIdentity(report), contestants: report.contestants },
          out,
        );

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
      case 'end-lease':
        return endLease(work, item, report.token);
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

      // One part of a long list, such as the arguments of a `callAll`. It is kept in memory until
      // the list is used.
      case 'stage': {
        const list = (item.staged ??= new Map<number, Json[]>()).get(report.at) ?? [];
        list.push(...report.list);
        return void item.staged.set(report.at, list);
      }

      case 'forget':
        if (report.discarded !== undefined) {
          out.audit({
            kind: 'decision',
            body: { agent: item.record.agent, message: item.id, discarded: report.discarded },
          });
          work.event(item, 'signal-discarded', { detail: report.discarded }, out);
        }
        return work.items.append(item, { is: 'forgotten', at: report.at }, out);
    }
  }

  /**
   * Handles the outcome of a run: applies it to the item, releases the run's reservations and
   * permit, and reports a circuit breaker that has opened or closed.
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
    if (item.record.crashes === undefined && !this.#paysForMembers(item)) {
      work.keyLimits.release(item, context.now, out);
    }
    // A step of this item waits for a larger allowance, so check the waiting operations again.
    if (item.record.wanted !== undefined) this.budgets.checkAgain();
    if (breaker.isOpen === wasOpen) return;
    if (wasOpen) return work.event(item, 'breaker-closed', { attempt }, out);
    const error = ('detail' in outcome ? outcome.detail : stepError).slice(
      0,
      BREAKER_ERROR_CHARS_MAX,
    );
    this.breakers.set(agent.name, { since: context.now, error });
    out.put(BREAKER_TABLE, agent.name, { since: context.now, error, message: item.id });
    work.event(item, 'breaker-opened', { detail: error, attempt }, out);
  }

  /**
   * Whether the item waits for mesh members that spend from its allowance, and therefore keeps its
   * per-key permit. A gather that asks the item's own agent is excluded, because that agent needs
   * the permit in order to answer.
   */
  #paysForMembers({ key, record: { agent, allowance } }: Item): boolean {
    const isPaid = ({ record }: Item): boolean =>
      record.agent === MESH_AGENT &&
      !this.#workload.offers(agent, record.caller!.name!.replace(/^(?:gather|delegate) /, ''));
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

    // If the actor was reloaded during the run, it has lost the messages that the run sent in
    // advance (`staged`). The outcome is then usable only if the handler completed (it has `said`)
    // and staged nothing. A run of `OUTPUT_AGENT` is never usable then, because its output is
    // published from the message in memory. A scaler's message is applied from memory too.
    const needsMessage = record.agent === OUTPUT_AGENT || this.completions.isScaler(record.agent);
    const isSelfContained =
      value !== null && 'said' in value && value.staged === undefined && !needsMessage;
    if (value !== null && ('interrupted' in value || (wasInherited && !isSelfContained))) {
      if (!mayHaveRunOnce || 'interrupted' in value) {
        return this.#handleInterruption(item, context, out);
      }
      queue.end(key, 'unclear', now);
      return this.#failures.handle(
        item,
        { reason: 'unavailable', detail: 'the host reloaded while it was running' },
        true,
        context,
        out,
      );
    }
    if (value === null && wasInherited && !mayHaveRunOnce) {
      return this.#handleInterruption(item, context, out);
    }

    if (outcome.status !== 'refused' && outcome.status !== 'cancelled') record.crashes = undefined;
    const failAttempt = (refusal: Refusal, isFinal = false): void =>
      this.#failures.handle(item, refusal, isFinal || mayHaveRunOnce, context, out);
    // A failing canary must not open the breaker for the stable version.
    const failureResult = this.canaries.isTrial(item) ? 'unclear' : 'failed';

    switch (outcome.status) {
      case 'done': {
        if ('waiting' in value!) {
          // A step that waits for its next attempt, or for a budget, does not show that the agent
          // works.
          if (!value.waiting.some(({ kind }) => kind === 'step')) queue.end(key, 'worked', now);
          else queue.end(key, stepError === undefined ? 'unclear' : failureResult, now);
          return this.#handleSuspension(item, value, out);
        }
        const done = value as Completed;
        if (record.compensating === true) return this.#finishCompensation(item, done, context, out);
        const emitted = staged.length === 0 ? done.said : [...staged, ...done.said];
        const problem = this.completions.findInvalid(item, emitted, done);
        queue.end(key, problem === null ? 'worked' : failureResult, now);
        return problem === null
          ? this.completions.complete(item, emitted, done, context, out)
          : failAttempt({ reason: 'invalid', detail: problem });
      }

      case 'failed':
        if (outcome.data !== undefined) record.failure = outcome.data as unknown as Failure;
        queue.end(
          key,
          outcome.retryable || record.failure?.isExhausted === true ? failureResult : 'unclear',
          now,
        );
        if (record.failure?.isMismatch === true && record.restartsOnMismatch === true) {
          return this.#restart(item, context, out);
        }
        return failAttempt({ reason: 'unavailable', detail: outcome.detail }, !outcome.retryable);
      case 'timed-out':
        queue.end(key, failureResult, now);
        return failAttempt({ reason: 'timed-out', detail: outcome.detail });
      case 'unknown':
        queue.end(key, 'unclear', now);
        return failAttempt(
          {
            reason: 'unavailable',
            detail: `${outcome.detail}; check whether it took effect, then retry or drop it`,
          },
          true,
        );

      case 'cancelled':
      case 'refused': {
        if (outcome.status === 'refused' && outcome.ask !== undefined) {
          queue.end(key, 'unclear', now);
          return work.applyApproval(
            item,
            work.approvals.ask(record, item.message!, outcome.ask, now, out),
            context,
            out,
          );
        }

        const refusal: Refusal =
          outcome.status === 'refused'
            ? outcome.refusal
            : { reason: 'halted', detail: outcome.detail };
        // A gated message resumes by itself only after a freeze. After any stronger halt it becomes
        // a dead letter, so that a person decides whether it still applies.
        const mayWait =
          (outcome.status === 'refused' && outcome.isFrozen === true) ||
          work.contracts.get(record.type)!.risk !== 'gated';
        const waits = !mayHaveRunOnce && refusal.reason === 'halted' && mayWait;
        queue.end(key, waits ? 'halted' : 'unclear', now);
        if (!waits) return failAttempt(refusal, refusal.reason !== 'overloaded');
        if (!wasPaused) work.event(item, 'paused', { detail: refusal.detail }, out);
        this.#paused.add(item);
        return work.requeue(item);
      }
    }
  }

  #finishCompensation(
    item: Item,
    { steps = [] }: Completed,
    context: Context,
    out: ColdEffects,
  ): void {
    const work = this.#workload;
    work.queueFor(item).end(item.key, 'unclear', context.now);
    if (steps.length > 0) {
      out.audit({
        kind: 'decision',
        body: { agent: item.record.agent, message: item.id, compensated: steps },
      });
    }
    work.waits.clear(item, context.now, out);
    work.cancellation.end(item, { value: steps.length > 0 }, context, out);
  }

  /**
   * Restarts a retried dead letter from the top, because its step log still does not match its
   * handler.
   */
  #restart(item: Item, context: Context, out: ColdEffects): void {
    const work = this.#workload;
    item.record.failure = undefined;
    work.dropOperations(item, context, out);
    work.recovery.restart(item, context.nextId(), out);
    work.event(
      item,
      'resumed',
      { detail: 'from the start, because its stored steps do not match the handler' },
      out,
    );
    work.requeue(item);
  }

  #checkpoint(
    item: Item,
    report: Extract<Report, { do: 'checkpoint' }>,
    now: Millis,
    out: ColdEffects,
  ): void {
    const { record, id } = item;
    const { agent } = record;
    this.completions.changeState(item, report.state, report.parts, out);
    for (const note of report.notes) {
      out.audit({ kind: 'decision', body: { ...note, agent, message: id } });
    }
    // The item has made progress and is no longer a suspect, so other handlers need not wait until
    // its long step has ended.
    record.crashes = undefined;
    this.#workload.suspects.remove(item);
    this.accounting.spend(item.key, report, now, out);
  }

  /** Returns whether all other handlers have to wait, because a suspect must run alone. */
  #resumeInterrupted(context: Context, out: ColdEffects): boolean {
    const work = this.#workload;
    const { now } = context;
    return work.suspects.resume({
      // Gathers do not count, because they wait for other handlers.
      isIdle: this.count === (work.lines.get(MESH_AGENT)?.running ?? 0),
      mayStart: (item) =>
        work.queueFor(item).pausedUntil(now) === 0 &&
        !this.budgets.isPaused(item.record.agent, now, out),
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
      .downstream.some(
        (name) => lines.get(name)!.isCongested || partition?.streams.isCongested(name) === true,
      );
  }

  /**
   * Discards the item's steps when the stable version takes over from a canary, because the stable
   * handler may have other steps.
   */
  #discardCanarySteps(item: Item, context: Context, out: ColdEffects): void {
    this.#workload.dropOperations(item, context, out);
    if (item.record.leftIn !== undefined && item.message!.workId !== undefined) {
      item.record.callSalt = item.record.edition;
    }
    this.#workload.recovery.release(item);
    this.#workload.items.clearLog(item, out);
    discardStream(item, out);
    item.record.spends = undefined;
  }

  /**
   * Handles a run that a restart or reload cut short. The item is queued again, unless it has
   * crashed the process too often.
   */
  #handleInterruption(item: Item, context: Context, out: ColdEffects): void {
    const queue = this.#workload.queueFor(item);
    queue.end(item.key, 'unclear', context.now);
    const isCrash =
      this.#lastEnd !== 'closed' && queue.agent.kind !== 'once' && queue.agent.name !== MESH_AGENT;
    const refusal = isCrash
      ? countCrash(item, this.#lastEnd === 'alone', queue.agent.retry.triesMax)
      : null;
    if (refusal === null) return this.#workload.requeue(item);
    this.#workload.suspects.convict(item);
    this.#failures.handle(item, refusal, true, context, out);
  }

  /**
   * Suspends an item whose handler can only wait. If an operation has ended since the log entries
   * that the run has `seen`, the item runs again at once.
   */
  #handleSuspension(
    item: Item,
    { waiting, seen, spends, unreported }: Suspended,
    out: ColdEffects,
  ): void {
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
    out.audit({
      kind: 'decision',
      body: { agent: record.agent, message: item.id, wait: waiting[0]!.kind, on, ...ids },
    });
    work.event(item, 'waiting', { detail: on.join(', ') }, out);
  }

  #setOverrun(item: Item, step: string | undefined): void {
    const { record } = item;
    if (record.overrun === step) return;
    this.#workload.queueFor(item).overrun +=
      Number(step !== undefined) - Number(record.overrun !== undefined);
    record.overrun = step;
    this.#workload.items.save(item);
  }
}

/** Whether the item is cancelled, and has not begun to compensate. */
function isStopping({ record }: Item): boolean {
  return record.cancelled === true && record.compensating === undefined;
}
