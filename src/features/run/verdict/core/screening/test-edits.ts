/** Distinguishes an edit that only adds tests from one that may weaken existing tests. It works on text alone. */
import { isCode } from './file-roles.ts';
import { containsTestCases } from './ambiguous-files.ts';

/** Lines that are not compared: blank lines, ordinary comments and imports. */
const IGNORED =
  /^\s*($|\/\/(?!\s*go:|[/!])|#(?![[!])|(import|use)\s|from\s\S+\simport\s|(const|let|var)\s.*=\s*require\(|"[\w./-]+"$)/;
const DECLARATION =
  /^\s*((it|test|describe|suite)\s*(\(|\.each)|(async\s+)?def test|class Test|func (Test|Example|Benchmark|Fuzz)(?!Main)|#\[(\w+::)?test\]|@pytest\.mark\.parametrize)/;
const NAME = /^\s*(?:async\s+)?(?:def|class)\s+\w+/;

/**
 * Whether the edit only adds tests. `before` or `after` is null if the file does not exist or cannot be read. Returns false when
 * in doubt.
 */
export function onlyAddsTests(path: string, before: string | null, after: string | null): boolean {
  if (after === null) return false;
  if (before === null) return containsTestCases(path) ? !/\bfunc\s+(TestMain|init)\(/.test(after) : !isCode(path);
  const [old, next] = [before, after].map((text) => text.split(/\r?\n/).filter((line) => !IGNORED.test(line))) as [
    string[],
    string[],
  ];
  // In Python a second definition replaces the first, so a new test must not reuse an existing name.
  const defined = new Set(old.flatMap((line) => NAME.exec(line)?.[0] ?? []));
  let matchedLines = 0;
  // The old lines must all recur in order. Any line between them must belong to a block that starts by declaring a new test.
  let isInNewTest = false;
  for (const line of next) {
    if (line === old[matchedLines]) {
      matchedLines += 1;
      isInNewTest = false;
    } else if ((isInNewTest || DECLARATION.test(line)) && !defined.has(NAME.exec(line)?.[0] ?? '')) isInNewTest = true;
    else return false;
  }
  return matchedLines === old.length;
}

const SHARED_SETUP = /^(?:before|after)(?:Each)?\(|\bglobal(?:This)?\.\w+ *=[^=]|^(?:pytest_plugins|def load_tests)\b/m;
const PATCHES =
  /\b(?:setattr|delattr|__dict__|globals|exec|eval|reload|MonkeyPatch|Object\.(?:assign|define\w+)|Reflect|stub|scope|open|write_\w+|set_\w+|set(?!Up)[A-Z]\w+|register\w*|configure\w*)\b|\.start\(\)|^\s*import ['"]/m;
const EXPECTED_ERROR = /^\s*with .*[rR]aises.*\n.*/gm;
/** The first name of a statement that calls, indexes or assigns to something. */
const SUBJECT = /(?:^|[;:{]|=>)[ \t]*(?:(?:await|del|delete) +)?([A-Za-z_$][\w$]*)[.[(]/gm;
const FRAMEWORK = /^(?:self|this|t|assert\w*|expect|it|test|describe|context|done|pytest|monkeypatch|print|console)$/;
/** A variable that is initialised by a literal or a constructor, and so is no alias of a shared object. */
const OWN_OBJECT = /^[ \t]+(?:(?:const|let|var) +)?(\w+) *= *(?:new |[[{]|(?:\w+\.)*[A-Z]\w*[([])/gm;
const TOP_LEVEL_CALL = /^(?:(?:const|let|var) +)?\w+ *=(?! *require\().*\(/m;

/** Whether the `edited` lines of a test file may change state that other files in its process see. */
export function mayChangeSharedState(edited: string, file: string): boolean {
  if (SHARED_SETUP.test(file) || PATCHES.test(edited) || TOP_LEVEL_CALL.test(edited)) return true;
  // A name that is imported and never used is there for its side effects.
  if ([...edited.matchAll(/^(?:from|import) .*\b(\w+)$/gm)].some(([, name]) => file.split(name!).length === 2)) return true;
  const own = new Set([...file.matchAll(OWN_OBJECT)].map(([, name]) => name));
  return [...edited.replaceAll(EXPECTED_ERROR, '').matchAll(SUBJECT)].some(
    ([, name]) => !FRAMEWORK.test(name!) && !own.has(name),
  );
}

const MODULE_NAME = /^(?:export +)?(?:(?:const|let|var|class|import|from \S+ import) +(\w+)|(\w+) *[=:])/gm;
const ALWAYS_SHARED = ['cls', 'exports', 'module', 'process', 'global', 'globalThis'];
/** The first name of a statement inside a function that assigns to it or mutates a collection. */
const MUTATED =
  /(?:^[ \t]|[;:{]|=>)[ \t(]*(\w+)(?:\.\w+|\[[^\]\n]*\])*(?: *[-+*/|&?]{0,2}=(?![=>])|\+\+|--|\.(?:update|append|extend|push|set|setdefault|add|pop|clear|delete|remove)\()/gm;

/** Whether a function of this module may change state that outlasts its call. */
export function hasMutableState(source: string): boolean {
  if (/\bglobal \w|\b(?:globals|setattr)\(/.test(source)) return true;
  const shared = new Set([
    ...ALWAYS_SHARED,
    ...[...source.matchAll(MODULE_NAME)].map(([, declared, assigned]) => declared ?? assigned),
  ]);
  return [...source.matchAll(MUTATED)].some(([, name]) => shared.has(name));
}
