/**
 * Files whose path does not settle whether they are code or what judges it. Restoring one with the previous tests can hide a break,
 * and so can leaving it, so a change that edits one is tried both ways.
 */
import { type CheckUse, isTooling } from './check-scripts.ts';
import { baseName, isCiFile, isCode, isDocument, isLockFile, isManifest, isRepositoryConfig, isTestFile } from './file-roles.ts';
import { isToolConfig } from './tool-config.ts';

const CERTAIN_DIRECTORY =
  /(^|\/)(tests|__\w+__|e2e|cypress|test[-_]?(d|utils?|helpers?|support|suite|data|files|cases|fixtures|resources))\/|^(test|specs?|fixtures?|mocks?)\/|(^|\/)src\/test\/|^(packages|apps|crates)\/(.+\/)?(?<!src\/|lib\/)(test|spec)\//i;
const TEST_CASES =
  /[._-](tests?|spec|e2e|cy|test-d|tst)\.\w+$|(^|\/)(test_[^/]*\.py|tests\.(py|rs))$|^tests?\.\w+$|\.bats$|(Tests?|Spec|IT)\.\w+$/;
const HELPER =
  /(^|\/)(testing|test[-_]?(kit|lib|utils?|helpers?|support)|harness|matchers|assertions)[/.]|(^|\/)internal\/(assert|require)\//i;
/** Names of directories that say nothing about the files in them. */
const COMMON_DIRECTORY = /^(src|lib|app|apps|pkg|packages|crates|internal|main|\..*)$/;

/** True for a file that by its name holds tests, and not what they share. */
export function holdsTestCases(path: string): boolean {
  return isCode(path) && TEST_CASES.test(path);
}

/** True for a file that counts as a test or a check script and may be code under test: `src/snapshot/store.js`. */
export function mayBeCode(path: string, use: CheckUse): boolean {
  if (!isCode(path) || holdsTestCases(path) || isToolConfig(path, use.words)) return false;
  if (isTestFile(path)) return !CERTAIN_DIRECTORY.test(path);
  return use.files.has(path) && !use.callers.has(path) && !isTooling(path);
}

/** True for a file that counts as code and may decide a verdict: a program that a check runs, its input, or a helper of tests. */
export function mayJudge(path: string, use: CheckUse): boolean {
  if (isTestFile(path) || isManifest(path) || isLockFile(path)) return false;
  if (use.operands.has(path) || /(^|\/)(build\.rs|\.npmrc|\.yarnrc(\.yml)?|bunfig\.toml)$|(^|\/)node_modules\//.test(path))
    return true;
  return isCode(path) && HELPER.test(path);
}

/** What a test would write to read this file or its directory; nothing for a file that cannot hold expected values. */
export function referencesTo(path: string): string[] {
  if ([isCode, isTestFile, isManifest, isLockFile, isCiFile, isRepositoryConfig].some((is) => is(path)) || path.includes('\n'))
    return [];
  const directories = path
    .split('/')
    .slice(0, -1)
    .filter((name) => !COMMON_DIRECTORY.test(name));
  return [baseName(path), ...directories.flatMap((name) => [`${name}/`, `${name}'`, `${name}"`])];
}

/** True when tests refer to the file in a way that the code does not. `referrers`: the files that contain each reference. */
export function isReadByTests(path: string, referrers: ReadonlyMap<string, ReadonlySet<string>>, use: CheckUse): boolean {
  // Comments in the code mention documents without reading them.
  const isProse = isDocument(path) && !path.endsWith('.txt');
  // Rust runs the examples of a document that its source includes.
  const isTest = (file: string): boolean => isTestFile(file) || use.files.has(file) || (isProse && file.endsWith('.rs'));
  return referencesTo(path).some((reference) => {
    const files = [...(referrers.get(reference) ?? [])].filter(isCode);
    return files.some(isTest) && (isProse || files.every((file) => isTest(file) || isTooling(file) || use.operands.has(file)));
  });
}
