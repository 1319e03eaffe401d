/** Splits a command line into words without running a shell. */

const WORD = /(?:[^\s'"\\]|\\[^]|'[^']*'|"(?:[^"\\]|\\[^])*")+/g;
const QUOTED = /\\([^])|'([^']*)'|"((?:[^"\\]|\\[^])*)"/g;

/**
 * Splits at whitespace, with a shell's quotes and backslashes; null when a quote is not closed. Unlike a shell parser it has no
 * operators and expands nothing, so `--allowedTools=Bash(git:*)` and `"costs $5"` arrive as they are written.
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
