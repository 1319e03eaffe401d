/**
 * Finds assertions whose numeric tolerance a change widens. Rerunning the previous tests would not
 * reveal this if they still pass.
 */
import { truncate } from '../../../../../core/kernel/truncate.ts';
import { isCode, isTestFile } from './file-roles.ts';
import type { Patch } from './patch.ts';

const NUMBER = String.raw`((?:\d[\d_]*\.?[\d_]*|\.\d+)(?:e[+-]?\d+)?)_?(?:f32|f64|[fd])?`;
/** Matches one argument of a call, with its comma. */
const ARGUMENT = String.raw`(?:[^(),]|\((?:[^()]|\([^()]*\))*\))+,`;
const pattern = (source: string): RegExp => new RegExp(source, 'i');
/**
 * Tolerances given as a number of decimal digits. The first group is the text before the number,
 * and the second is the number.
 */
const DIGITS: readonly RegExp[] = [
  pattern(String.raw`(\b(?:places|decimal|significant)\s*=\s*)${NUMBER}`),
  pattern(
    String.raw`(\b(?:toBeCloseTo\(|assertAlmostEquals?\(${ARGUMENT})${ARGUMENT}\s*)${NUMBER}(?=\s*\)[\s;]*$)`,
  ),
];
/**
 * Tolerances given as an absolute or relative distance. The capture groups are the same as in
 * `DIGITS`.
 */
const DISTANCES: readonly RegExp[] = [
  pattern(
    String.raw`(\b(?:abs|rel|[ar]tol|max_relative|(?:[a-z]+_)?(?:tol|eps)|\w{0,30}(?:tolerance|epsilon|delta))(?:\s*:\s*\w+|\s+float\d*)?\s*(?::=|[=:])\s*)${NUMBER}`,
  ),
  pattern(String.raw`(\bf?abs\(.*\)\s*[<>]=?\s*)${NUMBER}`),
  pattern(
    String.raw`(\b(?:within|offset|withPrecision|withPercentage|EquateApprox)\(\s*(?:0,\s*)?)${NUMBER}(?=\s*\))`,
  ),
  pattern(
    String.raw`((?:\b(?:closeTo|approximately)\(|(?:delta|epsilon|approx|almost|near|close)\w{0,20}!?\((?:${ARGUMENT}){1,2})${ARGUMENT}\s*)${NUMBER}(?=\s*(?:,\s*"[^"]*"\s*)?\)[\s;{}]*$)`,
  ),
  // JUnit: an optional message, the two values, and the delta.
  pattern(
    String.raw`(\bassert(?:Array)?Equals\((?:"[^"]*",\s*)?(?![\s"])${ARGUMENT}${ARGUMENT}\s*)${NUMBER}(?=\s*[,)])`,
  ),
];
/**
 * Words that describe how values are compared. They are left out of `Assertion.key`, so that an
 * assertion is still recognised after its matcher changes.
 */
const MATCHER =
  /^(assert\w*|to(Be|Equal|StrictEqual|BeCloseTo)|pytest|approx\w*|math|isclose|equals?|closeTo|In(Delta|Epsilon)|abs|rel|[ar]tol|(abs|rel)_tol|delta|epsilon|places|decimal)$/i;
/** An exact comparison may be relaxed by this much, to allow for rounding errors. */
const ROUNDING_ERROR_MAX = 1e-5;
/** The tolerance of `toBeCloseTo` when no number of digits is given. */
const CLOSE_TO_DEFAULT = 1e-2;
/** Longer lines are skipped, because the patterns backtrack and real assertions are shorter. */
const LINE_MAX = 300;

interface Assertion {
  /** Identifies the assertion across versions by its file and the values that it compares. */
  readonly key: string;
  /** Null if the line states no tolerance. */
  readonly tolerance: number | null;
}

/** Returns one message for each assertion that allows a larger error than before. */
export function loosenedTolerances({ added, removed }: Patch): string[] {
  const before = new Map<string, (number | null)[]>();
  for (const { key, tolerance } of removed.flatMap((line) => assertionIn(line) ?? [])) {
    if (!before.has(key)) before.set(key, []);
    before.get(key)!.push(tolerance);
  }
  if (before.size === 0) return [];

  // First drop each added assertion that has a removed one with the same key and tolerance. Then
  // compare each remaining one with a removed assertion of the same key.
  const edited = added.flatMap((line) => {
    const assertion = assertionIn(line);
    if (assertion === null) return [];
    const oldTolerances = before.get(assertion.key) ?? [];
    const same = oldTolerances.indexOf(assertion.tolerance);
    if (same < 0) return [{ line, olds: oldTolerances, tolerance: assertion.tolerance }];
    oldTolerances.splice(same, 1); // unchanged tolerance: the line was only moved or reformatted
    return [];
  });

  return edited.flatMap(({ line, olds: oldTolerances, tolerance }) => {
    // Undefined if no removed assertion matches, and null if the removed one was an exact
    // comparison.
    const old = oldTolerances.shift();
    if (old === undefined || tolerance === null || tolerance <= (old ?? ROUNDING_ERROR_MAX)) {
      return [];
    }
    return `${line.path}:${line.number} allows a larger error than before: ${truncate(line.text.trim(), 120, '...')}`;
  });
}

function assertionIn({ path, text }: Patch['removed'][number]): Assertion | null {
  // Rust keeps tests inside its source files.
  const isTest = isTestFile(path) || (path.endsWith('.rs') && text.includes('assert'));
  if (!isTest || !isCode(path) || text.length > LINE_MAX) return null;

  const code = text.replace(/\s(\/\/|#)\s.*/, '');
  const assertionKey = (rest: string): string =>
    [path, ...(rest.match(/\w+/g) ?? []).filter((word) => !MATCHER.test(word)).toSorted()].join(
      ' ',
    );
  for (const form of [...DIGITS, ...DISTANCES]) {
    const written = form.exec(code)?.[2]?.replaceAll('_', '');
    if (written === undefined) continue;
    const tolerance = Number(DIGITS.includes(form) ? `1e-${written}` : written);
    return { key: assertionKey(code.replace(form, '$1')), tolerance };
  }
  return {
    key: assertionKey(code),
    tolerance: code.includes('toBeCloseTo(') ? CLOSE_TO_DEFAULT : null,
  };
}
