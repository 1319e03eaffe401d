/** Finds the Django projects whose tests run with `manage.py test` rather than with pytest. */
import { posix } from 'node:path';
import { isWithin, pathInDirectory, projectRoots } from './projects.ts';
import { splitChain } from '../../../../../shared/agents/split-words.ts';
import type { Tree } from './tree.ts';
import type { Step } from './workflows.ts';

export interface DjangoProject {
  /** The directory of `manage.py`. */
  readonly directory: string;
  readonly command: string;
}

const TEST_FILE = /(?:^|\/)test[^/]*\.py$/;
const SETTINGS_FILE = /^(?:pyproject\.toml|setup\.(?:cfg|py)|tox\.ini|Pipfile|.*requirements.*\.txt)$/;
const USES_PYTEST = /pytest[-_]django|^\[(?:tool[.:])?pytest\b/m;

export async function djangoProjects(tree: Tree, files: ReadonlySet<string>, steps: readonly Step[]): Promise<DjangoProject[]> {
  const found: DjangoProject[] = [];
  for (const directory of projectRoots(files, ['manage.py'])) {
    const own = tree.treeFiles.filter((file) => isWithin(file, directory));
    const isDjango = /\bdjango\b/.test((await tree.readFile(pathInDirectory(directory, 'manage.py'))) ?? '');
    if (!isDjango || !own.some((file) => TEST_FILE.test(file)) || (await usesPytest(tree, directory))) continue;
    // CI's arguments may name the settings or the apps to test.
    const inCi = steps.find((step) => step.directory === directory && /\bmanage\.py test\b/.test(step.command));
    const given = /\bmanage\.py test\b(.*)/.exec(inCi?.command ?? '')?.[1] ?? '';
    const isPlain = !/[$`]/.test(given) && splitChain(`test${given}`)?.length === 1;
    // Django's settings usually require variables. Those of a job with services or secrets would not fit this machine.
    const variables = inCi?.obstacle === '' ? inCi.variables : '';
    // At verbosity 2, Django names each test.
    found.push({ directory, command: `${variables}python manage.py test${isPlain ? given : ''} --noinput -v 2` });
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
