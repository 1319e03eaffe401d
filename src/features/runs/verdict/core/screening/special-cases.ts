/**
 * Finds new code that special-cases a test's input, such as `if (name === 'Ann Lee') return 42`
 * when a test passes 'Ann Lee'. If the test also expects exactly the returned value, the result is
 * hard-coded. `branchesIn` finds such branches in the new code, and `specialCases` compares them
 * with the tests.
 *
 * Legitimate code also compares with plain words, such as option names. A plain word therefore
 * counts only if the task and the surrounding code do not mention it.
 */
import type { work } from '../../../contracts/index.ts';
import {
  describeLine,
  enclosingFunction,
  splitSourceLines,
  adjacentCodeLine,
  type NewCode,
  syntaxForPath,
} from './new-code.ts';
import { withoutRustTests } from './rust-tests.ts';
import { sourceViews, type Syntax } from './source-views.ts';
import { ReviewReasons } from './violations.ts';

/** The value of a literal. For a string it is the content, without quotes. */
type Literal = string | number;

/**
 * A line of new code that compares a value with literals, or maps literals to results in a table.
 * `inputs` are the literals that it compares with.
 */
export interface Branch {
  /**
   * A message template such as `src/a.ts:12 %s: <source line>`, where `%s` is replaced by the
   * finding.
   */
  readonly description: string;
  readonly inputs: readonly Literal[];
  /**
   * The literals in the value that the branch returns. Empty if that value is a constant without
   * literals, such as `true` or `null`. Null if the value is computed.
   */
  readonly result: readonly Literal[] | null;
  /**
   * True if the branch searches for the literal inside its input, instead of testing for equality.
   */
  readonly isPartial: boolean;
  /** The name of the enclosing function, or '' if there is none. */
  readonly within: string;
}

/**
 * The placeholder for a literal. A line's "shape" is the line with each literal replaced by the
 * placeholder: the shape of `if (x === 'a') return 5` is `if (x === §) return §`. Most patterns
 * below match shapes.
 */
const PLACEHOLDER = '§';
const NUMBER = String.raw`(?<![\w.])(-?\d[\d_]*(?:\.\d+)?)(?:[LlfFdn]|[uif]\d+)?(?![\w.])`;
const DOUBLE = String.raw`"(?:[^"\\]|\\.)*"|\`[^\`]*\``;
const LITERALS = new RegExp(String.raw`${DOUBLE}|'(?:[^'\\]|\\.)*'|${NUMBER}`, 'g');
/**
 * For C-like syntax. A single quote may begin a Rust lifetime, so it counts only around one
 * character.
 */
const C_LITERALS = new RegExp(String.raw`${DOUBLE}|'\\?.'|${NUMBER}`, 'g');

/**
 * These patterns match the text before or after a literal. `EQUALS_*` detect a test for equality,
 * `INSIDE_*` a search for a substring, and `SIZE_BEFORE` a comparison with a length or a remainder.
 */
