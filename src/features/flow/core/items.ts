/**
 * The open items of a flow: one for each message and agent that has not finished it. An item's record is small and stays in memory.
 * Its message and its step log are cold records, each written once.
 */
import { type Id, type Json, type Millis, PassingMap } from '../../../core/kernel/index.ts';
import { type Effects, NO_TRACE, type TraceContext, traceOf, type Tried, unpackTrace } from '../../../core/ports/index.ts';
import { blobOf, type Contract, type Refusal } from '../../../core/protocol/index.ts';
import type { Amount, Spend } from './budgets.ts';
import type { Attributes } from './input-options.ts';
import { orderingKeyOf } from './layout.ts';
import type { FlowMessage } from './speech.ts';
import { type Failure, STEP_TABLE, type StepEntry, stepKey } from './steps.ts';

export const ITEM_TABLE = 'item';
export const PAYLOAD_TABLE = 'payload';

const TEXT_CHARS_MAX = 100_000; // quoting at most doubles it, which a record still holds
const NO_TRIES: readonly Tried[] = [];

/** The operation that waits for an item's result. */
export interface Caller {
  /** What the caller has set aside until the call ends. */
  readonly reserve?: Spend;
  readonly key: string;
  readonly at: number;
  /** For a `callAll`: the position of this call in it. */
  readonly index?: number;
  /** The name of the operation, if that is not the called contract. */
  readonly name?: string;
}

/** Crashes of the process during an item's runs, since it last stored a step. */
export interface Crashes {
  readonly count: number;
  /** Those in which no other handler was running. */
  readonly alone: number;
  /** The length of the step log at the last one. */
  readonly log: number;
}

/** See `views.ts`. */
export interface View {
  /** When the message was sent. */
  readonly time: Millis;
  name?: string;
  /** That of the receipt, by which a repeated name with other data is recognised. */
  checksum?: string;
  attributes?: Attributes;
  /** The number of batches in its stream. */
  batches?: number;
  /** The last write that was applied. */
  written?: string;
}

/** The stored fields of an item. Its key is `<agent>/<message id>`. */
export class ItemRecord {
  agent = '';
  type = '';
  correlation = '' as Id;
  /** The order of arrival among all items. */
  order = 0;
  at: Millis = 0;
  /** The canonical JSON of the message's ordering key. */
  orderingKey: string | undefined = undefined;
  /** Its activity was started, so the host will deliver an outcome. */
  running = false;
  /** If running, since when; otherwise the earliest time of the next attempt. */
  from: Millis = 0;
  tries: readonly Tried[] = NO_TRIES;
  /** Failed attempts that are no longer listed in `tries`. */
  unlisted: number | undefined = undefined;
  /** The canary version of the last attempt. */
  edition: string | undefined = undefined;
  /** Failed attempts that no longer count: those before its last progress, and those of the other version. */
  before: number | undefined = undefined;
  /** The canary gave up, so the stable version takes over. */
  returned: true | undefined = undefined;
  run: number | undefined = undefined;
  /** The length of the step log. */
  log: number | undefined = undefined;
  /** The handler's `now`, if it is not `from`. */
  now: Millis | undefined = undefined;
  /** `suspended`: until a wait ends. `approval`: until an operator decides. `resumed`: the next run continues the attempt. */
  wait: 'suspended' | 'approval' | 'resumed' | undefined = undefined;
  spends: number | undefined = undefined;
  /** What its runs have spent, for the ledger. */
  usage: { readonly tokens: number; readonly usd: number } | undefined = undefined;
  /** What counts against `maxCostUsd`. Unlike `usage`, it outlasts a dead letter. */
  declare spentUsd?: number;
  /** The id under which its result is stored. */
  resultId: Id | undefined = undefined;
  caller: Caller | undefined = undefined;
  /** A call of a `callAll` that is not queued yet, because of its concurrency. */
  deferred: true | undefined = undefined;
  /** Cancelled, and still stopping or compensating. */
  cancelled: true | undefined = undefined;
  crashes: Crashes | undefined = undefined;
  /** It becomes a dead letter as soon as its message has been read. */
  refusal: Refusal | undefined = undefined;
  /** It is in no queue: it stands in for an item of this partition, whose ending it passes on. */
  remote: number | undefined = undefined;
  /** A stand-in whose message is sent as soon as it has been read. */
  unsent: true | undefined = undefined;
  /** The partition of its stand-in. */
  origin: number | undefined = undefined;
  /** For a call from another partition: the agents and the ordering keys of the handlers that wait for it. */
  callers: readonly string[] | undefined = undefined;
  /** The packed trace context of its latest run, once that has reported one. */
  trace: string | undefined = undefined;
  /** It first ran under record version 3 or later: its steps are retried in place, and their keys do not depend on positions. */
  named: true | undefined = undefined;
  /** Of an input with an idempotency key: a digest of the key, then the checksum of its receipt. */
  inputKey: string | undefined = undefined;

