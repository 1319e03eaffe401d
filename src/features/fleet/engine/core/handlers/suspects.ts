/**
 * Resumes the items (messages at an agent) that a crash interrupted, and finds a poison message
 * that crashes the process.
 *
 * After one crash, the items resume together. An item that is interrupted again without progress is
 * a *suspect*. Suspects run in *trials*, each with half of those that have seen the most crashes,
 * so every further crash halves the search. When that has left one suspect, it runs while nothing
 * else does. Only a crash in which an item ran alone counts against its attempts.
 */
import type { Refusal } from '../../../../../core/protocol/index.ts';
import type { Item, Items } from '../items.ts';

/**
 * One crash proves nothing, even of an item that ran alone: the process may have been killed from
 * outside.
 */
const CRASHES_MIN = 2;

/** How `Suspects` starts handlers. */
export interface Starter {
  /** Whether no handler is running that could cause a crash. */
  readonly isIdle: boolean;
  /** Whether neither a halt nor a budget pauses the item's agent. */
  mayStart(item: Item): boolean;
  /** Takes a concurrency slot for the item, if the limits allow. */
  admit(item: Item): boolean;
  start(item: Item): void;
}

export class Suspects {
  readonly #items: Items;
  /** The interrupted items that have not started again. */
  readonly #waiting = new Set<Item>();
  /** The suspects of the current trial, waiting or running. */
  readonly #trial = new Set<Item>();
  #isTrialAlone = false;
  #hasHadTrial = false;
  /** The items that may be suspects once the host has reported their interruption. */
  readonly #expected = new Set<Item>();

  constructor(items: Items) {
    this.#items = items;
  }

  /** Call for each item that was running when the previous process ended. */
  expect(item: Item): void {
    if (item.record.crashes !== undefined) this.#expected.add(item);
  }

  add(item: Item): void {
    this.#waiting.add(item);
  }

  /**
   * Starts the interrupted items that may start. Returns whether all other handlers have to wait.
   */
  resume(starter: Starter): boolean {
    if (this.#expected.size > 0) return true;
    for (const item of this.#trial) {
      if (this.#waiting.has(item) && !starter.mayStart(item)) this.#trial.delete(item);
    }
    if (this.#trial.size === 0) this.#beginTrial(starter);

    const hasTrial = this.#trial.size > 0;
    const isAlone = hasTrial && this.#isTrialAlone;
    if (isAlone && !starter.isIdle) return true;
    for (const item of this.#waiting) {
      const isDue = isSuspect(item) ? this.#trial.has(item) : !isAlone;
      if (!isDue || !starter.mayStart(item) || !starter.admit(item)) continue;
      this.#waiting.delete(item);
      starter.start(item);
    }

    // Starting an item can end it at once, as when it has expired.
    if (hasTrial && this.#trial.size === 0) return this.resume(starter);
    return isAlone && [...this.#trial].some((item) => !this.#waiting.has(item));
  }

  /** Whether there is nothing to resume or to isolate, which is the usual case. */
  get isEmpty(): boolean {
    return this.#waiting.size + this.#trial.size + this.#expected.size === 0;
  }

  /**
   * Call when a running item has made progress. Other handlers then need not wait for the rest of
   * its run.
   */
  clear(item: Item): void {
    item.record.crashes = undefined;
    this.remove(item);
  }

  /**
   * Call when the item has proved to be a poison message. That explains the crashes, so the other
   * suspects resume together.
   */
  convict(poison: Item): void {
    this.clear(poison);
    for (const item of this.#waiting) {
      item.record.crashes = { ...item.record.crashes!, count: 1 };
      this.#items.save(item);
    }
  }

  /** Call when the item's run has ended, or the item was removed. */
  remove(item: Item): void {
    this.#waiting.delete(item);
    this.#trial.delete(item);
    this.#expected.delete(item);
  }

  #beginTrial(starter: Starter): void {
    const suspects = [...this.#waiting].filter((item) => isSuspect(item) && starter.mayStart(item));
    const mostCrashes = suspects.reduce((most, item) => Math.max(most, crashCount(item)), 0);
    const likeliest = suspects.filter((item) => crashCount(item) === mostCrashes);
    for (const item of likeliest.slice(0, Math.max(1, Math.floor(likeliest.length / 2)))) {
      this.#trial.add(item);
    }
    // A suspect that is merely the last to be tried does not stop the others: the kills may have
    // come from outside.
    this.#isTrialAlone = likeliest.length === 1 && !this.#hasHadTrial;
    this.#hasHadTrial ||= likeliest.length > 0;
  }
}

export function isSuspect(item: Item): boolean {
  return crashCount(item) >= CRASHES_MIN;
}

function crashCount({ record }: Item): number {
  return record.crashes?.count ?? 0;
}

/**
 * Counts a crash during a run of the item. The count restarts if the step log has grown since the
 * last crash, because that is progress. Returns the reason to make the item a dead letter, or null
 * if it may run again.
 */
export function countCrash(item: Item, wasAlone: boolean, maxAttempts: number): Refusal | null {
  const { record } = item;
  const log = record.log ?? 0;
  const before = record.crashes?.log === log ? record.crashes : { count: 0, alone: 0 };
  const alone = before.alone + Number(wasAlone);
  record.crashes = { count: before.count + 1, alone, log };
  if (alone < Math.max(CRASHES_MIN, maxAttempts - item.recentFailures)) return null;
  const detail = `the process ended ${alone} times while ${record.agent} was handling this message and nothing else was running: check the handler for process.exit(), uncaught errors and memory use`;
  return { reason: 'unavailable', detail };
}
