/**
 * Moves the items of a flow actor through their life cycle: queueing, suspension and completion. An
 * item is one message at one agent. `runs.ts` handles the runs of its handler. `cancellation.ts`
 * and `recovery.ts` handle items that end without a result. `routing.ts` decides where a message
 * goes, and `call-dispatcher.ts` carries out calls.
 *
 *   queued ─▶ running ─▶ done, dead letter or cancelled
 *               ▲ └─▶ suspended (sleep, signal, call or approval): keeps its ordering key, holds no slot
 *               └───────┘
 *
 * - `lines` are the agents' queues. An item's lane is its ordering key.
 * - In a cluster, a stand-in is a local item that waits for the result of an item in the partition
 *   `record.remote`.
 */
import {
  assert,
  type Id,
  type Json,
  type Millis,
  HighChurnMap,
  sha256Hex,
} from '../../../../core/kernel/index.ts';
import type { Context } from '../../../../core/ports/index.ts';
import { carryingBlobs, type Contract } from '../../../../core/protocol/index.ts';
import { pickMetadata } from '../../../../core/structures/message-metadata.ts';
import { Approvals, type ApprovalOutcome } from './approvals.ts';
import { Archive } from './retention/archive.ts';
import type { Budget } from './limits/budgets.ts';
import { CallDispatcher } from './handlers/call-dispatcher.ts';
import { Calls } from './handlers/calls.ts';
import { Cancellation } from './handlers/cancellation.ts';
import { Claims } from './limits/claims.ts';
import { Deadlines } from './limits/deadlines.ts';
import { EmittedKeys } from './emitted-keys.ts';
import { Delays } from './limits/delays.ts';
import { EVENT_TABLE, type EventDetails, eventKey, type FlowEvent } from './reports/events.ts';
import type { InputOptions } from './input-options.ts';
import { type Item, Items, PAYLOAD_TABLE } from './items.ts';
import type { InstancePlan, PoolHost } from './instances.ts';
import {
  hashLimitKey,
  INSTANCE_TABLE,
  KEY_TIMER,
  KeyLimits,
  poolGroup,
} from './limits/key-limits.ts';
import { inheritedPayers } from './limits/payers.ts';
import { hashToPartition } from './partitions/layout.ts';
import { reportDropped } from './reports/leftovers.ts';
import type { Lifecycle, Route } from './lifecycle.ts';
import { MessageRequests } from './handlers/message-requests.ts';
import { AgentQueue } from './limits/agent-queue.ts';
import { Partition, type PartitionOptions } from './partitions/partition.ts';
import {
  CALL_AGENT,
  consumersByAgent,
  FLOW_ACTOR,
  type FlowAgent,
  type FlowPlan,
  namesUsers,
  offerersByType,
  type OutlinedSchedule,
} from './plan.ts';
import { ColdRetained } from './retention/cold-retained.ts';
import { Recovery } from './recovery.ts';
import { isQueued, MessageRouter } from './routing.ts';
import { Series } from './reports/series.ts';
import { Spending } from './limits/spending.ts';
import type { FlowMessage } from './handlers/run-payload.ts';
import { Counters } from './reports/status.ts';
import {
  type Ending,
  type Operation,
  operationIdentity,
  type StepEntry,
  type StepRequest,
} from './handlers/steps.ts';
import type { TrackedInput } from './partitions/streams.ts';
import { Suspects } from './handlers/suspects.ts';
import { linkToUser, linkMessage, traceUser } from './retention/user-index.ts';
import { pickUser, pickWorkId, withUser } from './users.ts';
import { addToThread, indexName, setAttributes, storeEndedView } from './reports/views.ts';
import { Waits } from './handlers/waits.ts';
import { hasThreads } from './threads.ts';
import type { ColdEffects, Effects } from './tables.ts';

export { inheritedOptions } from './routing.ts';

const NO_OPTIONS: InputOptions = {};

