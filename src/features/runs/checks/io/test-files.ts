/** Tells a project that has no tests yet from one whose tests did not run. */
import type { work } from '../../contracts/index.ts';
import type { GitIo } from '../../workspace/io/repository/git.ts';
import { isWithin } from './detection/projects.ts';
import { grepTree, type RepositoryTree } from './tree-search.ts';

/** Project templates come with test files that define no test, such as Django's `tests.py`. */
const DEFINES_TEST = String.raw`(it|test)[(.]|def test|func Test|@Test|#\[test|assert|expect`;
const TEST_PATH = /(?:^|[/._-])(?:tests?|specs?)[/._-]|(?:Tests?|IT)\.\w+$/;

/**
 * The files that a command can run. Another language's tests in the same directory belong to
 * another check.
 */
const LANGUAGES: readonly (readonly [command: RegExp, file: RegExp])[] = [
  [/\bcargo\b/, /\.rs$/],
  [/\b(?:go test|gotestsum)\b/, /\.go$/],
  [/\b(?:pytest|unittest|manage\.py|tox)\b/, /\.py$/],
  [/\b(?:node|np[mx]|pnpm|yarn|jest|vitest|mocha|ava)\b/, /\.[cm]?[jt]sx?$/],
  [/^/, /\.(?:[cm]?[jt]sx?|py|go|rs|java|kt|c|cc|cpp)$/],
];

export async function hasTestFiles(
  { command, directory }: work.CheckSpec,
  tree: RepositoryTree,
  io: GitIo,
): Promise<boolean> {
  const [, source] = LANGUAGES.find(([pattern]) => pattern.test(command))!;
  const paths = await grepTree(io, tree, ['-lE', DEFINES_TEST], ['*est*', '*spec*', '*IT.*']);
  const isTest = (path: string): boolean =>
    TEST_PATH.test(path.slice(directory.length)) && source.test(path);
  return paths === null || paths.some((path) => isWithin(path, directory) && isTest(path));
}
