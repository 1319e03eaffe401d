/** Recognises misspelled keys and ids. */

/** A hint for a word that is not one of `known`. */
export function suggestion(word: string, known: readonly string[], plural = 'keys'): string {
  const close = closest(word.toLowerCase(), known);
  return close === null ? `known ${plural}: ${known.join(', ')}` : `did you mean \`${close}\`?`;
}

export function closest(word: string, known: readonly string[]): string | null {
  let best: string | null = null;
  let least = Math.floor(Math.min(word.length, 12) / 3) + 2; // edits that still look like a typo
  for (const one of known) {
    const d = distance(word, one);
    if (d < least) {
      least = d;
      best = one;
    }
  }
  return best;
}

/** Whether `word` is within `edits` of one of `known`. Very short words are close to everything, so they never are. */
export function resembles(word: string, known: readonly string[], edits = 1): boolean {
  return (
    word.length > 2 &&
    known.some((one) => one.length > 2 && Math.abs(one.length - word.length) <= edits && distance(word, one) <= edits)
  );
}

/** Insertions, deletions, replacements and swaps of neighbours (optimal string alignment), over the first 64 characters. */
function distance(a: string, b: string): number {
  const x = a.slice(0, 64);
  const y = b.slice(0, 64);
  let above: number[] = [];
  let row = Array.from({ length: y.length + 1 }, (_, i) => i);
  for (let i = 1; i <= x.length; i++) {
    const below = [i];
    for (let j = 1; j <= y.length; j++) {
      const swap = i > 1 && j > 1 && x[i - 1] === y[j - 2] && x[i - 2] === y[j - 1] ? above[j - 2]! + 1 : Infinity;
      below.push(Math.min(row[j]! + 1, below[j - 1]! + 1, row[j - 1]! + (x[i - 1] === y[j - 1] ? 0 : 1), swap));
    }
    above = row;
    row = below;
  }
  return row[y.length]!;
}
