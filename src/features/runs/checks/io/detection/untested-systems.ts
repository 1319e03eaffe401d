/**
 * Decides which of a repository's test systems no check runs. A change could break their tests
 * unnoticed, so they stop a run.
 */
import type { work } from '../../../contracts/index.ts';
import { isWithin } from './projects.ts';
import type { Unavailable } from './tools.ts';
import type { Tree } from './tree.ts';

export interface UntestedSystem extends Unavailable {
  readonly directory: string;
  /**
   * When the system stops a run:
   * - `required`: always.
   * - `wrappable`: unless a make target or CI command tests its directory, and so may run these
   *   tests in another way.
   * - `fallback`: only if no check runs any tests.
   */
  readonly need: 'required' | 'wrappable' | 'fallback';
}

/**
 * Test systems without a detected check: the manifest at the root, a path or manifest text that
 * shows tests, and the command.
 */
const UNSUPPORTED: readonly (readonly [manifest: RegExp, tests: RegExp, command: string])[] = [
  [
    /^meson\.build$/,
    /^\s*test\s*\(|subdir\('tests?'\)/m,
    'meson setup build && meson test -C build',
  ],
  [/^(?:MODULE\.bazel|WORKSPACE(?:\.bazel)?)$/, /[a-z](?:_test|Test)\.\w+$/m, 'bazel test //...'],
  [/^build\.sbt$/, /src\/test\//, 'sbt test'],
  [/^[^/]+\.(?:slnx?|[cf]sproj)$/, /Tests?\.[cf]s(?:proj)?$/m, 'dotnet test --no-restore'],
  [/^mix\.exs$/, /_test\.exs$/m, 'mix test'],
  [/^Gemfile$/, /_spec\.rb$/m, 'bundle exec rspec'],
  [/^Gemfile$/, /(?:_test|\/test_\w+)\.rb$/m, 'bundle exec rake test'],
  [/^composer\.json$/, /^phpunit\.(?:dist\.)?xml/m, 'vendor/bin/phpunit'],
  [/^Package\.swift$/, /\.testTarget\(/, 'swift test'],
  [/^pubspec\.yaml$/, /_test\.dart$/m, 'dart test'],
];

/**
 * `found` has the systems whose check cannot run, and `skipped` the test steps and scripts that
 * were left out.
 */
export async function untestedSystems(
  tree: Tree,
  checks: readonly work.CheckSpec[],
  found: readonly UntestedSystem[],
  skipped: readonly { readonly name: string; readonly reason: string }[],
): Promise<Unavailable[]> {
  const tests = checks.filter(({ kind }) => kind === 'tests');
  const wrappers = tests.filter(
    ({ source, step }) => step !== undefined || /^(?:\w*make|\.?just)file$/i.test(source),
  );
  const stops = found.filter(
    ({ need, directory }) =>
      need === 'required' ||
      (need === 'wrappable'
        ? !wrappers.some((check) => isWithin(directory, check.directory))
        : tests.length === 0),
  );
  if (stops.length > 0) return stops.map(({ check, cause, todo }) => ({ check, cause, todo }));
  const unsupported = tests.some(({ directory, step }) => directory === '' || step !== undefined)
    ? []
    : await unsupportedSystems(tree);
  if (unsupported.length > 0 || tests.length > 0) return unsupported;
  return skipped.map(({ name, reason }) => ({
    check: name,
    cause: `it is left out (${reason})`,
    todo: NAME_IT,
  }));
}

/** A larger crate is not searched, and is assumed to have tests. */
const RUST_FILES_MAX = 200;
const RUST_TEST = /#\[(?:\w+::)*(?:test|rstest)\b|#\[cfg\((?:all\()?test\b|^[ \t]*\/\/[/!] *```/m;

/**
 * Rust's tests are usually inside the source files, so their names do not show whether a crate has
 * any.
 */
export async function rustNeed(tree: Tree, directory: string): Promise<UntestedSystem['need']> {
  const sources = tree.treeFiles.filter(
    (file) => file.endsWith('.rs') && isWithin(file, directory),
  );
  if (sources.length > RUST_FILES_MAX) return 'required';
  for (const file of sources) {
    if (
      /(?:^|\/)tests\//.test(file.slice(directory.length)) ||
      RUST_TEST.test((await tree.readFile(file)) ?? '')
    ) {
      return 'required';
    }
  }
  return 'fallback';
}

const NAME_IT = 'name a command that runs the tests with --check, or under checks: in skein.yaml';

async function unsupportedSystems(tree: Tree): Promise<Unavailable[]> {
  const found: Unavailable[] = [];
  for (const [manifest, tests, command] of UNSUPPORTED) {
    const file = tree.treeFiles.find((path) => manifest.test(path));
    if (file === undefined) continue;
    if (
      tree.treeFiles.some((path) => tests.test(path)) ||
      tests.test((await tree.readFile(file)) ?? '')
    ) {
      found.push({
        check: command,
        cause: `Skein detects no check for ${file}`,
        todo: `add --check '${command}', or list it under checks: in skein.yaml`,
      });
    }
  }
  return found;
}
