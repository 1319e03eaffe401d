/**
 * Reduces a file to what can affect its behaviour, so that edits to comments, layout, types and
 * imports can be recognised.
 */
import { withoutRustTests } from '../screening/rust-tests.ts';
import { blank, replaceLiterals, type Syntax, syntaxForPath } from '../screening/source-views.ts';
import { withoutPythonTypes, withoutTypeScriptTypes } from './type-annotations.ts';

/** One entry per line of the file, which is '' if the line has no effect. */
export interface NormalForm {
  readonly withImports: readonly string[];
  readonly withoutImports: readonly string[];
}

/**
 * Imports that bind names. One that is there only for its side effects, such as
 * `import './setup.js'`, is ordinary code.
 */
const IMPORTS: Readonly<Partial<Record<Syntax, RegExp>>> = {
  python: /^[ \t]*(?:from [\w.]+ )?import (?:\([^()]*\)|[\w., *]+)[ \t\r]*$/gm,
  javascript:
    /^import [\w$\s{},*]+from "\w*";?|^(?:const|let|var) [\w$\s{},:]+= require\("\w*"\);?[ \t\r]*$/gm,
  c: /^import (?:\([^()]*\)|[\w.* "]+;?)|^[ \t]*use [\w:\s{},*]+;|^using [\w. ]+;|^#include\b.*/gm,
  php: /^use [\w\\ ]+;/gm,
  ruby: /^require(?:_relative)? "\w*"/gm,
};
/** Comments that change how a program is built or started. */
const DIRECTIVE = /^#!|^\/\/go:/;
const HASH_COMMENTS =
  /\.(?:ya?ml|toml|ini|cfg|conf|properties|cmake|mk|pl|r|exs?)$|(?:^|\/)(?:Makefile|Dockerfile|CMakeLists\.txt)$/i;
/** Tokens after which a bracket begins a call or a subscript. */
const OPERAND =
  /^(?!(?:and|assert|await|case|elif|else|except|for|if|in|is|not|or|raise|return|while|yield)$)[\p{L}\p{N}_$)\]]/u;
/** JavaScript keywords whose statement ends at a line break. */
const ENDS_AT_LINE_BREAK = /^(?:return|throw|yield|break|continue)$/;

export function normalForm(path: string, source: string): NormalForm {
  const syntax = path.endsWith('.json') ? 'javascript' : syntaxForPath(path);
  if (syntax === null) {
    const hasComments = HASH_COMMENTS.test(path);
    const lines = source
      .split('\n')
      .map((line) => (hasComments && /^\s*#(?!!)/.test(line) ? '' : line.trimEnd()));
    const terminated = lines.map((line) => (line === '' ? '' : `${line}\n`));
    return { withImports: terminated, withoutImports: terminated };
  }

  let code = encodeLiterals(path.endsWith('.rs') ? withoutRustTests(source) : source, syntax);
  if (syntax === 'python') code = withoutPythonTypes(code);
  else if (/\.[cm]?tsx?$/.test(path)) code = withoutTypeScriptTypes(code);
  const imports = IMPORTS[syntax];
  return {
    withImports: tokenLines(code, syntax),
    withoutImports: tokenLines(imports === undefined ? code : code.replace(imports, blank), syntax),
  };
}

/**
 * Joins lines of a normal form into text that is equal for equivalent code. A formatter may add a
 * comma before a line break.
 */
export function joinNormalLines(lines: readonly string[]): string {
  return lines
    .join('')
    .replaceAll(/, \0(?=[)\]}])/g, '')
    .replaceAll('\0', '');
}

/**
 * Blanks comments, and turns each line of a string into one word, so that later steps cannot
 * mistake its content for code.
 */
function encodeLiterals(source: string, syntax: Syntax): string {
  return replaceLiterals(source, syntax, (token, isComment) => {
    if (isComment && !DIRECTIVE.test(token)) return blank(token);
    const hasEquivalentQuotes =
      (syntax === 'python' || syntax === 'javascript') && /^(["']).*\1$/.test(token);
    const content = hasEquivalentQuotes ? token.slice(1, -1) : token;
    const lines = content
      .split('\n')
      .map((line) => line.replaceAll(/[^A-Za-z\d]/g, (char) => `_${char.charCodeAt(0)}_`));
    return `"${lines.join('\n_')}"`;
  });
}

/**
 * Separates the tokens of each line by one space. Line breaks and indentation are kept only where
 * the language reads them.
 */
function tokenLines(code: string, syntax: Syntax): string[] {
  if (syntax === 'shell' || syntax === 'ruby') {
    return code.split('\n').map((line) => (line.trim() === '' ? '' : `${line.trim()}\n`));
  }

  const rows = code.split('\n').map((line, at) => ({
    at,
    line,
    tokens: [...(line.match(/[\p{L}\p{N}_$]+|\+\+|--|\S/gu) ?? [])],
  }));
  const filled = rows.filter(({ tokens }) => tokens.length > 0);
  const lines = rows.map(() => '');
  const open: { readonly before: string; readonly mayBeTuple: boolean; commas: number }[] = [];
  let previous = '';
  let isContinued = false;
  /** Whether a semicolon here would be an empty statement that is the body of another. */
  let expectsBody = false;

  for (const [index, { at, line, tokens }] of filled.entries()) {
    const startsStatement = syntax === 'python' && open.length === 0 && !isContinued;
    if (startsStatement) previous = '';
    isContinued = tokens.at(-1) === '\\';
    if (isContinued) tokens.pop();

    let hasEmptyBody = false;
    for (const token of tokens) {
      hasEmptyBody = expectsBody && token === ';';
      expectsBody = ')]}'.includes(token)
        ? /^(?:if|for|while)$/.test(open.pop()?.before ?? '')
        : token === 'else';
      if ('([{'.includes(token)) {
        open.push({
          before: previous,
          mayBeTuple: token === (OPERAND.test(previous) ? '[' : '('),
          commas: 0,
        });
      }
      if (token === ',' && open.length > 0) open.at(-1)!.commas += 1;
      previous = token;
    }

    if (syntax === 'javascript' && !hasEmptyBody) {
      normalizeSemicolon(tokens, filled[index + 1]?.tokens[0] ?? '}');
    }
    if (tokens.length === 0) continue;
    // `\0` marks a line break before which a comma is optional. The only comma of a tuple is not.
    const isTuple =
      syntax !== 'javascript' && open.at(-1)?.mayBeTuple === true && open.at(-1)!.commas === 1;
    lines[at] =
      `${startsStatement ? `\n${/^\s*/.exec(line)![0]}` : ''}${tokens.join(' ')} ${isTuple ? '' : '\0'}`;
  }
  return lines;
}

/**
 * Ends a JavaScript line with a semicolon only where that decides whether the token `next`
 * continues the statement.
 */
function normalizeSemicolon(tokens: string[], next: string): void {
  if (tokens.at(-1) === ';' && !'([+-'.includes(next)) tokens.pop();
  if (next !== '}' && ENDS_AT_LINE_BREAK.test(tokens.at(-1) ?? '')) tokens.push(';');
}
