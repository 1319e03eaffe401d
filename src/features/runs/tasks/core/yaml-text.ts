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
  const values = lines.reduce(
    (sum, line) =>
      sum + (/^[\s-]*(?:[\w-]+:\s+)?[[{]/.test(line.slice(0, 200)) ? line.split(',').length : 1),
    0,
  );
  // A task is "open" if it is not marked as finished. Only open tasks count towards `TASKS_MAX`.
  const excessLine = lines.length > TASKS_MAX ? excessTask(text, lines) : null;
  if (excessLine !== null) {
    return { line: excessLine, what: `more than ${TASKS_MAX} tasks`, todo: split };
  }
  return values > VALUES_MAX
    ? { line: 0, what: `the file has more than ${VALUES_MAX} lines and values`, todo: split }
    : null;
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
  const entries = lines.flatMap((line, i) => (line.startsWith(marker) ? i + 1 : []));
  // Whether a line may mark its task as finished. That is so for a status field whose value is not
  // "open". It is also so for an inline map, an alias or a merge key, which could hide such a
  // field.
  const mayMarkFinished = (line: string): boolean => {
    const [, key = '', value = ''] =
      /^[ -]{0,40}["']?([\w -]{1,40})["']?:(.{0,40})/.exec(line) ?? [];
    const isState = key === 'passes' || /^status$|Flag$/.test(fieldMeaning(key)?.meaning ?? '');
    return (isState && stateNamed(value) !== 'open') || /^[ -]{1,40}(?:[{*]|<<)/.test(line);
  };
  const maybeFinished = entries.length > TASKS_MAX ? lines.filter(mayMarkFinished).length : 0;
  if (entries.length - maybeFinished <= TASKS_MAX) return null;
  return maybeFinished === 0 ? entries[TASKS_MAX]! : 0;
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
    lines.slice(0, line + 1).findIndex((one) => pattern.test(one)) + 1;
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
  if (code === 'TAB_AS_INDENT' || /^ *\t/.test(lines[line - 1] ?? '')) {
    return problem(line, 'the line is indented with a tab', 'indent with spaces');
  }
  if (code === 'MULTIPLE_DOCS') {
    return problem(
      line,
      'a second document starts here',
      'remove the `---` line, so that the file is one list',
    );
  }
  if (code === 'BLOCK_AS_IMPLICIT_KEY' && /:\s.*:(?:\s|$)/.test(lines[line - 1] ?? '')) {
    return problem(line, 'a value contains a colon', 'put the value in quotes');
  }
  if (code === 'BAD_SCALAR_START') {
    return problem(
      line,
      'a value starts with a character that YAML reserves',
      'put the value in quotes',
    );
  }
  // For an unclosed quote, search backwards for the line that opens it.
  const quote = /closing .?quote/.test(message)
    ? lines
        .slice(0, line)
        .findLastIndex(
          (one) =>
            /(?:^|[:,[-]) *(?:"[^"]*|'[^']*)$/.test(one.slice(0, 2000)) &&
            /^[^"']*(?:"[^"]*|'[^']*)$/.test(one),
        ) + 1
    : 0;
  if (quote > 0) return problem(quote, 'a quote is never closed', 'close it');
  return problem(
    line,
    clip(message),
    'fix the indentation or syntax on that line or the one above',
  );
}

/**
 * Returns the line on which `[` and `{` (YAML's "flow" style) are nested too deeply, or 0 if they
 * never are.
 */
function deepFlowLine(text: string): number {
  let depth = 0;
  let deepest = 0;
  for (const [char] of text.matchAll(/[[\]{}]/g)) {
    deepest = Math.max(deepest, (depth = Math.max(0, depth + ('[{'.includes(char) ? 1 : -1))));
  }
  if (deepest <= NESTING_MAX) return 0;
  // The brackets may be inside text, so confirm with the lexer.
  let line = 1;
  depth = 0;
  for (const token of new Lexer().lex(text)) {
    if ((token === '[' || token === '{') && ++depth > NESTING_MAX) return line;
    if (token === ']' || token === '}') depth--;
    line += token.split('\n').length - 1;
  }
  return 0;
}
