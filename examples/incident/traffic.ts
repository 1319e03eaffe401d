/**
 * The customers of a service. In each round they all send one request at once, and the next round
 * starts when all have their reply. So a slow machine makes the rounds longer, but does not change
 * how many workers they need.
 */
import { EventEmitter, once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';

const PAUSE_MS = 300;

export interface Round {
  readonly requests: number;
  /** The requests that found no free worker. */
  readonly queued: number;
  readonly p95Ms: number;
}

export class Traffic extends EventEmitter<{ start: []; round: [Round] }> {
  customers = 0;
  refused = 0;

  /** Sends rounds until there are no customers. */
  async run(url: string): Promise<void> {
    while (this.customers > 0) {
      this.emit('start');
      const replies = await Promise.all(
        Array.from({ length: this.customers }, (_, id) => this.#ask(`${url}/?customer=${id}`)),
      );
      const latencies = replies.map(({ ms }) => ms).toSorted((a, b) => a - b);
      const queued = replies.filter(({ wasQueued }) => wasQueued).length;
      this.emit('round', {
        requests: replies.length,
        queued,
        p95Ms: latencies[Math.ceil(0.95 * latencies.length) - 1]!,
      });
      await sleep(PAUSE_MS);
    }
  }

  /** Resolves with the first round that starts after this call. */
  async nextRound(): Promise<Round> {
    await once(this, 'start');
    const [round] = await once(this, 'round');
    return round;
  }

  async #ask(url: string): Promise<{ ms: number; wasQueued: boolean }> {
    const began = performance.now();
    const response = await fetch(url);
    await response.text();
    if (!response.ok) this.refused += 1;
    return { ms: Math.round(performance.now() - began), wasQueued: response.headers.has('queued') };
  }
}
