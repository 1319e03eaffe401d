/**
 * How good the plans of a mesh are, in the terms by which it is judged: how near the expected time, how soon for somebody new, how soon
 * again after a change. Owns only these counts, of everybody who answered since the start; a dispatch adds what it learns.
 */

import { SETTLED_AFTER } from './registry.ts';

/** What came of plans; null: nothing to judge by yet. */
export interface Accuracy {
  /** Of class A, ready within 50 ms of when that was expected: their share. */
  readonly near: number | null;
  /** How often an agent was seen until 95 % of the plans for it held from then on. */
  readonly coldStart: number | null;
  /** Operations in a row in which more were late than planned for, by more than a point; the longest row. */
  readonly recovery: number | null;
}

export const NEAR_MS = 50;
const NEAR_KEPT = 100_000;
const COLD_COUNTS = 10;
const COLD_SHARE = 0.95;
/** Of fewer each one decides. */
const COUNTED_MIN = 200;

interface Count {
  held: number;
  of: number;
}

function add(count: Count, held: boolean): void {
  count.of += 1;
  if (held) count.held += 1;
}

export class AccuracyCounts {
  readonly #near: Count = { held: 0, of: 0 };
  /** By how often they were seen before. */
  readonly #cold: readonly Count[] = Array.from({ length: COLD_COUNTS }, () => ({ held: 0, of: 0 }));
  readonly #round = { held: 0, of: 0, tau: 0 };
  #rounds = 0;
  #short = 0;
  #longest = 0;

  // No fractions in what is called for each agent: each would be an object to collect.

  /** Of class A: at most `NEAR_MS` from when it was expected. */
  near(wasNear: boolean): void {
    const near = this.#near;
    add(near, wasNear);
    if (near.of < NEAR_KEPT) return;
    // The newest count most.
    near.of /= 2;
    near.held /= 2;
  }

  /** An agent that was seen `seen` times before was told so early that it would be ready with a chance of tau (in thousandths), and was or was not. */
  planned(seen: number, tau: number, wasReady: boolean): void {
    const [cold, round] = [this.#cold[seen], this.#round];
    if (cold !== undefined) add(cold, wasReady);
    if (seen < SETTLED_AFTER) return; // who is new is no change
    add(round, wasReady);
    round.tau += tau;
  }

  /** An operation is over. Small ones are looked at together, until there was one answer for each two agents. */
  over(agents: number): void {
    const { held, of, tau: thousandths } = this.#round;
    const tau = thousandths / 1_000;
    if (of < COUNTED_MIN || of < agents / 2) return;
    // What chance does to so few is no change.
    const chance = 3 * Math.sqrt((tau / of) * (1 - tau / of) * of);
    const isShort = held < tau - 0.01 * of - chance;
    this.#short = isShort ? this.#short + 1 : 0;
    this.#longest = Math.max(this.#longest, this.#short);
    this.#rounds += 1;
    Object.assign(this.#round, { held: 0, of: 0, tau: 0 });
  }

  read(): Accuracy {
    // From the last count back to the first: as long as 95 % of all from there on held.
    let coldStart = this.#cold.findLastIndex(({ of }) => of >= COUNTED_MIN) + 1;
    const isKnown = coldStart > 0;
    for (let from = coldStart - 1, held = 0, of = 0; from >= 0; from--) {
      held += this.#cold[from]!.held;
      of += this.#cold[from]!.of;
      if (held >= COLD_SHARE * of) coldStart = from;
    }
    return {
      near: this.#near.of < COUNTED_MIN ? null : this.#near.held / this.#near.of,
      coldStart: isKnown ? coldStart : null,
      recovery: this.#rounds === 0 ? null : this.#longest,
    };
  }
}
