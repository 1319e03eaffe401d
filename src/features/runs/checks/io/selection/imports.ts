/**
 * Finds the imports of a JavaScript or TypeScript file without a compiler. It does not resolve or
 * run anything. A computed specifier is flagged rather than guessed.
 */
import { lex, type Lexeme } from './js-lexer.ts';

export interface Import {
  readonly specifier: string;
  /**
   * How the file is used:
   * - `load`: imported when the module loads;
   * - `lazy`: imported later, inside a function or block or with `import()`;
   * - `type`: a type import, which the compiler erases;
   * - `path`: a relative path in a string, which the code may pass to another program.
   */
  readonly kind: 'load' | 'lazy' | 'path' | 'type';
}

export interface FileImports {
  readonly imports: readonly Import[];
  /** Whether some specifier is computed at run time. */
  readonly computed: boolean;
}

/** A larger file is probably data or a bundle, and is not scanned. */
const FILE_CHARS_MAX = 1024 * 1024;

export function scanImports(text: string): FileImports {
  const tokens = codeTokens(text);
  return tokens === null ? { imports: [], computed: true } : importsIn(tokens);
}

function importsIn(tokens: readonly Lexeme[]): FileImports {
  const imports: Import[] = [];
  let computed = false;
  /**
   * The token index that the last search for the keyword `from` reached. Later searches start
   * there, so no token is scanned twice.
   */
  let scanned = 0;
  const at = (i: number): string => tokens[i]?.text ?? '';
  const isPunctuator = (i: number, mark: string): boolean =>
    tokens[i]?.kind === 'punctuator' && at(i) === mark;

  for (let i = 0; i < tokens.length; i += 1) {
    const token = tokens[i]!;
    if (token.kind === 'string') {
      if (/^\.{1,2}\//.test(token.text)) add(token.text, 'path');
      continue;
    }
    if (
      token.kind !== 'word' ||
      ((isPunctuator(i - 1, '.') || isPunctuator(i - 1, '?.')) &&
        !/^(?:resolve|join)$/.test(token.text))
    ) {
      continue;
    }

    const lazy = token.depth > 0 || inArrow(i) ? 'lazy' : 'load';
    if (token.text === 'require' && isPunctuator(i + 1, '(')) {
      scanCall(i + 1, lazy);
    } else if (token.text === 'import' && isPunctuator(i + 1, '(')) {
      scanCall(i + 1, 'lazy');
    } else if (token.text === 'resolve' && at(i - 2) === 'require' && isPunctuator(i + 1, '(')) {
      addLiteral(i + 2, 'lazy');
    } else if (
      /^(?:join|resolve)$/.test(token.text) &&
      isPunctuator(i + 1, '(') &&
      /^(?:__dirname|dirname)$/.test(at(i + 2))
    ) {
      joinCall(i + 3);
    } else if ((token.text === 'import' || token.text === 'export') && token.depth === 0) {
      scanClause(i, token.text);
    }
  }

  return { imports: unique(imports), computed };

  // Records an import without its `?query` or `#fragment`. A leading `#` marks a subpath import and
  // is kept.
  function add(specifier: string, kind: Import['kind']): void {
    imports.push({
      specifier:
        specifier.replace(/[?#].*$/, (tail) => (specifier.startsWith('#') ? tail : '')) ||
        specifier,
      kind,
    });
  }

  /** Detects an arrow function body without braces, as in `() => require('x')`. */
  function inArrow(i: number): boolean {
    for (
      let j = i - 1;
      j > 0 && j > i - 40 && !(tokens[j]!.kind === 'punctuator' && /^[;{}]$/.test(at(j)));
      j -= 1
    ) {
      if (isPunctuator(j, '=>')) return true;
    }
    return false;
  }

  // Records token `i` as an import if it is a string that makes up a whole call argument. Returns
  // whether it was recorded.
  function addLiteral(i: number, kind: Import['kind']): boolean {
    if (tokens[i]?.kind !== 'string' || !(isPunctuator(i + 1, ')') || isPunctuator(i + 1, ','))) {
      return false;
    }
    add(at(i), kind);
    return true;
  }

  // Handles `require(...)` and `import(...)`. `open` is the index of the opening parenthesis.
  function scanCall(open: number, kind: Import['kind']): void {
    if (addLiteral(open + 1, kind) || isPunctuator(open + 1, ')')) return;
    // A path built from `__dirname`, as in `require(path.join(__dirname, 'x'))`, is recorded by
    // `joinCall`. Any other expression counts as a computed specifier.
    const joins = tokens.slice(open + 1, open + 8).some((one) => one.text === '__dirname');
    if (!joins) computed = true;
  }

  /**
   * Handles `join(__dirname, '..', 'fixtures', 'x.js')`, a path that is usually passed to a child
   * process.
   */
  function joinCall(from: number): void {
    const parts: string[] = [];
    for (let i = from; isPunctuator(i, ',') && tokens[i + 1]?.kind === 'string'; i += 2) {
      parts.push(at(i + 1));
    }
    if (parts.length > 0) add(`./${parts.join('/').replace(/^\.?\/+/, '')}`, 'path');
  }

  /**
   * Handles `import a, { b } from 'x'`, `import 'x'` and `export * from 'x'`.
   * `import x = require('x')` is handled as a call.
   */
  function scanClause(i: number, keyword: string): void {
    if (keyword === 'import' && tokens[i + 1]?.kind === 'string') {
      add(at(i + 1), 'load');
      return;
    }
    if (
      keyword === 'export' &&
      !isPunctuator(i + 1, '{') &&
      !isPunctuator(i + 1, '*') &&
      at(i + 1) !== 'type'
    ) {
      return;
    }
    const type = at(i + 1) === 'type' && at(i + 2) !== 'from' && !isPunctuator(i + 2, ',');
    for (let j = Math.max(i + 1, scanned); j < tokens.length && j < i + 4000; j += 1) {
      scanned = j;
      const one = tokens[j]!;
      if (one.kind === 'word' && one.text === 'from' && tokens[j + 1]?.kind === 'string') {
        add(at(j + 1), type ? 'type' : 'load');
        return;
      }
      if (one.kind === 'punctuator' && /^[=;(]$/.test(one.text)) return;
    }
  }
}

/**
 * Keeps one entry per specifier. If a specifier occurs with several kinds, the kind that comes
 * first in `order` wins.
 */
function unique(imports: readonly Import[]): Import[] {
  const order = { load: 0, lazy: 1, type: 2, path: 3 };
  const best = new Map<string, Import>();
  for (const one of imports) {
    const previous = best.get(one.specifier);
    if (previous === undefined || order[one.kind] < order[previous.kind]) {
      best.set(one.specifier, one);
    }
  }
  return [...best.values()];
}

/** Returns the tokens without comments, or null if the file is too large. */
function codeTokens(text: string): Lexeme[] | null {
  if (text.length > FILE_CHARS_MAX) return null;
  try {
    return lex(text).filter(({ kind }) => kind !== 'comment');
  } catch (error) {
    if (error instanceof RangeError) return null;
    throw error;
  }
}
