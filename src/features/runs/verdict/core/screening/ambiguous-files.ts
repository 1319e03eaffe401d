/**
 * Identifies files whose path does not show whether they are product code or part of the tests. To
 * verify a change, Skein restores the previous tests and runs them against the new code. Either
 * restoring or keeping an ambiguous file could hide a regression, so a change that edits such a
 * file is tried both ways.
 *
 * The parameter `use` describes what the checks use:
 * - `files`: their scripts and configuration files.
 * - `callers`: those of `files` that run other files.
 * - `operands`: files that a check runs or reads, but that are assumed to be under test.
 * - `words`: the words in the check commands, which show what tools run.
 */
import { type CheckUse, isTooling } from './check-scripts.ts';
import {
  baseName,
  definesSchema,
  isCiFile,
  isCode,
  isDocument,
  isLockFile,
  isManifest,
  isRepositoryConfig,
  isTestFile,
} from './file-roles.ts';
import { isToolConfig } from './tool-config.ts';

/** Directories that unambiguously contain tests. */
const CERTAIN_DIRECTORY =
  /(^|\/)(tests|__\w+__|e2e|cypress|test[-_]?(d|utils?|helpers?|support|suite|data|files|cases|fixtures|resources))\/|^(test|specs?|fixtures?|mocks?)\/|(^|\/)src\/test\/|^(packages|apps|crates)\/(.+\/)?(?<!src\/|lib\/)(test|spec)\//i;
const TEST_CASES =
  /[._-](tests?|spec|e2e|cy|test-d|tst)\.\w+$|(^|\/)(test_[^/]*\.py|tests\.(py|rs))$|^tests?\.\w+$|\.bats$|(Tests?|Spec|IT)\.\w+$/;
const HELPER =
  /(^|\/)(testing|test[-_]?(kit|lib|utils?|helpers?|support)|harness|matchers|assertions)[/.]|(^|\/)internal\/(assert|require)\//i;
/** Directory names that are too generic to identify the files in them. */
const COMMON_DIRECTORY = /^(src|lib|app|apps|pkg|packages|crates|internal|main|\..*)$/;

/** Whether the file's name marks it as containing test cases, as opposed to shared test helpers. */
export function containsTestCases(path: string): boolean {
  return isCode(path) && TEST_CASES.test(path);
}

/**
 * Whether a file that is classified as a test or check script may really be product code, such as
 * `src/snapshot/store.js`.
 */
export function mayBeCode(path: string, use: CheckUse): boolean {
  if (!isCode(path) || containsTestCases(path) || isToolConfig(path, use.words)) return false;
  if (isTestFile(path)) return !CERTAIN_DIRECTORY.test(path);
  return use.files.has(path) && !use.callers.has(path) && !isTooling(path);
}

/**
 * Whether a file that is classified as product code may decide a check's result: a program that a
 * check runs, its input, or a test helper.
 */
export function mayAffectChecks(path: string, use: CheckUse): boolean {
  if (isTestFile(path) || isManifest(path) || isLockFile(path) || definesSchema(path)) return false;
  if (
    use.operands.has(path) ||
    /(^|\/)(build\.rs|\.npmrc|\.yarnrc(\.yml)?|bunfig\.toml)$|(^|\/)node_modules\//.test(path)
  ) {
    return true;
  }
  return isCode(path) && HELPER.test(path);
}

/**
 * Returns the strings that a test would contain if it read this file or its directory. For
 * `data/prices.csv` they include `prices.csv` and `data/`. Returns none for a file that cannot
 * contain a test's expected values.
 */
export function referencesTo(path: string): string[] {
  if (
    [isCode, isTestFile, isManifest, isLockFile, isCiFile, isRepositoryConfig, definesSchema].some(
      (is) => is(path),
    ) ||
    path.includes('\n')
  ) {
    return [];
  }
  const directories = path
    .split('/')
    .slice(0, -1)
    .filter((name) => !COMMON_DIRECTORY.test(name));
  return [baseName(path), ...directories.flatMap((name) => [`${name}/`, `${name}'`, `${name}"`])];
}

/**
 * Whether the file seems to be test data: tests mention its name or directory, and product code
 * does not. `referrers` maps each string from `referencesTo` to the files that contain it.
 */
export function isReadByTests(
  path: string,
  referrers: ReadonlyMap<string, ReadonlySet<string>>,
  use: CheckUse,
): boolean {
  // Product code often mentions a document in a comment without reading it. So for a document, a
  // mention in a test is enough.
  const isProse = isDocument(path) && !path.endsWith('.txt');
  // A Rust source file can include a document, whose examples then run as tests. So for a document,
  // any Rust file counts as a test.
  const isTest = (file: string): boolean =>
    isTestFile(file) || use.files.has(file) || (isProse && file.endsWith('.rs'));
  return referencesTo(path).some((reference) => {
    const files = [...(referrers.get(reference) ?? [])].filter(isCode);
    return (
      files.some(isTest) &&
      (isProse || files.every((file) => isTest(file) || isTooling(file) || use.operands.has(file)))
    );
  });
}
