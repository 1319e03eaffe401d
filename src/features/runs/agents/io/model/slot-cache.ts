/**
 * Keeps conversations with a shared prefix from overwriting each other in llama.cpp's cache. The
 * server gives a request the idle slot that resembles it most, and saves that slot only if more
 * than half would be lost. Concurrent attempts therefore put different labels before the prefix. An
 * attempt that follows another one takes over its label, and so its cached prefix.
 */
import { randomUUID } from 'node:crypto';

/** An attempt's place among those that this process runs against one server. */
export interface Seat {
  /** Random, because other runs and workers may use the same server. */
  readonly label: string;
  /** The first seat begins without its label, so that successive runs share the prefix. */
  readonly isFirst: boolean;
}

export class Seats {
  readonly #all: Seat[] = [];
  readonly #taken = new Set<Seat>();

  take(): Seat {
    let seat = this.#all.find((known) => !this.#taken.has(known));
    if (seat === undefined) {
      seat = { label: `Session ${randomUUID().slice(0, 6)}`, isFirst: this.#all.length === 0 };
      this.#all.push(seat);
    }
    this.#taken.add(seat);
    return seat;
  }

  release(seat: Seat): void {
    this.#taken.delete(seat);
  }
}

interface Message {
  readonly content: unknown;
}

/** The end of a prompt, which opens the model's turn, may differ in the next request. */
const TURN_TOKENS_MAX = 12;
/** Consecutive losses that are not explained by other attempts starting or taking their labels. */
const LASTING_LOSSES = 3;

export class SlotCache {
  readonly #seat: Seat;
  readonly #prefix: string;
  /** `evicted`: the server has no room for a prefix for each label. */
  #state: 'unlabelled' | 'labelled' | 'evicted';
  #losses = 0;
  /** The size of the shortest prompt, which every later one begins with. */
  #taskTokens: number | null = null;

  /**
   * A single slot may be set to be saved before every request, so the label waits there until a
   * conversation is lost.
   */
  constructor(slots: number, seat: Seat, prefix: string) {
    this.#seat = seat;
    this.#prefix = prefix;
    this.#state = slots > 1 && !seat.isFirst ? 'labelled' : 'unlabelled';
  }

  /**
   * A labelled prefix moves to the task, because many templates put the tools after the
   * instructions, where they stay shared.
   */
  arrange<M extends Message>(
    instructions: string,
    messages: readonly M[],
  ): { instructions: string; messages: readonly M[] } {
    const [task, ...rest] = messages;
    const movesPrefix = this.#state === 'labelled' && instructions.endsWith(this.#prefix);
    if (!movesPrefix || typeof task?.content !== 'string') return { instructions, messages };

    const content = [this.#seat.label, this.#prefix, task.content].join('\n\n');
    return {
      instructions: instructions.slice(0, -this.#prefix.length).trimEnd(),
      messages: [{ ...task, content }, ...rest],
    };
  }

  /** Takes the token counts of a response. */
  observe({ input, cacheRead = 0 }: { input: number; cacheRead?: number }): void {
    const isLost = this.#taskTokens !== null && cacheRead < this.#taskTokens - TURN_TOKENS_MAX;
    this.#taskTokens = Math.min(this.#taskTokens ?? input, input);
    this.#losses = isLost ? this.#losses + 1 : 0;

    const isLasting = this.#losses >= LASTING_LOSSES;
    const isOverwritten = isLost && cacheRead > this.#taskTokens / 2;
    if (this.#state === 'labelled' && isLasting) {
      this.#state = 'evicted';
    } else if (
      this.#state === 'unlabelled' &&
      isOverwritten &&
      (isLasting || !this.#seat.isFirst)
    ) {
      this.#state = 'labelled';
      this.#losses = 0;
    }
  }
}