export interface FlowActorOptions extends FlowPlan {
  /** The flow's name. Default: its address. */
  readonly title?: string;
  /** `host:<realm>/<host>` */
  readonly address: string;
  /**
   * End-to-end latency is measured from an input to a message of this contract. Null if it is not
   * measured.
   */
  readonly until: Contract | null;
  /** The p95 target of that latency, in milliseconds. */
  readonly slo?: number | null;
  readonly budget?: Budget | undefined;
  readonly keepOutputs?: number | undefined;
  /** Whether outputs are deleted only after an `OutputRelease`. */
  readonly holdsOutputs?: boolean | undefined;
  readonly keepResultsMs?: number | undefined;
  /** How long a state is kept after its last message. Default: without a limit. */
  readonly idleStateMs?: number | undefined;
  /**
   * The schedules of the fleet's definition. The actor only stores them, so that a stopped fleet
   * can list them.
   */
  readonly schedules?: readonly OutlinedSchedule[] | undefined;
  /** Whether to write events to `EVENT_TABLE`. */
  readonly hasEvents?: boolean;
  /** Present if the flow is a partition of a fleet in a cluster. */
  readonly partition?: PartitionOptions | undefined;
  /**
   * The machine's wall clock. The host's own time never goes backwards, so the two differ after the
   * clock was set back. Default: the host's time.
   */
  readonly wallClock?: (() => number) | undefined;
  /**
   * Whether this process has loaded the actor before. If so, the handlers that were running did not
   * crash the process.
   */
  readonly isReloading?: () => boolean;
}

export class Workload implements Lifecycle {
  readonly options: FlowActorOptions;
  readonly contracts: ReadonlyMap<string, Contract>;
  /** Each agent's queue, by its name. */
  readonly lines: ReadonlyMap<string, AgentQueue>;
  readonly consumers: ReturnType<typeof consumersByAgent>;
  readonly items: Items;
  readonly waits: Waits;
  readonly coldRetained: ColdRetained;
  readonly calls: Calls;
  readonly archive: Archive;
  readonly approvals: Approvals;
  readonly suspects: Suspects;
  readonly recovery: Recovery = new Recovery(this);
  readonly cancellation: Cancellation = new Cancellation(this);
  readonly requests: MessageRequests = new MessageRequests(this);
  readonly delays: Delays = new Delays(this);
  readonly deadlines: Deadlines = new Deadlines(this);
  readonly emittedKeys: EmittedKeys;
  readonly keyLimits: KeyLimits = new KeyLimits(this);
  readonly claims: Claims;
  readonly counters: Counters = new Counters();
  readonly series: Series = new Series(this.counters);
  readonly spending: Spending = new Spending();
  readonly partition: Partition | undefined;
  /** The arrival time and loop count of recent inputs, by id. */
  readonly followed: HighChurnMap<Id, TrackedInput> = new HighChurnMap();
  /** The agents that offer each contract, by type. */
  readonly offerers: ReturnType<typeof offerersByType>;
  /** Whether any contract has a `user` field. */
  readonly hasUsers: boolean;
  readonly #router: MessageRouter;
  readonly #dispatcher: CallDispatcher;
  #events = 0;
  /** Called when an item is taken out of its queue without running. */
  onWithdrawn: (item: Item, out: Effects) => void = () => {};
  /** Called when an item ends in any way. */
  onRemoved: (item: Item, now: Millis, out: ColdEffects) => void = () => {};
  /** Called when an item no longer waits for a call for which it has reserved budget. */
  onReservedCallEnded: (caller: Item, at: number, out: Effects) => void = () => {};

