/**
 * Estimates the offset of a remote clock, with an error bound, from recent timestamp exchanges. The
 * true offset lies in [offset - bound, offset + bound] as long as the clock drifts by at most
 * `DRIFT_PPM` and does not jump. Sources: RFC 5905 (four timestamps); Corbett et al., Spanner, 2012
 * (explicit uncertainty bounds).
 */

/**
 * The timestamps of one round trip in milliseconds: `sent` and `returned` on the local clock, the
 * other two on the remote one.
 */
export interface Exchange {
  readonly sent: number;
  readonly received: number;
  readonly answered: number;
  readonly returned: number;
}

export interface ClockEstimate {
  /** The remote clock minus the local one. */
  readonly offsetMs: number;
  readonly boundMs: number;
}

export type ExchangeResult = 'kept' | 'jumped' | 'impossible';

export const DRIFT_PPM = 200; // the drift of an uncorrected quartz clock
const SAMPLES_KEPT = 8; // recent exchanges: 40 s of history at one every 5 s
/** The smallest bound, since software cannot read a clock more precisely. */
const BOUND_MIN_MS = 0.05;

interface Sample {
  readonly at: number;
  readonly offsetMs: number;
  readonly halfTripMs: number;
}

export class ClockBound {
  #samples: Sample[] = [];

  /**
   * Adds an exchange. Returns `jumped` if it contradicts the earlier samples, which are then
   * discarded, and `impossible` if its timestamps are inconsistent.
   */
  addExchange(exchange: Exchange): ExchangeResult {
    const trip = exchange.returned - exchange.sent - (exchange.answered - exchange.received);
    if (!(trip >= 0) || !(exchange.answered >= exchange.received) || trip === Infinity) {
      return 'impossible';
    }
    const offsetMs =
      (exchange.received - exchange.sent + (exchange.answered - exchange.returned)) / 2;
    const before = this.at(exchange.returned);
    const sample = { at: exchange.returned, offsetMs, halfTripMs: trip / 2 };
    if (
      before !== null &&
      Math.abs(before.offsetMs - offsetMs) > before.boundMs + sample.halfTripMs
    ) {
      this.#samples = [sample];
      return 'jumped';
    }
    this.#samples.push(sample);
    if (this.#samples.length > SAMPLES_KEPT) this.#samples.shift();
    return 'kept';
  }

  /**
   * Returns the estimate with the tightest bound at `now` (half the round trip plus drift since),
   * or null without samples.
   */
  at(now: number): ClockEstimate | null {
    let best: ClockEstimate | null = null;
    for (const { at, offsetMs, halfTripMs } of this.#samples) {
      const boundMs = Math.max(
        BOUND_MIN_MS,
        halfTripMs + (Math.max(0, now - at) * DRIFT_PPM) / 1_000_000,
      );
      if (best === null || boundMs < best.boundMs) best = { offsetMs, boundMs };
    }
    return best;
  }
}
