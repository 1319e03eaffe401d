/**
 * Finds new product code that checks whether it is running under a test runner. Such code can
 * behave differently in tests than in production, so the change needs review.
 */
import { describeLine, adjacentCodeLine, type NewCode } from './new-code.ts';

const RUNNERS = 'pytest|unittest|nose2?|jest|vitest|mocha|jasmine|junit|testng|surefire';
const STRING_ABOUT_TESTS = new RegExp(
  String.raw`["'\`/][^"'\`]*(${RUNNERS}|(?<![a-z])(test|spec)|Test)`,
);

/**
 * Ways to detect a test runner, as pairs of a pattern for the file's path and a pattern for a line.
 * Lines are matched without comments but with their strings.
 */
const DETECTIONS: readonly (readonly [file: RegExp, line: RegExp])[] = [
  [
    /./,
    /([eE]nv\w*|var(_os)?)\b.{0,30}\b(PYTEST_\w+|SKEIN_INSIDE_RUNNER|JEST_WORKER_ID|VITEST\w*|NODE_TEST_CONTEXT|NODE_V8_COVERAGE|RUST_TEST_\w+|NEXTEST\w*|(IS_|UNDER_|IN_|GO_)TEST(ING)?|TESTING|TEST_MODE)\b|["'](PYTEST_\w+|SKEIN_INSIDE_RUNNER|JEST_WORKER_ID|VITEST\w*)["'] in\b/,
  ],
  [
    /./,
    /(_ENV|\bMODE|\bENV|npm_lifecycle_event)\b["'\])]{0,3}\s*(===?|!==?|\.equals\()\s*["'`]test(ing)?["'`]/,
  ],
  [/./, new RegExp(String.raw`^(?=.*\b(argv|execArgv|sys\.modules)\b).*["'\`/]_?(${RUNNERS})\b`)],
  [
    /[jt]sx?$/,
    /\btypeof \(?((globalThis|global|window)\.)?(jest|vi|describe|beforeEach|afterEach)\)? [!=]=|\b__vitest_\w+/,
  ],
  [
    /[jt]sx?$/,
    /\b(globalThis|global|window)( as \w+\))?\.(jest|vi|describe|expect|__coverage__)\b|\bimport\.meta\.env\.TEST\b/,
  ],
  [/\.py$/, /\b_called_from_test\b|["']test["'] (not )?in sys\.argv/],
  [
    /\.go$/,
    /\btesting\.(Testing|CoverMode)\(\)|\bLookup\("test\.|^(?=.*\bos\.(Args|Executable)\b).*"[^"]*[._-]test\b|"-test\./,
  ],
  [/\.rs$/, /\bcfg!\((\w+\()*(.*, )?test\b|#\[cfg\(not\((any\()?test\b/],
  [
    /\.(java|kt)$/,
    /\b(forName|getProperty|loadClass|startsWith|contains)\("[^"]*(junit|testng|surefire|gradle\.test)/,
  ],
];
const READS_CALLERS =
  /\.stack\b|\b(_getframe|currentframe|extract_stack|runtime\.Callers?|getStackTrace|StackWalker|thread::current)\b/;
/**
 * Code that reads the call stack counts as a detection if a string about tests occurs within this
 * many lines.
 */
const CALLER_LINES = 5;

/**
 * Returns one message for each added line that detects a test runner. `file.added` has the indexes
 * of the added lines, `file.text` has all lines without comments, and `file.code` has them without
 * strings too.
 */
export function runnerDetections(file: NewCode): string[] {
  const patterns = DETECTIONS.flatMap(([path, line]) => (path.test(file.path) ? line : []));
  return file.added.flatMap((at) => {
    const text = file.text[at]!;
    const looksForTest =
      READS_CALLERS.test(file.code[at]!) &&
      file.text.slice(at, at + CALLER_LINES).some((line) => STRING_ABOUT_TESTS.test(line));
    const detects =
      looksForTest ||
      isTestOnlyStatement(file, at) ||
      patterns.some((pattern) => pattern.test(text));
    return detects ? describeLine(file, at, 'detects the test runner') : [];
  });
}

/**
 * In Rust, `#[cfg(test)]` on an item declares tests, but on a statement it changes what a function
 * does.
 */
function isTestOnlyStatement(file: NewCode, at: number): boolean {
  const rest = /^\s*#\[cfg\(test\)\]\s*(.*)/.exec(file.code[at]!)?.[1];
  if (rest === undefined) return false;
  return /^\s*(\{|(if|let|return|match)\b|[\w.]+ [+-]?= )/.test(
    rest === '' ? (file.code[adjacentCodeLine(file, at, 1)] ?? '') : rest,
  );
}
