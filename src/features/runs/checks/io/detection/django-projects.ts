/** Finds the Django projects whose tests run with `manage.py test` rather than with pytest. */
import { posix } from 'node:path';
import { isWithin, pathInDirectory, projectRoots } from './projects.ts';
import type { Tree } from './tree.ts';

const TEST_FILE = /(?:^|\/)test[^/]*\.py$/;
const SETTINGS_FILE =
  /^(?:pyproject\.toml|setup\.(?:cfg|py)|tox\.ini|Pipfile|.*requirements.*\.txt)$/;
const USES_PYTEST = /pytest[-_]django|^\[(?:tool[.:])?pytest\b/m;

/** Returns the directories of their `manage.py`. */
export async function djangoProjects(tree: Tree, files: ReadonlySet<string>): Promise<string[]> {
  const found: string[] = [];
  for (const directory of projectRoots(files, ['manage.py'])) {
    const own = tree.treeFiles.filter((file) => isWithin(file, directory));
    const isDjango = /\bdjango\b/.test(
      (await tree.readFile(pathInDirectory(directory, 'manage.py'))) ?? '',
    );
    if (
      isDjango &&
      own.some((file) => TEST_FILE.test(file)) &&
      !(await usesPytest(tree, directory))
    ) {
      found.push(directory);
    }
  }
  return found;
}

async function usesPytest(tree: Tree, directory: string): Promise<boolean> {
  for (const file of tree.treeFiles) {
    const folder = posix.dirname(file).replace(/^\.$|(?:^|\/)requirements$/, '');
    const name = posix.basename(file);
    if (name === 'conftest.py' && isWithin(file, directory)) return true;
    if (!isWithin(directory, folder)) continue;
    if (name === 'pytest.ini' || name === 'conftest.py') return true;
    const mayDeclare = SETTINGS_FILE.test(name) || /(?:^|\/)requirements\/[^/]*\.txt$/.test(file);
    if (mayDeclare && USES_PYTEST.test((await tree.readFile(file)) ?? '')) return true;
  }
  return false;
}
