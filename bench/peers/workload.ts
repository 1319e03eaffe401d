/**
 * The pipeline that every system runs: three asynchronous steps over an item, each item with its
 * own key.
 */
import { randomBytes } from 'node:crypto';

export interface Item {
  readonly id: string;
  readonly n: number;
  readonly text: string;
}

/** What each file in `systems/` returns from `open(directory, ports)`. */
export interface Pipeline {
  /** Resolves when the item has durably passed all three steps. */
  run(item: Item): Promise<Item>;
  /** For a system whose steps run in another process. */
  countSteps?(): Promise<number>;
  /** Does the work that the system has postponed. */
  catchUp?(): Promise<void>;
  close(): unknown;
}

export interface Workload {
  /**
   * The size of the concurrent batch. The warm-up and the serial part have a tenth of it, and at
   * most 200.
   */
  readonly items: number;
  readonly textChars: number;
  /** Whether the batch's time includes the work that the system has postponed. */
  readonly includesPostponed?: boolean;
}

export interface WorkerResult {
  readonly itemsPerSecond: number;
  readonly cpuMs: number;
  readonly latencyMs: number;
  readonly memoryMb: number;
  /** Without the server. */
  readonly ownMemoryMb: number;
  readonly items: number;
}

/** Items of about 135 bytes. */
export const SMALL: Workload = { items: 2000, textChars: 100 };
export const SUSTAINED: Workload = { ...SMALL, items: 10_000, includesPostponed: true };
export const LARGE: Workload = { items: 1000, textChars: 20_000 };
export const STEPS: readonly string[] = ['one', 'two', 'three'];
/** Items in flight, and the concurrency of every system that has such a setting. */
export const CONCURRENCY = 64;
export const executed = { steps: 0 };

/** A long text is random, because a repeated phrase would compress to nothing. */
export function createItem(id: number, textChars: number): Item {
  const filler =
    textChars > SMALL.textChars
      ? randomBytes(textChars).toString('base64')
      : 'of some ordinary words ';
  return { id: `item-${id}`, n: 0, text: `order ${id} `.padEnd(textChars, filler) };
}

export async function step({ id, n, text }: Item): Promise<Item> {
  executed.steps += 1;
  return { id, n: n + 1, text };
}

/** For systems that report a finished item through a callback. */
export class Completions {
  readonly #waiting = new Map<string, (item: Item) => void>();

  wait(id: string): Promise<Item> {
    return new Promise((resolve) => this.#waiting.set(id, resolve));
  }

  complete(item: Item): void {
    this.#waiting.get(item.id)?.(item);
    this.#waiting.delete(item.id);
  }
}
