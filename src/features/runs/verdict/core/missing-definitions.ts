/** Finds the helpers that a correction defines because the tests already used them. */
import { blank, sourceViews, syntaxForPath } from './screening/source-views.ts';

interface Definition {
  readonly name: string;
  readonly start: number;
  readonly end: number;
}

/** A name after a declaring keyword, or a method with a return type as in Java. */
const DEFINITION =
  /^([ \t]*)(?:(?:[\w()]+ ){0,4}?(?:function\*?|def|func|fn|fun|class|const|let|var) ([\w$]+)|(?!(?:return|new|else|await|for|throw)\b)(?:[\w<>[\],.?]+ ){1,8}(\w+)\([^(){};]*\)[\w ,.]*\{)/gm;
/** A definition of one of these would replace the test runner's own. */
const RUNNER_NAME = /^(?:it|test|describe|expect|assert|require|should)$/;

/**
 * Returns `after` with those helpers blanked out, and the further helpers that they use. `isUsed`
 * tells whether the original tests have a name, and `imports` is the text of the original file's
 * imports.
 */
export function withoutAddedHelpers(
  {
    path,
    before,
    after,
    imports,
  }: Readonly<Record<'path' | 'before' | 'after' | 'imports', string>>,
  isUsed: (name: string) => boolean,
): string {
  const stillImported = imports.split('\n').filter((line) => after.includes(line));
  const known = new Set([
    ...definitions(path, before).map(({ name }) => name),
    ...words(stillImported.join('\n')),
  ]);
  const added = definitions(path, after).filter(
    ({ name }) => !known.has(name) && !RUNNER_NAME.test(name),
  );
  const helpers = new Set(added.filter(({ name }) => isUsed(name)));

  let rest = after;
  for (const { start, end } of helpers) {
    const body = after.slice(start, end);
    const mentioned = new Set(words(body));
    for (const other of added) if (mentioned.has(other.name)) helpers.add(other);
    rest = rest.slice(0, start) + blank(body) + rest.slice(end);
  }
  return rest;
}

function definitions(path: string, text: string): Definition[] {
  const syntax = syntaxForPath(path)!;
  const { code } = sourceViews(text, syntax);
  return [...code.matchAll(DEFINITION)].map(
    ({ 1: indent = '', 2: declared, 3: method, index: start }) => ({
      name: declared ?? method!,
      start,
      end: definitionEnd(code, start, indent, syntax === 'python' || syntax === 'ruby'),
    }),
  );
}

/** A definition ends with its statement, or before the next line that is not indented further. */
function definitionEnd(code: string, start: number, indent: string, isIndented: boolean): number {
  const continuation = new RegExp(String.raw`\n(?:${indent}[ \t]|[ \t\r]*\n)`, 'y');
  let depth = 0;
  for (let at = start; at < code.length; at += 1) {
    const char = code[at]!;
    if ('([{'.includes(char)) depth += 1;
    else if (')]}'.includes(char)) depth -= 1;
    if (depth > 0) continue;

    // A brace may also close a return type, which the body then follows.
    const closesBody = char === '}' && !/^[>[\] ]*(?:\{|=>)/.test(code.slice(at + 1, at + 12));
    if (!isIndented && (char === ';' || closesBody)) return at + 1;
    continuation.lastIndex = at;
    if (char === '\n' && !continuation.test(code)) return at;
  }
  return code.length;
}

function words(text: string): string[] {
  return text.match(/[\w$]+/g) ?? [];
}
