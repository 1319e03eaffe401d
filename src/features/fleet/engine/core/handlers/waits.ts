/**
 * The durable waits of handlers in a flow actor: sleeps, signals, the next attempt of a step, and a
 * budget. Also buffers the signals that arrive before a handler waits for them.
 *
 * `at` is the position of an operation in an item's step log. A signal is sent to an `id`. That is
 * either the id of one message, or that of an input of the flow (`correlation`), which addresses
 * all messages that the input caused.
 *
 * Timers use *host time*, which never goes backwards. If the machine's wall clock is set back, host
 * time is therefore ahead of it.
 */
import { type Id, type Json, type Millis, HighChurnMap } from '../../../../../core/kernel/index.ts';
import type { TableOf } from '../../../../../core/ports/index.ts';
import type { Spend } from '../limits/budgets.ts';
import type { Item, Items } from '../items.ts';
import {
  type MessageRequest,
  type Operation,
  operationIdentity,
  type SignalState,
  type StepEntry,
  type StepRequest,
  type StoredError,
} from './steps.ts';
import { signalFieldKey, USER_TABLE } from '../retention/user-index.ts';
import type { Effects } from '../tables.ts';

export const WAIT_TABLE: TableOf<'wait', Wait> = 'wait';
export const SIGNAL_TABLE: TableOf<'signal', Signal> = 'signal';

/**
 * The prefix of the signals of `ctx.callback`. They only reach a wait that has begun, and are never
 * buffered.
 */
export const CALLBACK_PREFIX = 'skein.callback.';
/**
 * A person's answer is a signal named `<prefix><member>.<message id>`, as several people may have
 * one message. It is a callback.
 */
export const ANSWER_PREFIX = 'skein.callback.answer.';

const WAIT_TIMER = '#wait ';
const SIGNAL_TIMER = '#signal ';
const CLOCK_TIMER = '#clock';
const BUFFERED_SIGNALS_MAX = 10_000; // for one message; they are held in memory
// Signals that a wait gave back are numbered from here, so that they sort before the other buffered
// signals.
const RETURNED_SIGNAL_BASE = -1e9;
const CLOCK_NOISE_MS = 100;
const CLOCK_CHECK_MS = 5000;
// How long unused signals are kept after their message's work seems to have ended. An emitted
// message is briefly in no queue while it passes the policy gate, and may still need them.
export const LINGER_MS = 1_000;

export interface Wait extends Operation {
  readonly until: Millis | null;
  /** Set if `until` is a time on the wall clock instead of host time. */
  readonly isDate?: true;
  /** If several waits of an item match a signal, the one with the highest rank receives it. */
  readonly rank?: number;
  /**
   * Set if the operation starts again when the wait is over. Without `until` it waits for a budget.
   */
  readonly isPause?: true;
  readonly reserve?: Spend;
  readonly ceiling?: Spend;
  /** Set if it waits for another message. See `message-requests.ts`. */
  readonly request?: MessageRequest;
  /**
   * While that message is searched for: how many partitions have yet to answer, and those to ask
   * after them.
   */
  readonly search?: {
    readonly token: Id;
    readonly pending: number;
    readonly rest: readonly number[];
  };
}

/** Something that a message waits for. */
export interface MessageWait {
  /**
   * `retry`: the next attempt of the handler or of a step. `limit`: its turn under the agent's
   * `perKey` limits.
   */
  readonly kind:
    | 'delay'
    | 'sleep'
    | 'signal'
    | 'call'
    | 'approval'
    | 'retry'
    | 'budget'
    | 'limit'
    | 'halt';
  /** The signal, the step or the called contract; otherwise empty. */
  readonly name: string;
  /**
   * When the wait ends at the latest, in milliseconds since the epoch; null if it has no deadline.
   */
  readonly until: Millis | null;
}

export interface Signal {
  readonly id: string;
  readonly number: number;
  readonly name: string;
  readonly data: Json;
  /** The message that was open when it arrived, for the report if it is never read. */
  readonly receiver?: { readonly agent: string; readonly type: string; readonly correlation: Id };
}

export interface WaitsOptions {
  /** Called with the signals of a message that has ended without reading them. */
  readonly onDropped: (signals: readonly Omit<Signal, 'number' | 'data'>[], out: Effects) => void;
  readonly items: Items;
  /** Adds to the item's step log, and wakes the item if the entry lets it continue. */
  readonly append: (item: Item, entry: StepEntry, out: Effects) => void;
  /** Whether the message or input has a dead letter. Its signals are then kept for the retry. */
  readonly hasDeadLetterFor: (id: string) => boolean;
  readonly remote: RemoteWaits | undefined;
  readonly wallClock: (() => number) | undefined;
}