  constructor(options: FlowActorOptions) {
    const { agents } = options;
    this.options = options;
    const used = agents.flatMap(({ inputs, outputs }) => [...inputs, ...outputs]);
    this.contracts = new Map(used.map((one) => [one.type, carryingBlobs(one)]));
    this.hasUsers = namesUsers(options);
    this.lines = new Map(
      agents.map((agent) => [agent.name, new AgentQueue(agent, options.partition?.limits)]),
    );
    this.partition =
      options.partition === undefined
        ? undefined
        : new Partition(options.partition, options.address);
    this.claims = new Claims({
      keyAccounts: this.keyLimits,
      partition: this.partition,
      findOwner: (account) => this.keyLimits.findOwner(account),
      isAnswered: () => options.partition?.budgets?.hasEarlierNodes?.() === false,
    });
    this.consumers = consumersByAgent(agents);
    this.items = new Items(agents.map(({ name }) => name));
    this.suspects = new Suspects(this.items);
    this.waits = new Waits({
      items: this.items,
      append: (item, entry, out) => this.#append(item, entry, out),
      hasDeadLetterFor: (id) => this.recovery.retained.hasDeadLetterFor(id),
      onDropped: (signals, out) => reportDropped(this, signals, out),
      remote: this.partition?.spans,
      wallClock: options.wallClock,
    });
    this.coldRetained = new ColdRetained(
      this.recovery.retained,
      (id) =>
        this.items.hasCausedBy(id) ||
        this.waits.hasSignals(id) ||
        this.partition?.spans.isOpen(id) === true,
    );
    this.calls = new Calls(this.items);
    this.archive = new Archive(options.keepOutputs, options.keepResultsMs, options.holdsOutputs);
    this.approvals = new Approvals(options.address);
    this.offerers = offerersByType(agents);
    this.emittedKeys = new EmittedKeys(this, agents);
    this.#router = new MessageRouter(this, agents);
    this.#dispatcher = new CallDispatcher(this, this.#router);
    for (const agent of agents) {
      if (agent.instances !== undefined) {
        this.keyLimits.pools.set(
          poolGroup(agent.name),
          agent.instances.createPool(this.#poolHost(agent, agent.instances)),
        );
      }
    }
  }

  #poolHost(agent: FlowAgent, { noticeType: type }: InstancePlan): PoolHost {
    const scaler = agent.scaler!;
    const { partition, keyLimits } = this;
    const group = poolGroup(agent.name);
    return {
      isOwner:
        partition === undefined ||
        hashToPartition(partition.layout, agent, agent.name) === partition.number,
      waiting: () => keyLimits.listWaiting(group),
      isScalerBusy: () => this.lines.get(scaler)!.size > 0,
      notify: (data, { context, out }) => {
        const id = this.newInputId(context);
        const fields = {
          source: this.agentAddress(scaler),
          time: context.now,
          correlation: id,
          causation: null,
          approvals: [],
        };
        this.enqueueNew(scaler, { id, type, data, ...fields }, context.now, out);
      },
      send: (to, method, instance, out) =>
        partition!.streams.send(to, { is: 'permit', do: method, item: '', group, instance }, out),
      grant: ({ context, out }) => keyLimits.grant(group, context.now, out),
      wakeAt: (at, out) => out.timer(`${KEY_TIMER}${group}/review`, at),
      save: (record, out) => out.put(INSTANCE_TABLE, group, record),
    };
  }

  /** Like every input's id in a cluster, it ends with the partition that keeps its result. */
  newInputId(context: Context): Id {
    const hex = (number: number, digits: number): string =>
      number.toString(16).padStart(digits, '0');
    return (hex(context.now, 12) +
      sha256Hex(context.nextId()).slice(0, 18) +
      hex(this.partition?.number ?? 0, 2)) as Id;
  }

  queueFor(item: Item): AgentQueue {
    return this.lines.get(item.record.agent)!;
  }

  /**
   * The item's lane. Items of one lane run one after the other. An item without an ordering key has
   * a lane of its own.
   */
  laneFor(item: Item): string {
    return this.queueFor(item).agent.order === 'all' ? 'all' : (item.record.orderingKey ?? item.id);
  }

  offers(agent: string, type: string): boolean {
    return this.offerers.get(type)?.includes(agent) === true;
  }

  /** The agents whose queues are full. */
  get congested(): string[] {
    return [...this.lines].flatMap(([name, { isCongested }]) => (isCongested ? [name] : []));
  }

