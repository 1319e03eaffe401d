/** The word that was probably meant: edit distance with transpositions, within a third of the word. Pure. */
import { editDistance } from '../../core/kernel/edit-distance.ts';
export function nearest(word: string, known: readonly string[]): string | null {
  let best: string | null = null;
  let least = Math.max(1, Math.floor(word.length / 3)) + 1;
  for (const candidate of known) {
    const away = candidate.startsWith(word) && word.length >= 3 ? 1 : editDistance(word, candidate);
    if (away < least) [best, least] = [candidate, away];
  }
  return best;
}

/** `; did you mean x?` or nothing. */
export function hint(word: string, known: readonly string[]): string {
  const near = nearest(word, known);
  return near === null ? '' : `; did you mean ${near}?`;
}
