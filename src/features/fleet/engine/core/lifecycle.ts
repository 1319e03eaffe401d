/**
 * The interface of `Workload` (`workload.ts`), which moves the items of a flow actor through their
 * life cycle. An item is one message at one agent. Cancellation, recovery, delays and per-key
 * limits depend on this interface, which avoids import cycles.
 */
import type { Id, Millis } from '../../../../core/kernel/index.ts';
import type { Context } from '../../../../core/ports/index.ts';
import type { Contract } from '../../../../core/protocol/index.ts';
import type { Approvals } from './approvals.ts';
import type { Archive } from './retention/archive.ts';
import type { Calls } from './handlers/calls.ts';
import type { EventDetails, FlowEvent } from './reports/events.ts';
import type { InputOptions } from './input-options.ts';
import type { Item, Items } from './items.ts';
import type { AgentQueue } from './limits/agent-queue.ts';
import type { Partition } from './partitions/partition.ts';
import type { Retained, RetainedItems } from './retention/retained.ts';
import type { Series } from './reports/series.ts';
import type { FlowMessage } from './handlers/run-payload.ts';
import type { Counters } from './reports/status.ts';
import type { Ending, Operation } from './handlers/steps.ts';
import type { Waits } from './handlers/waits.ts';
import type { ColdEffects, Effects } from './tables.ts';

/** How a message is routed. */
export interface Route {
  /** The agent that emitted it. */
  readonly from?: string | undefined;
  /**
   * The only agent that receives it: the target of a gather, or the agent whose dead letter is
   * being retried.
   */
  readonly only?: string | undefined;
  readonly resultId?: Id | undefined;
  /** For a message from `ctx.start`: the key of the item that started it. */
  readonly parent?: string | undefined;
  readonly payers?: readonly string[] | undefined;
  /** The value for `ItemRecord.inputKey`, which identifies duplicates of an input. */
  readonly inputKey?: string | undefined;
  /** Whether the message needs approval before it becomes an output of the flow. */
  readonly isHeld?: boolean;
  readonly options?: InputOptions | undefined;
}

/**
 * The parts and operations of a flow actor that its helper classes use. `workload.ts` documents the
 * methods. `lines` are the agents' queues, by agent name. An item's lane is its ordering key: the
 * items of one lane run one after the other.
 */
export interface Lifecycle {
  readonly contracts: ReadonlyMap<string, Contract>;
  readonly lines: ReadonlyMap<string, AgentQueue>;
  readonly items: Items;
  readonly waits: Waits;
  readonly calls: Calls;
  readonly approvals: Approvals;
  readonly archive: Archive;
  readonly counters: Counters;
  readonly series: Series;
  readonly partition: Partition | undefined;
  /**
   * Stops items. An `owner` is the key of an item that has called other items. See
   * `cancellation.ts`.
   */
  readonly cancellation: {
    disown(owner: string): void;
    markCancelled(item: Item): void;
    cancelInput(id: Id, context: Context, out: ColdEffects, by?: string): number;
    cancel(items: Item[], context: Context, out: ColdEffects): number;
  };
  /** Keeps the progress of failed items, so that a retry can continue them. See `recovery.ts`. */
  readonly recovery: {
    readonly retained: RetainedItems;
    retain(item: Item, kept: Omit<Retained, 'correlation' | 'owner'>, out: ColdEffects): void;
    restart(item: Item, salt: Id, out: ColdEffects): void;
  };
  /** Deduplicates emitted messages. See `emitted-keys.ts`. */
  readonly emittedKeys: {
    keep(item: Item): void;
    reclaim(item: Item, now: Millis, out: ColdEffects): void;
  };
  readonly onWithdrawn: (item: Item, out: Effects) => void;
  route(message: FlowMessage, route: Route, context: Context, out: ColdEffects): void;
  enqueueNew(
    agent: string,
    message: FlowMessage,
    now: Millis,
    out: Effects,
    priority?: number,
  ): Item;
  queueFor(item: Item): AgentQueue;
  laneFor(item: Item): string;
  offers(agent: string, type: string): boolean;
  enqueue(item: Item, now: Millis): Item;
  requeue(item: Item): void;
  withdraw(item: Item, now: Millis, out: Effects): void;
  wake(item: Item): void;
  readMessage(item: Item, out: ColdEffects): void;
  leaveCalls(caller: Item, at: number | undefined, out: Effects): Item[];
  dropOperations(item: Item, context: Context, out: ColdEffects): void;
  remove(item: Item, isRetained: boolean, now: Millis, out: ColdEffects): void;
  finish(item: Item, ending: Ending, context: Context, out: ColdEffects): void;
  reportEnding(item: Item, ending: Ending, context: Context, out: ColdEffects): void;
  event(item: Item, kind: FlowEvent['kind'], details: EventDetails, out: Effects): void;
  publishEvent(event: FlowEvent, out: Effects): void;
  endOperation(
    item: Item,
    operation: Operation,
    ending: Ending & { readonly child?: Id },
    out: Effects,
  ): void;
  findBlocker(caller: Item, callee: Item): string | null;
  agentAddress(agent: string): string;
}
