/** Which items wait for which: the open calls of each handler. Rebuilt from the `caller` field of the called items. */
import { PassingMap, sha256Hex } from '../../../core/kernel/index.ts';
import type { Item, Items } from './items.ts';

const CALLERS_MAX = 256;

/** One `call` or `callAll`. */
export class Call {
  readonly open: Set<Item> = new Set();
  /** Those that are not queued yet, from `#next` on. */
  readonly #deferred: Item[] = [];
  #next = 0;

  add(item: Item): void {
    this.open.add(item);
    if (item.record.deferred === true) this.#deferred.push(item);
  }

  nextDeferred(): Item | undefined {
    return this.#deferred[this.#next++];
  }
}

export class Calls {
  readonly #items: Items;
  /** By the key of the calling item, then by position. */
  readonly #calls = new PassingMap<string, Map<number, Call>>();

  constructor(items: Items) {
    this.#items = items;
  }

  /** `callee` has a caller. */
  add(callee: Item): void {
    const { key, at } = callee.record.caller!;
    let calls = this.#calls.get(key);
    if (calls === undefined) this.#calls.set(key, (calls = new Map()));
    let call = calls.get(at);
    if (call === undefined) calls.set(at, (call = new Call()));
    call.add(callee);
  }

  get(callerKey: string, at: number): Call | undefined {
    return this.#calls.get(callerKey)?.get(at);
  }

  /** Of one call of an item, or of all. */
  openCallees(callerKey: string, at?: number): Item[] {
    const calls = this.#calls.get(callerKey);
    if (calls === undefined) return [];
    return (at === undefined ? [...calls.values()] : [calls.get(at)!]).flatMap(({ open }) => [...open]);
  }

  /** Forgets one call of an item, or all. */
  detach(callerKey: string, at?: number): void {
    const calls = this.#calls.get(callerKey);
    if (at !== undefined) calls?.delete(at);
    if (calls !== undefined && (at === undefined || calls.size === 0)) this.#calls.delete(callerKey);
  }

  /** Whether `agent` is the caller or one of those that wait for it. */
  isRecursive(caller: Item, agent: string): boolean {
    for (let item: Item | undefined = caller; item !== undefined; item = this.#items.get(item.record.caller?.key ?? ''))
      if (item.record.agent === agent || item.record.callers?.includes(agent) === true) return true;
    return false;
  }

  /** `ItemRecord.callers` for a call that `caller` makes: the nearest agents and lanes, in any partition, that wait for it. */
  chainOf(caller: Item, laneOf: (item: Item) => string): string[] {
    const chain = new Set<string>();
    let item: Item | undefined = caller;
    for (; item !== undefined && chain.size < CALLERS_MAX; item = this.#items.get(item.record.caller?.key ?? '')) {
      const { agent, callers = [] } = item.record;
      chain.add(agent);
      if (laneOf(item) !== item.id) chain.add(laneName(agent, laneOf(item)));
      for (const one of callers) chain.add(one);
    }
    return [...chain].slice(0, CALLERS_MAX);
  }

  /**
   * Whether `first` can only finish after `caller` has. An item waits for its callees, and for the first item with its ordering
   * key. A cycle can only be closed by a new call, because an item that has not started has made none.
   */
  waitsFor(first: Item, caller: Item, firstInLane: (item: Item) => Item | undefined): boolean {
    const seen = new Set([first]);
    for (const item of seen) {
      if (item === caller) return true;
      seen.add(firstInLane(item) ?? item);
      for (const { open } of this.#calls.get(item.key)?.values() ?? []) for (const callee of open) seen.add(callee);
    }
    return false;
  }
}

/** Short, because an ordering key can be long. */
export function laneName(agent: string, lane: string): string {
  return `${agent}/${sha256Hex(lane).slice(0, 24)}`;
}
