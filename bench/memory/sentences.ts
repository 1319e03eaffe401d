/**
 * Generated texts of about 135 characters. As in natural language, word frequency follows Zipf's
 * law and frequent words are short.
 */
import { seededRandom } from '../../src/core/kernel/random.ts';

const VOCABULARY = 30_000;
const CHARS_MIN = 132;
const CONSONANTS = 'bcdfghklmnprstvz';
const VOWELS = 'aeiou';

export function sentence(n: number): string {
  const random = seededRandom(`sentence ${n}`);
  let text = '';
  while (text.length <= CHARS_MIN) text += `${word(Math.floor(VOCABULARY ** random.unit()))} `;
  return text.trimEnd();
}

export function word(rank: number): string {
  let text = '';
  for (let rest = rank; rest > 0; rest = Math.floor(rest / 20)) {
    text += CONSONANTS[(rest % 4) + 4 * (rank % 4)]! + VOWELS[Math.floor(rest / 4) % 5]!;
  }
  return text + CONSONANTS[rank % 13]!;
}
