/**
 * Splits a source file of any language that screening knows into tokens and statements, so that
 * code can be compared regardless of its layout. It is no parser: it follows only comments,
 * strings, brackets and indentation, and never throws.
 */
import { blank, LITERALS, type Syntax, syntaxForPath } from './source-views.ts';

export interface Span {
  readonly start: number;
  readonly end: number;
}

export interface Token extends Span {
  /** A string in single quotes is given double quotes. */
  readonly text: string;
  readonly isString: boolean;
  /** The indentation of its line if the token starts that line, and otherwise null. */
  readonly indent: number | null;
  /**
   * The index of the first token of its line. A line continues after a bracket that it opened, and
   * around `&&` and `||`.
   */
  readonly lineStart: number;
  /** The index of the bracket that encloses it, or -1. */
  readonly parent: number;
  /**
   * For an opening bracket, the index of the closing one, or else of the last token. For any other
   * token, its own index.
   */
  last: number;
}

export interface Source {
  readonly path: string;
  readonly text: string;
  readonly syntax: Syntax;
  readonly tokens: readonly Token[];
  readonly comments: readonly Span[];
}

const heredoc = (opener: string): string =>
  String.raw`\n(?<=${opener}['"]?(?<tag>[A-Za-z_]\w{0,80})\b[^\n]{0,200}\n)[^]*?(?:\n[ \t]*\k<tag>(?=[;,)\r\n])|$)`;
const longString = (quote: string): string =>
  String.raw`${quote}(?:[^${quote}\\]+|\\[^]){0,10000}${quote}?`;
/**
 * A quote that follows no operator or space may be part of a regular expression, so it does not
 * open several lines.
 */
const LONG_STRINGS = String.raw`(?<=[=(,\s])(?:${longString('"')}|${longString("'")})`;

/**
 * Languages with strings or comments that their basic syntax lacks. A string that is never closed
 * reaches the end of the file.
 */
const DIALECTS: readonly (readonly [path: RegExp, syntax: Syntax, literals: string])[] = [
  [/\.rs$/, 'c', String.raw`\bb?r(?<tag>#{0,8})"[^]*?(?:"\k<tag>|$)|${longString('"')}`],
  [/\.[ch](?:c|pp|xx)?$/, 'c', String.raw`\bR"(?<tag>\w{0,16})\([^]*?(?:\)\k<tag>"|$)`],
  [/\.cs$/, 'c', String.raw`@\$?"(?:[^"]+|""){0,10000}"?`],
  [/\.(?:dart|groovy)$/, 'c', String.raw`'''[^]*?(?:'''|$)|'(?:[^'\\\n]+|\\.){0,10000}'?`],
  [/\.php$/, 'php', `${heredoc('<<<')}|${LONG_STRINGS}`],
  [
    /\.(?:rb|pl)$/,
    'ruby',
    String.raw`${heredoc('<<[~-]?')}|%[qQ](?:\([^()]*\)|\{[^{}]*\})|${LONG_STRINGS}`,
  ],
  [/\.exs?$/, 'ruby', String.raw`"""[^]*?(?:"""|$)|${LONG_STRINGS}`],
  [
    /\.lua$/,
    'ruby',
    String.raw`(?<note>--\[\[[^]*?(?:\]\]|$)|--.*)|\[(?<tag>={0,8})\[[^]*?(?:\]\k<tag>\]|$)`,
  ],
  [/\.(?:(?:ba|z)?sh|bats)$/, 'shell', `${heredoc('(?<!<)<<-? ?')}|${LONG_STRINGS}`],
];
const CODE = String.raw`(?<code>[\w$\u0080-\uffff]+|[=!]==?|[=<>-]>|[<>:]=|::|&&|\|\||\.\.\.|\*\*|\S)`;
const CONTINUES = new Set(['&&', '||', '\\']);

