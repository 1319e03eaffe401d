/**
 * Moves the items of a flow actor through their life cycle: routing, queueing, suspension, calls and completion. An item is one
 * message at one agent. `runs.ts` handles the runs of its handler. `cancellation.ts` and `recovery.ts` handle items that end
 * without a result.
 *
 *   queued ─▶ running ─▶ done, dead letter or cancelled
 *               ▲ └─▶ suspended (sleep, signal, call or approval): keeps its ordering key, holds no slot
 *               └───────┘
 *
 * - `lines` are the agents' queues. An item's lane is its ordering key. `takes` and `says` are input and output contracts.
 * - A callee is an item that another item's handler has called, and `at` is the position of that call in the caller's step log. A
 * callee is `deferred` until the call's concurrency limit lets it join its queue.
 * - The progress of a failed callee is retained, so that it can continue if the caller repeats the call.
 * - In a cluster, a stand-in is a local item that waits for the result of an item in the partition `record.remote`.
 */
import { assert, type Id, type Json, type Millis, HighChurnMap, sha256Hex } from '../../../core/kernel/index.ts';
import type { ColdEffects, Context, Effects } from '../../../core/ports/index.ts';
import { carryingBlobs, type Contract, type Refusal } from '../../../core/protocol/index.ts';
import { Approvals, type ApprovalOutcome, isHeld, OUTPUT_AGENT } from './approvals.ts';
import { Archive } from './archive.ts';
import type { Budget } from './budgets.ts';
import { Calls, laneName } from './calls.ts';
import { Cancellation } from './cancellation.ts';
import { Delays } from './delays.ts';
import { EVENT_TABLE, type EventDetails, eventKey, type FlowEvent } from './events.ts';
import type { InputOptions } from './input-options.ts';
import { type Item, Items, PAYLOAD_TABLE } from './items.ts';
import type { InstancePlan, PoolHost } from './instances.ts';
import { hashLimitKey, INSTANCE_TABLE, KEY_TIMER, KeyLimits, poolGroup } from './key-limits.ts';
import { destinationPartition, hashToPartition, readLane, placementAgent } from './layout.ts';
import { reportDropped } from './leftovers.ts';
import type { Lifecycle, Route } from './lifecycle.ts';
import { MessageRequests } from './message-requests.ts';
import { AgentQueue } from './agent-queue.ts';
import { Partition, type PartitionOptions } from './partition.ts';
import {
  CALL_AGENT,
  consumersByAgent,
  FLOW_ACTOR,
  type FlowAgent,
  type FlowPlan,
  namesUsers,
  offerersByType,
  receivedTypes,
} from './plan.ts';
import { ColdRetained } from './cold-retained.ts';
import { handlerFailure, Recovery } from './recovery.ts';
import { Series } from './series.ts';
import { Spending } from './spending.ts';
import type { FlowMessage } from './run-payload.ts';
import { Counters } from './status.ts';
import {
  type Ending,
  type Operation,
  operationIdentity,
  type RepeatedCall,
  type StepEntry,
  type StepRequest,
  type StoredError,
} from './steps.ts';
import type { TrackedInput } from './streams.ts';
import { Suspects } from './suspects.ts';
import { linkToUser, linkMessage, traceUser } from './user-index.ts';
import { pickUser, pickWorkId, withUser } from './users.ts';
import { addToThread, indexName, setAttributes, storeEndedView } from './views.ts';
import { Waits } from './waits.ts';
import { hasThreads, inPrivateThread } from './threads.ts';

const LOOPED_MAX = 10_000; // the most messages that one input may send around a cycle of agents without a timer in between
const TRACKED_INPUTS_MAX = 4_096; // the number of recent inputs whose loops are counted
const NO_OPTIONS: InputOptions = {};

