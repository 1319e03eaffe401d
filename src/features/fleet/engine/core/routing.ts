/**
 * Decides where a message goes: to which agents, to which partition of a cluster, and whether it is
 * an output. It also stops messages that keep going around a cycle of agents. A stand-in is a local
 * item that waits for an item in another partition.
 */
import type { Id, Millis, HighChurnMap } from '../../../../core/kernel/index.ts';
import type { Context } from '../../../../core/ports/index.ts';
import type { Refusal } from '../../../../core/protocol/index.ts';
import { isHeld, OUTPUT_AGENT } from './approvals.ts';
import type { EmittedKeys } from './emitted-keys.ts';
import type { InputOptions } from './input-options.ts';
import type { Item } from './items.ts';
import { destinationPartition, readLane, placementAgent } from './partitions/layout.ts';
import type { Lifecycle, Route } from './lifecycle.ts';
import { type consumersByAgent, type FlowAgent, type FlowPlan, receivedTypes } from './plan.ts';
import type { Recovery } from './recovery.ts';
import type { FlowMessage } from './handlers/run-payload.ts';
import type { TrackedInput } from './partitions/streams.ts';
import { linkMessage } from './retention/user-index.ts';
import { withUser } from './users.ts';
import { indexName } from './reports/views.ts';
import { inPrivateThread } from './threads.ts';
import { pickRejections } from './rejections.ts';
import type { ColdEffects, Effects } from './tables.ts';

// The most messages that one input may send around a cycle of agents without a timer in between.
const LOOPED_MAX = 10_000;
const TRACKED_INPUTS_MAX = 4_096; // the number of recent inputs whose loops are counted

/** What the router uses of `Workload`. */
export interface RoutingHost extends Lifecycle {
  readonly options: FlowPlan;
  readonly consumers: ReturnType<typeof consumersByAgent>;
  readonly followed: HighChurnMap<Id, TrackedInput>;
  readonly recovery: Recovery;
  readonly emittedKeys: EmittedKeys;
  addItem(agent: string, message: FlowMessage, now: Millis, out: Effects): Item;
  accept(
    agent: string,
    message: FlowMessage,
    options: InputOptions | undefined,
    mayWait: boolean,
    context: Context,
    out: ColdEffects,
  ): Item;
  publish(message: FlowMessage, out: ColdEffects): void;
}

export class MessageRouter {
  /** The agents that receive each contract, by type. */
  readonly receivers: Map<string, string[]> = new Map();
  readonly #work: RoutingHost;

  constructor(work: RoutingHost, agents: readonly FlowAgent[]) {
    this.#work = work;
    for (const agent of agents) {
      for (const type of receivedTypes(agent)) {
        this.receivers.set(type, [...(this.receivers.get(type) ?? []), agent.name]);
      }
    }
  }