/** A file of an unknown type is read as JavaScript. */
export function readSource(path: string, text: string): Source {
  const [, dialect, literals] = DIALECTS.find(([pattern]) => pattern.test(path)) ?? [];
  const syntax = dialect ?? syntaxForPath(path) ?? 'javascript';
  const pattern = new RegExp(`${literals ?? '(?!)'}|${LITERALS[syntax].source}|${CODE}`, 'g');
  const tokens: Token[] = [];
  const comments: Span[] = [];
  const open: number[] = [];

  // With the line break, only an unclosed string ends after `text`.
  for (const { 0: raw, index: start, groups = {} } of `${text}\n`.matchAll(pattern)) {
    const end = start + raw.length;
    const isDocstring = /^["']/.test(raw);
    if ((groups.comment ?? groups.note) !== undefined && !isDocstring) {
      comments.push({ start, end });
      continue;
    }

    const at = tokens.length;
    const previous = tokens[at - 1];
    const gap = text.slice(previous?.end ?? 0, start);
    const isContinued = CONTINUES.has(previous?.text ?? '') || CONTINUES.has(raw);
    const startsLine = previous === undefined || (gap.includes('\n') && !isContinued);
    const indent = startsLine ? gap.slice(gap.lastIndexOf('\n') + 1).search(/\S|$/) : null;

    const openerAt = /^[)\]}]$/.test(raw) ? open.pop() : undefined;
    const opener = openerAt === undefined ? undefined : tokens[openerAt];
    if (opener !== undefined) opener.last = at;

    const lineStart = opener?.lineStart ?? (startsLine ? at : previous.lineStart);
    const isString = groups.code === undefined;
    const quoted = isString ? raw.replace(/^'(.*)'$/, '"$1"') : raw;
    tokens.push({
      text: quoted,
      start,
      end,
      isString,
      indent,
      lineStart,
      parent: open.at(-1) ?? -1,
      last: at,
    });
    if (/^[([{]$/.test(raw)) open.push(at);
  }

  for (const at of open) tokens[at]!.last = tokens.length - 1;
  return { path, text, syntax, tokens, comments };
}

/**
 * Returns the index of the first span that ends after `offset`, or their number. The spans are in
 * order.
 */
export function indexAt(spans: readonly Span[], offset: number): number {
  let low = 0;
  let high = spans.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (spans[middle]!.end > offset) high = middle;
    else low = middle + 1;
  }
  return low;
}

/**
 * Returns the indexes of the tokens from `start` up to `end`, without those that a bracket in this
 * range encloses or closes.
 */
export function outerTokens({ tokens }: Source, { start, end }: Span): number[] {
  const indexes: number[] = [];
  for (let at = start; at < end; at = tokens[at]!.last + 1) indexes.push(at);
  return indexes;
}

/**
 * Splits a range of tokens at the separators that are outside brackets. Empty parts are left out.
 */
export function splitTokens(source: Source, range: Span, separator: RegExp): Span[] {
  const cuts = outerTokens(source, range).filter((at) => separator.test(source.tokens[at]!.text));
  const parts: Span[] = [];
  let start = range.start;
  for (const end of [...cuts, range.end]) {
    if (start < end) parts.push({ start, end });
    start = end + 1;
  }
  return parts;
}

/** Returns the token ranges of the comma-separated items in the bracket at `open`. */
export function listItems(source: Source, open: number): Span[] {
  return splitTokens(source, { start: open + 1, end: source.tokens[open]!.last }, /^,$/);
}

/** Joins a range of tokens into text that a formatter does not change. */
export function joinTokens({ tokens }: Source, { start, end }: Span): string {
  return tokens
    .slice(start, end)
    .filter(({ text }, index) => {
      const isTrailingComma =
        text === ',' && /^[)\]}]$/.test(tokens[start + index + 1]?.text ?? '');
      return !isTrailingComma && text !== ';' && text !== '\\';
    })
    .map(({ text }) => text)
    .join(' ');
}