export interface FlowActorOptions extends FlowPlan {
  /** The flow's name. Default: its address. */
  readonly title?: string;
  /** `host:<realm>/<host>` */
  readonly address: string;
  /** End-to-end latency is measured from an input to a message of this contract. Null if it is not measured. */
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
  /** Whether a message that must pass the policy gate names the agent that emitted it as its source. */
  readonly namesSenders?: boolean;
  /** Whether to write events to `EVENT_TABLE`. */
  readonly hasEvents?: boolean;
  /** Present if the flow is a partition of a fleet in a cluster. */
  readonly partition?: PartitionOptions | undefined;
  /**
   * The machine's wall clock. The host's own time never goes backwards, so the two differ after the clock was set back. Default:
   * the host's time.
   */
  readonly wallClock?: (() => number) | undefined;
  /** Whether this process has loaded the actor before. If so, the handlers that were running did not crash the process. */
  readonly isReloading?: () => boolean;
}

export class Workload implements Lifecycle {
  readonly options: FlowActorOptions;
  readonly contracts: ReadonlyMap<string, Contract>;
  readonly lines: ReadonlyMap<string, AgentQueue>;
  readonly consumers: ReturnType<typeof consumersByAgent>;
  readonly items: Items;
  readonly waits: Waits;
  readonly coldRetained: ColdRetained;
  readonly calls: Calls;
  readonly archive: Archive;
  readonly approvals: Approvals;
  readonly suspects: Suspects = new Suspects();
  readonly recovery: Recovery = new Recovery(this);
  readonly cancellation: Cancellation = new Cancellation(this);
  readonly requests: MessageRequests = new MessageRequests(this);
  readonly delays: Delays = new Delays(this);
  readonly keyLimits: KeyLimits = new KeyLimits(this);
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
  readonly #receivers = new Map<string, string[]>();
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
    const used = agents.flatMap(({ takes, says }) => [...takes, ...says]);
    this.contracts = new Map(used.map((one) => [one.type, carryingBlobs(one)]));
    this.hasUsers = namesUsers(options);
    this.lines = new Map(agents.map((agent) => [agent.name, new AgentQueue(agent, options.partition?.limits)]));
    this.partition = options.partition === undefined ? undefined : new Partition(options.partition, options.address);
    this.consumers = consumersByAgent(agents);
    this.items = new Items(agents.map(({ name }) => name));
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
      (id) => this.items.hasCausedBy(id) || this.waits.hasSignals(id) || this.partition?.spans.isOpen(id) === true,
    );
    this.calls = new Calls(this.items);
    this.archive = new Archive(options.keepOutputs, options.keepResultsMs, options.holdsOutputs);
    this.approvals = new Approvals(options.address);
    this.offerers = offerersByType(agents);
    for (const agent of agents)
      for (const type of receivedTypes(agent)) this.#receivers.set(type, [...(this.#receivers.get(type) ?? []), agent.name]);
    for (const agent of agents)
      if (agent.instances !== undefined)
        this.keyLimits.pools.set(poolGroup(agent.name), agent.instances.createPool(this.#poolHost(agent, agent.instances)));
  }

  #poolHost(agent: FlowAgent, { scaler, noticeType: type }: InstancePlan): PoolHost {
    const { partition, keyLimits } = this;
    const group = poolGroup(agent.name);
    return {
      isOwner: partition === undefined || hashToPartition(partition.layout, agent, agent.name) === partition.number,
      waiting: () => keyLimits.countWaiting(group),
      isScalerBusy: () => this.lines.get(scaler)!.size > 0,
      notify: (data, { context, out }) => {
        const id = this.#newInputId(context);
        const fields = { source: this.agentAddress(scaler), time: context.now, correlation: id, causation: null, approvals: [] };
        this.enqueueNew(scaler, { id, type, data, ...fields }, context.now, out);
      },
      sendRetired: (to, instance, out) =>
        partition!.streams.send(to, { is: 'permit', do: 'retired', item: '', group, instance }, out),
      grant: ({ context, out }) => keyLimits.grant(group, context.now, out),
      wakeAt: (at, out) => out.timer(`${KEY_TIMER}${group}/review`, at),
      save: (record, out) => out.put(INSTANCE_TABLE, group, record),
    };
  }

  /** Like every input's id in a cluster, it ends with the partition that keeps its result. */
  #newInputId(context: Context): Id {
    const hex = (number: number, digits: number): string => number.toString(16).padStart(digits, '0');
    return (hex(context.now, 12) + sha256Hex(context.nextId()).slice(0, 18) + hex(this.partition?.number ?? 0, 2)) as Id;
  }

  queueFor(item: Item): AgentQueue {
    return this.lines.get(item.record.agent)!;
  }

  /** The item's lane. Items of one lane run one after the other. An item without an ordering key has a lane of its own. */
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
    // Restore running items first, then items that have run before, then the rest. An item that has started must be the first of
    // its lane, even if a deferred callee with the same ordering key is older.
    const rank = ({ record }: Item): number => (record.running ? 0 : record.run === undefined ? 2 : 1);
    for (const item of items.toSorted((a, b) => rank(a) - rank(b) || a.record.order - b.record.order)) {
      const { record, key } = item;
      if (record.caller !== undefined) this.calls.add(item);
      if (record.cancelled === true) this.cancellation.markCancelled(item);
      if (record.unsent === true) this.readMessage(item, out);
      if (record.delayed !== undefined) this.delays.restore(item, out);
      if (!isQueued(item)) continue;
      const [queue, lane] = [this.queueFor(item), this.laneFor(item)];
      const isFirst = queue.first(lane) === undefined;
      queue.add(key, lane, record.running ? 'running' : 'resting', now, record.priority);
      if (record.running) continue;
      if (record.permit === 'asked') queue.suspended += 1;
      else if (record.refusal !== undefined) this.readMessage(item, out);
      // The agent's `order` option has changed, so another item is now ahead of this one. Clear its wait, so that it runs again
      // once it is first in its lane.
      else if (!isFirst) record.wait = undefined;
      else if (record.wait === 'suspended' || (record.wait === 'approval' && this.approvals.isWaiting(record.agent, item.id))) {
        queue.suspended += 1;
        if (record.overBudget === true) queue.overBudget += 1;
      } else if (record.from > now) out.timer(key, record.from);
      else this.requeue(item);
    }
  }

  trackInput(correlation: Id, at: Millis): TrackedInput {
    const known = this.followed.get(correlation);
    if (known !== undefined) return known;
    const input = { at, looped: 0, since: 0 };
    this.followed.set(correlation, input);
    if (this.followed.size > TRACKED_INPUTS_MAX)
      for (const [oldest] of this.followed) {
        this.followed.delete(oldest);
        break;
      }
    return input;
  }

  /** Gives a message to each agent that receives it, and publishes it if it is an output of the flow. */
  route(given: FlowMessage, route: Route, context: Context, out: ColdEffects): void {
    const contract = this.contracts.get(given.type);
    // A retried dead letter has its user already, and stays in its thread.
    const isRetry = route.only !== undefined && route.options === undefined;
    const message = withUser(isRetry ? given : inPrivateThread(given, contract), contract ?? {});
    linkMessage(given, message, out);
    const { from, only, resultId, inputKey, options } = route;
    for (const agent of only === undefined ? (this.#receivers.get(message.type) ?? []) : [only]) {
      // Skip a duplicate, which can occur for messages that the host does not deduplicate.
      if (this.items.get(`${agent}/${message.id}`) !== undefined) continue;
      const isCyclic = from !== undefined && this.consumers.get(from)?.cyclic.has(agent) === true;
      const refusal = isCyclic ? this.#countLoop(message.correlation, message.type, agent, context.now) : null;
      if (refusal !== null) this.recovery.storeDeadLetter(agent, message, refusal, null, context, out);
      else if (only !== undefined || !this.#forward(agent, message, route, context.now, out)) {
        const { record } = this.accept(agent, message, options, only === undefined, context, out);
        record.resultId = resultId;
        if (route.parent !== undefined) record.parent = route.parent;
      }
      const item = inputKey === undefined ? undefined : this.items.get(`${agent}/${message.id}`);
      if (item === undefined) continue;
      this.items.setInputKey(item, inputKey);
      if (options?.name === undefined) continue;
      // Store the chosen id with the data's checksum, which reveals when the id is reused with other data.
      item.record.view = { time: message.time, ...item.record.view, name: options.name, checksum: inputKey!.split(' ')[1]! };
      indexName(item, out);
    }
    if (only !== undefined || !this.options.says.some(({ type }) => type === message.type)) return;
    if (route.isHeld === true || isHeld(message)) this.enqueueNew(OUTPUT_AGENT, message, context.now, out);
    else this.publish(message, out);
  }

  /**
   * Adds an item that this partition handles. `mayWait` is false for a call and a retry, which are neither delayed nor debounced.
   */
  accept(
    agent: string,
    message: FlowMessage,
    options: InputOptions | undefined,
    mayWait: boolean,
    context: Context,
    out: ColdEffects,
  ): Item {
    const item = this.#add(agent, message, context.now, out);
    const { name, attributes, priority } = options ?? NO_OPTIONS;
    if (priority !== undefined) item.record.priority = priority;
    if (name !== undefined || attributes !== undefined) item.record.view = { time: message.time, ...(name && { name }) };
    if (attributes !== undefined) setAttributes(item, attributes, out);
    indexName(item, out);
    if (mayWait && hasThreads(this.queueFor(item).agent)) addToThread(item, this.items, out);
    // An id that the sender chose (`name`) can be reused once its message has expired. Give the item a new salt for its
    // idempotency keys (`restart`), so that its steps do not share keys with the old message's.
    if (name !== undefined && message.workId === undefined) item.record.restart = sha256Hex(context.nextId()).slice(0, 12);
    if (mayWait) this.delays.admit(item, options ?? NO_OPTIONS, context, out);
    else this.enqueue(item, context.now);
    return item;
  }

  enqueueNew(agent: string, message: FlowMessage, now: Millis, out: Effects, priority?: number): Item {
    const item = this.#add(agent, message, now, out);
    if (priority !== undefined) item.record.priority = priority;
    return this.enqueue(item, now);
  }

  enqueue(item: Item, now: Millis): Item {
    this.queueFor(item).add(item.key, this.laneFor(item), 'waiting', now, item.record.priority);
    return item;
  }

  /** Sends a new input for `ctx.start`. */
  startDetached(parent: Item, request: Extract<StepRequest, { do: 'start' }>, context: Context, out: ColdEffects): void {
    const { now } = context;
    const { type, data, options } = request;
    const { agent } = parent.record;
    const id = this.#newInputId(context);
    const fields = { source: this.agentAddress(agent), time: now, correlation: id, causation: parent.id, approvals: [] };
    this.trackInput(id, now);
    out.audit({ kind: 'decision', body: { agent, message: parent.id, started: id, type } });
    this.endOperation(parent, request, { value: JSON.stringify(id) }, out);
    this.route(
      { id, type, data, ...fields, ...parent.trace, ...pickUser(parent.record), ...pickWorkId(options) },
      { resultId: id, parent: parent.key, options },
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
    if (record.wait === 'approval') record.wait = undefined;
    // Another item can be ahead of it if the agent's `order` option has changed.
    if (this.queueFor(item).first(this.laneFor(item)) !== item.key) return;
    // An item that was running during a crash is a suspect, and is started outside its queue.
    if (record.crashes !== undefined) this.suspects.add(item);
    else if (record.compensating === true) this.queueFor(item).queueCompensation(item.key);
    else if (record.wait === 'resumed') this.queueFor(item).resume(item.key);
    else this.queueFor(item).requeue(item.key, item.recentFailures);
  }

  /** Removes an item that is not running from the queues, timers and permits that would start it. */
  withdraw(item: Item, now: Millis, out: Effects): void {
    const { record, key } = item;
    const queue = this.queueFor(item);
    if (queue.isRunning(key)) queue.end(key, 'unclear', now); // it had a slot while its message was being read
    if (isQueued(item) && record.wait !== 'suspended') queue.withdraw(key);
    if (record.from > now || item.failures > 0) out.timer(key, null);
    this.suspects.remove(item);
    this.keyLimits.release(item, now, out);
    this.#unsuspend(item);
    this.onWithdrawn(item, out);
  }

  /** Reads the item's message from disk. The actor receives it as a `records` input under the item's key. */
  readMessage({ key }: Item, out: ColdEffects): void {
    out.read(key, { table: PAYLOAD_TABLE, keys: [key] });
  }

  // ---- other partitions ---------------------------------------------------------------------------------------------

  /** Sends the message of a stand-in to its partition. If the message is not in memory, this is called again once it is. */
  delegate(standIn: Item, out: ColdEffects, options: InputOptions | undefined = inheritedOptions(standIn)): void {
    const { record, message } = standIn;
    record.unsent = message === null ? true : undefined;
    this.items.save(standIn);
    if (message === null) return this.readMessage(standIn, out);
    const caller = this.items.get(record.caller?.key ?? '');
    const callers =
      caller === undefined ? {} : { owner: caller.key, callers: this.calls.callerChain(caller, (one) => this.laneFor(one)) };
    const fields = {
      agent: record.agent,
      isAwaited: true,
      ...callers,
      ...(record.parent && { parent: record.parent }),
      ...this.#trackingFields(message),
      ...(options && { options }),
    } as const;
    this.partition!.forward(record.remote!, message, fields, out);
    standIn.message = null;
  }

  /** Forwards a message to the partition that handles it for this agent. Returns false if that is this partition. */
  #forward(agent: string, message: FlowMessage, { resultId, parent, options }: Route, now: Millis, out: ColdEffects): boolean {
    if (this.partition === undefined) return false;
    const { type, data, id } = message;
    // A request for a shard must stay in its region. `place` is then the agent whose placement it follows.
    const place = placementAgent(this.lines.get(agent)!.agent, type, data);
    const to = this.#remotePartition(agent, readLane(this.contracts.get(type)!, data, message.user), id, place);
    if (to === undefined) return false;
    if (resultId === undefined)
      this.partition.forward(to, message, { agent, ...this.#trackingFields(message), ...(options && { options }) }, out);
    else {
      const standIn = this.#add(agent, message, now, out);
      standIn.record.resultId = resultId;
      if (parent !== undefined) standIn.record.parent = parent;
      standIn.record.remote = to;
      this.delegate(standIn, out, options);
    }
    return true;
  }

  /** The partition that handles a message, or undefined if that is this partition. */
  #remotePartition(agent: string, orderingKey: string | undefined, id: Id, name: string = agent): number | undefined {
    const { partition } = this;
    if (partition === undefined) return undefined;
    const { order } = this.lines.get(agent)!.agent;
    const to = destinationPartition(partition.layout, { name, order }, orderingKey, id, partition.number);
    return to === partition.number ? undefined : to;
  }

  #trackingFields({ correlation }: FlowMessage): { readonly followed?: TrackedInput } {
    const followed = this.followed.get(correlation);
    return followed === undefined ? {} : { followed: { ...followed } };
  }

  // ---- waits and calls ----------------------------------------------------------------------------------------------

  suspend(item: Item, wait: 'suspended' | 'approval'): void {
    const queue = this.queueFor(item);
    item.record.wait = wait;
    item.message = null;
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

  endOperation(item: Item, operation: Operation, ending: Ending & { readonly child?: Id }, out: Effects): void {
    this.#append(item, { is: 'ended', ...operationIdentity(operation), ...ending }, out);
  }

  /** Applies the outcome of an approval request to an item that is not running. */
  applyApproval(item: Item, outcome: ApprovalOutcome, context: Context, out: ColdEffects): void {
    this.#unsuspend(item);
    if (outcome === 'wait') {
      this.suspend(item, 'approval');
      this.event(item, 'paused', { detail: 'it waits for approval' }, out);
    } else if (outcome === 'start') this.requeue(item);
    else if (!this.recovery.decline(item, outcome, context, out)) this.recovery.failPermanently(item, outcome, context, out);
  }

  /** Starts a `call` or `callAll`. The caller has sent the arguments before, with `stage` requests. */
  call(caller: Item, request: Extract<StepRequest, { do: 'call' }>, context: Context, out: ColdEffects): void {
    const { now } = context;
    const { at, kind, name, type = name, concurrency, reserve } = request;
    const operation = operationIdentity(request);
    const { correlation } = caller.record;
    const agent = request.to ?? this.offerers.get(type)![0]!;
    const list = caller.takeStaged(at);
    if (!this.offers(agent, type)) {
      const error = handlerFailure(agent, type, { reason: 'not-found', detail: 'it no longer offers this contract' });
      // With `mayReassign`, the broker (the system agent that picks a shard) offers the request to the other shards.
      return this.endOperation(caller, operation, { error: { ...error, fields: { mayReassign: true } } }, out);
    }
    const loop = this.calls.isRecursive(caller, agent) ? this.#countLoop(correlation, type, agent, now) : null;
    if (loop !== null) return this.endOperation(caller, operation, { error: handlerFailure(agent, type, loop) }, out);
    if (list.length === 0) return this.endOperation(caller, operation, {}, out);
    this.items.append(caller, { is: 'begun', ...operation }, out);
    // `request.to` is set when the broker (the system agent that picks a shard) passes a request on. The request then keeps its
    // original sender, so that policies apply to the agent that made it.
    const { source, time } =
      request.to === undefined ? { source: this.agentAddress(caller.record.agent), time: now } : caller.message!;
    const fields = {
      source,
      time,
      correlation,
      causation: caller.id,
      approvals: [],
      ...caller.trace,
      ...pickUser(caller.record),
    };
    for (const [listIndex, staged] of list.entries()) {
      const { index, data, id, workId } =
        request.isRepeated === true ? (staged as unknown as RepeatedCall) : { index: listIndex, data: staged };
      // In a repeated call, the callee may already be an open item, because its own dead letter was retried first.
      const openCallee = id === undefined ? undefined : this.items.get(`${agent}/${id}`);
      const callee =
        openCallee ??
        this.#add(
          agent,
          inPrivateThread(
            { id: id ?? context.nextId(), type, data, ...fields, ...pickWorkId({ workId }) },
            this.contracts.get(type),
          ),
          now,
          out,
        );
      callee.record.caller =
        kind === 'call'
          ? { key: caller.key, at, ...(name !== type && { name }), ...(reserve && { reserve }) }
          : { key: caller.key, at, index };
      if (openCallee === undefined && caller.record.priority !== undefined) callee.record.priority = caller.record.priority;
      const placedWithAgent = placementAgent(this.queueFor(callee).agent, type, data);
      if (placedWithAgent !== undefined) callee.record.placedWith = placedWithAgent;
      if (openCallee === undefined) callee.record.deferred = true;
      else this.recovery.adopt(openCallee, context, out);
      // A callee that cannot start yet keeps its message only on disk.
      if (openCallee === undefined && listIndex >= concurrency) callee.message = null;
      this.items.save(callee);
      this.calls.add(callee);
    }
    const count = Math.min(concurrency, list.length);
    for (let started = 0; started < count && this.#startCall(caller, operation, context, out);) started += 1;
  }

  /**
   * Detaches the open callees of the call `at`, or of all calls, and records them in the step log. Returns them so that they can
   * be cancelled.
   */
  leaveCalls(caller: Item, at: number | undefined, out: Effects): Item[] {
    const callees = this.calls.openCallees(caller.key, at);
    for (const callee of callees) this.#detachCallee(caller, callee, out);
    this.calls.detach(caller.key, at);
    return callees;
  }

  agentAddress(agent: string): string {
    return `${this.options.address}/${FLOW_ACTOR}/${agent}`;
  }

  /** Queues the next deferred callee. Returns false if that would deadlock, which fails the whole operation. */
  #startCall(caller: Item, operation: Operation, context: Context, out: ColdEffects): boolean {
    const callee = this.calls.get(caller.key, operation.at)?.nextDeferred();
    if (callee === undefined) return true;
    const { record } = callee;
    const blocker = this.findBlocker(caller, callee);
    if (blocker !== null) {
      const { agent, type } = record;
      const message = `the call of ${type} by ${caller.record.agent} would deadlock: ${agent} handles the ordering key ${this.laneFor(callee).slice(0, 200)} in order, and ${blocker} waits for this caller; use another key, or emit the message`;
      this.#failCall(caller, operation, { kind: 'deadlock', message }, context, out);
      return false;
    }
    record.deferred = undefined;
    record.remote = this.#remotePartition(record.agent, record.orderingKey, callee.id, record.placedWith);
    const ending = this.recovery.adopt(callee, context, out);
    if (ending !== undefined) {
      record.deferred = true; // so that `finish` does not look for it in a queue
      this.finish(callee, ending, context, out);
    } else if (record.remote === undefined) this.items.save(this.enqueue(callee, context.now));
    else this.delegate(callee, out);
    return true;
  }

  /**
   * Detects a deadlock: the callee would queue behind a message that itself waits for the caller. Returns a description of that
   * message, or null.
   */
  findBlocker(caller: Item, callee: Item): string | null {
    const firstInLane = (item: Item): Item | undefined => this.items.get(this.queueFor(item).first(this.laneFor(item)) ?? '');
    const first = firstInLane(callee);
    const isQueuedBehind = (item: Item): Item | undefined => (isQueued(item) ? firstInLane(item) : undefined);
    const awaited = (item: Item): Item[] => this.requests.awaitedChildren(item);
    if (first !== undefined && this.calls.waitsFor(first, caller, isQueuedBehind, awaited)) return `its message ${first.id}`;
    const lane = this.laneFor(callee);
    if (this.partition === undefined || lane === callee.id) return null;
    const chain = this.calls.callerChain(caller, (one) => this.laneFor(one));
    return chain.includes(laneName(callee.record.agent, lane)) ? 'its message with that key' : null;
  }

  #failCall(caller: Item, operation: Operation, error: StoredError, context: Context, out: ColdEffects): void {
    this.cancellation.cancel(this.leaveCalls(caller, operation.at, out), context, out);
    this.endOperation(caller, operation, { error }, out);
  }

  /**
   * Passes a callee's result to its caller. An error fails the whole call. Otherwise the next deferred callee starts, or the call
   * ends if none is left.
   */
  #answerCaller(callee: Item, ending: Ending, context: Context, out: ColdEffects): void {
    const { key, at, index, reserve, name = callee.record.type } = callee.record.caller!;
    const caller = this.items.get(key)!;
    const operation: Operation = { at, kind: index === undefined ? 'call' : 'callAll', name };
    const { open } = this.calls.get(key, at)!;
    open.delete(callee);
    if (ending.error !== undefined) this.#detachCallee(caller, callee, out);
    callee.record.caller = undefined;
    if (ending.error !== undefined) return this.#failCall(caller, operation, ending.error, context, out);
    if (index !== undefined) this.items.append(caller, { is: 'part', at, index, value: ending.value ?? null }, out);
    if (open.size > 0) return void this.#startCall(caller, operation, context, out);
    this.calls.detach(key, at);
    if (reserve !== undefined) this.onReservedCallEnded(caller, at, out);
    this.endOperation(caller, operation, index === undefined ? ending : {}, out);
  }

  /**
   * Detaches a callee from its caller. Unless the callee is still deferred, both remember each other, so that a repeated call can
   * continue it. The callee gets an `owner`. The caller gets a `left` entry in its step log, and `leftIn` lists the other
   * partitions that have such callees.
   */
  #detachCallee(caller: Item, callee: Item, out: Effects): void {
    const { record, id } = callee;
    const { at, index = 0, reserve } = record.caller!;
    if (reserve !== undefined) this.onReservedCallEnded(caller, at, out);
    record.caller = undefined;
    if (record.deferred === true) return;
    const { leftIn = [] } = caller.record;
    record.owner = caller.key;
    caller.record.leftIn = record.remote === undefined || leftIn.includes(record.remote) ? leftIn : [...leftIn, record.remote];
    this.items.save(callee);
    this.items.append(caller, { is: 'left', at, index, id }, out);
  }

  /**
   * Appends to the step log, and wakes the item if it can continue. After a successful operation, earlier failed attempts no
   * longer count against `maxAttempts`.
   */
  #append(item: Item, entry: StepEntry, out: Effects): void {
    this.items.append(item, entry, out);
    if (entry.is === 'ended' && entry.error === undefined && item.recentFailures > 0) item.record.before = item.failures;
    if (entry.is === 'ended' || entry.is === 'due') this.wake(item);
  }

  // ---- the end of an item -------------------------------------------------------------------------------------------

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

  /** Removes an item. With `isRetained` it may continue later, so its step log and its retained callees are kept. */
  remove(item: Item, isRetained: boolean, now: Millis, out: ColdEffects): void {
    this.#unsuspend(item);
    this.keyLimits.release(item, now, out);
    if (isQueued(item)) this.queueFor(item).remove(this.laneFor(item), item.key);
    if (item.record.delayed !== undefined) this.delays.release(item);
    // A turn that 0.4.0 began may be stopped without running again.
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
    const fields = { kind, agent, id: item.id, correlation, type, attempt: item.failures + 1, traceparent, ...details };
    const event = Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined));
    this.publishEvent(event as unknown as FlowEvent, out);
  }

  /** Writes an event, even without `hasEvents`. */
  publishEvent(event: FlowEvent, out: Effects): void {
    out.put(EVENT_TABLE, eventKey((this.#events += 1)), event as unknown as Json);
  }

  /**
   * Reports how the item ended to everything that waits for it: its view (what `describe` shows), its caller, its stand-in in the
   * partition `origin`, and the stored result.
   */
  reportEnding(item: Item, ending: Ending, context: Context, out: ColdEffects): void {
    const { record } = item;
    const { resultId, agent, type, parent, origin } = record;
    if (record.view !== undefined) storeEndedView(item, ending, this.offers(agent, type), out);
    if (record.caller !== undefined) this.#answerCaller(item, ending, context, out);
    if (record.origin !== undefined) this.partition!.streams.send(record.origin, { is: 'ended', key: item.key, ending }, out);
    record.origin = undefined;
    if (resultId === undefined) return;
    record.resultId = undefined;
    const receivers = this.#receivers.get(type) ?? [];
    const isOnly = receivers.length === 1;
    const isLast = isOnly || receivers.every((one) => this.items.get(`${one}/${item.id}`)?.record.resultId === undefined);
    const isOffered = this.offers(agent, type);
    const place = record.remote === undefined ? null : { remote: record.remote };
    this.archive.putResult(
      resultId,
      agent,
      { ...ending, isOffered, isLast, isOnly, ...place, ...(record.user !== undefined && { user: record.user, type }) },
      context.now,
      out,
      parent,
    );
    if (parent !== undefined && isOffered) this.requests.childEnded(item, ending, origin === undefined, out);
  }

  #add(agent: string, given: FlowMessage, now: Millis, out: Effects): Item {
    const contract = this.contracts.get(given.type)!;
    const message = withUser(given, contract);
    const item = this.items.add(agent, message, contract, now, out);
    const { perKey, isMetered } = this.queueFor(item).agent;
    linkMessage(given, message, out);
    // Metered agents (such as coding agents) and calls to other fleets keep their own copy of a user's data. Index that for
    // erasure.
    if (message.user !== undefined && (isMetered === true || agent === CALL_AGENT)) linkToUser(message.user, 'agent', agent, out);
    const called = agent === CALL_AGENT ? (message.data as { readonly type?: string }).type : undefined;
    if (message.user !== undefined && called !== undefined) traceUser(message.user, 'called', called, out);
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

  #countLoop(correlation: Id, type: string, agent: string, now: Millis): Refusal | null {
    if ((this.trackInput(correlation, now).looped += 1) <= LOOPED_MAX) return null;
    const detail = `one input caused more than ${LOOPED_MAX} messages in a cycle, most recently ${type} for ${agent}: check the agents for a loop`;
    return { reason: 'over-budget', detail };
  }
}

/** Whether the item is in its agent's queue. */
function isQueued({ record }: Item): boolean {
  return record.deferred === undefined && record.remote === undefined && record.delayed === undefined;
}

/** The options that the item's emitted messages and calls inherit. */
export function inheritedOptions({ record: { priority } }: Item): InputOptions | undefined {
  return priority === undefined ? undefined : { priority };
}
