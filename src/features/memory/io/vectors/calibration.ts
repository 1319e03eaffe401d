/**
 * Measures what a cosine means for one embedding model. Unrelated texts have a cosine near 0 with
 * some models and near 0.8 with others, so a similarity is expressed in standard deviations above
 * that of unrelated text. The memories cannot serve as that sample, because there may be only a
 * few, or all may be on the query's topic.
 */
import { cosine, type Vector } from './vector.ts';

/**
 * Sentences that have nothing to do with each other. A query can be related to a few of them, which
 * the median ignores.
 */
export const UNRELATED_TEXTS: readonly string[] = [
  'The river floods the valley every spring.',
  'She tuned the violin before the concert.',
  'Copper conducts heat better than glass.',
  'The treaty was signed after a long siege.',
  'Knead the dough until it is smooth.',
  'Our goalkeeper saved two penalties.',
  'Saturn has more than a hundred moons.',
  'The court dismissed the appeal.',
  'Bees carry pollen from flower to flower.',
  'A prime number has exactly two divisors.',
  'The ferry leaves from the northern pier.',
  'He painted the fence a pale green.',
  'The novel is narrated by an old sailor.',
  'Wool shrinks in hot water.',
  'Voters will elect a new mayor.',
  'The monks built the tower from granite.',
];
const DEVIATION_MIN = 0.002; // about the error of a quantized vector's cosine
/**
 * A model with few distinct vectors varies so much that, without this limit, even a cosine of 1
 * would not count as similar.
 */
const DEVIATION_MAX = 0.2;

/**
 * Takes the vectors of `UNRELATED_TEXTS`, and returns the function that converts a cosine with
 * `query` to standard deviations.
 */
export function standardScale(
  unrelated: readonly Vector[],
  query: Vector,
): (similarity: number) => number {
  // A model with a small vocabulary returns zero vectors for the other texts.
  if (unrelated.length < UNRELATED_TEXTS.length / 2) {
    return (similarity) => similarity / DEVIATION_MAX;
  }
  const pairs = unrelated.flatMap((a, i) => unrelated.slice(0, i).map((b) => cosine(a, b)));
  const deviation = Math.min(DEVIATION_MAX, Math.max(DEVIATION_MIN, standardDeviation(pairs)));
  const median = unrelated.map((vector) => cosine(vector, query)).toSorted((a, b) => a - b)[
    unrelated.length >> 1
  ]!;
  return (similarity) => (similarity - median) / deviation;
}

export function standardDeviation(values: readonly number[]): number {
  const mean = values.reduce((sum, value) => sum + value, 0) / values.length;
  return Math.sqrt(values.reduce((sum, value) => sum + (value - mean) ** 2, 0) / values.length);
}
