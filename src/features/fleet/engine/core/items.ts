/**
 * The open items of a flow actor. An item is one message at one agent that has not finished it. Its
 * record is small and stays in memory. Its message and its step log are cold records, which are
 * written once and read from disk when needed.
 *
 * A run is one call of the handler. An attempt spans several runs if the handler is suspended in
 * between. In a cluster, a stand-in is a local item that waits for the result of an item in another
 * partition.
 */
import { type Id, type Json, type Millis, HighChurnMap } from '../../../../core/kernel/index.ts';
import type { FailedAttempt, TableOf } from '../../../../core/ports/index.ts';
import {
  NO_TRACE,
  pickTraceContext,
  unpackTrace,
  type TraceContext,
} from '../../../../core/ports/trace-context.ts';
import type { Contract, Refusal } from '../../../../core/protocol/index.ts';
import { referencedBlob } from '../../../../core/protocol/stored-payload.ts';
import type { MessageMetadata } from '../../../../core/structures/message-metadata.ts';
import type { Amount, Spend } from './limits/budgets.ts';
import type { Attributes } from './input-options.ts';
import { readLane } from './partitions/layout.ts';
import type { FlowMessage } from './handlers/run-payload.ts';
import {
  type Failure,
  STEP_TABLE,
  type StepEntry,
  stepKey,
  type UnreportedCalls,
} from './handlers/steps.ts';
import type { Rejection } from './rejections.ts';
import type { ThreadPlace } from './threads.ts';
import type { Effects } from './tables.ts';

export const ITEM_TABLE: TableOf<'item', ItemRecord> = 'item';
export const PAYLOAD_TABLE = 'payload';

// JSON escaping at most doubles this, which still fits into a record.
const TEXT_CHARS_MAX = 100_000;
const NO_TRIES: readonly FailedAttempt[] = [];

/**
 * The call that waits for an item's result: the key of the calling item, and the call's position
 * `at` in its step log.
 */
export interface Caller {
  /** The budget that the caller has reserved until the call ends. */
  readonly reserve?: Spend;
  readonly key: string;
  readonly at: number;
  /** For a `callAll`: the index of this callee in its list. */
  readonly index?: number;
  /** The name of the caller's operation, if it differs from the type of the called contract. */
  readonly name?: string;
}

/**
 * Crashes of the process during an item's runs, since it last stored a step. They identify a
 * message that causes crashes.
 */
export interface Crashes {
  readonly count: number;
  /** The number of those crashes in which no other handler was running. */
  readonly alone: number;
  /** The length of the step log at the last crash. */
  readonly log: number;
}

/**
 * The idempotency key that an emitted message has taken. `owner` is the partition that stores it,
 * if that is another one.
 */
export interface HeldKey {
  readonly hash: string;
  readonly owner?: number;
}

/** What callers can see of a message while it runs. See `views.ts`. */
export interface View extends MessageMetadata {
  /** When the message was sent. */
  readonly time: Millis;
  /** Set if the view is kept for as long as its thread. */
  thread?: ThreadPlace;
  /**
   * In a thread: the message's stored data, until the handler writes to the stream. A turn that
   * never begins has nothing else.
   */
  data?: Json;
  name?: string;
  /** Set if the attribute index lists its chosen id, so that it is found without its user. */
  isNameIndexed?: true;
  /**
   * The checksum of the message's data, which reveals when its chosen id (`name`) is reused with
   * other data.
   */
  checksum?: string;
  attributes?: Attributes;
  /** The number of batches in its stream. */
  batches?: number;
  /** The token of the last stream write that was applied, for deduplication. */
  written?: string;
}

