/**
 * Gives a program its checkout's own view of the dependencies: overlays where they are supported,
 * and otherwise copies.
 */
import { existsSync } from 'node:fs';
import { basename, delimiter, dirname, isAbsolute, join } from 'node:path';
import { checkoutLayer, moduleLayers } from './io/environment/dependency-layers.ts';
import { hookIntoCopy } from './io/environment/languages-editable.ts';
import { currentCopies, needsCopies } from './io/environment/private-copies.ts';
import type { CacheLayer, ExecOptions, Sandbox } from '../../../runtime/embedded/exec.ts';
import { namesIn, realPath, within } from '../../../runtime/embedded/paths.ts';

export interface Redirected {
  /** The program's environment variables, with each Python environment replaced by its copy. */
  readonly env: Readonly<Record<string, string>>;
  /** The copies, which the program may write to. */
  readonly writable: readonly string[];
  readonly layers: readonly CacheLayer[];
}

/**
 * The Python environments are those that the program's variables refer to. `prepared` is the
 * directory of the copies.
 */
export async function withPrivateDependencies(
  { cwd, env }: Pick<ExecOptions, 'cwd' | 'env'>,
  sandbox: Sandbox,
  { repository, prepared }: { readonly repository: string; readonly prepared: string },
): Promise<Redirected> {
  const tree = sandbox.writable.find(
    (directory) => within(cwd, directory) && existsSync(join(directory, '.git')),
  );
  if (tree === undefined) return { env, writable: [], layers: [] };

  const checkout = {
    clone: realPath(tree)!,
    repository: realPath(repository) ?? repository,
    prepared,
  };
  const entries = (name: string): string[] =>
    (env[name] ?? '')
      .split(delimiter)
      .filter((path) => isAbsolute(path) && !sandbox.writable.some((own) => within(path, own)));
  const environments = [
    ...entries('VIRTUAL_ENV'),
    ...entries('PATH').flatMap((bin) => (basename(bin) === 'bin' ? dirname(bin) : [])),
  ];
  const installed = [
    ...environments.filter((path) => existsSync(join(path, 'pyvenv.cfg'))),
    ...entries('PYTHONPATH').filter((path) =>
      namesIn(path).some((name) => name.endsWith('.dist-info')),
    ),
  ];

  if (!(await needsCopies(sandbox.mode, checkout))) {
    // A goal's judge also reads a checkout of the base.
    const others = (sandbox.readable ?? []).filter((path) => existsSync(join(path, '.git')));
    // An overlay cannot store its writes inside itself.
    const python = installed
      .flatMap((path) => realPath(path) ?? [])
      .filter((path) => !within(checkout.clone, path));
    const layers = [...new Set(python)].map((path) => checkoutLayer(checkout.clone, path));
    return {
      env,
      writable: [],
      layers: [...layers, ...[checkout.clone, ...others].flatMap(moduleLayers)],
    };
  }

  const copies = currentCopies(checkout);
  const moved: (readonly [from: string, to: string])[] = [];
  for (const path of new Set(installed)) moved.push([path, await copies.directory(path)]);
  // Make each copy import the repository's own packages from this checkout, not from the user's
  // working tree.
  await Promise.all(moved.map(([, copy]) => hookIntoCopy(copy, tree, repository)));

  const redirect = (path: string): string => {
    const [from, to] = moved.find(([directory]) => within(path, directory)) ?? ['', ''];
    const copy = to + path.slice(from.length);
    return path !== env.HOME && from !== '' && existsSync(copy) ? copy : path;
  };

  // Make pnpm and uv copy packages. By default they hard-link to their store, so a write would also
  // change the user's installed files.
  const copyModeEnv = {
    ...(existsSync(join(tree, 'pnpm-lock.yaml'))
      ? {
          npm_config_package_import_method: 'clone-or-copy',
          pnpm_config_package_import_method: 'clone-or-copy',
        }
      : {}),
    ...(moved.length > 0 || existsSync(join(tree, 'uv.lock')) ? { UV_LINK_MODE: 'copy' } : {}),
  };

  const redirected = Object.entries(env).map(
    ([name, value]) => [name, value.split(delimiter).map(redirect).join(delimiter)] as const,
  );
  return {
    env: { ...copyModeEnv, ...Object.fromEntries(redirected) },
    writable: copies.directories,
    layers: [],
  };
}
