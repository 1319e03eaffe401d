/** Customers of a service who do not wait for each other: so many requests a second, whatever it does. Remembers what each took. */
import { Agent, get } from 'node:http';

const TICK_MS = 10;

export class Traffic {
  readonly #url: string;
  readonly #agent = new Agent({ keepAlive: true, maxSockets: 1000 });
  readonly #took: { readonly at: number; readonly ms: number }[] = [];
  readonly #timer: NodeJS.Timeout;
  #due = 0;
  #last = performance.now();
  perSecond = 0;
  refused = 0;

  constructor(url: string) {
    this.#url = url;
    this.#timer = setInterval(() => this.#tick(), TICK_MS);
  }

  /** ms that 95 of a hundred of the last `ms` did not exceed; null: there were none. */
  p95(ms: number): number | null {
    const since = performance.now() - ms;
    const took = this.#took
      .filter(({ at }) => at >= since)
      .map((each) => each.ms)
      .toSorted((a, b) => a - b);
    return took[Math.ceil(took.length * 0.95) - 1] ?? null;
  }

  end(): void {
    clearInterval(this.#timer);
    this.#agent.destroy();
  }

  #tick(): void {
    const now = performance.now();
    this.#due += ((now - this.#last) * this.perSecond) / 1000;
    this.#last = now;
    for (; this.#due >= 1; this.#due -= 1) this.#ask();
  }

  #ask(): void {
    const began = performance.now();
    const request = get(this.#url, { agent: this.#agent }, (response) => {
      if (response.statusCode !== 200) this.refused += 1;
      else this.#took.push({ at: performance.now(), ms: performance.now() - began });
      response.resume();
    });
    request.on('error', () => {}); // it is over
  }
}
