/** Quoting for POSIX shells. */

/** Characters that no shell interprets. A placeholder such as `{task}` has no comma or range, so it is not a brace expansion. */
const LITERAL = /^(?:[\w@%+=:,./-]|\{\w+\})+$/;

/** `text` as one shell word, quoted only where that is necessary. For commands that people read and copy. */
export function shellWord(text: string): string {
  return LITERAL.test(text) ? text : singleQuoted(text);
}

/** `text` as one shell word, always in single quotes. */
export function singleQuoted(text: string): string {
  return `'${text.replaceAll("'", `'\\''`)}'`;
}

/** An escaped character or a quoted string, in which spaces and operators are plain text. */
export const SHELL_QUOTED: RegExp = /\\([^])|'([^']*)'|"((?:[^"\\]|\\[^])*)"/g;

/** Removes a word's quotes and backslashes, as the shell does. */
export function unquote(word: string): string {
  return word.replace(
    SHELL_QUOTED,
    (_, escaped?: string, single?: string, double?: string) => escaped ?? single ?? double!.replace(/\\([$`"\\])/g, '$1'),
  );
}
