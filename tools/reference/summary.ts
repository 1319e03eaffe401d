/** Shortens a description for a reference page, by whole sentences. */

/** A sentence that explains one value, such as "`all`: all messages are." */
const EXPLAINS_VALUE = /^`[^`]+`(?: \(default\))?:/;
/** A sentence that cannot be understood without the one before it. */
const REFERS_BACK = /^(?:It|Its|They|This|That|These|Those|Otherwise)\b/;

/**
 * The first sentence, and each one that states a default or explains a value. The second stays if
 * the first is only a label ("An integer.") or the situation that "This option" is for.
 */
export function summarize(text: string): string {
  const all = sentences(text);
  const isKept = (index: number): boolean => {
    const sentence = all[index]!;
    if (index === 0 || mentionsDefault(sentence) || EXPLAINS_VALUE.test(sentence)) return true;
    const startsWithLabel = all[0]!.split(' ').length <= 2;
    if (index === 1 && (startsWithLabel || sentence.startsWith('This '))) return true;
    return REFERS_BACK.test(all[index + 1] ?? '') && isKept(index + 1);
  };
  return all.filter((_, index) => isKept(index)).join(' ');
}

export function mentionsDefault(text: string): boolean {
  return /\bdefault/i.test(text);
}

/** A full stop inside backticks, or before a lower-case word, ends no sentence. */
export function sentences(text: string): string[] {
  const line = text.replaceAll(/\s+/g, ' ').trim();
  return line.split(/(?<=\.) (?![a-z])(?=[^`]*(?:`[^`]*`[^`]*)*$)/).filter((each) => each !== '');
}
