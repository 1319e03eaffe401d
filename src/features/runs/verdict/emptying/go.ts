/**
 * Finds the functions and methods in a Go file, each with the edits that make it return zero values
 * immediately. Verification uses this to test whether a change's tests depend on its new functions.
 */
import { sourceViews } from '../core/screening/source-views.ts';
import {
  bodyLines,
  closingBracket,
  type Edit,
  insertion,
  type SourceFunction,
  splitTypes,
} from './functions.ts';

const GUARD = ['if true { //nolint:all', '\treturn', '}'];

export function goFunctions(source: string): SourceFunction[] {
  // `text` has the comments blanked out, and `code` the strings too. Both keep the original
  // offsets.
  const { text, code } = sourceViews(source, 'c');
  const found: SourceFunction[] = [];
  let loadTimeCode = '';
  let previousEnd = 0;
  for (const match of code.matchAll(/^func\s*(?:\(([^()]*)\)\s*)?([\p{L}\p{N}_]+)\s*(?=[[(])/gmu)) {
    const [header, receiver = '', name = ''] = match;
    let start = match.index + header.length;
    if (code[start] === '[') start = closingBracket(code, start) + 1;
    const resultsStart = closingBracket(code, start) + 1;
    const open = resultsStart === 0 ? -1 : bodyStart(code, resultsStart);
    const close = open < 0 ? -1 : closingBracket(code, open);
    if (close < 0) continue;

    loadTimeCode += code.slice(previousEnd, name === 'init' ? close : match.index);
    previousEnd = close;
    found.push({
      name,
      key: `${/(\w+)(?:\[.*\])?\s*$/.exec(receiver)?.[1] ?? ''}.${name}`,
      body: text.slice(open + 1, close),
      parameters: code.slice(start, resultsStart),
      edits: [
        ...namedResults(text, resultsStart, open),
        insertion(open + 1, ' if true { return };', bodyLines(source, open + 1, GUARD)),
      ],
    });
  }

  // A function that `init` or a package-level initializer calls gets no edits, because the package
  // needs it to load. The key of a plain function, as opposed to a method, starts with a dot.
  const calledOnLoad = new Set([
    'init',
    ...((loadTimeCode + code.slice(previousEnd)).match(/(?<![\w.])\w+(?=\()/g) ?? []),
  ]);
  return found.map((each) =>
    each.key.startsWith('.') && calledOnLoad.has(each.name) ? { ...each, edits: [] } : each,
  );
}

/**
 * Returns the position of the body's opening brace, or -1 if there is no body, as for a function
 * written in assembly.
 */
function bodyStart(code: string, from: number): number {
  for (let at = from; at >= from && at < code.length && code[at] !== '\n'; at += 1) {
    if (code[at] === '{' && !/\b(?:interface|struct)\s*$/.test(code.slice(from, at))) return at;
    if ('([{'.includes(code[at]!)) at = closingBracket(code, at);
  }
  return -1;
}

/** Names the function's results `_`, so that a bare `return` gives the zero value of each type. */
function namedResults(text: string, start: number, end: number): Edit[] {
  const written = text.slice(start, end).trim();
  if (written === '') return [];
  const types = written.startsWith('(') ? splitTypes(written.slice(1, -1)) : [written];
  if (
    types.length === 0 ||
    types.some((type) => /^(?!(?:chan|func|interface|struct|map)\b)\w+\s+\S/.test(type))
  ) {
    return [];
  }
  return [{ start, end, text: ` (${types.map((type) => `_ ${type}`).join(', ')}) ` }];
}
