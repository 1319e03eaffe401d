/**
 * Finds the packages of a monorepo that an application imports, and whose entry points exist only
 * after their build.
 */
import { posix } from 'node:path';
import type { ReadTree } from '../workspace/io/index.ts';
import { entryPoints } from '../checks/io/index.ts';
import { readPackage } from './detect-command.ts';
import type { Step } from './detect-processes.ts';

const PACKAGE = /^(?:[^/]+\/){1,3}package\.json$/;

/** Returns the builds that the applications in `directories` need, with dependencies first. */
export async function workspaceBuilds(
  tree: ReadTree,
  directories: readonly string[],
): Promise<Step[]> {
  const byName = new Map<unknown, string>();
  for (const path of tree.treeFiles.filter(
    (each) => PACKAGE.test(each) && !each.includes('node_modules/'),
  )) {
    byName.set((await readPackage(tree, posix.dirname(path))).name, posix.dirname(path));
  }

  const files = new Set(tree.treeFiles);
  const builds: Step[] = [];
  const seen = new Set<string>();
  const visit = async (directory: string): Promise<void> => {
    if (seen.has(directory)) return;
    seen.add(directory);
    const manifest = await readPackage(tree, directory);
    for (const name of Object.keys({ ...manifest.dependencies, ...manifest.devDependencies })) {
      const needed = byName.get(name);
      if (needed !== undefined) await visit(needed);
    }

    const lacksEntry = entryPoints(manifest).some(
      (entry) => /^[^*]+\.\w+$/.test(entry) && !files.has(posix.join(directory, entry)),
    );
    if (
      lacksEntry &&
      typeof manifest.scripts?.['build'] === 'string' &&
      !directories.includes(directory)
    ) {
      builds.push({ command: 'npm run build', directory });
    }
  };
  for (const directory of directories) await visit(directory);
  return builds;
}
