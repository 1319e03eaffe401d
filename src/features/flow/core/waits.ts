/** The sleeps and signal waits of handlers, and the signals that arrived before their wait. */
import { type Id, type Json, type Millis, PassingMap } from '../../../kernel/index.ts';
import type { Effects } from '../../../ports/index.ts';
import type { Item, Items } from './items.ts';
import type { Ending, Operation, SignalState } from './steps.ts';

export const WAIT_TABLE = 'wait';
export const SIGNAL_TABLE = 'signal';

const WAIT_TIMER = '#wait ';
const SIGNAL_TIMER = '#signal ';
const EARLY_SIGNALS_MAX = 10_000; // for one message; they are held in memory
export const LINGER_MS = 1_000; // a gated message is briefly in no queue while it passes the gate

interface Wait extends Operation {
  readonly until: Millis | null;
}

export interface Signal {
  readonly id: string;
  readonly number: number;
  readonly name: string;
  readonly data: Json;
}

/** Ends an operation of an item, and resumes the item if it is suspended. */
export type EndOperation = (item: Item, operation: Operation, ending: Ending, out: Effects) => void;

/** The work of an input in the other partitions of a fleet. */
export interface RemoteWaits {
  isOpen(id: string): boolean;
  /** A handler here waits for a signal, which another partition may keep. */
  want(id: Id, name: string, out: Effects): void;
  /** Sends a signal on if a handler in another partition waits for it. */
  pass(id: string, name: string, data: Json, out: Effects): boolean;
  awaited(id: string): readonly string[];
}

export class Waits {
  readonly #items: Items;
  readonly #end: EndOperation;
  /** By the key of the item. */
  readonly #waits = new PassingMap<string, Wait[]>();
  /** By the id that they were sent to, the oldest first. */
  readonly #early = new Map<string, Signal[]>();
  readonly #remote: RemoteWaits | undefined;

  constructor(items: Items, end: EndOperation, remote?: RemoteWaits) {
    this.#remote = remote;
    this.#items = items;
    this.#end = end;
  }

  loadWait(key: string, value: Json, out: Effects): void {
    const itemKey = key.slice(0, key.lastIndexOf('/'));
    // The item's own string: a slice would keep the whole key of the wait in memory.
    this.#add(this.#items.get(itemKey)?.key ?? itemKey, value as unknown as Wait, out);
  }

  loadSignal(value: Json, now: Millis, out: Effects): void {
    const signal = value as unknown as Signal;
    this.#keep(signal);
    out.timer(SIGNAL_TIMER + signal.id, now + LINGER_MS);
  }

  /** `until` is null for a signal without a deadline. */
  begin(item: Item, { at, kind, name }: Operation, until: Millis | null, out: Effects): void {
    const operation = { at, kind, name };
    const signal = kind === 'signal' ? (this.take(item.id, name, out) ?? this.take(item.record.correlation, name, out)) : null;
    if (signal !== null) return this.#end(item, operation, { value: signal.data }, out);
    this.#items.append(item, { is: 'begun', ...operation }, out);
    const wait = { at, kind, name, until };
    out.put(WAIT_TABLE, waitKey(item.key, wait), wait);
    this.#add(item.key, wait, out);
    if (kind === 'signal') this.#remote?.want(item.record.correlation, name, out);
  }

