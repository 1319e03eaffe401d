/**
 * Compares a corrected reproduction with its original. The author has seen how a change fails, and
 * could fit the tests to that change, so only edits that cannot lower their demands go without
 * review: imports, `await`, the set-up around the assertions, a helper that they lacked, and a name
 * that the failure reports as missing.
 */
import { withoutAddedHelpers } from './missing-definitions.ts';
import { replaceLiterals, syntaxForPath } from './screening/source-views.ts';

export interface TestFile {
  readonly path: string;
  readonly text: string;
}

const TOKEN = /[\p{L}_$][\p{L}\p{N}_$]*|\d[\w.]*|\n|\S/gu;
const IMPORT =
  /^[ \t]*(?:import\b[^'";]*['"][^\n]*|(?:import|use|from[ \t]+\S+[ \t]+import)[ \t][^\n]*|.*=[ \t]*require\([^\n]*)$/gm;
const ASSERTION =
  /^(?:assert|expect|should|verify|require$|raises$|throws$|rejects$|(?:Fatal|Error|Fail)(?:f|Now)?$)/;
const CONSTANT = /^(?:[\d'"`]|\/.|(?:true|false|null|nil|undefined|NaN|True|False|None)$)/;
/** Words with which a test can leave out an assertion, or swallow its failure. */
const SKIPS_TEST = /^(?:only|todo|xfail|x(?:it|test|describe))$|skip|Skip|Disabled|Ignore/;
const LOCAL_FLOW = /^(?:if|unless|return|continue|break|try|catch|except|rescue|recover)$/;
const WITHOUT_EFFECT = new Set(['await', 'async', ';', ',']);
const QUOTED_CHARS_MAX = 120;

/**
 * Returns the ways in which `after` may demand less than `before`. `missing` has the names that the
 * failure could not find.
 */
export function correctionConcerns(
  before: readonly TestFile[],
  after: readonly TestFile[],
  missing: readonly string[],
): string[] {
  const used = new Set(
    before.flatMap((file) => (syntaxForPath(file.path) === null ? [] : tokenize(file))),
  );
  return before.flatMap((old) => {
    const now = after.find(({ path }) => path === old.path);
    if (now === undefined) return `it removes ${old.path}`;
    if (now.text === old.text) return [];
    if (syntaxForPath(old.path) === null) {
      return `it edits ${old.path}, which may have expected values`;
    }

    const concern =
      findConcern(tokenize(old), tokenize(now), missing) ?? addedControlFlow(old, now, used);
    return concern === null ? [] : `it ${concern} in ${old.path}`;
  });
}

function findConcern(
  before: readonly string[],
  after: readonly string[],
  missing: readonly string[],
): string | null {
  const constant = firstAbsent(
    before.filter(isConstant),
    after.filter(isConstant),
    (a, b) => unquoted(a) === unquoted(b),
  );
  if (constant !== undefined) {
    return `changes or removes the value ${constant.slice(0, QUOTED_CHARS_MAX)}`;
  }

  const isKept = (old: string, now: string): boolean =>
    unquoted(old) === unquoted(now) || (missing.includes(old) && !isNegation(old, now));
  const isSame = (old: readonly string[], now: readonly string[]): boolean =>
    old.length === now.length && old.every((token, at) => isKept(token, now[at]!));
  const assertion = firstAbsent(assertions(before), assertions(after), isSame);
  if (assertion === undefined) return null;
  return `changes or removes the assertion ${assertion.join(' ').slice(0, QUOTED_CHARS_MAX)}`;
}

/** A helper needs its own control flow, but has no reason to skip a test. */
function addedControlFlow(old: TestFile, now: TestFile, used: ReadonlySet<string>): string | null {
  const versions = {
    path: old.path,
    before: old.text,
    after: now.text,
    imports: (old.text.match(IMPORT) ?? []).join('\n'),
  };
  const tests = { ...now, text: withoutAddedHelpers(versions, (name) => used.has(name)) };

  const firstAdded = (file: TestFile, counts: (token: string) => boolean): string | undefined =>
    firstAbsent(tokenize(file).filter(counts), tokenize(old).filter(counts), (a, b) => a === b);
  const added =
    firstAdded(tests, isControlFlow) ??
    firstAdded(now, (token) => isControlFlow(token) && !LOCAL_FLOW.test(token));
  return added === undefined ? null : `adds "${added}", which can leave out an assertion,`;
}

/** Returns the first item of `wanted` that `among` does not have in the same order. */
function firstAbsent<T>(
  wanted: readonly T[],
  among: readonly T[],
  isSame: (a: T, b: T) => boolean,
): T | undefined {
  let matched = 0;
  for (const item of among) {
    const next = wanted[matched];
    if (next !== undefined && isSame(next, item)) matched += 1;
  }
  return wanted[matched];
}

/**
 * Returns each logical line that asserts something. Go has no assertions, so a line with `if`
 * counts too.
 */
function assertions(tokens: readonly string[]): string[][] {
  const found: string[][] = [];
  for (let start = 0; start < tokens.length;) {
    const lineEnd = tokens.indexOf('\n', start);
    const first = tokens
      .slice(start, lineEnd)
      .findIndex((token) => token === 'if' || ASSERTION.test(token));
    if (first < 0) {
      start = lineEnd + 1;
      continue;
    }

    const end = statementEnd(tokens, start + first);
    const statement = tokens.slice(start, end);
    found.push(statement.filter((token) => token !== '\n' && !WITHOUT_EFFECT.has(token)));
    start = end + 1;
  }
  return found;
}

/**
 * Finds the first line break outside the parentheses and brackets that open after `from`, and not
 * before a chained call.
 */
function statementEnd(tokens: readonly string[], from: number): number {
  let depth = 0;
  for (let at = from; at < tokens.length; at += 1) {
    const token = tokens[at];
    if (token === '(' || token === '[') depth += 1;
    else if (token === ')' || token === ']') depth -= 1;
    else if (token === '\n' && depth <= 0 && tokens[at + 1] !== '.') return at;
  }
  return tokens.length;
}

/**
 * Each string is one token. Comments and imports are left out, and the last token is a line break.
 */
function tokenize({ path, text }: TestFile): string[] {
  const source = text.replaceAll(IMPORT, '');
  const tokens: string[][] = [];
  let end = 0;
  replaceLiterals(source, syntaxForPath(path)!, (literal, isComment, offset) => {
    tokens.push(source.slice(end, offset).match(TOKEN) ?? [], isComment ? [] : [literal]);
    end = offset + literal.length;
    return '';
  });
  return [...tokens.flat(), ...(source.slice(end).match(TOKEN) ?? []), '\n'];
}

const isConstant = (token: string): boolean => CONSTANT.test(token);
const isControlFlow = (token: string): boolean =>
  !isConstant(token) && (LOCAL_FLOW.test(token) || SKIPS_TEST.test(token));
const isNegation = (before: string, after: string): boolean =>
  /not/i.test(before) !== /not/i.test(after);
const unquoted = (token: string): string => token.replace(/^'(.*)'$/s, '"$1"');
