/** Edit distance, for "did you mean" hints. */

const CHARS_MAX = 64; // the cost is quadratic, and nothing longer is a mistyped name

/**
 * Insertions, deletions, substitutions and transpositions (optimal string alignment) over the first
 * 64 characters.
 */
export function editDistance(a: string, b: string): number {
  const x = a.slice(0, CHARS_MAX);
  const y = b.slice(0, CHARS_MAX);
  let twoRowsBack: number[] = [];
  let previousRow = Array.from({ length: y.length + 1 }, (_, i) => i);
  for (let i = 1; i <= x.length; i++) {
    const currentRow = [i];
    for (let j = 1; j <= y.length; j++) {
      const swap =
        i > 1 && j > 1 && x[i - 1] === y[j - 2] && x[i - 2] === y[j - 1]
          ? twoRowsBack[j - 2]! + 1
          : Infinity;
      currentRow.push(
        Math.min(
          previousRow[j]! + 1,
          currentRow[j - 1]! + 1,
          previousRow[j - 1]! + (x[i - 1] === y[j - 1] ? 0 : 1),
          swap,
        ),
      );
    }
    twoRowsBack = previousRow;
    previousRow = currentRow;
  }
  return previousRow[y.length]!;
}

/** The closest known word within an edit distance of a third of `word`'s length, or null. */
function nearest(word: string, known: readonly string[]): string | null {
  let best: string | null = null;
  let bestDistance = Math.max(1, Math.floor(word.length / 3)) + 1;
  for (const candidate of known) {
    const distance =
      candidate.startsWith(word) && word.length >= 3 ? 1 : editDistance(word, candidate);
    if (distance < bestDistance) {
      best = candidate;
      bestDistance = distance;
    }
  }
  return best;
}

/** `; did you mean x?` or nothing. */
export function hint(word: string, known: readonly string[]): string {
  const near = nearest(word, known);
  return near === null ? '' : `; did you mean ${near}?`;
}
