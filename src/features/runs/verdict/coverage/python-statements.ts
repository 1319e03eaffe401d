/**
 * Splits Python source into logical lines. As in coverage.py, a statement of several lines runs as
 * a whole or not at all.
 */

export interface PythonStatement {
  /** All of its lines. */
  readonly span: readonly number[];
  /** Those that have more than brackets and comments. */
  readonly lines: readonly number[];
}

const TOKEN =
  /#.*|\\\r?\n|\n|[rRuUbBfF]{0,2}(?:("""|''')(?:\\[^]|[^\\])*?(?:\1|$)|(["'])(?:\\\r?[^]|[^\\\n])*?(?:\2|(?=\n)|$))|[\p{L}\p{N}_]+|\S/gu;
/** Docstrings, and clauses that have no code of their own. `"` stands for a string. */
const NOT_EXECUTABLE = /^(?:"+|(?:else|try|finally):)$/;

export function pythonStatements(source: string): PythonStatement[] {
  const statements: PythonStatement[] = [];
  let line = 1;
  let first = 0;
  let depth = 0;
  let shape = '';
  let lines = new Set<number>();

  for (const [token, tripleQuote, quote] of `${source}\n`.matchAll(TOKEN)) {
    const start = line;
    line += token.split('\n').length - 1;
    if (token === '\n' && depth <= 0) {
      if (shape !== '' && !NOT_EXECUTABLE.test(shape)) {
        statements.push({
          span: Array.from({ length: line - first }, (_, index) => first + index),
          lines: [...lines],
        });
      }
      depth = 0;
      shape = '';
      lines = new Set();
    }

    if (/^[#\\\n]/.test(token)) continue;
    if (shape === '') first = start;
    shape += (tripleQuote ?? quote) === undefined ? token : '"';
    if ('([{'.includes(token)) depth += 1;
    else if (')]}'.includes(token)) depth -= 1;
    else if (!',:'.includes(token)) for (let at = start; at <= line; at++) lines.add(at);
  }
  return statements;
}
