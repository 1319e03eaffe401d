/**
 * Divides credit among players by their Shapley values (L. S. Shapley, A Value for n-Person Games,
 * 1953).
 *
 * `coverageShares` solves the coverage game, in which a coalition is worth the weight of the items
 * that at least one member covers. That game has a closed form, which splits each item evenly among
 * the players that cover it, so a million items take milliseconds. `shapleyValues` solves games
 * without a closed form.
 */
import { assert, type Random } from '../kernel/index.ts';

const EXACT_PLAYERS_MAX = 12;
/**
 * The number of random orders of arrival to sample. A Shapley value's standard error is then at
 * most 1.6 % of the range of that player's marginal contributions.
 */
const SAMPLED_ORDERS = 1000;

/**
 * Player `player[k]` covers item `item[k]`. Duplicate pairs count once, and uncovered items earn no
 * credit.
 */
export interface Coverage {
  readonly players: number;
  readonly items: number;
  readonly player: ArrayLike<number>;
  readonly item: ArrayLike<number>;
  /** The non-negative weight of each item. Default: 1 for every item. */
  readonly weight?: ArrayLike<number>;
}

/**
 * Returns each player's share. The shares sum to the weight of all covered items. O(players +
 * items + pairs).
 */
export function coverageShares({ players, items, player, item, weight }: Coverage): Float64Array {
  const pairs = player.length;
  assert(item.length === pairs, `${pairs} players for ${item.length} items: a pair has both`);
  // Group the pairs by item with a counting sort. The players of item i end up in `covering`, from
  // `start[i]` to before `start[i + 1]`.
  const start = new Int32Array(items + 1);
  for (let k = 0; k < pairs; k++) {
    const i = item[k]!;
    if (!(i >= 0 && i < items)) assert(false, `pair ${k} names item ${i}, there are ${items}`);
    start[i + 1]! += 1;
  }
  for (let i = 0; i < items; i++) start[i + 1]! += start[i]!;
  const next = start.slice(0, items);
  const covering = new Int32Array(pairs);
  for (let k = 0; k < pairs; k++) {
    const p = player[k]!;
    if (!(p >= 0 && p < players)) {
      assert(false, `pair ${k} names player ${p}, there are ${players}`);
    }
    covering[next[item[k]!]!++] = p;
  }

  const shares = new Float64Array(players);
  // The last item that each player was counted for, to skip duplicate pairs.
  const seenAt = new Int32Array(players).fill(-1);
  for (let i = 0; i < items; i++) {
    const from = start[i]!;
    let distinct = from;
    for (let k = from; k < start[i + 1]!; k++) {
      const p = covering[k]!;
      if (seenAt[p] === i) continue;
      seenAt[p] = i;
      covering[distinct++] = p;
    }
    const share = (weight === undefined ? 1 : weight[i]!) / (distinct - from);
    for (let k = from; k < distinct; k++) shares[covering[k]!]! += share;
  }
  return shares;
}

/** The worth of a coalition, given as one flag for each player. The array is reused. */
export type Worth = (isMember: Uint8Array) => number;

/**
 * The Shapley values of any game: exact for up to 12 players, and otherwise the mean over random
 * orders of arrival (Castro, Gómez and Tejada, 2009). In both cases they sum to the worth of the
 * full coalition minus that of the empty one.
 */
export function shapleyValues(players: number, worth: Worth, random: Random): Float64Array {
  if (players <= EXACT_PLAYERS_MAX) return exactValues(players, worth);
  const sums = new Float64Array(players);
  const isMember = new Uint8Array(players);
  const order = Array.from({ length: players }, (_, player) => player);
  for (let sample = 0; sample < SAMPLED_ORDERS; sample++) {
    let before = worth(isMember.fill(0));
    for (let i = 0; i < players; i++) {
      const drawn = i + random.below(players - i);
      const player = order[drawn]!;
      order[drawn] = order[i]!;
      order[i] = player;
      isMember[player] = 1;
      const after = worth(isMember);
      sums[player]! += after - before;
      before = after;
    }
  }
  return sums.map((sum) => sum / SAMPLED_ORDERS);
}

function exactValues(players: number, worth: Worth): Float64Array {
  // `weights[size]` is the Shapley weight of a coalition of that size: the probability that, in a
  // random order of arrival, a given member is preceded by exactly the coalition's other members.
  const weights = [0, 1 / players];
  for (let size = 1; size < players; size++) {
    weights.push((weights[size]! * size) / (players - size));
  }
  const values = new Float64Array(players);
  const worths = new Float64Array(1 << players);
  const isMember = new Uint8Array(players);
  for (let coalition = 0; coalition < worths.length; coalition++) {
    for (let player = 0; player < players; player++) isMember[player] = (coalition >> player) & 1;
    worths[coalition] = worth(isMember);
    const weight = weights[isMember.reduce((size, flag) => size + flag, 0)]!;
    for (let player = 0; player < players; player++) {
      if (isMember[player] === 1) {
        values[player]! += weight * (worths[coalition]! - worths[coalition ^ (1 << player)]!);
      }
    }
  }
  return values;
}
