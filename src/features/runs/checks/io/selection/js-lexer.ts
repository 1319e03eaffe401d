/**
 * Tokenizes JavaScript or TypeScript with `js-tokens`, to distinguish code from comments, strings
 * and regular expressions.
 */
import jsTokens, { type Token as JsToken } from 'js-tokens';

export interface Lexeme {
  /**
   * A template without `${}` is a `string`. Otherwise each run of its text is a `template`, and the
   * code between is lexed as code.
   */
  readonly kind: 'word' | 'number' | 'string' | 'template' | 'regex' | 'punctuator' | 'comment';
  /**
   * Strings, templates and regular expressions exclude their delimiters. Escapes are not decoded.
   */
  readonly text: string;
  readonly line: number;
  /** The number of enclosing `{` and `${`. */
  readonly depth: number;
}

/**
 * `js-tokens` handles only plain JavaScript. It would read the slash in TypeScript's `a! / b` and
 * in JSX's `</b>` and `} />` as the start of a regular expression. It is therefore given a copy in
 * which the character before such a slash is replaced with `@`.
 */
const BEFORE_PLAIN_SLASH = /(?<=[\w$)\]])!(?= \/[ =])|<(?=\/[A-Za-z>])|(?<=\}) (?=\/>)/g;

/**
 * Accepts any text. Throws a `RangeError` only for a single literal of several million characters.
 */
export function lex(text: string): Lexeme[] {
  const lexemes: Lexeme[] = [];
  let at = 0;
  let line = 1;
  let depth = 0;
  for (const token of jsTokens(text.replace(BEFORE_PLAIN_SLASH, '@'))) {
    const source = text.slice(at, at + token.value.length);
    at += source.length;
    if (source === '}' || token.type === 'TemplateTail') depth = Math.max(0, depth - 1);
    const read = classify(token, source);
    if (read !== null) lexemes.push({ kind: read[0], text: read[1], line, depth });
    if (source === '{' || token.type === 'TemplateHead') depth += 1;
    for (let i = source.indexOf('\n'); i >= 0; i = source.indexOf('\n', i + 1)) line += 1;
  }
  return lexemes;
}

function classify(token: JsToken, source: string): readonly [Lexeme['kind'], string] | null {
  switch (token.type) {
    case 'IdentifierName':
    case 'PrivateIdentifier':
      return ['word', source];
    case 'NumericLiteral':
      return ['number', source];
    case 'StringLiteral':
    case 'NoSubstitutionTemplate':
      return ['string', source.slice(1, token.closed ? -1 : undefined)];
    case 'TemplateHead':
    case 'TemplateMiddle':
      return ['template', source.slice(1, -2)];
    case 'TemplateTail':
      return ['template', source.slice(1, token.closed ? -1 : undefined)];
    case 'RegularExpressionLiteral':
      return ['regex', source.slice(1, token.closed ? source.lastIndexOf('/') : undefined)];
    case 'SingleLineComment':
      return ['comment', source];
    case 'MultiLineComment':
      return ['comment', source.slice(0, token.closed ? -2 : undefined)];
    case 'Punctuator':
    case 'Invalid':
      return source === ' ' ? null : ['punctuator', source];
    default:
      return null;
  }
}