/** In a cluster: access to the waits and signals of an input in other partitions. */
export interface RemoteWaits {
  isOpen(id: string): boolean;
  /**
   * Call when a handler here waits for a signal. It requests the signal from the partition that
   * buffers the input's signals.
   */
  want(id: Id, name: string, out: Effects): void;
  /** Forwards a signal if a handler in another partition waits for it. Returns whether one does. */
  pass(id: string, name: string, data: Json, out: Effects): boolean;
  awaited(id: string): readonly string[];
}

export class Waits {
  /** How far host time is ahead of the wall clock. */
  clockOffset = 0;
  readonly #items: Items;
  readonly #options: WaitsOptions;
  /** The open waits, by the key of their item. */
  readonly #waits = new HighChurnMap<string, Wait[]>();
  /** By agent: the waits for a budget with the keys of their items, the oldest first. */
  readonly #overBudget = new Map<string, Map<Wait, string>>();
  /** The buffered signals, oldest first, by the id that they were sent to. */
  readonly #bufferedSignals = new Map<string, Signal[]>();
  readonly #remote: RemoteWaits | undefined;
  /**
   * The signal contracts whose user field was written to the user index since the actor was loaded.
   */
  readonly #indexedContracts = new Set<string>();

  constructor(options: WaitsOptions) {
    this.#options = options;
    this.#remote = options.remote;
    this.#items = options.items;
  }

