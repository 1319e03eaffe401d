/**
 * Blanks out the comments and strings of source text, so that a pattern matches only code. Offsets
 * and line numbers are preserved.
 */

export type Syntax = 'javascript' | 'c' | 'php' | 'python' | 'ruby' | 'shell';

export interface SourceViews {
  /** The source without comments and docstrings. */
  readonly text: string;
  /** The source without comments, docstrings or the content of strings. */
  readonly code: string;
}

// Patterns for string literals. The closing quote is optional, so an unclosed string ends with its
// line. If the quote were required, a failed match would take quadratic time.
const DOUBLE = String.raw`"(?:[^"\\\n]+|\\[^]){0,10000}"?`;
const SINGLE = String.raw`'(?:[^'\\\n]+|\\[^]){0,10000}'?`;
const SLASHES = String.raw`\/\/.*|\/\*[^]*?(?:\*\/|$)`;
const TRIPLE = String.raw`"""[^]*?(?:"""|$)`;
const BEFORE_VALUE = String.raw`[(,=:[!&|?;{]|=>|(?<![.\w$])(?:return|throw|yield|await|case|typeof|else|in|of)`;
/**
 * A slash where a value is expected begins a regular expression. Quotes and slashes inside it start
 * no string or comment.
 */
const REGEXP = String.raw`\/(?<=(?:${BEFORE_VALUE})\s{0,80}\/)(?:[^/\\\n[]|\\.|\[[^\]\n]{0,200}\]){1,500}\/`;

/** Matches the comments and strings of each syntax. The only group captures a comment. */
export const LITERALS: Readonly<Record<Syntax, RegExp>> = {
  // An escaped slash belongs to a regular expression, even to one that was not recognised.
  javascript: new RegExp(
    `(?<comment>(?<!\\\\)(?:${SLASHES}))|${DOUBLE}|${SINGLE}|\`(?:[^\`\\\\]+|\\\\[^]){0,10000}\`?|${REGEXP}`,
    'g',
  ),
  // A single quote may begin a Rust lifetime, so it counts only around one character.
  c: new RegExp(
    String.raw`(?<comment>${SLASHES})|${TRIPLE}|${DOUBLE}|'(?:[^'\\\n]|\\.{1,8}?)'|` + '`[^`]*`',
    'g',
  ),
  php: new RegExp(String.raw`(?<comment>${SLASHES}|#(?!\[).*)|${DOUBLE}|${SINGLE}`, 'g'),
  python: new RegExp(
    String.raw`(?<comment>#.*|(?<=(?:^|\n)[ \t]{0,80}[rRuU]?)(?:${TRIPLE}|'''[^]*?(?:'''|$)))|${TRIPLE}|'''[^]*?(?:'''|$)|${DOUBLE}|${SINGLE}`,
    'g',
  ),
  // `#{`, `#$` and `#@` interpolate in heredocs, regular expressions and percent literals.
  ruby: new RegExp(
    String.raw`(?<comment>#(?![{$@]).*|(?<=^|\n)=begin\b[^]*?(?:\n=end|$))|${DOUBLE}|${SINGLE}`,
    'g',
  ),
  shell: new RegExp(String.raw`(?<comment>(?<=^|\s)#.*)|${DOUBLE}|'[^'\n]*'`, 'g'),
};

const SYNTAXES: readonly (readonly [RegExp, Syntax])[] = [
  [/\.[cm]?[jt]sx?$/, 'javascript'],
  [/\.(?:go|rs|java|kts?|scala|cs|swift|dart|[ch](?:c|pp|xx)?)$/, 'c'],
  [/\.php$/, 'php'],
  [/\.pyi?$/, 'python'],
  [/\.rb$/, 'ruby'],
  [/\.(?:ba|z)?sh$/, 'shell'],
];

export function syntaxForPath(path: string): Syntax | null {
  return SYNTAXES.find(([pattern]) => pattern.test(path))?.[1] ?? null;
}

export function sourceViews(source: string, syntax: Syntax): SourceViews {
  return {
    text: replaceLiterals(source, syntax, (token, isComment) => (isComment ? blank(token) : token)),
    code: replaceLiterals(source, syntax, (token, isComment) =>
      isComment ? blank(token) : withoutContent(token, syntax),
    ),
  };
}

/** Replaces each comment, docstring and string literal with what `replace` returns for it. */
export function replaceLiterals(
  source: string,
  syntax: Syntax,
  replace: (token: string, isComment: boolean, offset: number) => string,
): string {
  let depth = 0;
  let end = 0;
  return source.replace(LITERALS[syntax], (token, comment: string | undefined, offset: number) => {
    if (syntax !== 'python') return replace(token, comment !== undefined, offset);
    const code = source.slice(end, offset);
    end = offset + token.length;
    for (const [bracket] of code.matchAll(/[()[\]{}]/g)) {
      depth = Math.max(0, depth + ('([{'.includes(bracket) ? 1 : -1));
    }
    // A triple-quoted string that continues an expression is a value, although it starts its line
    // as a docstring does.
    const isValue = token[0] !== '#' && (depth > 0 || /\\\s*[rRuU]?$/.test(code));
    return replace(token, comment !== undefined && !isValue, offset);
  });
}

/**
 * Blanks a string literal, leaving a single `"` at its start. What a template or shell string
 * interpolates is kept, because that is code.
 */
function withoutContent(literal: string, syntax: Syntax): string {
  const inner = literal.slice(1);
  const interpolates =
    (syntax === 'javascript' && literal[0] === '`') || (syntax === 'shell' && literal[0] === '"');
  const kept = interpolates
    ? inner.replaceAll(
        /(\$\{[^{}]{0,500}\}|\$\([^()]{0,500}\)?)|[^\n]/g,
        (_, code?: string) => code ?? ' ',
      )
    : blank(inner);
  return `"${kept}`;
}

export const blank = (text: string): string =>
  text.replaceAll(/[^\n]+/g, (run) => ' '.repeat(run.length));
