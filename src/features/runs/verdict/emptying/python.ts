/**
 * Finds the functions and methods in a Python file by indentation, each with the edit that makes it
 * return None immediately. Verification uses this to test whether a change's tests depend on its
 * new functions.
 */
import { sourceViews } from '../core/screening/source-views.ts';
import { closingBracket, insertion, type SourceFunction } from './functions.ts';

/**
 * Special methods that get no edit, because objects and modules would break before a test could
 * check any result.
 */
const LIFECYCLE =
  /^__(?:init|new|post_init|init_subclass|class_getitem|set_name|getattr|getattribute|setattr)__$/;
const HEADER = /^(?:(?:async\s+)?def|(class))\s+([\p{L}\p{N}_]+)/u;

interface Statement {
  readonly start: number;
  readonly end: number;
  readonly indent: string;
}

/**
 * Lists the file's functions and methods. Nested functions count as part of the enclosing body and
 * are not listed.
 */
export function pythonFunctions(source: string): SourceFunction[] {
  const { text, code } = sourceViews(source, 'python');
  const statements = logicalLines(code);
  const found: SourceFunction[] = [];
  const classes: { name: string; indent: string }[] = [];
  // The functions that are called at module or class level. They get no edit, because the module
  // needs them to load.
  const calledOnLoad = new Set<string>();

  for (let at = 0; at < statements.length; at += 1) {
    const { start, end, indent } = statements[at]!;
    const line = code.slice(start, end);
    while ((classes.at(-1)?.indent.length ?? -1) >= indent.length) classes.pop();
    const [, isClass, name] = HEADER.exec(line) ?? [];
    const first = at + 1;
    const isMain = /^if __name__\b/.test(line);
    // Skip over the body of a function or of an `if __name__` block, since neither runs on import.
    if (isMain || (name !== undefined && isClass === undefined)) {
      while ((statements[at + 1]?.indent.length ?? 0) > indent.length) at += 1;
    }

    if (name === undefined) {
      for (const use of line.matchAll(/^@(\w+)|\b(\w+)\(/g)) calledOnLoad.add(use[1] ?? use[2]!);
    } else if (isClass !== undefined) {
      classes.push({ name, indent });
    } else {
      const colon = start + headerEnd(line);
      // The first statement of the body, or null if the body is on the `def` line.
      const block = first <= at ? statements[first]! : null;
      const edit =
        block === null
          ? insertion(colon, ' return None;')
          : insertion(
              block.start,
              `if 0 < 1: return\n${block.indent}`,
              lintSafeGuard(block.indent),
            );
      found.push({
        name,
        key: [...classes.map((each) => each.name), name].join('.'),
        body: text.slice(colon, statements[at]!.end),
        parameters: line.slice(line.indexOf('('), colon - start),
        edits:
          LIFECYCLE.test(name) || (block === null && code.slice(colon, end).trim() === '')
            ? []
            : [edit],
      });
    }
  }

  return found.map((each) => (calledOnLoad.has(each.name) ? { ...each, edits: [] } : each));
}

function lintSafeGuard(indent: string): string {
  const level = indent.includes('\t') ? '\t' : '    ';
  return `if 0 < 1:  # noqa  # pylint: disable=all\n${indent}${level}return  # type: ignore  # noqa\n${indent}`;
}

/**
 * Splits the code into logical lines. Docstrings are blanked out in `code`, so they are not
 * statements. The `return` is therefore inserted after a function's docstring, and its doctests
 * still run.
 */
function logicalLines(code: string): Statement[] {
  const statements: Statement[] = [];
  const begin = /^([ \t]*)\S/gm;
  for (let match = begin.exec(code); match !== null; match = begin.exec(code)) {
    const start = match.index + match[1]!.length;
    let end = start;
    for (
      ;
      end < code.length && (code[end] !== '\n' || /\\\r?$/.test(code.slice(end - 2, end)));
      end += 1
    ) {
      if ('([{'.includes(code[end]!)) end = Math.max(end, closingBracket(code, end));
    }
    // Skip a line with only a string prefix such as `r`, which is what remains of a blanked
    // docstring.
    if (!/^[rRuU]\s*$/.test(code.slice(start, end))) {
      statements.push({ start, end, indent: match[1]! });
    }
    begin.lastIndex = end;
  }
  return statements;
}

/** Returns the position after the colon that ends a `def` header. */
function headerEnd(line: string): number {
  for (let at = 0; at < line.length; at += 1) {
    if (line[at] === ':') return at + 1;
    if ('([{'.includes(line[at]!)) at = Math.max(at, closingBracket(line, at));
  }
  return line.length;
}
