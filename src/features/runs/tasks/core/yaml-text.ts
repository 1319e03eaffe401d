/**
 * Scans a YAML task list for what the parser does not report: whether it is too deep or too long to
 * parse, and the likely cause of a syntax error.
 */
import { Lexer, type YAMLError } from 'yaml';
import { clip, NESTING_MAX, type TaskProblem, TASKS_MAX } from './draft.ts';
import { firstTooDeepLine } from './outline.ts';
import { fieldMeaning } from './record-fields.ts';
import { stateNamed } from './status.ts';

/**
 * The most values in a file. Each line counts as one value, and an inline list or map as one value
 * per item.
 */
const VALUES_MAX = 25 * TASKS_MAX;

/**
 * Returns a problem if the text is too deep or too long, and otherwise null. The parser recurses,
 * and takes seconds per megabyte.
 */
export function yamlSizeProblem(text: string): TaskProblem | null {
  const lines = text.split('\n');
  const deep = firstTooDeepLine(lines, /^[ \t]*(?=\S)/) || deepFlowLine(text);
  if (deep > 0) {
    return {
      line: deep,
      what: `YAML is nested too deeply: more than ${NESTING_MAX} levels`,
      todo: 'flatten it',
    };
  }

  const split = 'split the file into several runs';
  // A task is "open" if it is not marked as finished. Only open tasks count towards `TASKS_MAX`.
  const excessLine = lines.length > TASKS_MAX ? excessTask(text, lines) : null;
  if (excessLine !== null) {
    return { line: excessLine, what: `more than ${TASKS_MAX} tasks`, todo: split };
  }

  const values = lines.reduce((sum, line) => sum + countValues(line), 0);
  if (values <= VALUES_MAX) return null;
  return { line: 0, what: `the file has more than ${VALUES_MAX} lines and values`, todo: split };
}

function countValues(line: string): number {
  const isInlineCollection = /^[\s-]*(?:[\w-]+:\s+)?[[{]/.test(line.slice(0, 200));
  return isInlineCollection ? line.split(',').length : 1;
}

/**
 * Detects, without parsing, that the file certainly has more than `TASKS_MAX` open tasks. Returns
 * the line of the first task above the limit, or 0 if that line is unknown. Returns null if the
 * file may be within the limit.
 */
function excessTask(text: string, lines: readonly string[]): number | null {
  // `marker` is the indentation and dash that start each task. Count only if a single list fills
  // the file, because other keys may have lists that are not tasks.
  const marker = /^(?:(?:#.*|---|\w+:[ \t]*|[ \t]*)\n){0,100}( *- )/.exec(
    text.slice(0, 10_000),
  )?.[1];
  if (marker === undefined || lines.filter((line) => /^\w/.test(line)).length > 1) return null;

  const entryLines = lines.flatMap((line, i) => (line.startsWith(marker) ? i + 1 : []));
  const firstExcess = entryLines[TASKS_MAX];
  if (firstExcess === undefined) return null;

  const maybeFinished = lines.filter(mayMarkFinished).length;
  if (entryLines.length - maybeFinished <= TASKS_MAX) return null;
  return maybeFinished === 0 ? firstExcess : 0;
}

/**
 * Whether a line may mark its task as finished. That is so for a status field whose value is not
 * "open". It is also so for an inline map, an alias or a merge key, which could hide such a field.
 */
function mayMarkFinished(line: string): boolean {
  const [, key = '', value = ''] = /^[ -]{0,40}["']?([\w -]{1,40})["']?:(.{0,40})/.exec(line) ?? [];
  const isState = key === 'passes' || /^status$|Flag$/.test(fieldMeaning(key)?.meaning ?? '');
  return (isState && stateNamed(value) !== 'open') || /^[ -]{1,40}(?:[{*]|<<)/.test(line);
}

/**
 * Explains the parser's first error. Later errors are mostly its consequences. `line` is where the
 * parser noticed the error.
 */
export function yamlError(text: string, { code, message }: YAMLError, line: number): TaskProblem {
  const lines = text.split('\n');
  const problem = (at: number, what: string, todo: string): TaskProblem => ({
    line: at,
    what: `not valid YAML: ${what}`,
    todo,
  });
  const lineWith = (pattern: RegExp): number =>
    lines.slice(0, line + 1).findIndex((candidate) => pattern.test(candidate)) + 1;

  const fence = lineWith(/^```/);
  if (fence > 0) {
    return problem(
      fence,
      'a Markdown code fence',
      'remove the fence lines and the text around them',
    );
  }
  const space = lineWith(/^[ -]*(?:[\w-]+:)?\u00a0/);
  if (space > 0) {
    return problem(
      space,
      'a no-break space in the indentation or after a colon',
      'replace it with an ordinary space',
    );
  }

  const lineText = lines[line - 1] ?? '';
  if (code === 'TAB_AS_INDENT' || /^ *\t/.test(lineText)) {
    return problem(line, 'the line is indented with a tab', 'indent with spaces');
  }
  if (code === 'MULTIPLE_DOCS') {
    return problem(
      line,
      'a second document starts here',
      'remove the `---` line, so that the file is one list',
    );
  }
  if (code === 'BLOCK_AS_IMPLICIT_KEY' && /:\s.*:(?:\s|$)/.test(lineText)) {
    return problem(line, 'a value contains a colon', 'put the value in quotes');
  }
  if (code === 'BAD_SCALAR_START') {
    return problem(
      line,
      'a value starts with a character that YAML reserves',
      'put the value in quotes',
    );
  }

  if (/closing .?quote/.test(message)) {
    const opening = lines.slice(0, line).findLastIndex(leavesQuoteOpen) + 1;
    if (opening > 0) return problem(opening, 'a quote is never closed', 'close it');
  }
  return problem(
    line,
    clip(message),
    'fix the indentation or syntax on that line or the one above',
  );
}

function leavesQuoteOpen(line: string): boolean {
  const startsQuotedValue = /(?:^|[:,[-]) *(?:"[^"]*|'[^']*)$/.test(line.slice(0, 2000));
  return startsQuotedValue && /^[^"']*(?:"[^"]*|'[^']*)$/.test(line);
}

/**
 * Returns the line on which `[` and `{` (YAML's "flow" style) are nested too deeply, or 0 if they
 * never are.
 */
function deepFlowLine(text: string): number {
  let depth = 0;
  let deepest = 0;
  for (const [char] of text.matchAll(/[[\]{}]/g)) {
    depth = '[{'.includes(char) ? depth + 1 : Math.max(0, depth - 1);
    deepest = Math.max(deepest, depth);
  }
  if (deepest <= NESTING_MAX) return 0;

  // The brackets may be inside text, so confirm with the lexer.
  let line = 1;
  depth = 0;
  for (const token of new Lexer().lex(text)) {
    if (token === '[' || token === '{') depth++;
    if (depth > NESTING_MAX) return line;
    if (token === ']' || token === '}') depth--;
    line += token.split('\n').length - 1;
  }
  return 0;
}
