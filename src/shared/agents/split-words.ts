/** Splits a command line into words without running a shell. */

const WORD = /(?:[^\s'"\\]|\\[^]|'[^']*'|"(?:[^"\\]|\\[^])*")+/g;
const QUOTED = /\\([^])|'([^']*)'|"((?:[^"\\]|\\[^])*)"/g;

/**
 * Splits at whitespace, honouring shell quotes and backslashes. Returns null if a quote is not closed. There are no operators or
 * expansions, so `--allowedTools=Bash(git:*)` and `"costs $5"` are passed through literally.
 */
export function splitWords(line: string): string[] | null {
  if (line.replace(WORD, '').trim() !== '') return null;
  return (line.match(WORD) ?? []).map((word) =>
    word.replace(
      QUOTED,
      (_, escaped?: string, single?: string, double?: string) => escaped ?? single ?? double!.replace(/\\([$`"\\])/g, '$1'),
    ),
  );
}
