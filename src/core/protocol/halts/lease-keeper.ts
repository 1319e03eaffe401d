/**
 * Tracks a host's *permission lease*: the time until which it may start effects without checking
 * the log of halt orders again. A lease always ends at most two seconds after the log was read,
 * whatever the network does. The class does no I/O. There are two ways to renew a lease:
 *
 * - By request. The host asks the *issuer*, the process that keeps the halt log. The lease runs for
 *   two seconds from when the request was sent, on the host's monotonic clock. On a single machine,
 *   each read of the log file counts as a request.
 * - By broadcast. The issuer announces twice a second when it last read the log. The lease runs for
 *   two seconds from that time, minus the host's clock error bound (`boundMs`), the most by which
 *   its clock may differ from the issuer's. A host whose bound exceeds 250 ms cannot tell an
 *   announcement's age, and must use requests.
 */
import type { Millis, MonotonicMillis } from '../../kernel/index.ts';

export interface PermissionLease {
  /** When the lease ends, on the monotonic clock of the host that holds it. */
  readonly until: MonotonicMillis;
  /**
   * The latest halt epoch that the issuer had read. A host at a lower epoch has missed an order.
   */
  readonly epoch: number;
}

export const LEASE_LIFE: Millis = 2000;
export const LEASE_PERIOD: Millis = 500;
/** A host whose clock error bound exceeds this must renew by request. */
export const CLOCK_BOUND_MAX: Millis = 250;
// Unanswered requests to remember: four seconds' worth, twice the lease's lifetime.
const PENDING_REQUESTS_MAX = 8;

/**
 * The issuer's broadcast or reply. It is signed with the issuer's key when it is sent over a
 * network.
 */
export interface LeaseAnnouncement {
  /** When the issuer read the log, on the issuer's clock. */
  readonly readAt: Millis;
  /** The latest epoch that the issuer had read. */
  readonly epoch: number;
}

export class LeaseKeeper {
  readonly #requestTimes = new Map<number, MonotonicMillis>();
  #lease: PermissionLease | null = null;
  #lastRequest = 0;
  #lastRequestAt = -Infinity;

  get lease(): PermissionLease | null {
    return this.#lease;
  }

  /**
   * Returns the number of a new request if one is due. Returns null if the clock is accurate enough
   * for broadcasts, or the last request was recent.
   */
  requestIfDue(boundMs: Millis, monotonic: MonotonicMillis): number | null {
    return boundMs <= CLOCK_BOUND_MAX || monotonic - this.#lastRequestAt < LEASE_PERIOD
      ? null
      : this.startRequest(monotonic);
  }

  /** Starts a request unconditionally and returns its number. */
  startRequest(monotonic: MonotonicMillis): number {
    this.#lastRequestAt = monotonic;
    this.#lastRequest += 1;
    this.#requestTimes.set(this.#lastRequest, monotonic);
    if (this.#requestTimes.size > PENDING_REQUESTS_MAX) {
      this.#requestTimes.delete(this.#requestTimes.keys().next().value!);
    }
    return this.#lastRequest;
  }

  onReply(request: number, { epoch }: Pick<LeaseAnnouncement, 'epoch'>): void {
    const sentAt = this.#requestTimes.get(request);
    if (sentAt === undefined) return; // an evicted or unknown request
    this.#requestTimes.delete(request);
    this.#grant(sentAt + LEASE_LIFE, epoch);
  }

  /**
   * Renews the lease from a broadcast. `now` is this host's clock, which differs from the issuer's
   * by at most `boundMs`.
   */
  onBroadcast(
    { readAt, epoch }: LeaseAnnouncement,
    boundMs: Millis,
    now: Millis,
    monotonic: MonotonicMillis,
  ): void {
    if (boundMs > CLOCK_BOUND_MAX) return;
    this.#grant(monotonic + Math.min(LEASE_LIFE, readAt + LEASE_LIFE - boundMs - now), epoch);
  }

  /**
   * Grants can arrive out of order, so keep the latest expiry and the highest epoch independently.
   */
  #grant(until: MonotonicMillis, epoch: number): void {
    this.#lease = {
      until: Math.max(until, this.#lease?.until ?? 0),
      epoch: Math.max(epoch, this.#lease?.epoch ?? 0),
    };
  }
}