  /**
   * Gives a message to each agent that receives it, and publishes it if it is an output of the
   * flow.
   */
  route(given: FlowMessage, route: Route, context: Context, out: ColdEffects): void {
    const contract = this.#work.contracts.get(given.type);
    // A retried dead letter has its user already, and stays in its thread.
    const isRetry = route.only !== undefined && route.options === undefined;
    const message = withUser(isRetry ? given : inPrivateThread(given, contract), contract ?? {});
    linkMessage(given, message, out);

    if (route.only !== undefined) return this.#deliver(route.only, message, route, context, out);
    for (const agent of this.receivers.get(message.type) ?? []) {
      this.#deliver(agent, message, route, context, out);
    }

    if (!this.#work.options.outputs.some(({ type }) => type === message.type)) return;
    if (route.isHeld === true || isHeld(message)) {
      this.#work.enqueueNew(OUTPUT_AGENT, message, context.now, out);
    } else {
      this.#work.publish(message, out);
    }
  }

  /**
   * Sends the message of a stand-in to its partition. If the message is not in memory, this is
   * called again once it is.
   */
  delegate(
    standIn: Item,
    out: ColdEffects,
    options: InputOptions | undefined = inheritedOptions(standIn),
  ): void {
    const { record, message } = standIn;
    record.unsent = message === null ? true : undefined;
    this.#work.items.save(standIn);
    if (message === null) return this.#work.readMessage(standIn, out);

    const caller = this.#work.items.get(record.caller?.key ?? '');
    const callerFields = caller && {
      owner: caller.key,
      callers: this.#work.calls.callerChain(caller, (item) => this.#work.laneFor(item)),
    };
    const fields = {
      agent: record.agent,
      isAwaited: true,
      ...callerFields,
      ...(record.parent && { parent: record.parent }),
      ...(record.payers && { payers: record.payers }),
      ...pickRejections(record),
      ...this.#trackingFields(message),
      ...(options && { options }),
    } as const;
    this.#work.partition!.forward(record.remote!, message, fields, out);
    standIn.message = null;
  }

  /** The partition that handles a message, or undefined if that is this partition. */
  remotePartition(
    agent: string,
    orderingKey: string | undefined,
    id: Id,
    name: string = agent,
  ): number | undefined {
    const { partition } = this.#work;
    if (partition === undefined) return undefined;
    const { order } = this.#work.lines.get(agent)!.agent;
    const to = destinationPartition(
      partition.layout,
      { name, order },
      orderingKey,
      id,
      partition.number,
    );
    return to === partition.number ? undefined : to;
  }

  trackInput(correlation: Id, at: Millis): TrackedInput {
    const known = this.#work.followed.get(correlation);
    if (known !== undefined) return known;

    const input = { at, looped: 0, since: 0 };
    this.#work.followed.set(correlation, input);
    if (this.#work.followed.size > TRACKED_INPUTS_MAX) {
      for (const [oldest] of this.#work.followed) {
        this.#work.followed.delete(oldest);
        break;
      }
    }
    return input;
  }

  countLoop(correlation: Id, type: string, agent: string, now: Millis): Refusal | null {
    const input = this.trackInput(correlation, now);
    input.looped += 1;
    if (input.looped <= LOOPED_MAX) return null;
    const detail = `one input caused more than ${LOOPED_MAX} messages in a cycle, most recently ${type} for ${agent}: check the agents for a loop`;
    return { reason: 'over-budget', detail };
  }

  /** Gives a message to one agent, in this partition or another. */
  #deliver(
    agent: string,
    message: FlowMessage,
    route: Route,
    context: Context,
    out: ColdEffects,
  ): void {
    const work = this.#work;
    const { id, type, correlation } = message;
    const { from, only, resultId, inputKey, options } = route;
    const itemKey = `${agent}/${id}`;
    // Skip a duplicate, which can occur for messages that the host does not deduplicate.
    if (work.items.get(itemKey) !== undefined) return;

    const isCyclic = from !== undefined && work.consumers.get(from)?.cyclic.has(agent) === true;
    const refusal = isCyclic ? this.countLoop(correlation, type, agent, context.now) : null;
    if (refusal !== null) {
      work.recovery.storeDeadLetter(agent, message, refusal, null, context, out);
    } else if (only !== undefined || !this.#forward(agent, message, route, context.now, out)) {
      const mayWait = only === undefined;
      const { record } = work.accept(agent, message, options, mayWait, context, out);
      record.resultId = resultId;
      if (route.parent !== undefined) record.parent = route.parent;
      if (route.payers !== undefined) record.payers = route.payers;
    }

    if (inputKey === undefined) return;
    const item = work.items.get(itemKey);
    if (item === undefined) return;
    work.items.setInputKey(item, inputKey);

    if (options?.name === undefined) return;
    // Store the chosen id with the data's checksum, which reveals when the id is reused with other
    // data.
    const checksum = inputKey.split(' ')[1]!;
    item.record.view = { time: message.time, ...item.record.view, name: options.name, checksum };
    indexName(item, out);
  }

  /**
   * Forwards a message to the partition that handles it for this agent. Returns false if that is
   * this partition.
   */
  #forward(
    agent: string,
    message: FlowMessage,
    route: Route,
    now: Millis,
    out: ColdEffects,
  ): boolean {
    const { resultId, parent, payers, options } = route;
    if (this.#work.partition === undefined) return false;

    const { type, data, id } = message;
    // A request for a shard must stay in its region. `place` is then the agent whose placement it
    // follows.
    const place = placementAgent(this.#work.lines.get(agent)!.agent, type, data);
    // Without an ordering key, duplicates meet in the partition of their idempotency key.
    let key = readLane(this.#work.contracts.get(type)!, data, message.user);
    if (options?.mayBeDuplicate === true) key ??= this.#work.emittedKeys.keyFor(message);
    const to = this.remotePartition(agent, key, id, place);
    if (to === undefined) return false;

    if (resultId === undefined) {
      const fields = { agent, ...this.#trackingFields(message), ...(options && { options }) };
      this.#work.partition.forward(to, message, fields, out);
    } else {
      const standIn = this.#work.addItem(agent, message, now, out);
      standIn.record.resultId = resultId;
      if (parent !== undefined) standIn.record.parent = parent;
      if (payers !== undefined) standIn.record.payers = payers;
      standIn.record.remote = to;
      this.delegate(standIn, out, options);
    }
    return true;
  }

  #trackingFields({ correlation }: FlowMessage): { readonly followed?: TrackedInput } {
    const followed = this.#work.followed.get(correlation);
    return followed === undefined ? {} : { followed: { ...followed } };
  }
}

/** Whether the item is in its agent's queue. */
export function isQueued({ record }: Item): boolean {
  return (
    record.deferred === undefined && record.remote === undefined && record.delayed === undefined
  );
}

/** The options that the item's emitted messages and calls inherit. */
export function inheritedOptions({ record: { priority } }: Item): InputOptions | undefined {
  return priority === undefined ? undefined : { priority };
}
