/**
 * The tokenizer for POSIX shell text. It tracks quotes and command substitutions, expands nothing,
 * and never throws.
 */

export type ShellQuote = '' | "'" | '"';

export interface ShellToken {
  /**
   * `escape` is a backslash with its character, and `continuation` one with a line break. `quote`
   * is a quotation mark itself. `stray` is a quotation mark that is never closed, or a final
   * backslash. A line break is an `operator`.
   */
  readonly kind:
    | 'text'
    | 'escape'
    | 'continuation'
    | 'quote'
    | 'stray'
    | 'space'
    | 'operator'
    | 'comment';
  /** The position of `source` in the text. */
  readonly index: number;
  /** The token as written. The sources of all tokens add up to the text. */
  readonly source: string;
  /** What the token adds to a word, after the shell has removed quotes and backslashes. */
  readonly value: string;
  /** The quote that is open at this token. Inside `$(...)`, quoting starts anew. */
  readonly quote: ShellQuote;
}

/** Syntax that is plain text if it is set to false. */
interface ShellSyntax {
  readonly comments?: boolean;
  /** `$(` between double quotes. */
  readonly quotedSubstitutions?: boolean;
}

type Rule = readonly [kind: ShellToken['kind'], pattern: RegExp];

const COMMENT: Rule = ['comment', /#[^\n]*/y];
const SUBSTITUTION: Rule = ['operator', /\$\(/y];
const BACKSLASH: readonly Rule[] = [
  ['continuation', /\\\n/y],
  ['escape', /\\[^]/y],
];
/** The first rule that matches decides. */
const RULES: Readonly<Record<ShellQuote, readonly Rule[]>> = {
  '': [
    COMMENT,
    ...BACKSLASH,
    ['quote', /'(?=[^']*')|"(?=(?:[^"\\]|\\[^])*")/y],
    ['stray', /['"\\]/y],
    ['space', /[^\S\n]+/y],
    ['operator', /\$\(|\|\||&&|\d?>>?&?|[;&|()`<\n]/y],
    ['text', /[^\s\\'"$;&|()`<>]+|\$/y],
  ],
  '"': [...BACKSLASH, ['quote', /"/y], SUBSTITUTION, ['text', /[^\\"$]+|[^]/y]],
  "'": [
    ['quote', /'/y],
    ['text', /[^']+/y],
  ],
};

export function shellTokens(
  text: string,
  { comments = true, quotedSubstitutions = true }: ShellSyntax = {},
): ShellToken[] {
  const tokens: ShellToken[] = [];
  /** For each open parenthesis, the quote to return to. */
  const outer: ShellQuote[] = [];
  let quote: ShellQuote = '';
  let isInWord = false;
  for (let index = 0; index < text.length;) {
    const [kind, { lastIndex: end }]: Rule = RULES[quote].find((rule) => {
      if (
        rule === COMMENT ? isInWord || !comments : rule === SUBSTITUTION && !quotedSubstitutions
      ) {
        return false;
      }
      rule[1].lastIndex = index;
      return rule[1].test(text);
    })!;
    const source = text.slice(index, end);
    tokens.push({ kind, index, source, value: tokenValue(kind, source, quote), quote });
    index = end;

    if (kind !== 'continuation') {
      isInWord = kind !== 'space' && (kind !== 'operator' || source === ')');
    }
    if (kind === 'quote') {
      quote = quote === '' ? (source as ShellQuote) : '';
    } else if (kind === 'operator' && source.endsWith('(')) {
      outer.push(quote);
      quote = '';
    } else if (kind === 'operator' && source === ')') {
      quote = outer.pop() ?? '';
    }
  }
  return tokens;
}

function tokenValue(kind: ShellToken['kind'], source: string, quote: ShellQuote): string {
  if (kind === 'quote' || kind === 'continuation') return '';
  // Between double quotes, a backslash stays unless it escapes a character that is special there.
  return kind === 'escape' && (quote === '' || '$`"\\'.includes(source[1]!)) ? source[1]! : source;
}