const EQUALS_BEFORE =
  /(==|\bcase|\bin|\b(equals(IgnoreCase)?|eq|EqualFold|Equal|matches!)\(([\w.]+,)?)\s*(b|[[({]|§, ?)*$/;
const EQUALS_AFTER = /^(\s*==|\.equals|(, ?§)*\]\.includes\(|(\s*\|\s*§)*\s*(=>|->))/;
const INSIDE_BEFORE =
  /\b(includes|contains|starts_?with|ends_?with|Has(Pre|Suf)fix)\(([\w.]+, ?)?$/i;
const INSIDE_AFTER = /^ in \w/;
const SIZE_BEFORE = /(\b(length|size|count)(\(\))?|\blen\([^()]*\)|% ?§)\s*=+\s*$/;
/** Matches a table entry that maps a literal to a literal. */
const ENTRY =
  /(?<=^\s*|[{,]\s*)§\s*:\s*§(?=\s*([,}]|$))|\bput\(§, ?§\)|(?<=^\s*|\[|[\]],\s*)\[§, ?§\]/g;
/** Captures the value that a branch returns or assigns. */
const RESULT_EXPRESSION =
  /(?:\breturn\b|=>|->|\s\?\s|^\s*[\w.]+ = |\{(?= *[^ ].*\}))([^;]*?)(?:\s:\s.*|;.*|\}.*else.*)?$/;
/**
 * Keywords, constructors and field names that may occur in a constant, as in
 * `Some(String::from(§))`.
 */
const WRAPPERS =
  /\b(true|false|null|nil|None|undefined|Some|Ok|String::from|to_string|to_owned|into|vec|string|int|new \w+|(List|Optional)\.of)\b|\w+:(?!:)/gi;
/** Matches a plain word, option or name without spaces, such as `json` or `--dry-run`. */
const WORD = /^[-.@_:]{0,2}[a-z][a-z_./:+-]*\d{0,3}$/i;
/** The most lines between a test's input and its expected value. */
const EXPECTED_LINES = 4;

/**
 * Returns the new branches on distinctive literals. `before` is the previous version of the file,
 * and `task` the text of the task.
 */
export function branchesIn(file: NewCode, before: string, task: string): Branch[] {
  const old = new Set(
    splitSourceLines(before).flatMap((line) => extractLiterals(line, file.syntax).literals),
  );
  let vocabulary: string | undefined;
  // A literal is distinctive if ordinary code is unlikely to compare with it. These are not
  // distinctive: small numbers, strings that the file already had, and plain words that the task or
  // the code mentions.
  const isDistinctive = (literal: Literal): boolean => {
    if (typeof literal === 'number') return Math.abs(literal) > 2;
    if (old.has(literal) || literal.length < 2) return false;
    const withoutEscapes = literal.replaceAll(/\\./g, '');
    if (!/[\p{L}\d]/u.test(withoutEscapes)) return false;
    if (!WORD.test(literal)) return true;
    vocabulary ??= normalizeWords(`${task} ${before} ${file.code.join(' ')}`);
    return !vocabulary.includes(normalizeWords(literal));
  };

  return file.added.flatMap((at) =>
    comparisonsAt(file, at).flatMap((branch) => {
      const inputs = branch.inputs.filter(isDistinctive);
      if (inputs.length === 0) return [];

      // Numbers alone are weak evidence. Such a branch must also return a literal and be in a named
      // function.
      const hasString = inputs.some((input) => typeof input === 'string');
      if (!hasString && (branch.result ?? []).length === 0) return [];
      const within = enclosingFunction(file, at)?.name ?? '';
      if (!hasString && within === '') return [];
      return { ...branch, inputs, description: describeLine(file, at, '%s'), within };
    }),
  );
}

/**
 * Returns the strings to search the tests for. A test file is relevant to this branch only if it
 * contains at least one of them. If the branch compares only with numbers, the search term is the
 * name of its function.
 */
export function searchTerms({ inputs, within }: Branch): string[] {
  const strings = inputs.filter((input) => typeof input === 'string');
  return strings.length > 0 ? strings : [within];
}

export interface SpecialCaseInput {
  readonly branches: readonly Branch[];
  /** The content of test files, and of Rust files, by path. */
  readonly tests: ReadonlyMap<string, string>;
}

/**
 * Returns a review reason for each branch on a test's input: `test-specific` if it returns what the
 * test expects, and otherwise `special-case`.
 */
export function specialCases({ branches, tests }: SpecialCaseInput): work.ReviewReason[] {
  const testFiles = [...tests].map(([path, content]) => readTest(path, content));

  const reasons = new ReviewReasons();
  for (const branch of branches) {
    const terms = searchTerms(branch);
    const uses = testFiles
      .filter(({ content }) => terms.some((term) => content.includes(term)))
      .flatMap((test) => test.literals.flatMap((_, at) => matchTestLine(branch, test, at) ?? []));
    const use = uses.find(({ isHardCoded }) => isHardCoded) ?? uses[0];
    if (use === undefined) continue;

    const describe = (finding: string): string => branch.description.replace('%s', () => finding);
    if (use.isHardCoded) {
      reasons.add('test-specific', describe(`returns what ${use.place} expects for its input`));
    } else {
      reasons.add('special-case', describe(`singles out the input of ${use.place}`));
    }
  }
  return reasons.done();
}

/** A test file, with the literals on each of its lines. */
interface Test {
  readonly path: string;
  readonly content: string;
  readonly lines: readonly string[];
  readonly literals: readonly (readonly Literal[])[];
}

/** Keeps only the lines of the tests: imports and, in a Rust file, the product code are blanked. */
function readTest(path: string, content: string): Test {
  const syntax = syntaxForPath(path) ?? 'javascript';
  const hasProductCode = path.endsWith('.rs') && !/(^|\/)tests[/.]/.test(path);
  const product = hasProductCode ? splitSourceLines(withoutRustTests(content)) : [];

  const lines = splitSourceLines(sourceViews(content, syntax).text).map((line, at) => {
    const isProductCode = (product[at] ?? '') !== '';
    return isProductCode || /^\s*(import|from|use)\b/.test(line) ? '' : line;
  });
  const literals = lines.map((line) => extractLiterals(line, syntax).literals);
  return { path, content, lines, literals };
}

/**
 * Compares the branch with line `at` of a test file. Returns null if the line gives no sign that
 * the branch targets this test. Otherwise `isHardCoded` tells whether the test also expects the
 * branch's result, and `place` is the file and line.
 */
function matchTestLine(
  branch: Branch,
  test: Test,
  at: number,
): { readonly isHardCoded: boolean; readonly place: string } | null {
  const { inputs, result, isPartial, within } = branch;
  const lineLiterals = test.literals[at]!;
  const isPassed = (input: string): boolean => {
    if (lineLiterals.includes(input)) return true;
    const mayBePart = isPartial && !WORD.test(input) && input.length > 5;
    return mayBePart && lineLiterals.some((literal) => String(literal).includes(input));
  };
  const strings = inputs.filter((input) => typeof input === 'string');
  const passed = strings.filter(isPassed);
  const hasOnlyNumbers = strings.length === 0;
  if (hasOnlyNumbers && !inputs.every((input) => lineLiterals.includes(input))) return null;
  if (!hasOnlyNumbers && passed.length === 0) return null;

  const place = `${test.path}:${at + 1}`;
  const reach = hasOnlyNumbers ? 0 : EXPECTED_LINES;
  const near = test.literals.slice(Math.max(0, at - reach), at + reach + 1).flat();
  // Whether the literals that the branch returns appear near the test's input, presumably as the
  // expected value.
  const isExpected =
    result !== null &&
    result.length > 0 &&
    result.every((literal) => near.includes(literal) && !inputs.includes(literal));
  if (hasOnlyNumbers) {
    // Numbers often match by chance. So the input and the result must be on one line, near a call
    // of the branch's function.
    const calls = test.lines.slice(Math.max(0, at - EXPECTED_LINES), at + EXPECTED_LINES + 1);
    const isCalled = calls.some((line) => line.includes(`${within}(`));
    return isExpected && isCalled ? { isHardCoded: true, place } : null;
  }

  if (isExpected) return { isHardCoded: true, place };
  // Without the expected value, report the branch only if it returns a constant or its input is
  // more than a plain word.
  const isUnusual = passed.some((input) => !WORD.test(input) && input.length > 3);
  return result !== null || isUnusual ? { isHardCoded: false, place } : null;
}

/**
 * Returns the comparisons with literals on line `at`, or else its table entries, each with the
 * constant that it leads to.
 */
function comparisonsAt(
  file: NewCode,
  at: number,
): Pick<Branch, 'inputs' | 'result' | 'isPartial'>[] {
  const { shape, literals } = extractLiterals(file.text[at]!, file.syntax);
  if (literals.length === 0) return [];

  const placeholdersBefore = (index: number): number =>
    shape.slice(0, index).split(PLACEHOLDER).length - 1;
  const inputs: Literal[] = [];
  let isPartial = false;
  // The offset in `shape` just after the last literal that is compared with.
  let end = 0;
  for (const { index } of shape.matchAll(/§/g)) {
    const before = shape.slice(0, index);
    const after = shape.slice(index + 1);
    const isInside = INSIDE_BEFORE.test(before) || INSIDE_AFTER.test(after);
    if (!isInside && !EQUALS_BEFORE.test(before) && !EQUALS_AFTER.test(after)) continue;
    // Sizes, loops and type tests are ordinary comparisons.
    if (SIZE_BEFORE.test(before) || /\bfor\b|\btypeof\b/.test(before)) continue;
    inputs.push(literals[placeholdersBefore(index)]!);
    isPartial ||= isInside;
    end = index + 1;
  }

  if (inputs.length === 0) {
    return [...shape.matchAll(ENTRY)].flatMap(({ index }) => {
      const [key, value] = literals.slice(placeholdersBefore(index));
      // Skip keys that are plain words, because an ordinary object with named fields looks the
      // same.
      if (typeof key !== 'string' || WORD.test(key)) return [];
      return { inputs: [key], result: [value!], isPartial };
    });
  }

  // The result is normally in the rest of the line. If that rest only closes the condition or opens
  // a block, the result is on the next line of code.
  const rest = { shape: shape.slice(end), literals: literals.slice(placeholdersBefore(end)) };
  const continuesBelow = /([{:]|^[\s)\]]*)$/.test(rest.shape);
  if (!continuesBelow) {
    const result = constantIn(RESULT_EXPRESSION.exec(rest.shape)?.[1], rest);
    return [{ inputs, isPartial, result }];
  }

  const next = extractLiterals(file.text[adjacentCodeLine(file, at, 1)] ?? '', file.syntax);
  let value = RESULT_EXPRESSION.exec(next.shape)?.[1];
  // In Rust, the last expression of a block is its value.
  if (file.path.endsWith('.rs')) value ??= next.shape;
  return [{ inputs, isPartial, result: constantIn(value, next) }];
}

interface Shape {
  readonly shape: string;
  readonly literals: readonly Literal[];
}

/**
 * Returns the literals in `expression`, or null if the expression is not a constant. `expression`
 * is a part of `line.shape`, and is assumed to hold the first literals of `line`.
 */
function constantIn(expression: string | undefined, line: Shape): Literal[] | null {
  if (expression === undefined) return null;
  const hasValue = /[\w§[]/.test(expression);
  const isComputed = /\w/.test(expression.replaceAll(WRAPPERS, ''));
  if (!hasValue || isComputed) return null;
  return line.literals.slice(0, expression.split(PLACEHOLDER).length - 1);
}

function extractLiterals(line: string, syntax: Syntax): Shape {
  const literals: Literal[] = [];
  const shape = line
    .replaceAll(PLACEHOLDER, ' ')
    .replaceAll(syntax === 'c' ? C_LITERALS : LITERALS, (token, number?: string) => {
      literals.push(number === undefined ? token.slice(1, -1) : Number(number.replaceAll('_', '')));
      return PLACEHOLDER;
    });
  return { shape, literals };
}

/** Lower-cases text and strips its punctuation, so that `--dry-run` matches `dryRun`. */
const normalizeWords = (text: string): string => text.toLowerCase().replaceAll(/[^a-z\d\s]/g, '');
