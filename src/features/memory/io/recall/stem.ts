/**
 * Reduces the inflected forms of a word to one search term. English follows M. F. Porter, "An
 * algorithm for suffix stripping" (1980). For Russian it removes case endings, and for Arabic the
 * article.
 *
 * The index stores these stems, so a change here needs a new `LAYOUT` in `index-file.ts`.
 */

/**
 * Irregular forms and their bases. Forms that are also common words in their own right (`left`,
 * `saw`, `bit`) are left out.
 */
const IRREGULAR = suffixTable(
  `ate:eat eaten:eat became:become began:begin begun:begin bought:buy broke:break broken:break brought:bring built:build came:come
  caught:catch children:child chose:choose chosen:choose drank:drink drew:draw drawn:draw drove:drive driven:drive fed:feed feet:foot
  felt:feel flew:fly flown:fly forgot:forget forgotten:forget fought:fight found:find froze:freeze frozen:freeze gave:give given:give
  goes:go gone:go went:go got:get gotten:get grew:grow grown:grow heard:hear held:hold hid:hide hidden:hide hung:hang indices:index
  kept:keep knew:know known:know learnt:learn lost:lose made:make meant:mean men:man met:meet mice:mouse paid:pay ran:run rode:ride
  said:say sang:sing sung:sing sat:sit seen:see sent:send shown:show slept:sleep sold:sell spent:spend spoke:speak spoken:speak
  stole:steal stolen:steal stood:stand swam:swim taught:teach teeth:tooth thought:think threw:throw thrown:throw told:tell took:take
  taken:take understood:understand woke:wake women:woman won:win wore:wear worn:wear wrote:write written:write failure:fail
  failures:fail statuses:status aliases:alias buses:bus added:add adding:add tried:try tries:try flies:fly died:die dies:die
  tied:tie ties:tie analyses:analysis`,
);
/** `DERIVED`, `ADJECTIVAL` and `RESIDUAL` hold the suffixes of Porter's steps 2, 3 and 4. */
const DERIVED = suffixTable(
  `ational:ate tional:tion enci:ence anci:ance izer:ize bli:ble alli:al entli:ent eli:e ousli:ous ization:ize ation:ate ator:ate
  alism:al iveness:ive fulness:ful ousness:ous aliti:al iviti:ive biliti:ble logi:log`,
);
const ADJECTIVAL = suffixTable('icate:ic ative: alize:al iciti:ic ical:ic ful: ness:');
const RESIDUAL =
  /(?:al|ance|ence|er|ic|able|ible|ant|ement|ment|ent|(?<=[st])ion|ou|ism|ate|iti|ous|ive|ize)$/;
const RUSSIAN_ENDING =
  /(?<=...)(?:[иая]?[ая]ми|[ое]го|[ое]му|[ыи]ми|[иы][еймх]|[ое][вйм]|и?[ая][мх]|ая|ое|ую|и[июя]|[аеиоуыьюя])$/;
const ARABIC_ARTICLE = /^(?:[وبف]?ال|لل)(?=...)/;

/** Returns the stem of a word, which must be in lower case and have no accents. */
export function stem(word: string): string {
  if (!/^[a-z]{3,}$/.test(word)) {
    return word.replace(RUSSIAN_ENDING, '').replace(ARABIC_ARTICLE, '');
  }
  const american = (IRREGULAR.get(word) ?? word).replace(
    /(?<=.{4})is(e|es|ed|ing|ations?)$/,
    'iz$1',
  );
  // Fix two inconsistencies: Porter gives `deploi` for "deploy" but `deploy` for "deployment", and
  // `allergi` for "allergy" but `allerg` for "allergic".
  return porter(american)
    .replace(/(?<=[aeou])i$/, 'y')
    .replace(/(?<=.{5})i$/, '');
}

export function porter(word: string): string {
  let rest = withoutInflection(word);
  if (rest.endsWith('y') && consonantVowelPattern(rest.slice(0, -1)).includes('v')) {
    rest = `${rest.slice(0, -1)}i`;
  }
  rest = replaceSuffix(replaceSuffix(rest, DERIVED), ADJECTIVAL);
  const bare = rest.replace(RESIDUAL, '');
  if (measure(bare) > 1) rest = bare;
  if (rest.endsWith('e')) {
    const base = rest.slice(0, -1);
    if (measure(base) > 1 || (measure(base) === 1 && !endsShort(base))) rest = base;
  }
  return rest.endsWith('ll') && measure(rest) > 1 ? rest.slice(0, -1) : rest;
}

/** Porter's steps 1a and 1b: removes plural endings, `-ed` and `-ing`. */
function withoutInflection(word: string): string {
  const singular = word.replace(/(?<=ss|.i)es$|(?<!s)s$/, '');
  if (singular.endsWith('eed')) {
    return measure(singular.slice(0, -3)) > 0 ? singular.slice(0, -1) : singular;
  }
  const base = singular.replace(/(?:ed|ing)$/, '');
  if (base === singular || !consonantVowelPattern(base).includes('v')) return singular;
  if (/(?:at|bl|iz)$/.test(base)) return `${base}e`;
  if (/([^aeiouylsz])\1$/.test(base)) return base.slice(0, -1);
  return measure(base) === 1 && endsShort(base) ? `${base}e` : base;
}

function replaceSuffix(word: string, table: ReadonlyMap<string, string>): string {
  for (const [suffix, replacement] of table) {
    if (!word.endsWith(suffix)) continue;
    const base = word.slice(0, -suffix.length);
    return measure(base) > 0 ? base + replacement : word;
  }
  return word;
}

/** Maps each consonant to `c` and each vowel to `v`. */
function consonantVowelPattern(word: string): string {
  let shape = '';
  for (const letter of word) {
    shape += 'aeiou'.includes(letter) || (letter === 'y' && shape.endsWith('c')) ? 'v' : 'c';
  }
  return shape;
}

/** Porter's measure m: the number of vowel-consonant sequences. */
function measure(word: string): number {
  return consonantVowelPattern(word).split('vc').length - 1;
}

function endsShort(word: string): boolean {
  return consonantVowelPattern(word).endsWith('cvc') && !/[wxy]$/.test(word);
}

function suffixTable(pairs: string): ReadonlyMap<string, string> {
  return new Map(pairs.split(/\s+/).map((pair) => pair.split(':') as [string, string]));
}
