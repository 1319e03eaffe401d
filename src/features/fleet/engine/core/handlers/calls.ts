/**
 * The call graph of a flow actor: which items wait for which, through `ctx.call` and `ctx.callAll`.
 * A *callee* is the item that a call creates. The graph is used to answer callers, cancel callees
 * and detect deadlocks. It is rebuilt on load from the callees' `caller` field.
 *
 * A *lane* is the set of an agent's items with one ordering key. They run one after the other.
 */
import { HighChurnMap, sha256Hex } from '../../../../../core/kernel/index.ts';
import type { Item, Items } from '../items.ts';

const CALLERS_MAX = 256;

/** The unfinished callees of one `call` or `callAll`. */
export class Call {
  readonly open: Set<Item> = new Set();
  /**
   * The callees that wait for the concurrency limit of a `callAll`. Those before the index `#next`
   * have been queued.
   */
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
  /** By the key of the calling item, then by the position of the call in its step log. */
  readonly #calls = new HighChurnMap<string, Map<number, Call>>();

  constructor(items: Items) {
    this.#items = items;
  }

  /** Registers an item whose record has a `caller`. */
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

  /** The unfinished callees of the item's call at the position `at`, or of all its calls. */
  openCallees(callerKey: string, at?: number): Item[] {
    const calls = this.#calls.get(callerKey);
    if (calls === undefined) return [];
    return (at === undefined ? [...calls.values()] : [calls.get(at)!]).flatMap(({ open }) => [
      ...open,
    ]);
  }

  /** Forgets the item's call at the position `at`, or all its calls. */
  detach(callerKey: string, at?: number): void {
    const calls = this.#calls.get(callerKey);
    if (at !== undefined) calls?.delete(at);
    if (calls !== undefined && (at === undefined || calls.size === 0)) {
      this.#calls.delete(callerKey);
    }
  }

  /** Whether `agent` is the caller's agent, or that of an item further up its chain of callers. */
  isRecursive(caller: Item, agent: string): boolean {
    for (
      let item: Item | undefined = caller;
      item !== undefined;
      item = this.#items.get(item.record.caller?.key ?? '')
    ) {
      if (item.record.agent === agent || item.record.callers?.includes(agent) === true) return true;
    }
    return false;
  }

  /**
   * Lists the agents and lanes that are blocked while `caller` waits for a call: its own, and those
   * of its callers, nearest first. A callee in another partition stores the list as `callers`, so
   * that recursion and deadlocks are detected across partitions. An item without an ordering key
   * blocks no other item, so its lane (its own id) is left out.
   */
  callerChain(caller: Item, getLane: (item: Item) => string): string[] {
    const chain = new Set<string>();
    let item: Item | undefined = caller;
    for (
      ;
      item !== undefined && chain.size < CALLERS_MAX;
      item = this.#items.get(item.record.caller?.key ?? '')
    ) {
      const { agent, callers = [] } = item.record;
      chain.add(agent);
      if (getLane(item) !== item.id) chain.add(laneName(agent, getLane(item)));
      for (const one of callers) chain.add(one);
    }
    return [...chain].slice(0, CALLERS_MAX);
  }

  /**
   * Whether `first` can only finish after `caller` has. A callee of `caller` that queues behind
   * `first` would then deadlock.
   *
   * The search follows what each item waits for: its callees, the messages whose results it has
   * asked for (`awaited`), and the first item in its lane. Checking at each new call is enough,
   * because a newly queued item has made no calls and so cannot complete a cycle.
   */
  waitsFor(
    first: Item,
    caller: Item,
    firstInLane: (item: Item) => Item | undefined,
    awaited: (item: Item) => Item[],
  ): boolean {
    const seen = new Set([first]);
    for (const item of seen) {
      if (item === caller) return true;
      seen.add(firstInLane(item) ?? item);
      for (const child of awaited(item)) seen.add(child);
      for (const { open } of this.#calls.get(item.key)?.values() ?? []) {
        for (const callee of open) seen.add(callee);
      }
    }
    return false;
  }
}

/** A short name for an agent's lane. It is hashed because an ordering key can be long. */
export function laneName(agent: string, lane: string): string {
  return `${agent}/${sha256Hex(lane).slice(0, 24)}`;
}