  // Most items never have these, so they take no memory until they are set.
  /** Why its last run failed, while `refusal` is set. */
  declare failure?: Failure | undefined;
  /** Added to all its idempotency keys since it was started again. */
  declare restart?: string | undefined;
  /** Added to the idempotency keys of its steps since it was retried from one of them. */
  declare repeat?: string | undefined;
  /** A retried dead letter that did not match its handler. It starts again if it still does not. */
  declare restartsOnMismatch?: true | undefined;
  /** The key of its caller, if that is in another partition or no longer waits for it. The caller may make the call again. */
  declare owner?: string | undefined;
  /** It owns callees that failed or were cancelled, here and in these partitions. */
  declare leftIn?: readonly number[] | undefined;
  /** Its next runs only find and run its compensations. */
  declare compensating?: true | undefined;
  /** It does not start before its cancelled callees have stopped. */
  declare awaitsCallees?: true | undefined;
  /** Suspended, and an operation waits for room in a budget. */
  declare overBudget?: true | undefined;
  declare view?: View | undefined;
  declare priority?: number | undefined;
  declare user?: string | undefined;
  /** It is in no queue before `from`. `date`: that time on the wall clock. `since`: it is debounced, in a burst that began then. */
  declare delayed?: { readonly date?: number; readonly since?: Millis } | undefined;
  /** Of a call: the agent whose placement applies to it, if that is not its own. */
  declare placedWith?: string | undefined;
  /** The hash of its key under its agent's `perKey` limits. */
  declare limitKey?: string | undefined;
  declare permit?: 'asked' | 'granted' | undefined;
  /** Under a `perKey` budget: what its permit still lets it spend, and what a step needs for which that was too little. */
  declare allowance?: Amount | undefined;
  declare wanted?: Amount | undefined;
}

export class Item {
  readonly key: string;
  readonly id: Id;
  readonly record: ItemRecord;
  /** Null while it is only in the store. */
  message: FlowMessage | null = null;
  /** The length of the step log when an operation last ended, or its pause did. */
  endedAt = 0;
  /** Lists that the current run has staged, by position. */
  staged: Map<number, Json[]> | null = null;
  /** What its running steps have set aside of its allowance, by position. */
  declare reserved?: Map<number, Amount> | undefined;

  constructor(id: Id, record: ItemRecord, key = `${record.agent}/${id}`) {
    this.key = key;
    this.id = id;
    this.record = record;
  }

  get failures(): number {
    return this.record.tries.length + (this.record.unlisted ?? 0);
  }

  /** The failed attempts that count against its agent's `maxAttempts`. */
  get recentFailures(): number {
    return this.failures - (this.record.before ?? 0);
  }

  /** The trace context for what it emits and calls, and for its log entries. */
  get trace(): TraceContext {
    return this.record.trace === undefined ? traceOf(this.message ?? NO_TRACE) : unpackTrace(this.record.trace);
  }

  takeStaged(at: number): Json[] {
    const list = this.staged?.get(at) ?? [];
    this.staged?.delete(at);
    return list;
  }
}

export class Items {
  readonly #agents: readonly string[];
  readonly #byKey = new PassingMap<string, Item>();
  readonly #byCorrelation = new PassingMap<Id, Item | Set<Item>>();
  readonly #byInputKey = new PassingMap<string, Item>();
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

  /** The items of one message. */
  ofMessage(id: string): Item[] {
    return this.#agents.flatMap((agent) => this.#byKey.get(`${agent}/${id}`) ?? []);
  }

  /** The items of a message, or of everything that it caused if it is an input. The oldest come first. */
  causedBy(id: string): Iterable<Item> {
    const found = this.#byCorrelation.get(id as Id);
    return found === undefined ? this.ofMessage(id) : found instanceof Item ? [found] : found;
  }

  /** An open item of the input with this digest of an idempotency key. */
  withInputKey(digest: string): Item | undefined {
    return this.#byInputKey.get(digest);
  }

