/**
 * Tokenizes text into the terms of the keyword index. Memories and queries share these rules. They
 * do not depend on a dictionary, so an index stays valid under another version of Node. A change
 * here needs a new `LAYOUT` in `index-file.ts`.
 */
import { crc32 } from 'node:zlib';
import { stem } from './stem.ts';

/**
 * The prefix of terms that are long enough to be compound words, so that they can be listed without
 * reading the whole index.
 */
export const LONG_TERM_PREFIX = '~';
const TERM_CHARS_MAX = 64;
const IDENTIFIER_CHARS_MAX = 256;
const CACHED_MAX = 20_000;

/** Scripts in which spaces do not separate words, or do not separate a word from its particles. */
const UNSPACED = String.raw`[[\p{sc=Han}\p{sc=Hira}\p{sc=Kana}ー\p{sc=Hang}\p{sc=Thai}\p{sc=Laoo}\p{sc=Khmr}\p{sc=Mymr}]--\p{P}]`;
const LETTER = String.raw`[[\p{L}\p{N}\p{M}\p{Co}]--${UNSPACED}]`;
/**
 * Matches a run of unspaced script (captured), a word with inner punctuation and an optional `++`
 * or `#`, or an emoji.
 */
const CHUNK = new RegExp(
  String.raw`(${UNSPACED}+)|${LETTER}+(?:(?:[.'’\-]|_+)${LETTER}+)*(?:\+\+|(?<=\b[A-Za-z])#)?|\p{Extended_Pictographic}`,
  'gv',
);
/** Matches one part of an identifier: a number, an acronym or a word. */
const PIECE = /\d+(?:\.\d+)*|\p{Lu}{2,}s(?!\p{Ll})|\p{Lu}+(?!\p{Ll})|\p{Lu}?[^\p{Lu}\d_]+/gu;
const ACCENTS = /(?<=[\p{sc=Latn}\p{sc=Grek}\p{sc=Hebr}\p{sc=Arab}е])\p{M}+|ـ/gu;
const LIGATURES: Readonly<Record<string, string>> = {
  ß: 'ss',
  æ: 'ae',
  œ: 'oe',
  ø: 'o',
  ł: 'l',
  đ: 'd',
  ı: 'i',
  ς: 'σ',
};

/**
 * Text between spaces and punctuation: `user_service.py`, `C++`, or a run of Chinese characters.
 */
export interface Chunk {
  readonly text: string;
  readonly isUnspaced: boolean;
  /** Whether it is followed by `*`, which requests a prefix search. */
  readonly isPrefix: boolean;
}

/**
 * A word or an identifier. `folded` is its lower-case form without accents. For example,
 * `getUserById` has the folded form `getuserbyid` and four `parts`. A plain word has no parts.
 */
export interface Word {
  readonly text: string;
  readonly folded: string;
  readonly parts: readonly string[];
}

const cached = new Map<string, readonly string[]>();

/** The terms of a memory's text, with repetitions. */
export function extractTerms(text: string): string[] {
  const terms: string[] = [];
  for (const [chunk, unspaced] of normalized(text).matchAll(CHUNK)) {
    for (const term of unspaced === undefined ? chunkTerms(chunk) : unspacedTerms(chunk)) {
      terms.push(term);
    }
  }
  return terms;
}

export function* splitIntoChunks(given: string): Generator<Chunk, void> {
  // Remove Markdown emphasis, so that its asterisks are not taken for a prefix search.
  const text = normalized(given).replaceAll(
    /(?<![\p{L}\p{N}*])\*{1,3}([^\s*][^*\n]{0,200})\*{1,3}/gu,
    ' $1 ',
  );
  for (const { 0: chunk, 1: unspaced, index } of text.matchAll(CHUNK)) {
    yield {
      text: chunk,
      isUnspaced: unspaced !== undefined,
      isPrefix: text[index + chunk.length] === '*',
    };
  }
}

/**
 * Splits a chunk into words at dots, hyphens and apostrophes, but not at the dots of a version
 * number.
 */
