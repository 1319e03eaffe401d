/**
 * Global trust from local opinions: the share of attention that a walker gives each peer who follows opinions and now and then
 * starts over at a peer that is trusted beforehand. Where nobody can check a claim it is a first guess; a group that praises
 * itself is kept out by the restart alone, so verdicts of checks count before it.
 * Source: Kamvar, Schlosser and Garcia-Molina, The EigenTrust Algorithm, 2003.
 */
import { assert } from '../../../core/kernel/index.ts';

/** Peer `from[k]` values `to[k]` at `value[k]`, not negative. What one says of itself counts nothing. */
export interface TrustGraph {
  readonly peers: number;
  readonly from: ArrayLike<number>;
  readonly to: ArrayLike<number>;
  readonly value: ArrayLike<number>;
  /** By peer, not negative, not all 0: whom everybody trusts to begin with. */
  readonly pretrust: ArrayLike<number>;
}

/**
 * Scores that add up to 1. `restart`, above 0 and up to 1: how often the walker starts over. O(peers + opinions) a round; after
 * `roundsMax` it answers what it has, off by less than (1 - restart)^roundsMax.
 */
export function eigenTrust(
  { peers, from, to, value, pretrust }: TrustGraph,
  restart = 0.1,
  epsilon = 1e-9,
  roundsMax = 1000,
): Float64Array {
  assert(restart > 0 && restart <= 1, `invalid restart probability ${restart}: it must be a share above 0`);
  let before = 0;
  for (let i = 0; i < peers; i++) before += pretrust[i]!;
  assert(before > 0, 'at least one agent must be pre-trusted, or a colluding group could gain all the trust');
  const start = Float64Array.from({ length: peers }, (_, i) => pretrust[i]! / before);
  const given = new Float64Array(peers);
  const counts = (k: number): boolean => from[k] !== to[k] && value[k]! > 0;
  for (let k = 0; k < from.length; k++) if (counts(k)) given[from[k]!]! += value[k]!;
  let scores = start;
  for (let round = 0; round < roundsMax; round++) {
    const next = new Float64Array(peers);
    let silent = 0; // who has no opinion has that of everybody
    for (let i = 0; i < peers; i++) if (given[i] === 0) silent += scores[i]!;
    for (let k = 0; k < from.length; k++) {
      if (counts(k)) next[to[k]!]! += (scores[from[k]!]! * value[k]!) / given[from[k]!]!;
    }
    let moved = 0;
    for (let i = 0; i < peers; i++) {
      next[i] = (1 - restart) * (next[i]! + silent * start[i]!) + restart * start[i]!;
      moved += Math.abs(next[i]! - scores[i]!);
    }
    scores = next;
    if (moved < epsilon) break;
  }
  return scores;
}