  /** The contract of a stored item. Throws if the flow no longer has the agent or the contract. */
  contractFor(agent: string, type: string): Contract {
    const contract = this.lines.has(agent) ? this.contracts.get(type) : undefined;
    if (contract !== undefined) return contract;
    assert(
      false,
      `a ${type} message is still queued for agent ${agent}: keep that agent and contract in the flow until its queue is empty`,
    );
  }

  /** Rebuilds the queues from the stored items. */
  restore(items: readonly Item[], now: Millis, out: ColdEffects): void {
    // Restore running items first, then items that have run before, then the rest. An item that has
    // started must be the first of its lane, even if a deferred callee with the same ordering key
    // is older.
    const rank = ({ record }: Item): number =>
      record.running ? 0 : record.run === undefined ? 2 : 1;
    for (const item of items.toSorted(
      (a, b) => rank(a) - rank(b) || a.record.order - b.record.order,
    )) {
      const { record, key } = item;
      if (record.caller !== undefined) this.calls.add(item);
      if (record.cancelled === true) this.cancellation.markCancelled(item);
      else if (record.stoppedAt !== undefined) this.cancellation.markStopping(item);
      if (record.unsent === true) this.readMessage(item, out);
      if (record.delayed !== undefined) this.delays.restore(item, out);
      this.deadlines.arm(item, out);
      this.emittedKeys.restore(item, out);
      if (!isQueued(item)) continue;
      const queue = this.queueFor(item);
      const lane = this.laneFor(item);
      const isFirst = queue.first(lane) === undefined;
      queue.add(key, lane, record.running ? 'running' : 'resting', now, record.priority);
      if (record.running && this.options.isReloading?.() !== true) this.suspects.expect(item);
      if (record.running) continue;
      if (record.permit === 'asked') {
        queue.suspended += 1;
      } else if (record.refusal !== undefined) {
        this.readMessage(item, out);
      }
      // The agent's `order` option has changed, so another item is now ahead of this one. Clear its
      // wait, so that it runs again once it is first in its lane.
      else if (!isFirst) {
        record.wait = undefined;
      } else if (
        record.wait === 'suspended' ||
        (record.wait === 'approval' && this.approvals.isWaiting(record.agent, item.id))
      ) {
        queue.suspended += 1;
        if (record.overBudget === true) queue.overBudget += 1;
      } else if (record.from > now) {
        out.timer(key, record.from);
      } else {
        this.requeue(item);
      }
    }
  }

  /**
   * Adds an item that this partition handles. `mayWait` is false for a call and a retry, which are
   * neither delayed nor debounced.
   */
  accept(
    agent: string,
    message: FlowMessage,
    options: InputOptions | undefined,
    mayWait: boolean,
    context: Context,
    out: ColdEffects,
  ): Item {
    const item = this.addItem(agent, message, context.now, out);
    const { name, attributes, priority } = options ?? NO_OPTIONS;
    const metadata = pickMetadata(options);
    if (priority !== undefined) item.record.priority = priority;
    if (name !== undefined || metadata !== undefined) {
      item.record.view = { time: message.time, ...(name && { name }) };
    }
    if (attributes !== undefined) setAttributes(item, attributes, out);
    if (metadata !== undefined) Object.assign(item.record.view!, metadata);
    indexName(item, out);
    if (mayWait && hasThreads(this.queueFor(item).agent)) addToThread(item, this.items, out);
    // An id that the sender chose (`name`) can be reused once its message has expired. Give the
    // item a new salt for its idempotency keys (`restart`), so that its steps do not share keys
    // with the old message's.
    if (name !== undefined && message.workId === undefined) {
      item.record.restart = sha256Hex(context.nextId()).slice(0, 12);
    }
    this.deadlines.set(item, message.time, options, out);
    if (mayWait) {
      this.emittedKeys.note(item, message, options?.mayBeDuplicate === true, context.now, out);
    }
    if (mayWait) this.delays.admit(item, options ?? NO_OPTIONS, context, out);
    else this.enqueue(item, context.now);
    return item;
  }

  enqueueNew(
    agent: string,
    message: FlowMessage,
    now: Millis,
    out: Effects,
    priority?: number,
  ): Item {
    const item = this.addItem(agent, message, now, out);
    if (priority !== undefined) item.record.priority = priority;
    return this.enqueue(item, now);
  }

