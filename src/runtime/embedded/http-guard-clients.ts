/**
 * Rate limits on requests and failed sign-ins for each client address of an HTTP server, in bounded
 * memory.
 */
import { hash } from 'node:crypto';
import { GcraTable, type RateLimit } from '../../core/structures/gcra.ts';

const CLIENTS_MAX = 4_096;
/** How many accepted and how many rejected credentials are remembered per client. */
const CREDENTIALS_MAX = 16;
// Pending attempts expire, because a stream or a queued response may never close.
const PENDING_MS = 40_000;
const BURST_SECONDS = 4;
/**
 * Indexes of a client's three rate limits: anonymous requests, authenticated requests and failed
 * sign-ins.
 */
const ANONYMOUS = 0;
const AUTHENTICATED = 1;
const FAILURES = 2;

export class Clients {
  readonly #byAddress = new Map<string, Client>();
  readonly #limits: readonly RateLimit[];

  constructor(anonymousPerSecond: number, authenticatedPerSecond: number) {
    const rates = [anonymousPerSecond, authenticatedPerSecond];
    const requests = rates.map((count) => ({ count, perMs: 1000, burst: count * BURST_SECONDS }));
    this.#limits = [...requests, { count: 1, perMs: 2000, burst: 20 }];
  }

  /**
   * Returns the state of a client address. At the size limit, evicts the least recently used
   * client.
   */
  get(address: string): Client {
    const client = this.#byAddress.get(address) ?? new Client(this.#limits);
    this.#byAddress.delete(address);
    this.#byAddress.set(address, client);
    evictOldest(this.#byAddress, CLIENTS_MAX);
    return client;
  }
}

class Client {
  readonly #rates: GcraTable;
  readonly #accepted = new Set<string>();
  readonly #rejected = new Set<string>();
  /**
   * The start times of unanswered requests with new credentials, by the credential's hash. They
   * count as failures for now, or a client could try many credentials in parallel.
   */
  readonly #pending = new Map<string, number>();

  constructor(limits: readonly RateLimit[]) {
    this.#rates = new GcraTable(limits.length, limits, 0);
    for (const key of limits.keys()) this.#rates.setLimit(key, key);
  }

  /** Counts a request. Returns false if it exceeds the client's rate limit. */
  take(isAuthenticated: boolean): boolean {
    return this.#rates.take(isAuthenticated ? AUTHENTICATED : ANONYMOUS, now()) === 0;
  }

  /**
   * Starts a sign-in attempt. Returns null if the client may not try a new credential now, and
   * otherwise a function to call with the response's status. Only new credentials are counted and
   * throttled, so a browser tab with an old token does not lock out others at the same address.
   */
  attempt(credential: string): ((status: number) => void) | null {
    const digest = hash('sha256', credential, 'base64');
    if (![this.#accepted, this.#rejected, this.#pending].some((known) => known.has(digest))) {
      for (const [old, since] of this.#pending) {
        if (now() - since >= PENDING_MS) this.#pending.delete(old);
      }
      if (this.#rates.left(FAILURES, now()) <= this.#pending.size) return null;
      this.#pending.set(digest, now());
    }
    return (status) => {
      this.#pending.delete(digest);
      if (status < 400) evictOldest(this.#accepted.add(digest), CREDENTIALS_MAX);
      if (status !== 401 || this.#rejected.has(digest)) return;
      this.#accepted.delete(digest);
      evictOldest(this.#rejected.add(digest), CREDENTIALS_MAX);
      this.#rates.take(FAILURES, now());
    };
  }
}

function now(): number {
  return Math.floor(performance.now());
}

function evictOldest(entries: Set<string> | Map<string, unknown>, max: number): void {
  if (entries.size > max) entries.delete(entries.keys().next().value!);
}