/** Returns a string token's content, or any other token's text. */
export function unquote({ text }: Token): string {
  return text.replace(/^(["`])([^]*)\1$/, '$2');
}

/** Code that may run a string in its own process. */
const EVALUATES = /^(?:eval|Function|runInThisContext|instance_eval|class_eval|eval_string)$/;
const EVALUATES_IN: Partial<Record<Syntax, string>> = { python: 'exec', shell: 'trap' };

/**
 * Returns a function that tells whether a range of characters is mere text inside a string literal.
 * What a string interpolates is code, and so is a doctest. Returns null if the file evaluates
 * strings, because any of them may then be code.
 */
export function literalTest(source: Source): ((range: Span) => boolean) | null {
  const { text, tokens, syntax } = source;
  if (tokens.some((token) => EVALUATES.test(token.text) || token.text === EVALUATES_IN[syntax])) {
    return null;
  }

  const code = codeInStrings(source);
  return ({ start, end }) => {
    const token = tokens[indexAt(tokens, start)];
    if (token?.isString !== true) return false;
    const isInside = start >= token.start && end <= token.end;
    if (!isInside || token.end > text.length) return false;

    const quote = text.charAt(token.start);
    const isUnclosed = /^["']/.test(quote) && text[token.end - 1] !== quote;
    const followsWord = /\w$/.test(text.charAt(token.start - 1));
    const isApostrophe = quote === "'" && followsWord && stringPrefix(text, token) === '';
    if (isUnclosed || isApostrophe) return false;

    const nextCode = code[indexAt(code, start)];
    return nextCode === undefined || nextCode.start >= end;
  };
}

/** Blanks the matches of a global pattern that are mere text inside a string literal. */
export function withoutTextMatches(path: string, text: string, pattern: RegExp): string {
  const matches = [...text.matchAll(pattern)].map(({ 0: matched, index }) => ({
    start: index,
    end: index + matched.length,
  }));
  const isLiteral = matches.length === 0 ? null : literalTest(readSource(path, text));
  if (isLiteral === null) return text;

  let result = '';
  for (const { start, end } of matches.filter(isLiteral)) {
    result += text.slice(result.length, start) + blank(text.slice(start, end));
  }
  return result + text.slice(result.length);
}

function stringPrefix(text: string, { start }: Token): string {
  const before = text.slice(Math.max(0, start - 3), start);
  return /(?:\b[rbfut]{1,2}|[$@]{1,2})$/i.exec(before)?.[0] ?? '';
}

/** Returns the interpolations and doctest lines, in order. */
function codeInStrings({ path, text, tokens, syntax }: Source): Span[] {
  if (/\.(?:go|rs|java|lua|[ch](?:c|pp|xx)?)$/.test(path)) return [];
  const doctest = /^[ \t]*(?:>>>|\.\.\.) .*/gm;
  const interpolation = path.endsWith('.swift') ? /\\\(/g : /(?<!\\)(?:[$#]\{|\$\()/g;
  const usual = syntax === 'python' ? doctest : interpolation;

  const spans: Span[] = [];
  for (const token of tokens.filter(({ isString }) => isString)) {
    const raw = text.slice(token.start, token.end);
    if (syntax === 'javascript' && !raw.startsWith('`')) continue;
    const usesBraces = /[ft$]/i.test(stringPrefix(text, token)) || raw.startsWith('@$');

    for (const { 0: opener, index } of raw.matchAll(usesBraces ? /\{/g : usual)) {
      const start = token.start + index;
      if (start < (spans.at(-1)?.end ?? 0)) continue;
      // A doctest's match is its whole line. An interpolation's is only its opening bracket.
      const matchEnd = start + opener.length;
      spans.push({ start, end: opener.length <= 2 ? interpolationEnd(text, matchEnd) : matchEnd });
    }
  }
  return spans;
}

/** Searches the whole text, because an interpolation with a nested string ends in a later token. */
function interpolationEnd(text: string, from: number): number {
  let end = from;
  for (let depth = 1; depth > 0 && end < text.length; end++) {
    const char = text[end];
    if (char === '(' || char === '{') depth++;
    else if (char === ')' || char === '}') depth--;
  }
  return end;
}
