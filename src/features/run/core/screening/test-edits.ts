/** Tells an edit that only adds tests from one that may weaken those that were there. It reads text only. */
import { isCode } from './file-roles.ts';
import { holdsTestCases } from './doubtful-files.ts';

const IGNORED =
  /^\s*($|\/\/(?!\s*go:|[/!])|#(?![[!])|(import|use)\s|from\s\S+\simport\s|(const|let|var)\s.*=\s*require\(|"[\w./-]+"$)/;
const DECLARATION =
  /^\s*((it|test|describe|suite)\s*(\(|\.each)|(async\s+)?def test|class Test|func (Test|Example|Benchmark|Fuzz)(?!Main)|#\[(\w+::)?test\]|@pytest\.mark\.parametrize)/;
const NAME = /^\s*(?:async\s+)?(?:def|class)\s+\w+/;

/** A version is null where the file does not exist or cannot be read. When in doubt, the answer is false. */
export function onlyAddsTests(path: string, before: string | null, after: string | null): boolean {
  if (after === null) return false;
  if (before === null) return holdsTestCases(path) ? !/\bfunc\s+(TestMain|init)\(/.test(after) : !isCode(path);
  const [old, next] = [before, after].map((text) => text.split(/\r?\n/).filter((line) => !IGNORED.test(line))) as [
    string[],
    string[],
  ];
  // In Python, a second definition replaces the first.
  const defined = new Set(old.flatMap((line) => NAME.exec(line)?.[0] ?? []));
  let kept = 0;
  let isInNewTest = false;
  for (const line of next) {
    if (line === old[kept]) {
      kept += 1;
      isInNewTest = false;
    } else if ((isInNewTest || DECLARATION.test(line)) && !defined.has(NAME.exec(line)?.[0] ?? '')) isInNewTest = true;
    else return false;
  }
  return kept === old.length;
}
