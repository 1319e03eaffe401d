/** Quoting for POSIX shells. */

/**
 * Characters that no shell interprets. A placeholder such as `{task}` has no comma or range, so it
 * is not a brace expansion.
 */
const LITERAL = /^(?:[\w@%+=:,./-]|\{\w+\})+$/;

/**
 * `text` as one shell word, quoted only where that is necessary. For commands that people read and
 * copy.
 */
export function shellWord(text: string): string {
  return LITERAL.test(text) ? text : singleQuoted(text);
}

/** `text` as one shell word, always in single quotes. */
export function singleQuoted(text: string): string {
  return `'${text.replaceAll("'", `'\\''`)}'`;
}
