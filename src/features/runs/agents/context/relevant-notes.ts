/**
 * Decides which recalled memories belong in a task's prompt. A recall returns whatever shares a
 * word with its query, which suits a person who reads the results. A prompt is read as advice, so
 * it needs more evidence.
 */

/**
 * Words that any task may have, whatever it is about. Word frequencies cannot replace this list:
 * among a dozen notes, "add" is as rare as "parser".
 */
const GENERIC_WORDS = new Set(
  `add after all allow before change code create don ensure every file fix get handle implement improve instead js just keep let
  lib make md more move must need new no not now one only out py remove set src support task ts up update use without work`.split(
    /\s+/,
  ),
);
/**
 * A longer description shares more words by chance. A note needs one more shared word for each of
 * these lengths that it reaches.
 */
const DESCRIPTION_WORDS = [20, 50];

/**
 * Whether a memory is close to the task in meaning, or shares a specific word with its title, or
 * enough of them with its whole `text`. `why` is recall's explanation, such as `matches "dark" and
 * "theme" · semantically similar · observed · just now`.
 */
export function isRelevant(why: string, title: string, text: string): boolean {
  const reasons = why.split(' · ');
  if (reasons.includes('semantically similar')) return true;
  const listed = reasons[0]!.startsWith('matches ') ? reasons[0]! : '';
  const lowerTitle = title.toLowerCase();
  const lowerText = text.toLowerCase();
  // A generic word can also be a name: in code font, before a parenthesis, or in a task that has
  // nothing else, such as "Fix add".
  const isBare = lowerText.trim().split(/\s+/).every(isGeneric);
  const isSpecific = (word: string): boolean =>
    isBare ||
    !isGeneric(word) ||
    lowerText.includes(`\`${word}\``) ||
    lowerText.includes(`${word}(`);
  const shared = Array.from(listed.matchAll(/"([^"]+)"/g), ([, word]) => word!).filter(isSpecific);
  const unlisted = Number(/ (\d+) more$/.exec(listed)?.[1] ?? 0);
  const length = text.split(/\s+/).length;
  const needed = 1 + DESCRIPTION_WORDS.filter((words) => length >= words).length;
  return shared.length + unlisted >= needed || shared.some((word) => lowerTitle.includes(word));
}

function isGeneric(word: string): boolean {
  const bare = word.replace(/(?:e?s|ed|ing)$/, '');
  return /^[a-z\d]$/.test(word) || [word, bare, `${bare}e`].some((form) => GENERIC_WORDS.has(form));
}
