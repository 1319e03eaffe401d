/**
 * Chooses another name for a new test file when someone else has created a file of the same name.
 * Two whole files cannot be merged line by line: their imports would repeat, and one test could
 * silently replace another.
 */
import { containsTestCases } from './screening/ambiguous-files.ts';
import { baseName, isTestData, isTestFile } from './screening/file-roles.ts';
import { sourceViews, syntaxForPath } from './screening/source-views.ts';

export interface RenamedTestFile {
  readonly path: string;
  readonly text: string;
  /** The identifiers that had to change too, each with its new name. */
  readonly names: readonly { readonly from: string; readonly to: string }[];
}

const DECLARES_TESTS =
  /(?<![.\w])(?:it|test|describe|suite)(?:\.\w+)*\s*\(|\bdef test|#\[[\w:]*test\b|@\w*Test\b/;
/** Cargo discovers only the files directly in `tests/`. Any other needs a `mod` declaration. */
const FIXED_NAME =
  /(?:^|\/)(?:conftest\.py|__init__\.py|mod\.rs)$|(?<!(?:^|(?<!\bsrc)\/)tests\/[^/]+)\.rs$/;
const NAMED_AFTER_CLASS = /\.(?:java|kt|scala|cs|swift|php)$/;
const TYPE_DECLARATION = /^(?:\w+ )*(?:class|interface|enum|record|object|struct|trait) (\w+)/gm;
const GO_DECLARATION = /^(?:func|type|var|const) (\w+)/gm;
const GO_GROUP = /^(?:type|var|const) \([^]*?^\)/gm;

/**
 * Returns `file` under a free name in the same directory, which matches the same discovery
 * patterns: `cart-2.test.js`, `test_cart_2.py`, `cart_2_test.go`, `Cart2Test.java` or
 * `tests/cart_2.rs`. `otherText` is the file that keeps the name. Returns null for a file that is
 * found by its exact name, such as a helper, a fixture or `conftest.py`.
 */
export function renameTestFile(
  file: { readonly path: string; readonly text: string },
  otherText: string,
  isTaken: (path: string) => boolean,
): RenamedTestFile | null {
  const { path, text } = file;
  if (!holdsTestCases(path, text) || FIXED_NAME.test(path)) return null;

  const others = new Set(packageLevelNames(path, otherText));
  const shared = [...new Set(packageLevelNames(path, text))].filter((name) => others.has(name));
  // A Go package has one TestMain, and under another name it would not run.
  if (path.endsWith('.go') && shared.includes('TestMain')) return null;

  const words = new Set(`${text} ${otherText}`.match(/\w+/g));
  for (let number = 2; ; number += 1) {
    const renamed =
      path.slice(0, -baseName(path).length) + numberedFileName(baseName(path), number);
    const names = shared.map((name) => ({
      from: name,
      to: numberedIdentifier(name, number, path),
    }));
    if (!isTaken(renamed) && !names.some(({ to }) => words.has(to))) {
      return { path: renamed, text: replaceIdentifiers(path, text, names), names };
    }
  }
}

/** Whether the file has tests, as opposed to the helpers and data that tests use. */
export function holdsTestCases(path: string, text: string): boolean {
  return (
    isTestFile(path) &&
    !isTestData(path) &&
    (containsTestCases(path) || DECLARES_TESTS.test(codeOnly(path, text)))
  );
}

/**
 * Replaces whole identifiers outside strings and comments, except those that select a member of
 * something else.
 */
export function replaceIdentifiers(
  path: string,
  text: string,
  names: RenamedTestFile['names'],
): string {
  if (names.length === 0) return text;
  const replacements = new Map(names.map(({ from, to }) => [from, to]));
  const code = codeOnly(path, text);
  return text.replaceAll(/(?<!\w|[^.]\.)\w+/g, (word, at: number) =>
    code.startsWith(word, at) ? (replacements.get(word) ?? word) : word,
  );
}

function numberedFileName(name: string, number: number): string {
  if (NAMED_AFTER_CLASS.test(name)) {
    return name.replace(/^[^.]+/, (stem) => numberedIdentifier(stem, number, name));
  }
  // The end of a Go file's name may be a build constraint, as in `cart_linux_test.go`.
  if (name.endsWith('.go')) return name.replace(/(?=[_.])/, `_${number}`);
  const separator = /\.(?:py|rs|rb|exs|dart)$/.test(name) ? '_' : '-';
  if (separator === '-' && /^(?:test|spec)\.\w+$/.test(name)) {
    return name.replace(/^\w+/, `$&-${number}.$&`);
  }
  return name.replace(/(?<=.)(?=(?:[_-](?:tests?|spec))?\.|$)/, `${separator}${number}`);
}

function numberedIdentifier(name: string, number: number, path: string): string {
  if (!path.endsWith('.go')) {
    return name.replace(/(?<=.)(?=(?:Tests?|TestCase|Spec|Suite|IT)?$)/, String(number));
  }
  // `go vet` demands that an example is named after what it shows, plus a lower-case suffix.
  return name.startsWith('Example') ? `${name}_v${number}` : `${name}${number}`;
}

/**
 * The names that the file declares for its whole package. In most languages a file is a namespace,
 * and has none.
 */
function packageLevelNames(path: string, text: string): string[] {
  const declared = (code: string, pattern: RegExp): string[] =>
    [...code.matchAll(pattern)].map((match) => match[1]!);
  const code = codeOnly(path, text);
  if (NAMED_AFTER_CLASS.test(path)) {
    return [baseName(path).split('.')[0]!, ...declared(code, TYPE_DECLARATION)];
  }
  if (!path.endsWith('.go')) return [];
  const grouped = (code.match(GO_GROUP) ?? []).flatMap((group) => declared(group, /^\t(\w+)/gm));
  return [...declared(code, GO_DECLARATION), ...grouped].filter(
    (name) => name !== '_' && name !== 'init',
  );
}

function codeOnly(path: string, text: string): string {
  const syntax = syntaxForPath(path);
  return syntax === null ? text : sourceViews(text, syntax).code;
}
