/** Blanks out the comments and the strings of source text, so that a pattern matches code only. Offsets and lines stay as they are. */

export type Syntax = 'javascript' | 'c' | 'php' | 'python' | 'ruby' | 'shell';

export interface SourceViews {
  /** Without comments and docstrings. */
  readonly text: string;
  /** Also without the content of strings. */
  readonly code: string;
}

// A string that is not closed ends with its line. A pattern that could fail here would take quadratic time.
const DOUBLE = String.raw`"(?:[^"\\\n]+|\\[^]){0,10000}"?`;
const SINGLE = String.raw`'(?:[^'\\\n]+|\\[^]){0,10000}'?`;
const SLASHES = String.raw`\/\/.*|\/\*[^]*?(?:\*\/|$)`;
const TRIPLE = String.raw`"""[^]*?(?:"""|$)`;
/** A slash where a value is expected begins a regular expression, whose quotes and slashes open nothing. */
const REGEXP = String.raw`\/(?<=[(,=:[!&|?][ \t]{0,4}\/)(?:[^/\\\n[]|\\.|\[[^\]\n]{0,200}\]){1,500}\/`;

/** The first group is a comment. */
const TOKENS: Readonly<Record<Syntax, RegExp>> = {
  javascript: new RegExp(`(${SLASHES})|${DOUBLE}|${SINGLE}|\`(?:[^\`\\\\]+|\\\\[^]){0,10000}\`?|${REGEXP}`, 'g'),
  // A single quote may begin a Rust lifetime, so it counts only around one character.
  c: new RegExp(String.raw`(${SLASHES})|${TRIPLE}|${DOUBLE}|'(?:[^'\\\n]|\\.{1,8}?)'|` + '`[^`]*`', 'g'),
  php: new RegExp(String.raw`(${SLASHES}|#(?!\[).*)|${DOUBLE}|${SINGLE}`, 'g'),
  python: new RegExp(
    String.raw`(#.*|(?<=(?:^|\n)[ \t]{0,80}[rRuU]?)(?:${TRIPLE}|'''[^]*?(?:'''|$)))|${TRIPLE}|'''[^]*?(?:'''|$)|${DOUBLE}|${SINGLE}`,
    'g',
  ),
  ruby: new RegExp(String.raw`(#.*|(?<=^|\n)=begin\b[^]*?(?:\n=end|$))|${DOUBLE}|${SINGLE}`, 'g'),
  shell: new RegExp(String.raw`((?<=^|\s)#.*)|${DOUBLE}|'[^'\n]*'`, 'g'),
};

export function sourceViews(source: string, syntax: Syntax): SourceViews {
  const tokens = TOKENS[syntax];
  return {
    text: source.replace(tokens, (token, comment?: string) => (comment === undefined ? token : blank(token))),
    code: source.replace(tokens, (token, comment?: string) =>
      comment === undefined ? withoutContent(token, syntax) : blank(token),
    ),
  };
}

/** What a template or a shell string interpolates is code. */
function withoutContent(literal: string, syntax: Syntax): string {
  const inner = literal.slice(1);
  const interpolates = (syntax === 'javascript' && literal[0] === '`') || (syntax === 'shell' && literal[0] === '"');
  const kept = interpolates
    ? inner.replaceAll(/(\$\{[^{}]{0,500}\}|\$\([^()]{0,500}\)?)|[^\n]/g, (_, code?: string) => code ?? ' ')
    : blank(inner);
  return `"${kept}`;
}

const blank = (text: string): string => text.replaceAll(/[^\n]+/g, (run) => ' '.repeat(run.length));