export function splitIntoWords(chunk: string): readonly Word[] {
  return chunk
    .replace(/['’](?:s|d|m|ll|re|ve)$/i, '')
    .replace(/n['’]t$/i, 'nt')
    .split(/['’-]|(?<!\d)\.|\.(?!\d)/)
    .map((text) => {
      const bare = text.replace(/^v(?=\d[\d.]*$)/i, '');
      return { text, folded: foldWord(bare.replaceAll('_', '')), parts: identifierParts(bare) };
    });
}

/**
 * Joins the words of a chunk, so that `e-mail` also matches `email`, and `user-id` matches
 * `userId`.
 */
export function joinWords(words: readonly Word[]): string {
  return words
    .map(({ folded }) => folded)
    .join('-')
    .replaceAll(/(?<!\d)-|-(?!\d)/g, ''); // keep hyphens between digits, so that `1-23` differs from `12-3`
}

export function toIndexTerm(folded: string): string {
  if (folded.length > TERM_CHARS_MAX) return `0x${crc32(folded).toString(16)}`;
  const stemmed = stem(folded);
  return /^\p{L}{7,}$/u.test(stemmed) ? LONG_TERM_PREFIX + stemmed : stemmed;
}

/**
 * Converts to lower case and removes accents. Marks that distinguish letters, as in Devanagari or
 * the Cyrillic `й`, are kept.
 */
export function foldWord(word: string): string {
  const lower = word.toLowerCase();
  if (/^[ -~]*$/.test(lower)) return lower;
  const plain = lower.normalize('NFD').replaceAll(ACCENTS, '').normalize('NFC');
  return plain.replaceAll(/[ßæœøłđıς]/g, (letter) => LIGATURES[letter]!);
}

/** Each pair of adjacent characters. */
export function characterPairs(run: string): string[] {
  const characters = Array.from(run);
  return characters.slice(1).map((character, i) => characters[i] + character);
}

export function isHangul(run: string): boolean {
  return /^\p{sc=Hang}/u.test(run);
}

/** Drops the cache of analysed words, which may hold erased text. */
export function clearTermCache(): void {
  cached.clear();
}

function normalized(text: string): string {
  return text.normalize('NFKC').replaceAll(/\p{Default_Ignorable_Code_Point}/gu, '');
}

/**
 * Returns the character pairs of unspaced text, plus its last character. Every character then
 * starts a term, so a prefix search finds any single one. For Korean, the first syllable is added
 * instead of the last.
 */
function unspacedTerms(run: string): readonly string[] {
  const characters = Array.from(run);
  return [...characterPairs(run), isHangul(run) ? characters[0]! : characters.at(-1)!];
}

function chunkTerms(chunk: string): readonly string[] {
  const known = cached.get(chunk);
  if (known !== undefined) return known;
  const words = splitIntoWords(chunk);
  const forms = words
    .flatMap(({ folded, parts }) => [folded, ...parts])
    .flatMap(withShorterVersions);
  if (words.length > 1) forms.push(joinWords(words));
  const terms = forms.filter((form) => form !== '').map(toIndexTerm);
  if (cached.size >= CACHED_MAX) cached.clear();
  if (chunk.length <= TERM_CHARS_MAX) cached.set(chunk, terms);
  return terms;
}

/** Expands a version number, so that `5.1.3` is also found as `5.1` and `5`. */
function withShorterVersions(form: string): readonly string[] {
  if (!/^\d+(?:\.\d+){1,7}$/.test(form)) return [form];
  return form.split('.').map((_, i, numbers) => numbers.slice(0, i + 1).join('.'));
}

/** Splits an identifier at case changes, underscores and digits. */
function identifierParts(word: string): readonly string[] {
  if (/^.[+#]/.test(word)) return []; // C++ must not match C
  const name = word.replace(/(?:\+\+|#)$/, '');
  // A name with three or more separate numbers and no underscore is taken for a hash, whose parts
  // mean nothing.
  const isHash = !name.includes('_') && name.split(/\d[\d.]*/).length > 3;
  if (isHash || name.length > IDENTIFIER_CHARS_MAX) return [];
  const parts = (name.match(PIECE) ?? []).map(foldWord);
  const unnumbered = name.replace(/\d[\d.]*$/, '');
  // So that OAuth2 matches OAuth.
  if (parts.length > 2 && unnumbered !== name) parts.push(foldWord(unnumbered.replaceAll('_', '')));
  return parts.length > 1 || name !== word ? parts : [];
}
