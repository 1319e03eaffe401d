/**
 * Finds a poison message that crashes the process. Every item (a message at an agent) that was running at a crash is a suspect,
 * and suspects run one at a time. After a second crash without progress, a suspect runs while nothing else does. Only a crash in
 * which an item ran alone counts against its attempts, so that innocent messages never become dead letters.
 */
import type { Refusal } from '../../../../../core/protocol/index.ts';
import type { Item } from '../items.ts';

/** One crash proves nothing, even of an item that ran alone: the process may have been killed from outside. */
const CRASHES_MIN = 2;

export class Suspects {
  readonly #waiting = new Set<Item>();
  #running: Item | null = null;

  /** Whether a suspect is running in isolation, so that no other handler may start. */
  get isRunningAlone(): boolean {
    return this.#running !== null && needsIsolation(this.#running);
  }

  add(item: Item): void {
    this.#waiting.add(item);
  }

  /** The suspect to start next, if none is running. */
  next(mayStart: (item: Item) => boolean): Item | null {
    if (this.#running === null && this.#waiting.size > 0) for (const item of this.#waiting) if (mayStart(item)) return item;
    return null;
  }

  started(item: Item): void {
    this.#waiting.delete(item);
    this.#running = item;
  }

  /** Call when the item's run has ended, or the item was removed. */
  remove(item: Item): void {
    this.#waiting.delete(item);
    if (this.#running === item) this.#running = null;
  }
}

export function needsIsolation({ record }: Item): boolean {
  return (record.crashes?.count ?? 0) >= 2;
}

/**
 * Counts a crash during a run of the item. The count restarts if the step log has grown since the last crash, because that is
 * progress. Returns the reason to make the item a dead letter, or null if it may run again.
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
