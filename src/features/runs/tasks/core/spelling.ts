/** Recognises misspelled keys and ids in task lists, by edit distance. */
import { editDistance } from '../../../../core/kernel/edit-distance.ts';

/** Returns a hint for a word that is not in `known`: the closest match, or else the whole list. */
export function suggestion(word: string, known: readonly string[], plural = 'keys'): string {
  const close = closest(word.toLowerCase(), known);
  return close === null ? `known ${plural}: ${known.join(', ')}` : `did you mean \`${close}\`?`;
}

export function closest(word: string, known: readonly string[]): string | null {
  let best: string | null = null;
  // A typo must have fewer edits than this.
  let least = Math.floor(Math.min(word.length, 12) / 3) + 2;
  for (const one of known) {
    const d = editDistance(word, one);
    if (d < least) {
      least = d;
      best = one;
    }
  }
  return best;
}

/**
 * Whether `word` is within `edits` of a word in `known`. Words of one or two letters never match,
 * because they are close to everything.
 */
export function resembles(word: string, known: readonly string[], edits = 1): boolean {
  // The singular is three edits away.
  if (word === 'capability') return known.includes('capabilities');
  return (
    word.length > 2 &&
    known.some(
      (one) =>
        one.length > 2 &&
        Math.abs(one.length - word.length) <= edits &&
        editDistance(word, one) <= edits,
    )
  );
}