/** The stored fields of an item. Its key is `<agent>/<message id>`. */
export class ItemRecord {
  agent = '';
  type = '';
  correlation = '' as Id;
  /**
   * The item's position in the order of arrival of all items. `at` is when it arrived or its delay
   * ended, in host time.
   */
  order = 0;
  at: Millis = 0;
  /** The message's ordering key, as `readLane` returns it. */
  orderingKey: string | undefined = undefined;
  /** Whether its activity was started, so that the host will deliver an outcome. */
  running = false;
  /** While the item runs, the start of the run. Otherwise the earliest time of the next attempt. */
  from: Millis = 0;
  tries: readonly FailedAttempt[] = NO_TRIES;
  /** The number of failed attempts that are no longer listed in `tries`. */
  unlisted: number | undefined = undefined;
  /** The canary version that ran the last attempt. Undefined for the stable version. */
  edition: string | undefined = undefined;
  /**
   * The number of failed attempts that no longer count against `maxAttempts`: attempts before the
   * last successful operation, and attempts of another version of the agent.
   */
  before: number | undefined = undefined;
  /**
   * Set when the canary has failed permanently on this item, so that the stable version takes it
   * over.
   */
  returned: true | undefined = undefined;
  /** The number of runs that have started. */
  run: number | undefined = undefined;
  /** The length of the step log. */
  log: number | undefined = undefined;
  /** The time that the handler sees as `now`, if it differs from `from`. */
  now: Millis | undefined = undefined;
  /**
   * `suspended` lasts until a wait ends, and `approval` until an operator decides. `resumed` means
   * that the next run continues the attempt.
   */
  wait: 'suspended' | 'approval' | 'resumed' | undefined = undefined;
  /**
   * The number of `ctx.spend` calls outside steps that this attempt has reported, so that a replay
   * does not count them again.
   */
  spends: number | undefined = undefined;
  declare unreported?: UnreportedCalls | undefined;
  /** What its runs have spent, for the ledger. */
  usage: { readonly tokens: number; readonly usd: number; readonly isEstimate?: true } | undefined =
    undefined;
  /**
   * The spending that counts against `maxCostUsd`. Unlike `usage`, it is kept when a dead letter is
   * retried.
   */
  declare spentUsd?: number;
  /** The id under which its result is stored. */
  resultId: Id | undefined = undefined;
  caller: Caller | undefined = undefined;
  /**
   * Set for a callee (an item that was called) of a `callAll` that is not queued yet, because of
   * the call's concurrency limit.
   */
  deferred: true | undefined = undefined;
  /**
   * Set while a cancelled item is still stopping, or is running its compensations (the undo
   * functions of `ctx.onAbort`).
   */
  cancelled: true | undefined = undefined;
  crashes: Crashes | undefined = undefined;
  /**
   * Why the item becomes a dead letter, which happens as soon as its message has been read from
   * disk.
   */
  refusal: Refusal | undefined = undefined;
  /**
   * Set for a stand-in: the partition that handles the message. A stand-in is in no queue, and only
   * passes on the result.
   */
  remote: number | undefined = undefined;
  /** Set for a stand-in whose message still has to be read from disk and sent. */
  unsent: true | undefined = undefined;
  /** The partition with the stand-in that waits for this item. */
  origin: number | undefined = undefined;
  /**
   * For a call from another partition: the agents and the ordering keys of the handlers that wait
   * for it.
   */
  callers: readonly string[] | undefined = undefined;
  /** The packed trace context of its latest run, once that run has reported one. */
  trace: string | undefined = undefined;
  /**
   * Set if the idempotency keys of its steps depend on their names instead of their positions. A
   * step then also keeps one position in the log across its retries. The item's first run sets it.
   */
  named: true | undefined = undefined;
  /** For an input with an idempotency key: `<digest of the key> <checksum of the data>`. */
  inputKey: string | undefined = undefined;

