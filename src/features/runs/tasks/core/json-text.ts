/**
 * Scans JSON text for what `JSON.parse` does not report: its size before parsing, the position of a
 * syntax error, and the lines of array entries.
 */
import { isRecord } from '../../../../core/kernel/copy.ts';
import { parseJson } from '../../../../core/kernel/parse-json.ts';
import { NESTING_MAX, type TaskProblem } from './draft.ts';

/** The most objects and arrays. Parsing more would take seconds. */
const CONTAINERS_MAX = 1_000_000;
const SCALAR = /-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?|true|false|null/y;

/** The kind of token that may come next. */
type Expected = 'value' | 'key' | 'colon' | 'comma';

/** Returns a problem if the text is too large or too deeply nested to parse, and otherwise null. */
export function jsonSizeProblem(text: string): TaskProblem | null {
  let depth = 0;
  let containers = 0;
  for (let i = 0; i < text.length; i++) {
    const char = text[i];
    if (char === '"') {
      i = stringEnd(text, i);
    } else if (char === '}' || char === ']') {
      depth--;
    } else if (char === '{' || char === '[') {
      depth++;
      containers++;
    }

    if (depth > NESTING_MAX) {
      const what = `JSON is nested too deeply: more than ${NESTING_MAX} levels`;
      return { line: lineAt(text, i), what, todo: 'flatten it' };
    }
    if (containers > CONTAINERS_MAX) {
      const what = `the file has more than ${CONTAINERS_MAX} objects and lists`;
      return { line: 0, what, todo: 'split it into several runs' };
    }
  }
  return null;
}

/**
 * Locates the first syntax error in a text that `JSON.parse` has rejected, because its messages
 * often have no position.
 */
export function jsonError(text: string): TaskProblem {
  // The brackets that would close the open arrays and objects, innermost last.
  const closers: string[] = [];
  let expected: Expected = 'value';
  let previous = 0; // offset of the previous token

  const error = (at: number, what: string, todo: string): TaskProblem => ({
    line: lineAt(text, at),
    what: `not valid JSON: ${what}`,
    todo,
  });

  for (let i = 0; i < text.length; i++) {
    const char = text.charAt(i);
    if (' \t\n\r'.includes(char)) continue;
    const start = i;
    SCALAR.lastIndex = i;

    const closer = closers.at(-1);
    const previousChar = text.charAt(previous);
    if (char === closer && previousChar === ',') {
      return error(previous, `a comma before \`${char}\``, 'remove the trailing comma');
    }
    if (char === closer && (expected === 'comma' || '[{'.includes(previousChar))) {
      closers.pop();
      expected = 'comma';
    } else if (expected === 'comma' && char === ',' && closer !== undefined) {
      expected = closer === '}' ? 'key' : 'value';
    } else if (expected === 'colon' && char === ':') {
      expected = 'value';
    } else if (char === '"' && (expected === 'key' || expected === 'value')) {
      i = stringEnd(text, i);
      if (parseJson(text.slice(start, i + 1)) === undefined) {
        return error(
          start,
          'a string is not closed, or has a line break, a tab or an unknown escape',
          String.raw`close it, and write \n, \t and \\`,
        );
      }
      expected = expected === 'key' ? 'colon' : 'comma';
    } else if (expected === 'value' && (char === '[' || char === '{')) {
      closers.push(char === '[' ? ']' : '}');
      expected = char === '[' ? 'value' : 'key';
    } else if (expected === 'value' && SCALAR.test(text)) {
      i = SCALAR.lastIndex - 1;
      expected = 'comma';
    } else if (char === '/' || char === '#') {
      return error(i, 'a comment', 'remove it; JSON allows no comments');
    } else {
      const what = `${describeCharacter(char)} where ${describeExpected(expected, closer)} is expected`;
      const orAbove = expected === 'comma' ? ' or at the end of the line above' : '';
      return error(i, what, `fix the syntax on that line${orAbove}`);
    }
    previous = start;
  }

  let todo = 'complete it';
  if (closers.length > 0) todo += `, and close it with \`${closers.toReversed().join('')}\``;
  return error(previous, 'the text ends too early', todo);
}

function describeExpected(expected: Expected, closer: string | undefined): string {
  if (expected === 'value') return 'a value';
  if (expected === 'key') return 'a key in double quotes';
  if (expected === 'colon') return 'a colon';
  return closer === undefined ? 'the end of the file' : `a comma or \`${closer}\``;
}

/**
 * Maps each array within `root` to the lines on which its entries begin. `root` is the result of
 * parsing `text`.
 */
export function entryLines(text: string, root: unknown): Map<unknown, number[]> {
  const found = new Map<unknown, number[]>();
  // The open arrays and objects, innermost last, each with its parsed value. `lines` is null for an
  // object.
  const open: { readonly value: unknown; readonly lines: number[] | null }[] = [];
  let line = 1;
  // `keyStart` and `keyEnd` delimit the latest string, which is the key if a nested value opens in
  // an object.
  let keyStart = 0;
  let keyEnd = 0;
  let startsEntry = false;

  for (let i = 0; i < text.length; i++) {
    const char = text.charAt(i);
    if (char === '\n') line++;
    if (char <= ' ') continue;

    const inner = open.at(-1);
    if (startsEntry && char !== ']') inner?.lines?.push(line);
    if (char === '"') {
      keyStart = i;
      i = stringEnd(text, i);
      keyEnd = i;
    } else if (char === '}' || char === ']') {
      open.pop();
    } else if (char === '{' || char === '[') {
      let value = inner === undefined ? root : undefined;
      if (Array.isArray(inner?.value)) value = inner.value[(inner.lines?.length ?? 0) - 1];
      else if (isRecord(inner?.value)) value = inner.value[text.slice(keyStart + 1, keyEnd)];

      const lines = char === '[' ? [] : null;
      open.push({ value, lines });
      if (lines !== null && Array.isArray(value) && value.length > 0) found.set(value, lines);
    }
    startsEntry = char === '[' || char === ',';
  }
  return found;
}

export function lineAt(text: string, offset: number): number {
  let line = 1;
  for (let at = text.indexOf('\n'); at >= 0 && at < offset; at = text.indexOf('\n', at + 1)) line++;
  return line;
}

/** Returns the offset of the closing quote, or the length of the text if there is none. */
function stringEnd(text: string, start: number): number {
  for (let at = text.indexOf('"', start + 1); at >= 0; at = text.indexOf('"', at + 1)) {
    let before = at - 1;
    while (text[before] === '\\') before--;
    // The quote is unescaped if an even number of backslashes precedes it.
    if ((at - before) % 2 === 1) return at;
  }
  return text.length;
}

function describeCharacter(char: string): string {
  if (char === '\u00a0') return 'a no-break space';
  if (/[“”„‘’]/.test(char)) return `the typographic quote ${char}`;
  if (char === '`') return 'a backtick';
  if (/[!-~\p{L}]/u.test(char)) return `\`${char}\``;
  return `the character U+${char.charCodeAt(0).toString(16).toUpperCase().padStart(4, '0')}`;
}