  enqueue(item: Item, now: Millis): Item {
    this.queueFor(item).add(item.key, this.laneFor(item), 'waiting', now, item.record.priority);
    return item;
  }

  /** Sends a new input for `ctx.start`. */
  startDetached(
    parent: Item,
    request: Extract<StepRequest, { do: 'start' }>,
    context: Context,
    out: ColdEffects,
  ): void {
    const { now } = context;
    const { type, data, options } = request;
    const { agent } = parent.record;
    const id = this.newInputId(context);
    const fields = {
      source: this.agentAddress(agent),
      time: now,
      correlation: id,
      causation: parent.id,
      approvals: [],
    };
    this.trackInput(id, now);
    out.audit({ kind: 'decision', body: { agent, message: parent.id, started: id, type } });
    this.endOperation(parent, request, { value: JSON.stringify(id) }, out);
    this.route(
      {
        id,
        type,
        data,
        ...fields,
        ...parent.trace,
        ...pickUser(parent.record),
        ...pickWorkId(options),
      },
      {
        resultId: id,
        parent: parent.key,
        payers: inheritedPayers(parent, this.queueFor(parent).agent),
        options,
      },
      context,
      out,
    );
  }

  publish(message: FlowMessage, out: ColdEffects): void {
    if (this.partition?.forwardOutput(message, out) !== true) this.archive.publish(message, out);
  }

  /** Makes an item ready to start again, if it is the first of its lane. */
  requeue(item: Item): void {
    const { record } = item;
    // A step's retry waits for the rate limits, like any attempt.
    if (record.wait === 'approval' || (record.wait === 'resumed' && record.isRetryDue === true)) {
      record.wait = undefined;
    }
    // Another item can be ahead of it if the agent's `order` option has changed.
    if (this.queueFor(item).first(this.laneFor(item)) !== item.key) return;
    // An item that a crash has interrupted goes ahead of its queue, unless it has to wait as a
    // suspect.
    if (record.crashes !== undefined) this.suspects.add(item);
    else if (record.compensating === true) this.queueFor(item).queueCompensation(item.key);
    else if (record.wait === 'resumed') this.queueFor(item).resume(item.key);
    else this.queueFor(item).requeue(item.key, item.breakerFailures);
  }

  /**
   * Removes an item that is not running from the queues, timers and permits that would start it.
   */
  withdraw(item: Item, now: Millis, out: Effects): void {
    const { record, key } = item;
    const queue = this.queueFor(item);
    // It had a slot while its message was being read.
    if (queue.isRunning(key)) queue.end(key, 'unclear', now);
    if (isQueued(item) && record.wait !== 'suspended') queue.withdraw(key);
    if (record.from > now || item.failures > 0) out.timer(key, null);
    this.suspects.remove(item);
    this.keyLimits.release(item, now, out);
    this.#unsuspend(item);
    this.onWithdrawn(item, out);
  }

  /**
   * Reads the item's message from disk. The actor receives it as a `records` input under the item's
   * key.
   */
  readMessage({ key }: Item, out: ColdEffects): void {
    out.read(key, { table: PAYLOAD_TABLE, keys: [key] });
  }

  // ---- routing and calls
  // --------------------------------------------------------------------------------------------

  route(message: FlowMessage, route: Route, context: Context, out: ColdEffects): void {
    this.#router.route(message, route, context, out);
  }

  delegate(standIn: Item, out: ColdEffects): void {
    this.#router.delegate(standIn, out);
  }

  trackInput(correlation: Id, at: Millis): TrackedInput {
    return this.#router.trackInput(correlation, at);
  }

  call(
    caller: Item,
    request: Extract<StepRequest, { do: 'call' }>,
    context: Context,
    out: ColdEffects,
  ): void {
    this.#dispatcher.call(caller, request, context, out);
  }

  leaveCalls(caller: Item, at: number | undefined, out: Effects): Item[] {
    return this.#dispatcher.leaveCalls(caller, at, out);
  }