  // The `declare` fields below are rare, and take no memory until they are set.
  /** Why its last run failed, while `refusal` is set. */
  declare failure?: Failure | undefined;
  /** A salt that is added to all its idempotency keys after a restart from the top. */
  declare restart?: string | undefined;
  /** A salt that is added to the idempotency keys of its steps after a retry from a given step. */
  declare repeat?: string | undefined;
  /**
   * A salt for the work ids of its calls, after a canary has left callees whose work may have been
   * undone.
   */
  declare callSalt?: string | undefined;
  /**
   * Set for a retried dead letter that failed because its step log did not match its handler. If
   * the log still does not match, the item restarts from the top.
   */
  declare restartsOnMismatch?: true | undefined;
  /**
   * The key of the calling item, if the caller is in another partition or no longer waits for this
   * item. The caller may make the call again.
   */
  declare owner?: string | undefined;
  /**
   * Set if this item has left callees behind: they failed or were cancelled, and their progress is
   * kept in case it repeats the call. The list has the other partitions that keep such callees, and
   * is empty if all are local.
   */
  declare leftIn?: readonly number[] | undefined;
  /** Set once its runs only replay the handler to find and run its compensations. */
  declare compensating?: true | undefined;
  /** The names of its unfinished shields. See `cancellation.ts`. */
  declare shields?: readonly string[] | undefined;
  /** The tokens of the leases whose work has failed while its handler went on. See `leases.ts`. */
  declare endedLeases?: readonly string[] | undefined;
  /** When the stop of a chat reached it. While it has a shield, it is not cancelled yet. */
  declare stoppedAt?: Millis | undefined;
  /** Set if it must not start before its cancelled callees have stopped. */
  declare awaitsCallees?: true | undefined;
  /** Set while it is suspended and one of its operations waits for a budget. */
  declare overBudget?: true | undefined;
  declare view?: View | undefined;
  declare priority?: number | undefined;
  declare user?: string | undefined;
  /**
   * For a message from `ctx.start`: the key of the item that started it, and may wait for its
   * result.
   */
  declare parent?: string | undefined;
  /**
   * Set while the item waits outside the queue until `from`. `date` is that time on the wall clock.
   * If the item is debounced, `since` is when its burst of messages began.
   */
  declare delayed?: { readonly date?: number; readonly since?: Millis } | undefined;
  /** Until its handler has started: when it becomes a dead letter instead, in host time. */
  declare expiresAt?: Millis | undefined;
  /** The hash of its idempotency field, while that is being looked up. See `emitted-keys.ts`. */
  declare uncheckedKey?: string | undefined;
  /** Set if another partition looks that hash up. */
  declare hasClaimedKey?: true | undefined;
  /** Set from that lookup until its handler has run. */
  declare heldKey?: HeldKey | undefined;
  /** Set when a step's next attempt is due, so that the next run counts against the rate limits. */
  declare isRetryDue?: true | undefined;
  /** How many of its listed failures are those of steps, which were retried without the handler. */
  declare stepFailures?: number | undefined;
  /** Set if its handler has continued after it was suspended, until the next run starts. */
  declare isWoken?: true | undefined;
  /** The step whose next attempt waits for an earlier one that has not stopped. */
  declare overrun?: string | undefined;
  /**
   * Its attempts since the last successful operation that failed because a service was down, and
   * the time of the first.
   */
  declare outage?: { readonly since: Millis; readonly failures: number } | undefined;
  /** For a callee that must run on the same nodes as another agent: the name of that agent. */
  declare placedWith?: string | undefined;
  /**
   * The hash of the key, such as a customer, under which the agent's `perKey` limits count this
   * item.
   */
  declare limitKey?: string | undefined;
  /**
   * Whether the item has requested or received the permit that it needs to run under `perKey`
   * limits (see `key-limits.ts`).
   */
  declare permit?: 'asked' | 'granted' | undefined;
  /** For a shard with instances: the one that its permit names. */
  declare instance?: string | undefined;
  /** The contract type that this instance serves first. */
  declare role?: string | undefined;
  /**
   * Under a `perKey` budget: what the item may still spend. If a step needs more than that,
   * `wanted` is the step's amount.
   */
  declare allowance?: Amount | undefined;
  declare wanted?: Amount | undefined;
  /** The accounts of its callers, which it spends from besides its own. See `payers.ts`. */
  declare payers?: readonly string[] | undefined;
  /**
   * The rejections of its message, of its callees, and those that its caller knew of. See
   * `rejections.ts`.
   */
  declare earlierRejections?: readonly Rejection[] | undefined;
}

export interface Admission {
  readonly ceiling: Spend | undefined;
  /** The call sites of a step that states no cost. */
  readonly sites: readonly string[];
  spent: Amount;
}

export class Item {
  readonly key: string;
  readonly id: Id;
  readonly record: ItemRecord;
  /** The message, or null while it is only on disk. */
  message: FlowMessage | null = null;
  /**
   * The length of the step log at the last entry that lets the handler continue: the end of an
   * operation or of a pause.
   */
  endedAt = 0;
  /**
   * The lists that the current run has sent in parts, such as the arguments of a `callAll`, by
   * operation position.
   */
  staged: Map<number, Json[]> | null = null;
  /** What its running steps have reserved from its allowance, by operation position. */
  declare reserved?: Map<number, Amount> | undefined;
  /** The operations that the budgets have admitted in its current run, by position. */
  declare admitted?: Map<number, Admission> | undefined;
  /** Whether a model call inside one of its running steps waits for a budget. */
  declare hasWaitingCall?: boolean;
  /** The error of a step without retry options that has failed in its current run. */
  declare stepError?: string | undefined;
  /** When it first and last failed since an operation succeeded, in host time. */
  declare failing?: { readonly first: Millis; readonly latest: Millis } | undefined;

