/**
 * A bounded queue with four FIFO priority lanes, from 0 (control and replies) to 3 (bulk). `push`
 * returns false if the queue is full, so that the caller can apply backpressure. Some capacity is
 * reserved for lane 0, so a full queue still accepts a drain or halt message.
 */
import { assert } from './assert.ts';

export type Priority = 0 | 1 | 2 | 3;

export class Lanes<T> {
  readonly #lanes: [T[], T[], T[], T[]] = [[], [], [], []];
  readonly #heads: [number, number, number, number] = [0, 0, 0, 0];
  readonly #sizeMax: number;
  readonly #reserve: number;
  #size = 0;

  constructor(sizeMax: number, reserve: number) {
    assert(
      reserve >= 0 && reserve < sizeMax,
      `a queue of ${sizeMax} cannot keep ${reserve} places for control`,
    );
    this.#sizeMax = sizeMax;
    this.#reserve = reserve;
  }

  get size(): number {
    return this.#size;
  }

  push(item: T, priority: Priority): boolean {
    const limit = priority === 0 ? this.#sizeMax : this.#sizeMax - this.#reserve;
    if (this.#size >= limit) return false;
    this.#lanes[priority].push(item);
    this.#size += 1;
    return true;
  }

  /**
   * Removes the oldest item of the most urgent non-empty lane, considering only the lanes up to
   * `last`.
   */
  shift(last: Priority = 3): T | undefined {
    for (let lane = 0 as Priority; lane <= last; lane = (lane + 1) as Priority) {
      if (this.#heads[lane] < this.#lanes[lane].length) return this.shiftFrom(lane);
    }
    return undefined;
  }

  /** Removes the oldest item of one lane. */
  shiftFrom(lane: Priority): T | undefined {
    const items = this.#lanes[lane];
    const head = this.#heads[lane];
    if (head >= items.length) return undefined;
    const item = items[head] as T;
    items[head] = undefined as T; // lets it be garbage-collected before the lane is compacted
    this.#heads[lane] = head + 1;
    if (head + 1 === items.length) {
      items.length = 0;
      this.#heads[lane] = 0;
    } else if (head > 1024) {
      items.splice(0, head + 1);
      this.#heads[lane] = 0;
    }
    this.#size -= 1;
    return item;
  }

  /** The item that `shift` would remove. */
  peek(last: Priority | -1 = 3): T | undefined {
    for (let lane = 0; lane <= last; lane++) {
      const head = this.#heads[lane as Priority];
      const items = this.#lanes[lane as Priority];
      if (head < items.length) return items[head];
    }
    return undefined;
  }

  /** Removes and returns all items that match the predicate, in queue order. O(size). */
  remove(predicate: (item: T) => boolean): readonly T[] {
    const removed: T[] = [];
    for (let lane = 0 as Priority; lane <= 3; lane = (lane + 1) as Priority) {
      const left = this.#lanes[lane].slice(this.#heads[lane]).filter((item) => {
        if (!predicate(item)) return true;
        removed.push(item);
        return false;
      });
      this.#lanes[lane] = left;
      this.#heads[lane] = 0;
    }
    this.#size -= removed.length;
    return removed;
  }
}
