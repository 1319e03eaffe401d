/**
 * Provides a checkout with the dependencies that its manifests and lock files declare. If those
 * match the user's working tree, the user's installed packages are used. Otherwise the difference
 * is installed in a separate sandboxed step, offline if possible.
 */
import { realpathSync } from 'node:fs';
import { provideCargo } from './install/cargo.ts';
import { changedManifests, findManifests, projectFiles } from './install/files.ts';
import { provideGo } from './install/go.ts';
import { provideMaven } from './install/maven.ts';
import { provideNode } from './install/node.ts';
import { providePython } from './install/python.ts';
import {
  type DependencyRequest,
  type Installer,
  type InstallContext,
  dependencyProblem,
  type TreeDependencies,
} from './install/request.ts';
import { createsEnvironment } from './python-environment.ts';

export type { DependencyProblem, DependencyRequest, TreeDependencies } from './install/request.ts';

export async function provideDependencies(request: DependencyRequest): Promise<TreeDependencies> {
  const clone = realpathSync.native(request.clone);
  const repository = realpathSync.native(request.repository);
  const installing: InstallContext = {
    ...request,
    clone,
    repository,
    online: request.online || request.setup !== null,
    env: request.env ?? process.env,
    files: await projectFiles(clone),
  };
  const node = await provideNode(installing);
  const parts = [node];
  for (const installer of [
    provideGo,
    provideCargo,
    providePython,
    provideMaven,
    reportUnsupportedManagers,
  ]) {
    parts.push(await installer(installing));
  }
  const problems = parts.flatMap((part) => part.problem ?? []);
  return {
    ...node,
    notes: parts.flatMap(({ notes }) => notes ?? []),
    problem: problems.find(({ kind }) => kind === 'broken') ?? problems[0] ?? null,
    env: Object.fromEntries(parts.flatMap(({ env }) => Object.entries(env ?? {}))),
    directories: parts.flatMap(({ directories }) => directories ?? []),
    ...(createsEnvironment(request.setup) ? { hasOwnPython: true } : {}),
  };
}

/**
 * Reports a changed Composer or Pipenv lock file as unsupported, because those tools would use the
 * installed packages without comparing them with the lock file. Bundler and Gradle detect a
 * mismatch themselves.
 */
const reportUnsupportedManagers: Installer = async (request) => {
  const [changed] =
    request.setup === null
      ? await changedManifests(
          request,
          findManifests(request, /(^|\/)(composer\.lock|Pipfile(\.lock)?)$/),
        )
      : [];
  return changed === undefined
    ? {}
    : {
        problem: dependencyProblem('unsupported', changed, 'its package manager is not supported'),
      };
};