  constructor(id: Id, record: ItemRecord, key = `${record.agent}/${id}`) {
    this.key = key;
    this.id = id;
    this.record = record;
  }

  /** The failed attempts of its handler. */
  get failures(): number {
    return this.record.tries.length + (this.record.unlisted ?? 0) - (this.record.stepFailures ?? 0);
  }

  /** The failed attempts that count against its agent's `maxAttempts`. */
  get recentFailures(): number {
    return this.failures - (this.record.before ?? 0);
  }

  /** The failures for which an open circuit breaker holds its next run back. */
  get breakerFailures(): number {
    const { isRetryDue, stepFailures = 0 } = this.record;
    return this.recentFailures + (isRetryDue === true ? stepFailures : 0);
  }

  /** The trace context for what it emits and calls, and for its log entries. */
  get trace(): TraceContext {
    return this.record.trace === undefined
      ? pickTraceContext(this.message ?? NO_TRACE)
      : unpackTrace(this.record.trace);
  }

  /** Its failed attempts so far no longer count against `maxAttempts`. */
  discountFailures(): void {
    this.record.before = this.failures;
    if (this.record.outage !== undefined) this.record.outage = undefined;
  }

  takeStaged(at: number): Json[] {
    const list = this.staged?.get(at) ?? [];
    this.staged?.delete(at);
    return list;
  }
}

export class Items {
  readonly #agents: readonly string[];
  readonly #byKey = new HighChurnMap<string, Item>();
  readonly #byCorrelation = new HighChurnMap<Id, Item | Set<Item>>();
  readonly #byInputKey = new HighChurnMap<string, Item>();
  readonly #changed = new Set<Item>();
  #order = 0;

  constructor(agents: readonly string[]) {
    this.#agents = agents;
  }

  get size(): number {
    return this.#byKey.size;
  }

  get(key: string): Item | undefined {
    return this.#byKey.get(key);
  }

  all(): Iterable<Item> {
    return this.#byKey.values();
  }

  /** The items of one message: one for each agent that has not finished it. */
  forMessage(id: string): Item[] {
    return this.#agents.flatMap((agent) => this.#byKey.get(`${agent}/${id}`) ?? []);
  }

  /**
   * If `id` is an input of the flow: the open items of all messages that it caused. Otherwise the
   * items of the message `id`. The oldest come first.
   */
  causedBy(id: string): Iterable<Item> {
    const found = this.#byCorrelation.get(id as Id);
    return found === undefined ? this.forMessage(id) : found instanceof Item ? [found] : found;
  }

  /**
   * Returns an open item whose input had this idempotency key. `digest` is the first half of
   * `ItemRecord.inputKey`.
   */
  withInputKey(digest: string): Item | undefined {
    return this.#byInputKey.get(digest);
  }

  setInputKey(item: Item, inputKey: string | undefined): void {
    item.record.inputKey = inputKey;
    if (inputKey !== undefined) this.#byInputKey.set(inputKeyDigest(inputKey), item);
  }

  hasCausedBy(id: string): boolean {
    return this.causedBy(id)[Symbol.iterator]().next().done !== true;
  }

  load(key: string, stored: ItemRecord, contract: Contract): Item {
    const item = new Item(
      key.slice(key.indexOf('/') + 1) as Id,
      Object.assign(new ItemRecord(), stored),
      key,
    );
    const { record } = item;
    record.type = contract.type; // share one string among all items, to save memory
    // Likewise, share the id string.
    if (record.correlation === item.id) record.correlation = item.id;
    if (record.resultId === item.id) record.resultId = item.id;
    if (record.tries.length === 0) record.tries = NO_TRIES;
    this.setInputKey(item, record.inputKey);
    this.#order = Math.max(this.#order, record.order);
    this.#index(item);
    return item;
  }

  add(agent: string, message: FlowMessage, contract: Contract, now: Millis, out: Effects): Item {
    const record = new ItemRecord();
    record.agent = agent;
    record.order = this.#order += 1;
    record.at = now;
    const item = new Item(message.id, record);
    this.attach(item, message, contract, out);
    this.#index(item);
    return item;
  }

