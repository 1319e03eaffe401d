/** Finds the `postinstall` scripts of a project's own packages. */
import { join } from 'node:path';
import { singleQuoted } from '../../../../../../core/kernel/shell-quote.ts';
import { namesIn } from '../../../../../../runtime/embedded/paths.ts';
import { changedManifests, parseObject, readCheckoutText, type Table, table } from './files.ts';
import { allDependencyNames, type NodeProject } from './node-project.ts';
import type { InstallContext, PostinstallScript } from './request.ts';

/** A nested install must not wait for the network, and a checkout needs no git hooks. */
const VARIABLES = 'npm_lifecycle_event=postinstall npm_config_offline=true HUSKY=0';

/**
 * Returns the scripts in the order of an install: a member after those that it depends on, and the
 * root last.
 */
export async function postinstallScripts(
  request: InstallContext,
  project: NodeProject,
): Promise<PostinstallScript[]> {
  const pending = new Map<string, Table>();
  for (const member of [...project.members.slice(1), project.root]) {
    pending.set(
      member,
      parseObject(await readCheckoutText(request.clone, join(member, 'package.json'))) ?? {},
    );
  }

  const isModernYarn = project.manager === 'Yarn 2 or later';
  const scripts: PostinstallScript[] = [];
  const visit = async (directory: string, manifest: Table): Promise<void> => {
    pending.delete(directory);
    const needed = new Set<unknown>(allDependencyNames(manifest));
    for (const [member, other] of pending) if (needed.has(other.name)) await visit(member, other);
    const { postinstall } = table(manifest.scripts);
    if (typeof postinstall !== 'string') return;
    const variables = {
      INIT_CWD: join(request.clone, project.root),
      npm_package_name: manifest.name,
      npm_package_version: manifest.version,
    };
    const lines = [
      `export ${VARIABLES}`,
      ...Object.entries(variables).flatMap(([name, value]) =>
        typeof value === 'string' ? `export ${name}=${singleQuoted(value)}` : [],
      ),
      ...(await revertOutdatedPatches(request, directory)),
      // A package manager is slow to start and may need a download, so it runs only for its module
      // loader or its variables.
      isModernYarn || /\$\{?npm_/.test(postinstall)
        ? `${isModernYarn ? 'yarn' : project.manager} run postinstall`
        : postinstall,
    ];
    scripts.push({ directory, command: lines.join('\n') });
  };
  for (const [member, manifest] of pending) await visit(member, manifest);
  return scripts;
}

/**
 * `patch-package` has already applied the user's patches, and a new version of one fits only the
 * original package.
 */
async function revertOutdatedPatches(
  request: InstallContext,
  directory: string,
): Promise<string[]> {
  const names = namesIn(join(request.repository, directory, 'patches')).filter((name) =>
    /\+\d.*\.patch$/.test(name),
  );
  const patches = names.toReversed().map((name) => join(directory, 'patches', name));
  return (await changedManifests(request, patches)).map(
    (path) =>
      `GIT_DIR=/dev/null git apply -R --include='node_modules/*' ${singleQuoted(join(request.repository, path))}`,
  );
}
