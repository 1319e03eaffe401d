/**
 * Parses a recall query into keywords. Each keyword has the full-text expressions that match it,
 * and fallbacks to try if no memory does.
 */
import { isStopWord } from '../../../../core/structures/stop-words.ts';
import {
  characterPairs,
  splitIntoChunks,
  isHangul,
  joinWords,
  LONG_TERM_PREFIX,
  toIndexTerm,
  type Word,
  splitIntoWords,
} from './terms.ts';
import { matchAll, matchAny } from './index-file.ts';

/** Japanese verb endings and single-character particles, as the segmenter splits them off. */
const KANA_GRAMMAR = /^(?:\p{sc=Hira}|っ.|.{0,2}(?:ます|ました|ません|です|でした)か?)$/u;
/** Stop words that are names when written in capitals, such as `US` and `IT`. */
const ACRONYM = /^(?:US|IT|WHO|AM|DES|LA|UN|EST|ET|AS)$/;
const KOREAN_PARTICLE =
  /(?<=.)(?:에서|에게|한테|으로|부터|까지|처럼|보다|이랑|[은는이가을를의에로와과도만랑])[은는도만의]?$/;
/**
 * Endings that are appended to a prefix query to guess the whole word. The index has only stems, so
 * a prefix that reaches into a removed suffix would otherwise match nothing.
 */
const ENDINGS = [
  '',
  'e',
  'd',
  'g',
  'n',
  't',
  'y',
  'ed',
  'ng',
  'on',
  'nt',
  'ing',
  'ion',
  'ent',
  'tion',
];

/** One way in which a keyword can occur in a memory, such as an alternative spelling. */
export interface Form {
  /** An FTS5 expression. */
  readonly match: string;
  /** 1 for the keyword itself, and less for a variant. */
  readonly weight: number;
}

export interface Keyword {
  /** The keyword as written in the query, in lower case. */
  readonly text: string;
  readonly forms: readonly Form[];
  /**
   * The word in lower case without accents. Set only for a single word in a script that uses
   * spaces.
   */
  readonly word?: string;
  /** Searched for instead if no memory matches any form. */
  readonly fallback?: readonly Keyword[];
  readonly isAcronym?: boolean;
  /**
   * Whether the keyword combines other keywords, as `e-mail` combines `e` and `mail`. A phrase only
   * adds to the score, and is not reported separately.
   */
  readonly isPhrase?: boolean;
}

let segmenter: Intl.Segmenter | undefined;

/**
 * Returns the distinct keywords of a query. Stop words are left out, unless nothing else remains.
 */
export function parseKeywords(query: string): readonly Keyword[] {
  const all = new Map<string, Keyword>();
  const significant = new Map<string, Keyword>();
  for (const keyword of eachKeyword(query)) {
    const { text, word = text, forms, isAcronym = false } = keyword;
    const key = forms[0]!.match;
    if (!all.has(key)) all.set(key, keyword);
    const isSignificant = isAcronym || !(isStopWord(word) || KANA_GRAMMAR.test(text));
    if (isSignificant && !significant.has(key)) significant.set(key, keyword);
  }
  return [
    ...([...significant.values()].some(({ isPhrase }) => isPhrase !== true)
      ? significant
      : all
    ).values(),
  ];
}

export function plainKeyword(text: string, word: string): Keyword {
  return { text, word, forms: [{ match: matchAny([toIndexTerm(word)]), weight: 1 }] };
}

/**
 * A chunk is the text between spaces. `isUnspaced` marks a script without spaces between words, and
 * `isPrefix` a trailing `*`.
 */
function* eachKeyword(query: string): Generator<Keyword, void> {
  for (const { text, isUnspaced, isPrefix } of splitIntoChunks(query)) {
    if (isUnspaced) {
      yield* isHangul(text) ? [koreanKeyword(text)] : segmentedKeywords(text);
      continue;
    }
    const words = splitIntoWords(text).filter(({ folded }) => folded !== '');
    if (words.length === 0) continue;
    if (isPrefix) {
      yield* [...words.slice(0, -1).map(wordKeyword), prefixKeyword(words.at(-1)!)];
    } else if (words.length === 1) {
      yield wordKeyword(words[0]!);
    } else {
      yield* words.map(wordKeyword);
      yield {
        text: text.toLowerCase(),
        forms: [{ match: matchAny([toIndexTerm(joinWords(words))]), weight: 1 }],
        isPhrase: true,
      };
    }
  }
}

/**
 * Builds the keyword for one word. `folded` is the word in lower case without accents, and `parts`
 * are the pieces of an identifier such as `getUserById`.
 */
