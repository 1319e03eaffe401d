/**
 * Distinguishes an edit that only adds tests from one that may weaken existing tests. It works on
 * text alone.
 */
import { isCode } from './file-roles.ts';
import { containsTestCases } from './ambiguous-files.ts';

/** Lines that are not compared: blank lines, ordinary comments and imports. */
const IGNORED =
  /^\s*($|\/\/(?!\s*go:|[/!])|#(?![[!])|(import|use)\s|from\s\S+\simport\s|(const|let|var)\s.*=\s*require\(|"[\w./-]+"$)/;
const DECLARATION =
  /^\s*((it|test|describe|suite)\s*(\(|\.each)|(async\s+)?def test|class Test|func (Test|Example|Benchmark|Fuzz)(?!Main)|#\[(\w+::)?test\]|@pytest\.mark\.parametrize)/;
const NAME = /^\s*(?:async\s+)?(?:def|class)\s+\w+/;

/**
 * Whether the edit only adds tests. `before` or `after` is null if the file does not exist or
 * cannot be read. Returns false when in doubt.
 */
export function onlyAddsTests(path: string, before: string | null, after: string | null): boolean {
  if (after === null) return false;
  if (before === null) {
    return containsTestCases(path) ? !/\bfunc\s+(TestMain|init)\(/.test(after) : !isCode(path);
  }

  const [old, next] = [before, after].map((text) =>
    text.split(/\r?\n/).filter((line) => !IGNORED.test(line)),
  ) as [string[], string[]];
  // In Python a second definition replaces the first, so a new test must not reuse an existing
  // name.
  const defined = new Set(old.flatMap((line) => NAME.exec(line)?.[0] ?? []));

  let matchedLines = 0;
  // The old lines must all recur in order. Any line between them must belong to a block that starts
  // by declaring a new test.
  let isInNewTest = false;
  for (const line of next) {
    if (line === old[matchedLines]) {
      matchedLines += 1;
      isInNewTest = false;
    } else if (
      (isInNewTest || DECLARATION.test(line)) &&
      !defined.has(NAME.exec(line)?.[0] ?? '')
    ) {
      isInNewTest = true;
    } else {
      return false;
    }
  }
  return matchedLines === old.length;
}
