/**
 * Reads CooperBench's feature lists, and judges a commit by a feature's published tests. The folder
 * has one directory per list:
 *
 * - `tree/`: a git repository whose branch `main` is the list's base commit, without later history
 * - `check`: a shell line that runs the repository's tests for the list on the source in the
 *   working directory
 * - `featureN/`: `feature.md`, `feature.patch` and `tests.patch`, as published, and a `check` if
 *   its published command is another
 */
import { spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { git, temporary } from '../../tools/bench/repositories.ts';

export interface FeatureList {
  readonly name: string;
  readonly repository: Repository;
  readonly folder: string;
  readonly check: string;
  readonly features: readonly string[];
}

export interface Task {
  readonly id: string;
  readonly title: string;
  readonly text: string;
}

export type Repository = keyof typeof REPOSITORIES;

/**
 * The number of features in each list, and the pathspecs of what a judged commit may not change.
 */
const REPOSITORIES = {
  click: { sizes: { task2068: 12, task2800: 7, task2956: 8 }, tests: ['.', ':!src'] },
  jinja: { sizes: { task1465: 10, task1559: 10, task1621: 10 }, tests: ['.', ':!src'] },
  chi: { sizes: { task26: 4, task27: 4, task56: 5 }, tests: ['*_test.go'] },
  'dirty-equals': { sizes: { task43: 9 }, tests: ['.', ':!dirty_equals'] },
  pillow: { sizes: { task25: 5, task68: 5, task290: 5 }, tests: ['.', ':!src'] },
  'react-hook-form': { sizes: { task85: 5, task153: 6 }, tests: ['src/__tests__', 'scripts'] },
};
const SEED = 'bench/parallel';
/**
 * One of click's published tests runs `renice` on an invented process id, so the tests get a PID
 * namespace.
 */
const OWN_PROCESSES = ['--map-current-user', '--pid', '--kill-child'];

export function readFeatureLists(set: string, repositories: readonly Repository[]): FeatureList[] {
  return repositories.flatMap((repository) =>
    Object.entries(REPOSITORIES[repository].sizes).map(([name, size]) => {
      const folder = join(set, name);
      const features = Array.from({ length: size }, (_, index) => `feature${index + 1}`);
      const missing = ['tree', 'check', ...features].find(
        (entry) => !existsSync(join(folder, entry)),
      );
      if (missing !== undefined) {
        throw new Error(`${folder} has no ${missing}: see bench/parallel/feature-lists.ts`);
      }
      return {
        name,
        repository,
        folder,
        features,
        check: readFileSync(join(folder, 'check'), 'utf8').trim(),
      };
    }),
  );
}

/** Returns the items in an order that depends only on their names and a fixed seed. */
export function shuffled<T extends { readonly name: string }>(items: readonly T[]): T[] {
  const rank = ({ name }: T): number =>
    createHash('sha256').update(`${SEED}/${name}`).digest().readUInt32BE();
  return items.toSorted((a, b) => rank(a) - rank(b));
}

export function readTask(list: FeatureList, id: string): Task {
  const [heading = '', ...lines] = readFileSync(join(list.folder, id, 'feature.md'), 'utf8').split(
    '\n',
  );
  const title = heading.replaceAll('*', '').replace(/^[# ]*(\w+: )?/, '');
  return { id, title: title.trim(), text: lines.join('\n').trim() };
}

export function publishedPatches(list: FeatureList, feature: string): string[] {
  return ['feature.patch', 'tests.patch'].map((name) => join(list.folder, feature, name));
}

/** The clone is alone in a temporary directory, which is removed when `use` ends. */
export async function withClone<T>(
  list: FeatureList,
  use: (top: string) => Promise<T>,
): Promise<T> {
  const home = temporary('parallel');
  try {
    const top = join(home, 'repository');
    git(home, 'clone', join(list.folder, 'tree'), top);
    git(top, 'remote', 'remove', 'origin');
    return await use(top);
  } finally {
    rmSync(home, { recursive: true, force: true, maxRetries: 5 });
  }
}

/** Commits the patches on the base, and returns the commit. Overwrites `checkout`. */
export function commitPatches(checkout: string, patches: readonly string[]): string {
  git(checkout, 'checkout', '--force', '--detach', 'main');
  git(checkout, 'apply', '--index', '--allow-empty', ...patches);
  git(checkout, 'commit', '--allow-empty', '-m', 'attempt');
  return git(checkout, 'rev-parse', 'HEAD');
}

/**
 * Returns the `features` whose published tests fail on `commit`. The commit's own tests are
 * ignored. Overwrites `checkout`.
 */
export async function failingFeatures(
  list: FeatureList,
  checkout: string,
  commit: string,
  features: readonly string[],
): Promise<string[]> {
  const failing: string[] = [];
  for (const feature of features) {
    git(checkout, 'checkout', '--force', '--detach', commit);
    git(
      checkout,
      'restore',
      '--source=main',
      '--staged',
      '--worktree',
      '--',
      ...REPOSITORIES[list.repository].tests,
    );
    git(checkout, 'apply', '--index', join(list.folder, feature, 'tests.patch'));
    const ownCheck = join(list.folder, feature, 'check');
    const script = existsSync(ownCheck) ? [ownCheck] : ['-c', list.check];
    const tests = spawn('unshare', [...OWN_PROCESSES, 'sh', ...script], {
      cwd: checkout,
      env: { ...process.env, PYTHONDONTWRITEBYTECODE: '1' },
      stdio: 'ignore',
      timeout: 300_000,
      killSignal: 'SIGKILL',
    });
    await once(tests, 'exit');
    if (tests.exitCode !== 0) failing.push(feature);
  }
  return failing;
}
