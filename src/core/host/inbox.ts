/**
 * The bounded queue of a host's inputs, with four priority lanes for each actor. An actor is *held*
 * while it has too many unacknowledged messages for another host. Its inputs then stay in this
 * queue, and once the queue is full, further inputs stay with their senders. Lane 0, for control
 * messages and replies, is never held.
 */
import { Lanes, type Priority } from '../kernel/index.ts';

export const INBOX_MAX = 4096; // 1,024 messages each from four peers
export const INBOX_RESERVE = 1024; // reserved for lane 0

export class Inbox<T> {
  readonly #actors: { readonly name: string; readonly lanes: Lanes<T> }[] = [];
  /** The number of items in each lane, over all actors. */
  readonly #waiting: [number, number, number, number] = [0, 0, 0, 0];
  #size = 0;
  /** The actor whose turn is next, so that none starves another in the same lane. */
  #next = 0;

  get size(): number {
    return this.#size;
  }

  push(actor: string, item: T, priority: Priority): boolean {
    if (this.#size >= (priority === 0 ? INBOX_MAX : INBOX_MAX - INBOX_RESERVE)) return false;
    if (!this.#lanesFor(actor).push(item, priority)) return false;
    this.#size += 1;
    this.#waiting[priority] += 1;
    return true;
  }

  /** The oldest item in the most urgent lane of an actor that is not held. */
  shift(held: (actor: string) => boolean): T | undefined {
    if (this.#size === 0) return undefined;

    for (let lane = 0 as Priority; lane <= 3; lane = (lane + 1) as Priority) {
      if (this.#waiting[lane] === 0) continue;
      for (let i = 0; i < this.#actors.length; i++) {
        const at = (this.#next + i) % this.#actors.length;
        const { name, lanes } = this.#actors[at]!;
        if (lanes.size === 0 || (lane > 0 && held(name))) continue;
        const item = lanes.shiftFrom(lane);
        if (item === undefined) continue;

        this.#size -= 1;
        this.#waiting[lane] -= 1;
        this.#next = at + 1;
        return item;
      }
    }
    return undefined;
  }

  #lanesFor(actor: string): Lanes<T> {
    for (let i = 0; i < this.#actors.length; i++) {
      if (this.#actors[i]!.name === actor) return this.#actors[i]!.lanes;
    }
    const lanes = new Lanes<T>(INBOX_MAX, INBOX_RESERVE);
    this.#actors.push({ name: actor, lanes });
    return lanes;
  }
}
