/**
 * Computes global trust scores from local opinions (Kamvar, Schlosser and Garcia-Molina, "The
 * EigenTrust Algorithm", 2003). As in PageRank, a peer's score is the share of time that a random
 * walk spends at it. The walk follows opinions and occasionally restarts at a pre-trusted peer.
 *
 * This is only an estimate for claims that cannot be checked. The restart is its sole defence
 * against a colluding group, so prefer the results of verifications where they exist.
 */
import { assert } from '../kernel/index.ts';

/**
 * A weighted graph: peer `from[k]` rates peer `to[k]` with the non-negative `value[k]`.
 * Self-ratings are ignored.
 */
export interface TrustGraph {
  readonly peers: number;
  readonly from: ArrayLike<number>;
  readonly to: ArrayLike<number>;
  readonly value: ArrayLike<number>;
  /** The initial trust in each peer. Values must be non-negative and not all 0. */
  readonly pretrust: ArrayLike<number>;
}

/**
 * Returns scores that sum to 1. `restart` is the restart probability, above 0 and at most 1. A
 * round takes O(peers + opinions) time. After `roundsMax` rounds it returns the current estimate,
 * whose error is below (1 - restart)^roundsMax.
 */
export function eigenTrust(
  { peers, from, to, value, pretrust }: TrustGraph,
  restart = 0.1,
  epsilon = 1e-9,
  roundsMax = 1000,
): Float64Array {
  assert(
    restart > 0 && restart <= 1,
    `invalid restart probability ${restart}: it must be a share above 0`,
  );
  let totalPretrust = 0;
  for (let i = 0; i < peers; i++) totalPretrust += pretrust[i]!;
  assert(
    totalPretrust > 0,
    'at least one agent must be pre-trusted, or a colluding group could gain all the trust',
  );
  const start = Float64Array.from({ length: peers }, (_, i) => pretrust[i]! / totalPretrust);
  const totalGiven = new Float64Array(peers);
  const isValidRating = (k: number): boolean => from[k] !== to[k] && value[k]! > 0;
  for (let k = 0; k < from.length; k++) if (isValidRating(k)) totalGiven[from[k]!]! += value[k]!;
  let scores = start;
  for (let round = 0; round < roundsMax; round++) {
    const next = new Float64Array(peers);
    // The score of peers without opinions, which is redistributed by pre-trust.
    let danglingScore = 0;
    for (let i = 0; i < peers; i++) if (totalGiven[i] === 0) danglingScore += scores[i]!;
    for (let k = 0; k < from.length; k++) {
      if (isValidRating(k)) {
        next[to[k]!]! += (scores[from[k]!]! * value[k]!) / totalGiven[from[k]!]!;
      }
    }
    let delta = 0;
    for (let i = 0; i < peers; i++) {
      next[i] = (1 - restart) * (next[i]! + danglingScore * start[i]!) + restart * start[i]!;
      delta += Math.abs(next[i]! - scores[i]!);
    }
    scores = next;
    if (delta < epsilon) break;
  }
  return scores;
}
