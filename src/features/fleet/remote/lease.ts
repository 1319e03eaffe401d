/**
 * A remote member's lease, and its estimate of the node's clock. Both come from the pings of one
 * connection, and both are kept on the monotonic clock, because the wall clock may be wrong or
 * jump.
 */
import { ClockBound, DRIFT_PPM } from '../mesh/core/clock-bound.ts';
import type { NodeLine, PingLine } from '../mesh/members/member-lines.ts';

export class LeaseClock {
  /** The number of pongs so far. */
  samples = 0;
  /** When the lease ends, on the monotonic clock. */
  until: number = -Infinity;
  readonly #clock = new ClockBound();
  readonly #requestPing: () => void;
  /** The wall clock minus the monotonic one, when the lease was last known to be valid. */
  #wallOffsetMs = 0;
  /** The wall clock's offset when the pings in flight were sent. */
  readonly #pings = new Map<number, number>();
  #roundTripMs = 0;
  #deferred: (() => void)[] = [];

  constructor(requestPing: () => void) {
    this.#requestPing = requestPing;
  }

  ping(): PingLine {
    const sent = performance.now();
    const wallOffsetMs = Date.now() - sent;
    this.#pings.set(sent, wallOffsetMs);
    const clock = this.#clock.at(sent);
    if (clock === null) return { type: 'ping', sent };
    return {
      type: 'ping',
      sent,
      roundTripMs: this.#roundTripMs,
      offsetMs: wallOffsetMs - clock.offsetMs,
      boundMs: clock.boundMs,
    };
  }

  pong({ sent, at, leaseMs }: Extract<NodeLine, { type: 'pong' }>): void {
    const returned = performance.now();
    const wallOffsetMs = this.#pings.get(sent);
    if (wallOffsetMs === undefined) return;
    this.#pings.delete(sent);
    this.#clock.addExchange({ sent, received: at, answered: at, returned });
    this.#roundTripMs = returned - sent;
    this.samples += 1;
    if (leaseMs === 0) return;
    this.until = sent + leaseMs * (1 - DRIFT_PPM / 1_000_000);
    this.#wallOffsetMs = wallOffsetMs;
    for (const work of this.#deferred.splice(0)) this.run(work);
  }

  /**
   * Calls `work` now if the lease is valid, and never if it has ended. If only the wall clock says
   * that it has ended, the device may have slept with its monotonic clock stopped, so `work` waits
   * for a renewal.
   */
  run(work: () => void): void {
    if (this.isValid()) return work();
    if (performance.now() < this.until && this.#deferred.push(work) === 1) this.#requestPing();
  }

  isValid(now: number = performance.now()): boolean {
    return Math.max(now, Date.now() - this.#wallOffsetMs) < this.until;
  }

  end(): void {
    this.until = -Infinity;
    this.#deferred = [];
  }

  /** The node's clock now, as far as it is known. */
  nodeTime(): number {
    const now = performance.now();
    return now + (this.#clock.at(now)?.offsetMs ?? 0);
  }
}
