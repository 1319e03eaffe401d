/** The pipeline that every system runs: three asynchronous steps over an item of about 135 bytes, each item with its own key. */

export interface Item {
  readonly id: string;
  readonly n: number;
  readonly text: string;
}

/** What each file in `systems/` returns from `open(directory, ports)`. */
export interface Pipeline {
  /** Resolves when the item has durably passed all three steps. */
  run(item: Item): Promise<Item>;
  close(): unknown;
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

export const STEPS: readonly string[] = ['one', 'two', 'three'];
/** Items in flight, and the concurrency of every system that has such a setting. */
export const CONCURRENCY = 64;
export const executed = { steps: 0 };

export function createItem(id: number): Item {
  return { id: `item-${id}`, n: 0, text: `order ${id} `.padEnd(100, 'of some ordinary words ') };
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
