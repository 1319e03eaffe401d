/**
 * Carries out a handler's `call` and `callAll`: it starts the callees, detects deadlocks, and
 * passes the results to the caller. `calls.ts` has the index of the open calls.
 *
 * - A callee is an item that another item's handler has called, and `at` is the position of that
 *   call in the caller's step log. A callee is `deferred` until the call's concurrency limit lets
 *   it join its queue.
 * - The progress of a failed callee is retained, so that it can continue if the caller repeats the
 *   call.
 */
import type { Json, Millis } from '../../../../../core/kernel/index.ts';
import type { Context } from '../../../../../core/ports/index.ts';
import { laneName } from './calls.ts';
import type { Item, ItemRecord } from '../items.ts';
import type { Deadlines } from '../limits/deadlines.ts';
import { ownMessageAccount } from '../limits/message-accounts.ts';
import { inheritedPayers } from '../limits/payers.ts';
import { placementAgent } from '../partitions/layout.ts';
import type { MessageRequests } from './message-requests.ts';
import { BROKER_AGENT, type offerersByType } from '../plan.ts';
import { announceSubAgent, relayTo } from './relay.ts';
import { handlerFailure } from '../recovery.ts';
import {
  type Ending,
  type Operation,
  operationIdentity,
  type RepeatedCall,
  type StepRequest,
  type StoredError,
} from './steps.ts';
import { pickUser, pickWorkId } from '../users.ts';
import { inPrivateThread } from '../threads.ts';
import { addRejections } from '../rejections.ts';
import { isQueued, type MessageRouter, type RoutingHost } from '../routing.ts';
import type { ColdEffects, Effects } from '../tables.ts';

/** What the dispatcher uses of `Workload`. */
export interface CallHost extends RoutingHost {
  readonly offerers: ReturnType<typeof offerersByType>;
  readonly requests: MessageRequests;
  readonly deadlines: Deadlines;
  readonly onReservedCallEnded: (caller: Item, at: number, out: Effects) => void;
}

type CallRequest = Extract<StepRequest, { do: 'call' }>;

export class CallDispatcher {
  readonly #work: CallHost;
  readonly #router: MessageRouter;

  constructor(work: CallHost, router: MessageRouter) {
    this.#work = work;
    this.#router = router;
  }