  findBlocker(caller: Item, callee: Item): string | null {
    return this.#dispatcher.findBlocker(caller, callee);
  }

  // ---- waits
  // --------------------------------------------------------------------------------------------------------

  suspend(item: Item, wait: 'suspended' | 'approval'): void {
    const queue = this.queueFor(item);
    item.record.wait = wait;
    item.message = null;
    this.suspects.remove(item);
    queue.suspended += 1;
    if (this.waits.isOverBudget(item)) {
      item.record.overBudget = true;
      queue.overBudget += 1;
    }
    this.items.save(item);
  }

  /** Lets the item continue if it is suspended. */
  wake(item: Item): void {
    if (item.record.wait !== 'suspended') return;
    this.#unsuspend(item);
    item.record.wait = 'resumed';
    this.requeue(item);
  }

  endOperation(
    item: Item,
    operation: Operation,
    ending: Ending & { readonly child?: Id },
    out: Effects,
  ): void {
    this.#append(item, { is: 'ended', ...operationIdentity(operation), ...ending }, out);
  }

  /** Applies the outcome of an approval request to an item that is not running. */
  applyApproval(item: Item, outcome: ApprovalOutcome, context: Context, out: ColdEffects): void {
    this.#unsuspend(item);
    if (outcome === 'wait') {
      this.suspend(item, 'approval');
      this.event(item, 'paused', { detail: 'it waits for approval' }, out);
    } else if (outcome === 'start') {
      this.requeue(item);
    } else {
      this.approvals.noteRejection(item.id, item.record);
      if (!this.recovery.decline(item, outcome, context, out)) {
        this.recovery.failPermanently(item, outcome, context, out);
      }
    }
  }

  agentAddress(agent: string): string {
    return `${this.options.address}/${FLOW_ACTOR}/${agent}`;
  }