  /**
   * Renews the arrival time and order of a delayed item that is due, so that it queues behind the
   * items that have arrived meanwhile.
   */
  arriveAgain(item: Item, now: Millis): void {
    Object.assign(item.record, { order: (this.#order += 1), at: now, from: 0 });
    this.save(item);
  }

  /** Call after changing an item's record. `flush` writes it. */
  save(item: Item): void {
    this.#changed.add(item);
  }

  append(item: Item, entry: StepEntry, out: Effects): void {
    const index = item.record.log ?? 0;
    out.put(STEP_TABLE, stepKey(item.key, index), entry);
    item.record.log = index + 1;
    if (entry.is === 'ended' || entry.is === 'due') item.endedAt = index + 1;
    this.save(item);
  }

  clearLog(item: Item, out: Effects): void {
    deleteLog(item.key, item.record.log, out);
    item.record.log = undefined;
    item.endedAt = 0;
    this.save(item);
  }

  remove(item: Item, keepsLog: boolean, out: Effects): void {
    const { correlation, inputKey } = item.record;
    if (!keepsLog) this.clearLog(item, out);
    this.save(item);
    out.put(PAYLOAD_TABLE, item.key, null);
    this.#byKey.delete(item.key);
    if (inputKey !== undefined && this.#byInputKey.get(inputKeyDigest(inputKey)) === item) {
      this.#byInputKey.delete(inputKeyDigest(inputKey));
      // If another agent still has the message, index its item under the input's key instead.
      for (const other of this.forMessage(item.id)) this.setInputKey(other, other.record.inputKey);
    }
    const sameInput = this.#byCorrelation.get(correlation);
    if (sameInput instanceof Set) sameInput.delete(item);
    if (!(sameInput instanceof Set) || sameInput.size === 0) {
      this.#byCorrelation.delete(correlation);
    }
  }

  /** Writes each changed record once. */
  flush(out: Effects): void {
    if (this.#changed.size === 0) return;
    for (const item of this.#changed) {
      out.put(
        ITEM_TABLE,
        item.key,
        this.#byKey.get(item.key) === item ? storedForm(item.record) : null,
      );
    }
    this.#changed.clear();
  }

  /** Stores the item's message, and copies into its record what must stay in memory. */
  attach(item: Item, message: FlowMessage, contract: Contract, out: Effects): void {
    const { record } = item;
    record.type = message.type;
    record.correlation = message.correlation;
    if (message.user !== undefined) record.user = message.user;
    record.orderingKey = readLane(contract, message.data, message.user, message.id);
    item.message = message;
    out.put(PAYLOAD_TABLE, item.key, encodeMessageRecord(message));
    this.save(item);
  }

  #index(item: Item): void {
    const { correlation } = item.record;
    this.#byKey.set(item.key, item);
    const sameInput = this.#byCorrelation.get(correlation);
    if (sameInput instanceof Set) {
      sameInput.add(item);
    } else {
      this.#byCorrelation.set(
        correlation,
        sameInput === undefined ? item : new Set([sameInput, item]),
      );
    }
  }
}

export function deleteLog(itemKey: string, length: number | undefined, out: Effects): void {
  for (let index = 0; index < (length ?? 0); index++) {
    out.put(STEP_TABLE, stepKey(itemKey, index), null);
  }
}

function inputKeyDigest(inputKey: string): string {
  return inputKey.split(' ', 1)[0]!;
}

/**
 * Encodes a record of `PAYLOAD_TABLE`. The message is stored as text if possible, which keeps the
 * order of its fields. A replayed handler may depend on that order.
 */
export function encodeMessageRecord(message: FlowMessage): Json {
  const text = referencedBlob(message.data) === null ? JSON.stringify(message) : null;
  return text !== null && text.length <= TEXT_CHARS_MAX ? text : (message as unknown as Json);
}

/** Reads a record of `PAYLOAD_TABLE`. */
export function decodeMessageRecord(record: Json): FlowMessage {
  return (typeof record === 'string' ? JSON.parse(record) : record) as FlowMessage;
}

function storedForm(record: ItemRecord): ItemRecord {
  const stored: Partial<Record<keyof ItemRecord, unknown>> = {};
  for (const name in record) {
    const value = record[name as keyof ItemRecord];
    if (value !== undefined) stored[name as keyof ItemRecord] = value;
  }
  return stored as ItemRecord;
}
