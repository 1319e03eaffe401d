/**
 * Analyses what a change adds to the code and tests. A change is verified by tests that fail on the
 * old code and pass on the new code. But if tests fail on the old code only because a new name is
 * missing, that proves nothing about behaviour. This file detects that case.
 *
 * It also builds a replacement for the old code: the new code, with each new function "emptied" so
 * that it returns at once. There the names exist, so the tests can fail only because the behaviour
 * is missing.
 */
import type { ChangedFile, FileVersion } from '../checks/io/mixed-trees.ts';
import { baseName, isCode, isTestFile } from './core/screening/file-roles.ts';
import { isCommentChange } from './comments-only.ts';
import { type Emptied, emptyNewFunctions, type SourceChange } from './emptying/new-functions.ts';
import { reportsMissingFile, missingNames } from './load-errors.ts';
import type { Change } from './test-swap.ts';

const WORD = /[\p{L}_$][\p{L}\p{N}_$]*/gu;
const TOP_LEVEL_NAME =
  /^(?:export\s+(?:default\s+)?)?(?:abstract\s+)?(?:class|const|let|var|enum)\s+([\w$]+)|^(?:(?:module\.)?exports\.)?([\w$]+)\s*(?::[^=\n]+)?=(?!=)/gm;
const ASSERTION =
  /assert|expect|should|verify|snapshot|raises|>>> |\b(?:t|c|is|require|test)\.\w+\(|\b(?:throw|raise|panic|exit|fail)\b/i;
/** Matches a test line that only asks whether something exists, as with `typeof` or `hasattr`. */
const EXISTENCE =
  /\btypeof\b|\b(?:hasattr|callable|hasOwn\w*|respond_to)\b|Defined\(|['"]function['"]|\bFunction\b|Property\([^,]*\)|['"] in \w/;

type Source = SourceChange & { readonly file: ChangedFile };

export class AddedCode {
  readonly #change: Change;
  readonly #code: readonly Source[];
  readonly #tests: readonly Source[];
  #emptied: Promise<Emptied> | null = null;

  private constructor(change: Change, sources: readonly Source[]) {
    this.#change = change;
    this.#code = sources.filter(({ path }) => !isTestFile(path));
    // A source file with inline tests, such as Rust tests or Python doctests, counts as both code
    // and tests.
    this.#tests = sources.filter(
      ({ path, after }) =>
        isTestFile(path) || /#\[test\]|\/\/\/ ```|>>> |import\.meta\.vitest/.test(after),
    );
  }

  static async read(change: Change): Promise<AddedCode> {
    const { trees } = change;
    const files = change.files.filter(({ path }) => isCode(path));
    await trees.load(files.flatMap(({ before, after }) => [before, after]));
    const sources = files.map((file) => ({
      file,
      path: file.path,
      before: trees.text(file.before) ?? '',
      after: trees.text(file.after) ?? '',
    }));
    return new AddedCode(change, sources);
  }

  /** False if the change modifies no non-test source file, apart from comments. */
  get changesCode(): boolean {
    return this.#code.some((source) => !isCommentChange(source));
  }

  /**
   * Whether tests may have failed on the previous code only because something that the change adds
   * did not exist yet. There are two signs:
   * - The test `output` reports a new file or name as missing.
   * - The failing tests are themselves new (`byNewTests`), and their lines use a new file or name.
   *   This covers a test that merely asserts that a name exists, which fails without a load error.
   */
  async mayExplainFailure(output: string, byNewTests: boolean): Promise<boolean> {
    const newFiles = this.#code.flatMap(({ path, file }) => (file.before === null ? [path] : []));
    if (
      reportsMissingFile(output, newFiles) ||
      (byNewTests && newFiles.some((path) => this.addsToTests(baseName(path))))
    ) {
      return true;
    }

    const added = wordsIn(this.#code.map(addedLines));
    const existing = wordsIn(this.#code.map(({ before }) => before));
    const missing = missingNames(output).filter((name) => added.has(name));
    if (missing.some((name) => !existing.has(name))) return true;

    // Next, look at the words that occur both in the added test lines and in the added code.
    const used = byNewTests
      ? [...wordsIn(this.#tests.map(addedLines))].filter((name) => added.has(name))
      : [];
    const checkedForExistence = wordsIn(
      this.#tests.flatMap((source) =>
        addedLines(source)
          .split('\n')
          .filter((line) => EXISTENCE.test(line)),
      ),
    );
    const declared = new Set(
      this.#code.flatMap(({ after }) =>
        [...after.matchAll(TOP_LEVEL_NAME)].map((it) => it[1] ?? it[2]),
      ),
    );
    if (
      used.some(
        (name) => (declared.has(name) || checkedForExistence.has(name)) && !existing.has(name),
      )
    ) {
      return true;
    }

    // A word that already occurred in the old code may still be the name of a new function.
    const suspects = [...missing, ...used];
    return (
      suspects.length > 0 &&
      (await this.#emptyFunctions()).names.some((name) => suspects.includes(name))
    );
  }

  get hasAssertion(): boolean {
    return this.#tests.some(({ after }) => ASSERTION.test(after));
  }

  /** Whether the added test lines contain this text. */
  addsToTests(text: string): boolean {
    return this.#tests.some((source) => addedLines(source).includes(text));
  }

  /**
   * Returns the change's tree with its new functions emptied. Returns null if no function could be
   * emptied, or if the changed tests have no assertion and so could fail only by crashing.
   */
  async emptiedTree(lintSafe: boolean = false): Promise<string | null> {
    const { panics, ...emptied } = await this.#emptyFunctions();
    const files = lintSafe ? emptied.lintSafeFiles : emptied.files;
    // Choose the test text that must contain an assertion. Normally it is the whole file, since a
    // new row in a table-driven test has no assertion of its own. `panics` means that the emptied
    // functions panic, because they have no empty value to return. Any test that calls them then
    // fails, so the added lines themselves must assert.
    const tests = this.#tests
      .map((source) => (panics ? addedLines(source) : source.after))
      .filter((text) => text !== '');
    if (files.size === 0 || (tests.length > 0 && !tests.some((text) => ASSERTION.test(text)))) {
      return null;
    }
    const { trees, newTree } = this.#change;
    const versions = new Map<string, FileVersion>();
    for (const { path, file } of this.#code) {
      if (files.has(path)) {
        versions.set(path, await trees.store(files.get(path)!, file.after!.mode));
      }
    }
    return trees.edited(newTree, versions);
  }

  #emptyFunctions(): Promise<Emptied> {
    return (this.#emptied ??= emptyNewFunctions(this.#code));
  }
}

/** Returns the lines that occur more often in `after` than in `before`. */
export function addedLines({ before, after }: SourceChange): string {
  const unmatched = new Map<string, number>();
  for (const line of before.split('\n')) unmatched.set(line, (unmatched.get(line) ?? 0) + 1);
  const isAdded = (line: string): boolean =>
    unmatched.set(line, (unmatched.get(line) ?? 0) - 1).get(line)! < 0;
  return after.split('\n').filter(isAdded).join('\n');
}

function wordsIn(texts: readonly string[]): Set<string> {
  return new Set(texts.flatMap((text) => text.match(WORD) ?? []));
}