  /**
   * Starts a `call` or `callAll`. The caller has sent the arguments before, with `stage` requests.
   */
  call(caller: Item, request: CallRequest, context: Context, out: ColdEffects): void {
    const work = this.#work;
    const { now } = context;
    const { at, name, type = name, concurrency } = request;
    const operation = operationIdentity(request);
    const { correlation } = caller.record;
    // The broker (the system agent that picks a shard) passes a request on with `to`. The request
    // then keeps its original sender, so that policies apply to the agent that made it. No other
    // agent may act under its caller's name.
    const to = caller.record.agent === BROKER_AGENT ? request.to : undefined;
    const agent = to ?? work.offerers.get(type)![0]!;
    const list = caller.takeStaged(at);

    const error = this.#findRefusal(caller, agent, type, now);
    if (error !== null) return work.endOperation(caller, operation, { error }, out);
    if (list.length === 0) return work.endOperation(caller, operation, {}, out);

    work.items.append(caller, { is: 'begun', ...operation }, out);
    const { source, time } =
      to === undefined
        ? { source: work.agentAddress(caller.record.agent), time: now }
        : caller.message!;
    const fields = {
      source,
      time,
      correlation,
      causation: caller.id,
      approvals: [],
      ...caller.trace,
      ...pickUser(caller.record),
      ...relayTo(caller, request.relay, work),
    };
    const { priority = caller.record.priority } = request;
    const payers = inheritedPayers(
      caller,
      work.queueFor(caller).agent,
      ownMessageAccount(caller, work),
    );

    for (const [listIndex, staged] of list.entries()) {
      const { index, data, id, workId } = parseStaged(request, staged, listIndex);
      // In a repeated call, the callee may already be an open item, because its own dead letter was
      // retried first.
      let callee = id === undefined ? undefined : work.items.get(`${agent}/${id}`);
      const isNew = callee === undefined;
      if (callee === undefined) {
        const message = {
          id: id ?? context.nextId(),
          type,
          data,
          ...fields,
          ...pickWorkId({ workId }),
        };
        callee = work.addItem(agent, inPrivateThread(message, work.contracts.get(type)), now, out);
      }

      const { record } = callee;
      record.caller = callerLink(caller, request, index);
      if (fields.relay !== undefined) announceSubAgent(work, callee, fields.relay, out);
      if (isNew && priority !== undefined) record.priority = priority;
      if (payers !== undefined) record.payers = payers;
      addRejections(record, caller.record.earlierRejections);
      const placedWithAgent = placementAgent(work.queueFor(callee).agent, type, data);
      if (placedWithAgent !== undefined) record.placedWith = placedWithAgent;

      if (isNew) {
        record.deferred = true;
        // A callee that cannot start yet keeps its message only on disk.
        if (listIndex >= concurrency) callee.message = null;
      } else {
        work.recovery.adopt(callee, context, out);
      }
      work.items.save(callee);
      work.calls.add(callee);
    }

    const count = Math.min(concurrency, list.length);
    for (let started = 0; started < count; started++) {
      if (!this.#startCall(caller, operation, context, out)) break;
    }
  }

  /**
   * Detaches the open callees of the call `at`, or of all calls, and records them in the step log.
   * Returns them so that they can be cancelled.
   */
  leaveCalls(caller: Item, at: number | undefined, out: Effects): Item[] {
    const callees = this.#work.calls.openCallees(caller.key, at);
    for (const callee of callees) this.#detachCallee(caller, callee, out);
    this.#work.calls.detach(caller.key, at);
    return callees;
  }

  /**
   * Detects a deadlock: the callee would queue behind a message that itself waits for the caller.
   * Returns a description of that message, or null.
   */
  findBlocker(caller: Item, callee: Item): string | null {
    const firstInLane = (item: Item): Item | undefined =>
      this.#work.items.get(this.#work.queueFor(item).first(this.#work.laneFor(item)) ?? '');
    const first = firstInLane(callee);
    const queuedBehind = (item: Item): Item | undefined =>
      isQueued(item) ? firstInLane(item) : undefined;
    const awaited = (item: Item): Item[] => this.#work.requests.awaitedChildren(item);
    if (first !== undefined && this.#work.calls.waitsFor(first, caller, queuedBehind, awaited)) {
      return `its message ${first.id}`;
    }

    const lane = this.#work.laneFor(callee);
    if (this.#work.partition === undefined || lane === callee.id) return null;
    const chain = this.#work.calls.callerChain(caller, (item) => this.#work.laneFor(item));
    return chain.includes(laneName(callee.record.agent, lane)) ? 'its message with that key' : null;
  }

  /**
   * Passes a callee's result to its caller. An error fails the whole call. Otherwise the next
   * deferred callee starts, or the call ends if none is left.
   */
  answerCaller(callee: Item, ending: Ending, context: Context, out: ColdEffects): void {
    const { key, at, index, reserve, name = callee.record.type } = callee.record.caller!;
    const caller = this.#work.items.get(key)!;
    const kind = index === undefined ? 'call' : 'callAll';
    const operation: Operation = { at, kind, name };

    const { open } = this.#work.calls.get(key, at)!;
    open.delete(callee);
    if (ending.error !== undefined) this.#detachCallee(caller, callee, out);
    callee.record.caller = undefined;

    if (ending.error !== undefined) {
      const { earlierRejections, ...error } = ending.error;
      addRejections(caller.record, earlierRejections);
      if (earlierRejections !== undefined) this.#work.items.save(caller);
      return this.#failCall(caller, operation, error, context, out);
    }

    if (index !== undefined) {
      this.#work.items.append(caller, { is: 'part', at, index, value: ending.value ?? null }, out);
    }
    if (open.size > 0) return void this.#startCall(caller, operation, context, out);

    this.#work.calls.detach(key, at);
    if (reserve !== undefined) this.#work.onReservedCallEnded(caller, at, out);
    this.#work.endOperation(caller, operation, index === undefined ? ending : {}, out);
  }

  /** The error with which a call to `agent` ends at once, or null. Counts a recursive call. */
  #findRefusal(caller: Item, agent: string, type: string, now: Millis): StoredError | null {
    if (!this.#work.offers(agent, type)) {
      const detail = 'it no longer offers this contract';
      const error = handlerFailure(agent, type, { reason: 'not-found', detail });
      // With `mayReassign`, the broker offers the request to the other shards.
      return { ...error, fields: { mayReassign: true } };
    }

    if (!this.#work.calls.isRecursive(caller, agent)) return null;
    const loop = this.#router.countLoop(caller.record.correlation, type, agent, now);
    return loop === null ? null : handlerFailure(agent, type, loop);
  }

  /**
   * Queues the next deferred callee. Returns false if that would deadlock, which fails the whole
   * operation.
   */
  #startCall(caller: Item, operation: Operation, context: Context, out: ColdEffects): boolean {
    const callee = this.#work.calls.get(caller.key, operation.at)?.nextDeferred();
    if (callee === undefined) return true;

    const { record } = callee;
    const blocker = this.findBlocker(caller, callee);
    if (blocker !== null) {
      const { agent, type } = record;
      const message = `the call of ${type} by ${caller.record.agent} would deadlock: ${agent} handles the ordering key ${this.#work.laneFor(callee).slice(0, 200)} in order, and ${blocker} waits for this caller; use another key, or emit the message`;
      this.#failCall(caller, operation, { kind: 'deadlock', message }, context, out);
      return false;
    }

    record.deferred = undefined;
    record.remote = this.#router.remotePartition(
      record.agent,
      record.orderingKey,
      callee.id,
      record.placedWith,
    );

    const ending = this.#work.recovery.adopt(callee, context, out);
    if (ending !== undefined) {
      record.deferred = true; // so that `finish` does not look for it in a queue
      this.#work.finish(callee, ending, context, out);
    } else if (record.remote === undefined) {
      this.#work.deadlines.set(callee, record.at, undefined, out);
      this.#work.items.save(this.#work.enqueue(callee, context.now));
    } else {
      this.#router.delegate(callee, out);
    }
    return true;
  }

