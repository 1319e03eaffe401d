/**
 * Matches compound words, as in German, for keyword search. The words in the search index serve as
 * the dictionary.
 */
import { stem } from './stem.ts';
import { LONG_TERM_PREFIX } from './terms.ts';

const PART_MIN = 4;
// A part that occurs in more words than this is a mere affix, and matches nothing.
const COMPOUNDS_MAX = 500;

/**
 * Returns the index terms that contain `word` as a part, such as `Produktionsdatenbank` for
 * `Datenbank`. `longTerms` lists the indexed terms that are long enough to be compounds, separated
 * by spaces. In the index, such terms start with `LONG_TERM_PREFIX`. `isSearched` tells whether the
 * searched scopes have a term, so that other users' words do not count towards the limit.
 */
export function compoundsWith(
  word: string,
  longTerms: string,
  isSearched: (term: string) => boolean,
): readonly string[] {
  if (!/^\p{L}{4,40}$/u.test(word)) return [];
  const root = stem(word);
  // `part` is the form that the word has inside a compound, where it is not inflected. `start` is
  // its first letters, which are searched for. Each term that contains them is split there into
  // `head` and `tail`.
  const part = root.length > PART_MIN ? root.replace(/(?<=.{6})en$/, '') : word;
  const start = root.slice(0, PART_MIN).replace(/e$/, '');
  const found = new Set<string>();
  for (let at = longTerms.indexOf(start); at >= 0; at = longTerms.indexOf(start, at + 1)) {
    const head = longTerms.slice(longTerms.lastIndexOf(' ', at) + 1, at);
    const tail = longTerms.slice(at, longTerms.indexOf(' ', at));
    // Reject a short prefix: `port` is not a part of `support`, nor `cover` of `recovery`.
    if (head.length > 0 && head.length < (word.length > PART_MIN + 1 ? 3 : PART_MIN)) continue;
    // The word occurs at the split. A short word must be followed by at least three more letters.
    const isInside =
      tail.startsWith(part) && (word.length > PART_MIN || tail.length - part.length >= 3);
    // The word is the last part of the compound, and was stemmed together with it.
    const isLast = head !== '' && stem(head + word) === head + tail;
    if ((isInside || isLast) && head + tail !== root) found.add(LONG_TERM_PREFIX + head + tail);
  }
  if (found.size <= COMPOUNDS_MAX) return [...found];
  const searched: string[] = [];
  for (const term of found) if (isSearched(term) && searched.push(term) > COMPOUNDS_MAX) return [];
  return searched;
}

/**
 * Splits a compound into known words, or returns an empty list. An ending of up to two letters may
 * be left over, as in `Datenbanken`.
 */
export function splitCompound(
  word: string,
  isKnown: (part: string) => boolean,
  partsMax = 3,
): readonly string[] {
  if (!/^\p{L}{6,48}$/u.test(word)) return [];
  for (let length = word.length - 1; length >= PART_MIN; length--) {
    const head = word.slice(0, length);
    const tail = word.slice(length);
    if (tail.length < PART_MIN) {
      if (/^(?:e?[nrms]|e)$/.test(tail) && isKnown(head)) return [head];
      continue;
    }
    if (!isKnown(head)) continue;
    // The second variant drops a linking `s`, `es`, `n` or `en`, as in `Produktion-s-datenbank`.
    for (const rest of [tail, tail.replace(/^(?:e?[sn])(?=.{4})/, '')]) {
      const parts = isKnown(rest)
        ? [rest]
        : partsMax > 2
          ? splitCompound(rest, isKnown, partsMax - 1)
          : [];
      if (parts.length > 0) return [head, ...parts];
    }
  }
  if (partsMax <= 2) return [];
  // No complete split was found. Accept a single known prefix or suffix, if it is long enough not
  // to be a coincidence.
  for (let length = word.length - PART_MIN; length >= 7; length--) {
    const part = [word.slice(0, length), word.slice(-length)].find(isKnown);
    if (part !== undefined) return [part];
  }
  return [];
}