  setInputKey(item: Item, inputKey: string | undefined): void {
    item.record.inputKey = inputKey;
    if (inputKey !== undefined) this.#byInputKey.set(digestIn(inputKey), item);
  }

  hasCausedBy(id: string): boolean {
    return this.causedBy(id)[Symbol.iterator]().next().done !== true;
  }

  /** Record version 1 kept the message in the item. `contractOf` may throw for a type that the flow no longer has. */
  load(key: string, value: Json, contractOf: (agent: string, type: string) => Contract, out: Effects): Item {
    const { message, ...stored } = value as unknown as ItemRecord & { readonly message?: FlowMessage };
    const item = new Item(key.slice(key.indexOf('/') + 1) as Id, Object.assign(new ItemRecord(), stored), key);
    const { record } = item;
    const contract = contractOf(record.agent, message?.type ?? record.type);
    record.type = contract.type; // one string for all items
    if (record.correlation === item.id) record.correlation = item.id; // likewise one string instead of three
    if (record.resultId === item.id) record.resultId = item.id;
    if (record.tries.length === 0) record.tries = NO_TRIES;
    if (message !== undefined) this.#attach(item, message, contract, out);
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
    this.#attach(item, message, contract, out);
    this.#index(item);
    return item;
  }

  /** A delayed item takes its place behind those that have arrived meanwhile. */
  arriveAgain(item: Item, now: Millis): void {
    Object.assign(item.record, { order: (this.#order += 1), at: now, from: 0 });
    this.save(item);
  }

  /** Call after changing its record. */
  save(item: Item): void {
    this.#changed.add(item);
  }

  append(item: Item, entry: StepEntry, out: Effects): void {
    const index = item.record.log ?? 0;
    out.put(STEP_TABLE, stepKey(item.key, index), entry as unknown as Json);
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
    if (inputKey !== undefined && this.#byInputKey.get(digestIn(inputKey)) === item) {
      this.#byInputKey.delete(digestIn(inputKey));
      for (const other of this.ofMessage(item.id)) this.setInputKey(other, other.record.inputKey);
    }
    const group = this.#byCorrelation.get(correlation);
    if (group instanceof Set) group.delete(item);
    if (!(group instanceof Set) || group.size === 0) this.#byCorrelation.delete(correlation);
  }

  /** Writes each changed record once. */
  flush(out: Effects): void {
    if (this.#changed.size === 0) return;
    for (const item of this.#changed)
      out.put(ITEM_TABLE, item.key, this.#byKey.get(item.key) === item ? storedForm(item.record) : null);
    this.#changed.clear();
  }

  #attach(item: Item, message: FlowMessage, contract: Contract, out: Effects): void {
    const { record } = item;
    record.type = message.type;
    record.correlation = message.correlation;
    if (message.user !== undefined) record.user = message.user;
    record.orderingKey = orderingKeyOf(contract, message.data, message.id);
    item.message = message;
    out.put(PAYLOAD_TABLE, item.key, messageRecord(message));
    this.save(item);
  }

  #index(item: Item): void {
    const { correlation } = item.record;
    this.#byKey.set(item.key, item);
    const group = this.#byCorrelation.get(correlation);
    if (group instanceof Set) group.add(item);
    else this.#byCorrelation.set(correlation, group === undefined ? item : new Set([group, item]));
  }
}

export function deleteLog(itemKey: string, length: number | undefined, out: Effects): void {
  for (let index = 0; index < (length ?? 0); index++) out.put(STEP_TABLE, stepKey(itemKey, index), null);
}

function digestIn(inputKey: string): string {
  return inputKey.split(' ', 1)[0]!;
}

/** A record of `PAYLOAD_TABLE`. As text it keeps the order of its fields, which a handler that runs again may depend on. */
export function messageRecord(message: FlowMessage): Json {
  const text = blobOf(message.data) === null ? JSON.stringify(message) : null;
  return text !== null && text.length <= TEXT_CHARS_MAX ? text : (message as unknown as Json);
}

/** Reads a record of `PAYLOAD_TABLE`. */
export function messageFrom(record: Json): FlowMessage {
  return (typeof record === 'string' ? JSON.parse(record) : record) as FlowMessage;
}

function storedForm(record: ItemRecord): Json {
  const stored: Record<string, unknown> = {};
  for (const name in record) {
    const value = record[name as keyof ItemRecord];
    if (value !== undefined) stored[name] = value;
  }
  return stored as Json;
}