function wordKeyword({ text, folded, parts }: Word): Keyword {
  const whole = plainKeyword(text.toLowerCase(), folded);
  if (ACRONYM.test(text)) return { ...whole, isAcronym: true };
  if (parts.length > 0) {
    const spelledOut = { match: matchAll(parts.map(toIndexTerm)), weight: 0.6 };
    // For a word with a number, such as `utf8`, do not search for each part on its own: that would
    // match every memory that has an 8.
    if (parts.length === 2 && parts.some((part) => /^\d/.test(part))) {
      return { ...whole, fallback: [{ text: whole.text, forms: [spelledOut] }] };
    }
    const fallback = parts
      .filter((part) => !isStopWord(part) && part.length > 1)
      .map((part) => plainKeyword(part, part));
    return { ...whole, forms: [...whole.forms, spelledOut], fallback };
  }
  // Müller is also written Mueller.
  const umlautVariant = /[äöü]/i.test(text)
    ? splitIntoWords(text.replaceAll(/[äöü]/gi, '$&e').toLowerCase())[0]!.folded
    : folded.replaceAll(/(?<=^|[^aeiouq])([aou])e(?=[^aeiou]..)/g, '$1');
  const forms =
    umlautVariant === folded
      ? whole.forms
      : [...whole.forms, { match: matchAny([toIndexTerm(umlautVariant)]), weight: 0.8 }];
  if (!/^\p{Lu}\p{Ll}{3}/u.test(text)) return { ...whole, forms };
  // A capitalized word may be a German noun, so fall back to its plural forms.
  const plurals = matchAny(['n', 'en', 'er'].map((ending) => toIndexTerm(folded + ending)));
  return {
    ...whole,
    forms,
    fallback: [{ text: whole.text, forms: [{ match: plurals, weight: 1 }] }],
  };
}

/**
 * Builds the keyword for `word*`. Long terms are indexed with `LONG_TERM_PREFIX` in front, so both
 * variants are searched for.
 */
function prefixKeyword({ text, folded }: Word): Keyword {
  const stems = ENDINGS.slice(0, folded.length < 4 ? 1 : undefined).map((ending) =>
    toIndexTerm(folded + ending),
  );
  const match = `("${folded}"* OR "${LONG_TERM_PREFIX}${folded}"* OR ${matchAny(stems)})`;
  return { text: `${text.toLowerCase()}*`, forms: [{ match, weight: 1 }] };
}

/**
 * Splits Chinese, Japanese or Thai text into keywords. Memories are indexed by character pairs, so
 * a match does not depend on how the memory's text would be split into words.
 */
function* segmentedKeywords(run: string): Generator<Keyword, void> {
  segmenter ??= new Intl.Segmenter('und', { granularity: 'word' });
  // Segment in pieces, because the segmenter takes quadratic time.
  const words = run
    .match(/.{1,500}/gu)!
    .flatMap((piece) => Array.from(segmenter!.segment(piece), ({ segment }) => segment));
  for (const word of words) {
    const bare = word.replace(/(?<=..)ー$/u, '');
    const forms = [
      { match: substringMatch(bare), weight: words.length > 1 && bare.length === 1 ? 0.6 : 1 },
    ];
    // Also search for the kanji stem, so that 食べる (eat) finds 食べました (ate).
    const root = /^\p{sc=Han}+(?=\p{sc=Hira})/u.exec(word)?.[0];
    if (root !== undefined) forms.push({ match: substringMatch(root), weight: 0.6 });
    const pairs = /^\p{sc=Han}{3,}$/u.test(word) ? characterPairs(word) : [];
    yield {
      text: word,
      forms,
      fallback: pairs.map((pair) => ({
        text: pair,
        forms: [{ match: substringMatch(pair), weight: 0.6 }],
      })),
    };
  }
  // The segmenter splits names and technical terms, so reward memories in which neighbouring words
  // are adjacent.
  for (const [i, word] of words.slice(1).entries()) {
    if ([words[i]!, word].some((each) => isStopWord(each) || KANA_GRAMMAR.test(each))) continue;
    yield {
      text: words[i] + word,
      forms: [{ match: substringMatch(words[i] + word), weight: 1 }],
      isPhrase: true,
    };
  }
  // Also search for a hiragana run as a whole, because the segmenter splits an unknown word into
  // what look like particles.
  if (words.length > 1 && /^\p{sc=Hira}+$/u.test(run)) {
    yield { text: run, forms: [{ match: substringMatch(run), weight: 1 }] };
  }
}

/**
 * Builds a Korean keyword. Particles and verb endings are attached to the word, so shorter and
 * shorter prefixes are the fallbacks.
 */
function koreanKeyword(word: string): Keyword {
  const bare = word.replace(KOREAN_PARTICLE, '');
  const forms = [{ match: word.length === 1 ? matchAny([word]) : substringMatch(word), weight: 1 }];
  // Also search for the word without its particle. If only one syllable remains, it gets less
  // weight, because the removed syllable may have been part of the noun.
  if (bare !== word) {
    forms.push(
      bare.length === 1
        ? { match: matchAny([bare]), weight: 0.5 }
        : { match: substringMatch(bare), weight: 1 },
    );
  }
  let shorter: Keyword[] =
    word.length === 1
      ? [{ text: word, forms: [{ match: substringMatch(word), weight: 0.5 }] }]
      : [];
  for (let length = 2; length < Math.min(bare.length, 12); length++) {
    const text = bare.slice(0, length);
    shorter = [{ text, forms: [{ match: substringMatch(text), weight: 0.8 }], fallback: shorter }];
  }
  // In a long word, the last two syllables are a further fallback.
  const rest =
    bare.length < 4
      ? []
      : [{ text: bare.slice(-2), forms: [{ match: substringMatch(bare.slice(-2)), weight: 0.5 }] }];
  // A word that ends in one of these syllables is a verb. Its ending is only grammar, so `rest` is
  // not used.
  const isVerb = /[다요까]$/.test(bare);
  return {
    text: isStopWord(bare) ? bare : word,
    forms,
    fallback: isVerb ? shorter : [...shorter, ...rest],
  };
}

/** Returns an FTS5 expression for the memories that contain all character pairs of `text`. */
function substringMatch(text: string): string {
  const pairs = characterPairs(text).slice(0, 64);
  return pairs.length === 0 ? `"${text}"*` : matchAll(pairs);
}
