/** The request rate and the failed sign-ins of each client of a server, in bounded memory. */
import { hash } from 'node:crypto';

const CLIENTS_MAX = 4_096;
const BURST_SECONDS = 4;
const FAILURES_MAX = 20;
const FAILURES_PER_SECOND = 0.5;
const CREDENTIALS_MAX = 16;

export class Clients {
  readonly #byAddress = new Map<string, Client>();

  /** Forgets the client that has been silent the longest. */
  of(address: string): Client {
    const client = this.#byAddress.get(address) ?? new Client();
    this.#byAddress.delete(address);
    this.#byAddress.set(address, client);
    trim(this.#byAddress, CLIENTS_MAX);
    return client;
  }
}

class Client {
  readonly #requests = { anonymous: new LeakyBucket(), authenticated: new LeakyBucket() };
  readonly #failures = new LeakyBucket();
  readonly #accepted = new Set<string>();
  readonly #rejected = new Set<string>();

  take(kind: 'anonymous' | 'authenticated', perSecond: number): boolean {
    const bucket = this.#requests[kind];
    if (bucket.drain(perSecond) + 1 > perSecond * BURST_SECONDS) return false;
    bucket.level += 1;
    return true;
  }

  /**
   * Null if the client may not try a new credential now; otherwise a function that takes the response's status. Only new
   * credentials count and are held back, so a tab with an old token locks out nobody who shares its address.
   */
  attempt(credential: string): ((status: number) => void) | null {
    const digest = hash('sha256', credential, 'base64');
    const isKnown = this.#accepted.has(digest) || this.#rejected.has(digest);
    if (!isKnown && this.#failures.drain(FAILURES_PER_SECOND) + 1 > FAILURES_MAX) return null;
    return (status) => {
      if (status < 400) trim(this.#accepted.add(digest), CREDENTIALS_MAX);
      if (status !== 401 || this.#rejected.has(digest)) return;
      this.#accepted.delete(digest);
      trim(this.#rejected.add(digest), CREDENTIALS_MAX);
      this.#failures.level = this.#failures.drain(FAILURES_PER_SECOND) + 1;
    };
  }
}

class LeakyBucket {
  level = 0;
  #at = performance.now();

  drain(perSecond: number): number {
    const now = performance.now();
    this.level = Math.max(0, this.level - ((now - this.#at) / 1000) * perSecond);
    this.#at = now;
    return this.level;
  }
}

function trim(entries: Set<string> | Map<string, unknown>, max: number): void {
  if (entries.size > max) entries.delete(entries.keys().next().value!);
}
