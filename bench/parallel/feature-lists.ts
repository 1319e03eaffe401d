/**
 * Reads CooperBench's feature lists, and judges a commit by a feature's published tests. The folder has one directory per list:
 *
 * - `tree/`: a git repository whose branch `main` is the list's base commit, without later history
 * - `check`: a shell line that runs the list's test files on the source in the working directory
 * - `featureN/`: `feature.md`, `feature.patch` and `tests.patch`, as published
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { git } from '../../tools/bench/repositories.ts';

export interface FeatureList {
  readonly name: string;
  readonly folder: string;
  readonly check: string;
  readonly features: readonly string[];
}

/** Three lists of click and three of jinja, with the number of features in each. */
const SIZES = { task2068: 12, task2800: 7, task2956: 8, task1465: 10, task1559: 10, task1621: 10 };

export function readFeatureLists(set: string): FeatureList[] {
  return Object.entries(SIZES).map(([name, size]) => {
    const folder = join(set, name);
    const features = Array.from({ length: size }, (_, index) => `feature${index + 1}`);
    const missing = ['tree', 'check', ...features].find((entry) => !readdirSync(folder).includes(entry));
    if (missing !== undefined) throw new Error(`${folder} has no ${missing}: see bench/parallel/feature-lists.ts`);
    return { name, folder, features, check: readFileSync(join(folder, 'check'), 'utf8').trim() };
  });
}

/** Returns the `features` whose published tests fail on `commit`. The commit's own tests are ignored. Overwrites `checkout`. */
export async function failingFeatures(
  list: FeatureList,
  checkout: string,
  commit: string,
  features: readonly string[],
): Promise<string[]> {
  const failing: string[] = [];
  for (const feature of features) {
    git(checkout, 'checkout', '--force', '--detach', commit);
    git(checkout, 'restore', '--source=main', '--staged', '--worktree', '--', '.', ':!src');
    git(checkout, 'apply', '--index', join(list.folder, feature, 'tests.patch'));
    const tests = spawn('sh', ['-c', list.check], {
      cwd: checkout,
      env: { ...process.env, PYTHONDONTWRITEBYTECODE: '1' },
      stdio: 'ignore',
      timeout: 300_000,
    });
    await once(tests, 'exit');
    if (tests.exitCode !== 0) failing.push(feature);
  }
  return failing;
}
