/**
 * Finds the imports of a JavaScript or TypeScript file without a compiler. It resolves and runs nothing, and reports a computed
 * specifier instead of guessing it.
 */
import { lex, type Lexeme } from './js-lexer.ts';

export interface Import {
  readonly specifier: string;
  /** load: when the module is loaded. lazy: inside a function or block. path: a string that may be handed on. type: erased. */
  readonly kind: 'load' | 'lazy' | 'path' | 'type';
}

export interface ImportsOfFile {
  readonly imports: readonly Import[];
  /** It imports by a name that only a run can tell. */
  readonly computed: boolean;
}

/** A longer file is data or a bundle: nothing in it is worth the time. */
const FILE_CHARS_MAX = 1024 * 1024;

export function importsOf(text: string): ImportsOfFile {
  const tokens = codeOf(text);
  return tokens === null ? { imports: [], computed: true } : importsIn(tokens);
}

function importsIn(tokens: readonly Lexeme[]): ImportsOfFile {
  const imports: Import[] = [];
  let computed = false;
  /** No clause ends between the current token and this one, so no token is scanned twice. */
  let scanned = 0;
  const at = (i: number): string => tokens[i]?.text ?? '';
  const isMark = (i: number, mark: string): boolean => tokens[i]?.kind === 'punctuator' && at(i) === mark;
  for (let i = 0; i < tokens.length; i += 1) {
    const token = tokens[i]!;
    if (token.kind === 'string') {
      if (/^\.{1,2}\//.test(token.text)) add(token.text, 'path');
      continue;
    }
    if (token.kind !== 'word' || ((isMark(i - 1, '.') || isMark(i - 1, '?.')) && !/^(?:resolve|join)$/.test(token.text)))
      continue;
    const lazy = token.depth > 0 || inArrow(i) ? 'lazy' : 'load';
    if (token.text === 'require' && isMark(i + 1, '(')) call(i + 1, lazy);
    else if (token.text === 'import' && isMark(i + 1, '(')) call(i + 1, 'lazy');
    else if (token.text === 'resolve' && at(i - 2) === 'require' && isMark(i + 1, '(')) literal(i + 2, 'lazy');
    else if (/^(?:join|resolve)$/.test(token.text) && isMark(i + 1, '(') && /^(?:__dirname|dirname)$/.test(at(i + 2)))
      joined(i + 3);
    else if ((token.text === 'import' || token.text === 'export') && token.depth === 0) clause(i, token.text);
  }
  return { imports: unique(imports), computed };

  function add(specifier: string, kind: Import['kind']): void {
    imports.push({
      specifier: specifier.replace(/[?#].*$/, (tail) => (specifier.startsWith('#') ? tail : '')) || specifier,
      kind,
    });
  }

  /** `() => require('x')`: a body without braces. */
  function inArrow(i: number): boolean {
    for (let j = i - 1; j > 0 && j > i - 40 && !(tokens[j]!.kind === 'punctuator' && /^[;{}]$/.test(at(j))); j -= 1)
      if (isMark(j, '=>')) return true;
    return false;
  }

  function literal(i: number, kind: Import['kind']): boolean {
    if (tokens[i]?.kind !== 'string' || !(isMark(i + 1, ')') || isMark(i + 1, ','))) return false;
    add(at(i), kind);
    return true;
  }

  function call(open: number, kind: Import['kind']): void {
    if (literal(open + 1, kind) || isMark(open + 1, ')')) return;
    // `require(path.join(__dirname, 'x'))` is read by the rule for join; anything else is known to a run alone.
    const joins = tokens.slice(open + 1, open + 8).some((one) => one.text === '__dirname');
    if (!joins) computed = true;
  }

  /** `join(__dirname, '..', 'fixtures', 'x.js')`: a file that is handed on, to a child process most often. */
  function joined(from: number): void {
    const parts: string[] = [];
    for (let i = from; isMark(i, ',') && tokens[i + 1]?.kind === 'string'; i += 2) parts.push(at(i + 1));
    if (parts.length > 0) add(`./${parts.join('/').replace(/^\.?\/+/, '')}`, 'path');
  }

  /** `import a, { b } from 'x'`, `import 'x'`, `export * from 'x'`; `import x = require('x')` is read as a call. */
  function clause(i: number, verb: string): void {
    if (verb === 'import' && tokens[i + 1]?.kind === 'string') {
      add(at(i + 1), 'load');
      return;
    }
    if (verb === 'export' && !isMark(i + 1, '{') && !isMark(i + 1, '*') && at(i + 1) !== 'type') return;
    const type = at(i + 1) === 'type' && at(i + 2) !== 'from' && !isMark(i + 2, ',');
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

/** The strongest kind of each specifier. */
function unique(imports: readonly Import[]): Import[] {
  const order = { load: 0, lazy: 1, type: 2, path: 3 };
  const best = new Map<string, Import>();
  for (const one of imports) {
    const had = best.get(one.specifier);
    if (had === undefined || order[one.kind] < order[had.kind]) best.set(one.specifier, one);
  }
  return [...best.values()];
}

/** Null for a file that is too large to read. */
function codeOf(text: string): Lexeme[] | null {
  if (text.length > FILE_CHARS_MAX) return null;
  try {
    return lex(text).filter(({ kind }) => kind !== 'comment');
  } catch (error) {
    if (error instanceof RangeError) return null;
    throw error;
  }
}