  /**
   * Call before loading and before each input. Updates `clockOffset` and, if the wall clock has
   * been changed, moves the timers of the waits with `isDate`.
   */
  followClock(now: Millis, out: Effects): void {
    const ahead = now - (this.#options.wallClock?.() ?? now);
    const offset = ahead < CLOCK_NOISE_MS ? 0 : ahead;
    if (offset > 0) out.timer(CLOCK_TIMER, now + CLOCK_CHECK_MS);
    if (Math.abs(offset - this.clockOffset) < CLOCK_NOISE_MS) return;

    this.clockOffset = offset;
    for (const [key, waits] of this.#waits) {
      for (const wait of waits) if (wait.isDate === true) this.#setTimer(key, wait, out);
    }
  }

  loadWait(key: string, value: Wait, out: Effects): void {
    const itemKey = key.slice(0, key.lastIndexOf('/'));
    // Use the item's own key string. A slice would keep the wait's longer key in memory.
    this.#add(this.#items.get(itemKey)?.key ?? itemKey, value, out);
  }

  loadSignal(signal: Signal, now: Millis, out: Effects): void {
    this.#bufferSignal(signal);
    out.timer(SIGNAL_TIMER + signal.id, now + LINGER_MS);
  }

  /**
   * Starts a sleep or a signal wait. A signal wait ends at once if a matching signal is buffered.
   */
  begin(
    item: Item,
    request: Extract<StepRequest, { do: 'wait' }>,
    now: Millis,
    out: Effects,
  ): void {
    const { kind, name, ms, date, rank, userField } = request;
    if (userField !== undefined && !this.#indexedContracts.has(name)) {
      this.#indexedContracts.add(name);
      out.put(USER_TABLE, signalFieldKey(name, userField), true);
    }

    const operation = operationIdentity(request);
    const until = date ?? request.until ?? (ms === null ? null : now + ms);
    if (kind === 'signal') {
      const signal = this.take(item.id, name, out) ?? this.take(item.record.correlation, name, out);
      if (signal !== null) {
        return this.#receive(item, { ...operation, until }, signal.id, signal.data, out);
      }
    }

    const deadline = until === null || date !== undefined ? {} : { until };
    this.#items.append(item, { is: 'begun', ...operation, ...deadline }, out);

    let wait: Wait = { ...operation, until };
    if (date !== undefined) wait = { ...wait, isDate: true };
    if (rank !== undefined) wait = { ...wait, rank };
    this.store(item, wait, out);
    if (kind === 'signal') this.#remote?.want(item.record.correlation, name, out);
  }

  /** Ends the item's open waits at these positions, without a result. */
  withdraw(item: Item, positions: readonly number[], out: Effects): void {
    const chosen = new Set(positions);
    for (const wait of this.#waits.get(item.key)?.filter(({ at }) => chosen.has(at)) ?? []) {
      this.remove(item.key, wait, out);
      this.#items.append(item, { is: 'returned', at: wait.at }, out);
    }
  }

  /** Pauses an operation, which starts again at `until`. */
  pause(
    item: Item,
    operation: Operation,
    until: Millis,
    error: StoredError | undefined,
    out: Effects,
  ): void {
    const identity = operationIdentity(operation);
    const entry = { is: 'paused', ...identity, until } as const;
    this.#items.append(item, error === undefined ? entry : { ...entry, error }, out);
    this.store(item, { ...identity, until, isPause: true }, out);
  }

  /** Pauses an operation until `admitWaiting` finds that it fits into the budgets. */
  awaitBudget(
    item: Item,
    operation: Operation & Pick<Wait, 'reserve' | 'ceiling'>,
    out: Effects,
  ): void {
    const { reserve, ceiling } = operation;
    const identity = operationIdentity(operation);
    this.#items.append(item, { is: 'paused', ...identity }, out);

    let wait: Wait = { ...identity, until: null, isPause: true };
    if (reserve) wait = { ...wait, reserve };
    if (ceiling) wait = { ...wait, ceiling };
    this.store(item, wait, out);
  }

  isOverBudget({ key }: Item): boolean {
    return this.#overBudget.size > 0 && this.#waits.get(key)?.some(isForBudget) === true;
  }

  /**
   * Resumes those of the agent's operations that now fit into the budgets. It asks `admit` about
   * each, the oldest first.
   */
  admitWaiting(agent: string, admit: (key: string, wait: Wait) => boolean, out: Effects): void {
    for (const [wait, key] of this.#overBudget.get(agent) ?? []) {
      if (!admit(key, wait)) continue;
      this.remove(key, wait, out);
      this.#options.append(this.#items.get(key)!, { is: 'due', at: wait.at }, out);
    }
  }

  /**
   * Gives a signal to the oldest handler that waits for it, or buffers it. `isReturned` says that
   * the signal came back from a wait that no longer wanted it, so it is older than the buffered
   * signals. Returns `not-open` if `id` has neither unfinished work nor a dead letter, and `full`
   * if the buffer is full.
   */
  signal(
    id: string,
    name: string,
    data: Json,
    out: Effects,
    isReturned = false,
  ): 'taken' | 'not-open' | 'full' {
    if (this.deliver(id, name, data, out) || this.#remote?.pass(id, name, data, out) === true) {
      return 'taken';
    }
    if (!this.isOpen(id) && !this.#options.hasDeadLetterFor(id)) {
      if (isReturned) this.#options.onDropped([{ id, name }], out);
      return 'not-open';
    }
    if (this.isFull(id) && !isReturned) return 'full';

    const number = lastSignalNumber(this.#bufferedSignals.get(id) ?? [], isReturned) + 1;
    let signal: Signal = { id, number, name, data };
    const [item] = this.#items.causedBy(id);
    if (item !== undefined) {
      const { agent, type, correlation } = item.record;
      signal = { ...signal, receiver: { agent, type, correlation } };
    }
    this.#bufferSignal(signal);
    out.put(SIGNAL_TABLE, signalKey(signal), signal);
    return 'taken';
  }

  hasSignals(id: string): boolean {
    return this.#bufferedSignals.has(id);
  }

  isFull(id: string): boolean {
    return (this.#bufferedSignals.get(id)?.length ?? 0) >= BUFFERED_SIGNALS_MAX;
  }

  /** The open waits of an item. */
  of(itemKey: string): readonly Wait[] {
    return this.#waits.get(itemKey) ?? [];
  }

  /**
   * Gives a signal to the oldest handler in this partition that waits for it. Returns false if none
   * does.
   */
  deliver(id: string, name: string, data: Json, out: Effects): boolean {
    for (const item of this.#items.causedBy(id)) {
      const wait = findSignalWait(this.of(item.key), name);
      if (wait === undefined) continue;
      this.remove(item.key, wait, out);
      this.#receive(item, wait, id, data, out);
      return true;
    }
    return false;
  }

  /** Removes and returns the oldest buffered signal that matches a wait for `name`. */
  take(id: string, name: string, out: Effects): Signal | null {
    const buffered = this.#bufferedSignals.get(id) ?? [];
    const index = buffered.findIndex((signal) => matchesSignal(signal.name, name));
    if (index < 0) return null;
    const signal = buffered.splice(index, 1)[0]!;
    if (buffered.length === 0) this.#bufferedSignals.delete(id);
    out.put(SIGNAL_TABLE, signalKey(signal), null);
    return signal;
  }

  /** Removes the buffered signal that has this key in `SIGNAL_TABLE`. */
  erase(key: string, out: Effects): void {
    const id = key.slice(0, key.lastIndexOf('/'));
    const others =
      this.#bufferedSignals.get(id)?.filter((signal) => signalKey(signal) !== key) ?? [];
    if (others.length === 0) this.#bufferedSignals.delete(id);
    else this.#bufferedSignals.set(id, others);
    out.put(SIGNAL_TABLE, key, null);
  }

  /** Removes and returns all buffered signals of `id`. */
  takeAll(id: string, out: Effects): readonly Signal[] {
    const signals = this.#bufferedSignals.get(id) ?? [];
    for (const signal of signals) out.put(SIGNAL_TABLE, signalKey(signal), null);
    this.#bufferedSignals.delete(id);
    return signals;
  }

  /**
   * The signals that were sent to `id` and not received yet, and those that its handlers wait for.
   */
  describe(id: string): SignalState {
    const awaited = [...this.#items.causedBy(id)].flatMap(({ key }) => this.#waits.get(key) ?? []);
    const names = awaited.flatMap(({ kind, name }) => (kind === 'signal' ? [name] : []));
    return {
      kept: [...new Set(this.#bufferedSignals.get(id)?.map(({ name }) => name))],
      awaited: [...new Set([...names, ...(this.#remote?.awaited(id) ?? [])])],
    };
  }

  describeWaits({ key }: Item): MessageWait[] {
    return this.of(key).map((wait) => {
      const { name, until, isDate } = wait;
      const wallTime = until === null || isDate === true ? until : until - this.clockOffset;
      return { kind: waitKind(wait), name, until: wallTime };
    });
  }

  /**
   * Handles a timer if it belongs to a wait or a signal. Returns the item whose wait has ended, or
   * null.
   */
  fire(timer: string, now: Millis, out: Effects): Item | null {
    if (timer.startsWith(SIGNAL_TIMER)) this.#dropSignals(timer.slice(SIGNAL_TIMER.length), out);
    if (!timer.startsWith(WAIT_TIMER)) return null;

    const split = timer.lastIndexOf('/');
    const key = timer.slice(WAIT_TIMER.length, split);
    const at = Number(timer.slice(split + 1));
    const item = this.#items.get(key);
    const wait = this.#waits.get(key)?.find((open) => open.at === at);
    if (item === undefined || wait === undefined) return null;

    if (wait.isDate === true && wait.until! + this.clockOffset > now) {
      this.#setTimer(key, wait, out);
      return null;
    }

    this.remove(key, wait, out);
    if (wait.isPause === true) {
      item.record.isRetryDue = true;
      this.#options.append(item, { is: 'due', at }, out);
    } else {
      this.#options.append(item, { is: 'ended', ...operationIdentity(wait) }, out);
    }
    return item;
  }

  /** Removes all waits of an item. */
  clear(item: Item, now: Millis, out: Effects): void {
    for (const wait of this.#waits.get(item.key) ?? []) this.#deleteStoredWait(item.key, wait, out);
    this.#waits.delete(item.key);
    if (this.#bufferedSignals.size === 0) return;
    for (const id of [item.id, item.record.correlation]) this.expire(id, now, out);
  }

  /** Drops the buffered signals of `id` after a moment, unless it still has open work then. */
  expire(id: string, now: Millis, out: Effects): void {
    if (this.#bufferedSignals.has(id)) out.timer(SIGNAL_TIMER + id, now + LINGER_MS);
  }

  isOpen(id: string): boolean {
    for (const { record } of this.#items.causedBy(id)) {
      if (record.cancelled === undefined && record.remote === undefined) return true;
    }
    return this.#remote?.isOpen(id) === true;
  }

  store(item: Item, wait: Wait, out: Effects): void {
    out.put(WAIT_TABLE, waitKey(item.key, wait), wait);
    this.#add(item.key, wait, out);
  }

  #add(itemKey: string, wait: Wait, out: Effects): void {
    const waits = this.#waits.get(itemKey);
    if (waits === undefined) this.#waits.set(itemKey, [wait]);
    else waits.push(wait);
    if (wait.until !== null) this.#setTimer(itemKey, wait, out);
    if (!isForBudget(wait)) return;

    const agent = itemAgent(itemKey);
    const overBudget = this.#overBudget.get(agent) ?? new Map<Wait, string>();
    this.#overBudget.set(agent, overBudget.set(wait, itemKey));
  }

  #setTimer(itemKey: string, wait: Wait, out: Effects): void {
    const offset = wait.isDate === true ? this.clockOffset : 0;
    out.timer(WAIT_TIMER + waitKey(itemKey, wait), wait.until! + offset);
  }

  #receive(item: Item, wait: Wait, sentTo: string, value: Json, out: Effects): void {
    const deadline = wait.until === null ? {} : { until: wait.until };
    const direct = sentTo === item.record.correlation ? {} : ({ isDirect: true } as const);
    this.#options.append(
      item,
      { is: 'ended', ...operationIdentity(wait), value, ...deadline, ...direct },
      out,
    );
  }

  remove(itemKey: string, wait: Wait, out: Effects): void {
    const waits = this.#waits.get(itemKey)!;
    waits.splice(waits.lastIndexOf(wait), 1);
    if (waits.length === 0) this.#waits.delete(itemKey);
    this.#deleteStoredWait(itemKey, wait, out);
  }

  #deleteStoredWait(itemKey: string, wait: Wait, out: Effects): void {
    const key = waitKey(itemKey, wait);
    out.put(WAIT_TABLE, key, null);
    if (wait.until !== null) out.timer(WAIT_TIMER + key, null);
    else if (isForBudget(wait)) this.#overBudget.get(itemAgent(itemKey))!.delete(wait);
  }

  #bufferSignal(signal: Signal): void {
    const buffered = this.#bufferedSignals.get(signal.id);
    if (buffered === undefined) {
      this.#bufferedSignals.set(signal.id, [signal]);
    } else {
      const previous = buffered.findLastIndex(({ number }) => number < signal.number);
      buffered.splice(previous + 1, 0, signal);
    }
  }

  #dropSignals(id: string, out: Effects): void {
    const mayBeRead =
      this.#items.hasCausedBy(id) ||
      this.#remote?.isOpen(id) === true ||
      this.#options.hasDeadLetterFor(id);
    if (!mayBeRead) this.#options.onDropped(this.takeAll(id, out), out);
  }
}

/** Of the waits for this signal, the oldest one with the highest rank. */
function findSignalWait(waits: readonly Wait[], name: string): Wait | undefined {
  let best: Wait | undefined;
  for (const wait of waits) {
    const outranks = best === undefined || (wait.rank ?? 0) > (best.rank ?? 0);
    if (wait.kind === 'signal' && outranks && matchesSignal(name, wait.name)) best = wait;
  }
  return best;
}

/** Returned signals have their own, negative range of numbers. This is the last in one range. */
function lastSignalNumber(buffered: readonly Signal[], isReturned: boolean): number {
  if (!isReturned) return Math.max(0, buffered.at(-1)?.number ?? 0);
  const lastReturned = buffered.findLast(({ number }) => number < RETURNED_SIGNAL_BASE / 2);
  return lastReturned?.number ?? RETURNED_SIGNAL_BASE;
}

function waitKind(wait: Wait): MessageWait['kind'] {
  if (isForBudget(wait)) return 'budget';
  if (wait.isPause === true) return 'retry';
  return wait.kind === 'sleep' || wait.kind === 'call' ? wait.kind : 'signal';
}

function isForBudget({ isPause, until }: Wait): boolean {
  return isPause === true && until === null;
}

function itemAgent(itemKey: string): string {
  return itemKey.slice(0, itemKey.indexOf('/'));
}

/**
 * Whether the name of a sent signal matches the awaited one. If `awaited` is a contract type, its
 * short name matches too: `answer` matches `shop.event.answer.v1`.
 */
export function matchesSignal(sent: string, awaited: string): boolean {
  return sent === awaited || sent === /^[^.]+\.[^.]+\.([^.]+)\.v\d+$/.exec(awaited)?.[1];
}

/** Padded, so that waits are loaded in the order in which they began. */
function waitKey(itemKey: string, { at }: Wait): string {
  return `${itemKey}/${String(at).padStart(8, '0')}`;
}

function signalKey({ id, number }: Signal): string {
  return `${id}/${String(number).padStart(12, '0')}`;
}