  /**
   * Gives a signal to the oldest handler that waits for it, or keeps it for the first that will. `isReturned`: another partition no
   * longer waited for it, so it is older than those that are kept.
   */
  signal(id: string, name: string, data: Json, out: Effects, isReturned = false): 'taken' | 'not-open' | 'full' {
    if (this.deliver(id, name, data, out) || this.#remote?.pass(id, name, data, out) === true) return 'taken';
    if (!this.isOpen(id)) return 'not-open';
    const early = this.#early.get(id) ?? [];
    if (early.length >= EARLY_SIGNALS_MAX && !isReturned) return 'full';
    const signal = { id, number: isReturned ? (early[0]?.number ?? 2) - 1 : (early.at(-1)?.number ?? 0) + 1, name, data };
    this.#keep(signal);
    out.put(SIGNAL_TABLE, signalKey(signal), signal);
    return 'taken';
  }

  /** Gives a signal to the oldest handler here that waits for it. False if none does. */
  deliver(id: string, name: string, data: Json, out: Effects): boolean {
    for (const item of this.#items.causedBy(id)) {
      const wait = this.#waits.get(item.key)?.find((one) => one.kind === 'signal' && namesSignal(name, one.name));
      if (wait === undefined) continue;
      this.#finish(item, wait, { value: data }, out);
      return true;
    }
    return false;
  }

  /** Removes the oldest kept signal that a wait for `name` receives. */
  take(id: string, name: string, out: Effects): Signal | null {
    const early = this.#early.get(id) ?? [];
    const index = early.findIndex((one) => namesSignal(one.name, name));
    if (index < 0) return null;
    const signal = early.splice(index, 1)[0]!;
    if (early.length === 0) this.#early.delete(id);
    out.put(SIGNAL_TABLE, signalKey(signal), null);
    return signal;
  }

  /** The signals that were sent to `id` and not received yet, and those that its handlers wait for. */
  describe(id: string): SignalState {
    const awaited = [...this.#items.causedBy(id)].flatMap(({ key }) => this.#waits.get(key) ?? []);
    const names = awaited.flatMap(({ kind, name }) => (kind === 'signal' ? [name] : []));
    return {
      kept: [...new Set(this.#early.get(id)?.map(({ name }) => name))],
      awaited: [...new Set([...names, ...(this.#remote?.awaited(id) ?? [])])],
    };
  }

  /** Handles a timer if it is one of these. Returns the item whose wait has ended. */
  fire(timer: string, out: Effects): Item | null {
    if (timer.startsWith(SIGNAL_TIMER)) this.#dropSignals(timer.slice(SIGNAL_TIMER.length), out);
    if (!timer.startsWith(WAIT_TIMER)) return null;
    const split = timer.lastIndexOf('/');
    const key = timer.slice(WAIT_TIMER.length, split);
    const at = Number(timer.slice(split + 1));
    const [item, wait] = [this.#items.get(key), this.#waits.get(key)?.find((one) => one.at === at)];
    if (item === undefined || wait === undefined) return null;
    this.#finish(item, wait, {}, out);
    return item;
  }

  /** The item no longer waits for anything. */
  clear(item: Item, now: Millis, out: Effects): void {
    for (const wait of this.#waits.get(item.key) ?? []) this.#forget(item, wait, out);
    this.#waits.delete(item.key);
    if (this.#early.size === 0) return;
    for (const id of [item.id, item.record.correlation]) this.expire(id, now, out);
  }

  /** Drops the signals that are kept for `id` unless it still has work a moment later. */
  expire(id: string, now: Millis, out: Effects): void {
    if (this.#early.has(id)) out.timer(SIGNAL_TIMER + id, now + LINGER_MS);
  }

  isOpen(id: string): boolean {
    for (const { record } of this.#items.causedBy(id))
      if (record.cancelled === undefined && record.remote === undefined) return true;
    return this.#remote?.isOpen(id) === true;
  }

  #add(itemKey: string, wait: Wait, out: Effects): void {
    const waits = this.#waits.get(itemKey);
    if (waits === undefined) this.#waits.set(itemKey, [wait]);
    else waits.push(wait);
    if (wait.until !== null) out.timer(WAIT_TIMER + waitKey(itemKey, wait), wait.until);
  }

  #finish(item: Item, wait: Wait, ending: Ending, out: Effects): void {
    const waits = this.#waits.get(item.key)!;
    waits.splice(waits.indexOf(wait), 1);
    if (waits.length === 0) this.#waits.delete(item.key);
    this.#forget(item, wait, out);
    this.#end(item, wait, ending, out);
  }

  #forget(item: Item, wait: Wait, out: Effects): void {
    const key = waitKey(item.key, wait);
    out.put(WAIT_TABLE, key, null);
    if (wait.until !== null) out.timer(WAIT_TIMER + key, null);
  }

  #keep(signal: Signal): void {
    const early = this.#early.get(signal.id);
    if (early === undefined) this.#early.set(signal.id, [signal]);
    else early.splice(early.findLastIndex(({ number }) => number < signal.number) + 1, 0, signal);
  }

  #dropSignals(id: string, out: Effects): void {
    if (this.#items.hasCausedBy(id) || this.#remote?.isOpen(id) === true) return;
    for (const signal of this.#early.get(id) ?? []) out.put(SIGNAL_TABLE, signalKey(signal), null);
    this.#early.delete(id);
  }
}

/** Whether `sent` is `awaited`, or the name in that contract type: `answer` for `shop.event.answer.v1`. */
export function namesSignal(sent: string, awaited: string): boolean {
  return sent === awaited || sent === /^[^.]+\.[^.]+\.([^.]+)\.v\d+$/.exec(awaited)?.[1];
}

/** Padded, so that waits are loaded in the order in which they began. */
function waitKey(itemKey: string, { at }: Wait): string {
  return `${itemKey}/${String(at).padStart(8, '0')}`;
}

function signalKey({ id, number }: Signal): string {
  return `${id}/${String(number).padStart(12, '0')}`;
}