  /**
   * Appends to the step log, and wakes the item if it can continue. After a successful operation,
   * earlier failed attempts no longer count against `maxAttempts`.
   */
  #append(item: Item, entry: StepEntry, out: Effects): void {
    this.items.append(item, entry, out);
    if (entry.is === 'ended' && entry.error === undefined && item.recentFailures > 0) {
      item.discountFailures();
    }
    if (entry.is === 'ended' && entry.error === undefined && item.failing !== undefined) {
      item.failing = undefined;
    }
    if (entry.is === 'ended' && item.record.running && item.record.crashes !== undefined) {
      this.suspects.clear(item);
    }
    if (entry.is === 'ended' || entry.is === 'due') this.wake(item);
  }

  // ---- the end of an item
  // -------------------------------------------------------------------------------------------

  /** Removes an item that is not running, cancels its open calls, and reports how it ended. */
  finish(item: Item, ending: Ending, context: Context, out: ColdEffects): void {
    this.dropOperations(item, context, out);
    this.recovery.finished(item, ending, out);
    this.remove(item, false, context.now, out);
    this.reportEnding(item, ending, context, out);
  }

  dropOperations(item: Item, context: Context, out: ColdEffects): void {
    this.waits.clear(item, context.now, out);
    this.cancellation.cancel(this.leaveCalls(item, undefined, out), context, out);
  }

  /**
   * Removes an item. With `isRetained` it may continue later, so its step log and its retained
   * callees are kept.
   */
  remove(item: Item, isRetained: boolean, now: Millis, out: ColdEffects): void {
    this.#unsuspend(item);
    this.keyLimits.release(item, now, out);
    this.claims.remove(item.key, now, out);
    if (isQueued(item)) this.queueFor(item).remove(this.laneFor(item), item.key);
    if (item.record.delayed !== undefined) this.delays.release(item);
    this.deadlines.clear(item, out);
    this.emittedKeys.free(item, out);
    // A call or a retry joins its thread when it starts, and may be stopped before that.
    const isChat = hasThreads(this.queueFor(item).agent);
    if (isChat && isQueued(item)) addToThread(item, this.items, out);
    if (!isRetained) this.archive.expireView(item.key, item.record.view, now, out, isChat);
    this.partition?.spans.touch(item.record.correlation);
    if (!isRetained) this.recovery.release(item);
    this.onRemoved(item, now, out);
    this.items.remove(item, isRetained, out);
    this.suspects.remove(item);
    this.cancellation.removed(item);
    this.approvals.release(item.id, () => this.items.forMessage(item.id).length > 0, out);
  }

  event(item: Item, kind: FlowEvent['kind'], details: EventDetails, out: Effects): void {
    if (this.options.hasEvents !== true) return;
    const { agent, type, correlation } = item.record;
    const { traceparent } = item.trace;
    const fields = {
      kind,
      agent,
      id: item.id,
      correlation,
      type,
      attempt: item.failures + 1,
      traceparent,
      ...details,
    };
    const event = Object.fromEntries(
      Object.entries(fields).filter(([, value]) => value !== undefined),
    );
    this.publishEvent(event as unknown as FlowEvent, out);
  }

  /** Writes an event, even without `hasEvents`. */
  publishEvent(event: FlowEvent, out: Effects): void {
    out.put(EVENT_TABLE, eventKey((this.#events += 1)), event as unknown as Json);
  }

  /**
   * Reports how the item ended to everything that waits for it: its view (what `describe` shows),
   * its caller, its stand-in in the partition `origin`, and the stored result.
   */
  reportEnding(item: Item, ending: Ending, context: Context, out: ColdEffects): void {
    const { record } = item;
    const { resultId, agent, type, parent, origin } = record;
    if (record.view !== undefined) storeEndedView(item, ending, this.offers(agent, type), out);
    if (record.caller !== undefined) this.#dispatcher.answerCaller(item, ending, context, out);
    if (record.origin !== undefined) {
      this.partition!.streams.send(record.origin, { is: 'ended', key: item.key, ending }, out);
    }
    record.origin = undefined;
    if (resultId === undefined) return;
    record.resultId = undefined;
    const receivers = this.#router.receivers.get(type) ?? [];
    const isOnly = receivers.length === 1;
    const isLast =
      isOnly ||
      receivers.every((one) => this.items.get(`${one}/${item.id}`)?.record.resultId === undefined);
    const isOffered = this.offers(agent, type);
    const place = record.remote === undefined ? null : { remote: record.remote };
    this.archive.putResult(
      resultId,
      agent,
      {
        ...ending,
        isOffered,
        isLast,
        isOnly,
        ...place,
        ...(record.user !== undefined && { user: record.user, type }),
      },
      context.now,
      out,
      parent,
    );
    if (parent !== undefined && isOffered) {
      this.requests.childEnded(item, ending, origin === undefined, out);
    }
  }

  /** Stores a new item without queueing it. */
  addItem(agent: string, given: FlowMessage, now: Millis, out: Effects): Item {
    const contract = this.contracts.get(given.type)!;
    const message = withUser(given, contract);
    const item = this.items.add(agent, message, contract, now, out);
    const { perKey, isMetered } = this.queueFor(item).agent;
    linkMessage(given, message, out);
    // Metered agents (such as coding agents) and calls to other fleets keep their own copy of a
    // user's data. Index that for erasure.
    if (message.user !== undefined && (isMetered === true || agent === CALL_AGENT)) {
      linkToUser(message.user, 'agent', agent, out);
    }
    const called =
      agent === CALL_AGENT ? (message.data as { readonly type?: string }).type : undefined;
    if (message.user !== undefined && called !== undefined) {
      traceUser(message.user, 'called', called, out);
    }
    if (perKey !== undefined) item.record.limitKey = hashLimitKey(perKey, message);
    return item;
  }

  #unsuspend(item: Item): void {
    const { record } = item;
    if (record.wait !== 'suspended' && record.wait !== 'approval') return;
    this.queueFor(item).suspended -= 1;
    if (record.overBudget === true) {
      this.queueFor(item).overBudget -= 1;
      record.overBudget = undefined;
    }
    record.wait = undefined;
    this.items.save(item);
  }
}
