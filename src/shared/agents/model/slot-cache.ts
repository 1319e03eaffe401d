/**
 * Keeps conversations with a shared prefix from overwriting each other in llama.cpp's cache. The server gives a request the idle
 * slot that resembles it most, and saves that slot to its RAM cache only if more than half would be lost. Two requests prevent that:
 *
 * - A *flush*, one character for each slot, moves all idle conversations to the RAM cache, where each request finds its own.
 * - Loading a cache entry consumes it. A conversation that has none is therefore *pinned* to a slot once, which skips the cache.
 */
import { serverRoot } from '../../llm/server-probe.ts';

/** An attempt's place among those that this process runs against one server. */
export interface Seat {
  readonly index: number;
  /** Whether another attempt was running when this one began. */
  readonly hasPeers: boolean;
  /** Whether an earlier attempt has left a cache entry that this one can take over. */
  readonly isWarm: boolean;
}

export class Seats {
  readonly #isBusy: boolean[] = [];

  take(): Seat {
    const free = this.#isBusy.indexOf(false);
    const seat = { index: free < 0 ? this.#isBusy.length : free, hasPeers: this.#isBusy.includes(true), isWarm: free >= 0 };
    this.#isBusy[seat.index] = true;
    return seat;
  }

  release({ index }: Seat): void {
    this.#isBusy[index] = false;
  }
}

export interface SlotServer {
  readonly baseUrl: string;
  readonly model: string;
  readonly slots: number;
  readonly headers?: Readonly<Record<string, string>>;
}

/** The end of a prompt, which opens the model's turn, may differ in the next request. */
const TURN_TOKENS_MAX = 12;

export class SlotCache {
  readonly #server: SlotServer;
  readonly #seat: Seat;
  /** `useless`: the server has no RAM cache that holds this conversation. */
  #flushing: 'off' | 'on' | 'useless';
  #pins: boolean;
  #wasLost = false;
  /** The size of the shortest prompt, which every later one begins with. */
  #taskTokens: number | null = null;

  /** A single slot may already be saved before every request, so flushing there waits until a conversation is lost. */
  constructor(server: SlotServer, seat: Seat) {
    this.#server = server;
    this.#seat = seat;
    this.#flushing = seat.hasPeers && server.slots > 1 ? 'on' : 'off';
    this.#pins = this.#flushing === 'on' && !seat.isWarm;
  }

  /** Returns the fields to add to the next request. */
  async before(signal?: AbortSignal): Promise<{ readonly id_slot?: number }> {
    const idle = await this.#flush(signal);
    const slot = idle[this.#seat.index % idle.length];
    return this.#pins && slot !== undefined ? { id_slot: slot } : {};
  }

  /** Takes the token counts of a response. Flushes again, because an attempt that began alone does not. */
  async after({ input, cacheRead = 0 }: { input: number; cacheRead?: number }, signal?: AbortSignal): Promise<void> {
    const isLost = !this.#pins && this.#taskTokens !== null && cacheRead < this.#taskTokens - TURN_TOKENS_MAX;
    const hasPrefix = cacheRead > TURN_TOKENS_MAX;
    this.#taskTokens = Math.min(this.#taskTokens ?? input, input);

    // One loss while flushing means that entries have changed hands. Any other means that there are too few, except that the
    // first attempt can take over the entry that it paid for.
    const takesOver = this.#flushing === 'off' && hasPrefix && !this.#seat.hasPeers;
    this.#pins = isLost && hasPrefix && !takesOver && (this.#flushing === 'off' || this.#wasLost);
    if (isLost && hasPrefix && this.#flushing === 'off') this.#flushing = 'on';
    if (isLost && !hasPrefix && this.#wasLost) this.#flushing = 'useless';
    this.#wasLost = isLost && !takesOver;

    await this.#flush(signal);
  }

  /** Returns the slots that are now empty. A failure costs only cache hits. */
  async #flush(signal: AbortSignal | undefined): Promise<number[]> {
    if (this.#flushing !== 'on') return [];
    const { baseUrl, model, slots, headers } = this.#server;
    try {
      const response = await fetch(`${serverRoot(baseUrl)}/completion`, {
        method: 'POST',
        headers: { ...headers, 'content-type': 'application/json', connection: 'close' },
        body: JSON.stringify({ model, prompt: Array.from({ length: slots }, () => '.'), n_predict: 1, temperature: 0 }),
        redirect: 'error',
        signal: signal ?? null,
      });
      const results = [await response.json()].flat() as { readonly id_slot?: number }[];
      return [...new Set(results.flatMap((result) => result.id_slot ?? []))].toSorted((a, b) => a - b);
    } catch {
      return [];
    }
  }
}