  #failCall(
    caller: Item,
    operation: Operation,
    error: StoredError,
    context: Context,
    out: ColdEffects,
  ): void {
    this.#work.cancellation.cancel(this.leaveCalls(caller, operation.at, out), context, out);
    this.#work.endOperation(caller, operation, { error }, out);
  }

  /**
   * Detaches a callee from its caller. Unless the callee is still deferred, both remember each
   * other, so that a repeated call can continue it. The callee gets an `owner`. The caller gets a
   * `left` entry in its step log, and `leftIn` lists the other partitions that have such callees.
   */
  #detachCallee(caller: Item, callee: Item, out: Effects): void {
    const { record, id } = callee;
    const { at, index = 0, reserve } = record.caller!;
    if (reserve !== undefined) this.#work.onReservedCallEnded(caller, at, out);
    record.caller = undefined;
    if (record.deferred === true) return;

    const { leftIn = [] } = caller.record;
    const { remote } = record;
    const isNewPartition = remote !== undefined && !leftIn.includes(remote);
    record.owner = caller.key;
    caller.record.leftIn = isNewPartition ? [...leftIn, remote] : leftIn;
    this.#work.items.save(callee);
    this.#work.items.append(caller, { is: 'left', at, index, id }, out);
  }
}

function parseStaged({ isRepeated }: CallRequest, staged: Json, index: number): RepeatedCall {
  return isRepeated === true ? (staged as unknown as RepeatedCall) : { index, data: staged };
}

/** What a callee stores about the call that waits for it. Only that of a `callAll` has `index`. */
function callerLink({ key }: Item, request: CallRequest, index: number): ItemRecord['caller'] {
  const { at, kind, name, type = name, reserve } = request;
  if (kind !== 'call') return { key, at, index };
  const link = name === type ? { key, at } : { key, at, name };
  return reserve ? { ...link, reserve } : link;
}
