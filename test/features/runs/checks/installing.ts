/**
 * A user with a repository and a home of their own, whose changed checkouts get their dependencies
 * in the real sandbox.
 */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, rm, symlink, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import {
  type DependencyRequest,
  provideDependencies,
} from '../../../../src/features/runs/workspace/io/environment/tree-dependencies.ts';
import { localRegistryPorts } from '../../../../src/features/runs/workspace/io/environment/credentials.ts';
import { moduleLayers } from '../../../../src/features/runs/workspace/io/environment/dependency-layers.ts';
import type { Exec } from '../../../../src/runtime/embedded/exec.ts';
import { detectSandbox } from '../../../../src/runtime/embedded/supervisor/sandbox.ts';
import { runInSandbox, supervised } from '../../../support/supervised.ts';
import { Repository } from './repository.ts';

type Files = Readonly<Record<string, string | null>>;

export async function writeFiles(top: string, files: Files): Promise<void> {
  for (const [path, text] of Object.entries(files)) {
    await mkdir(dirname(join(top, path)), { recursive: true });
    await (text === null ? rm(join(top, path)) : writeFile(join(top, path), text));
  }
}

export async function userWith(
  files: Readonly<Record<string, string>>,
  variables: Readonly<Record<string, string>> = {},
) {
  const repository = await Repository.make({
    '.gitignore': 'node_modules\n.venv\ntarget\n',
    ...files,
  });
  const home = join(repository.home, 'home');
  await mkdir(join(home, 'bin'), { recursive: true });
  // Skein leaves node_modules/.bin out of PATH, and that is where these may have been installed.
  for (const name of ['pnpm', 'yarn']) {
    const found = process.env
      .PATH!.split(':')
      .map((directory) => join(directory, name))
      .find((path) => existsSync(path));
    if (found !== undefined) await symlink(found, join(home, 'bin', name));
  }
  const env = {
    PATH: `${process.env.PATH!}:${home}/bin`,
    XDG_CACHE_HOME: join(home, '.cache'),
    HOME: home,
    npm_config_update_notifier: 'false',
    npm_config_audit: 'false',
    ...variables,
  };
  /** The programs that the dependency step started. */
  const started: { command: string; network: boolean }[] = [];
  const exec: Exec = (argv, options) => {
    started.push({
      command: argv.slice(0, 2).join(' '),
      network: options.sandbox?.network ?? false,
    });
    return supervised(argv, options);
  };
  const sh = async (line: string, cwd = repository.top, more: object = {}): Promise<string> =>
    (
      await promisify(execFile)('sh', ['-c', line], { cwd, env: { ...env, ...more } })
    ).stdout.trim();
  let clones = 0;
  /** A checkout of the user's tree with these edits. */
  const checkout = async (edits: Files, options: Partial<DependencyRequest> = {}) => {
    const clone = join(repository.home, `clone-${(clones += 1)}`);
    await repository.checkout(repository.tree(), clone);
    await writeFiles(clone, edits);
    const { prepared } = repository.places;
    const { mode } = await detectSandbox();
    const found = await provideDependencies({
      clone,
      repository: repository.top,
      prepared,
      sandbox: mode,
      online: false,
      setup: null,
      exec,
      env,
      ...options,
    });
    const run = async (line: string): Promise<string> => {
      const caches = moduleLayers(clone);
      if (caches.length === 0) return sh(line, clone, found.env);
      const sandbox = {
        mode,
        writable: [clone, home],
        readable: [repository.home, repository.top],
        caches,
        network: true,
      };
      return runInSandbox(
        line,
        clone,
        { ...sandbox, ports: localRegistryPorts(env, repository.top) },
        { ...env, ...found.env },
      );
    };
    return { ...found, clone, run };
  };
  return { repository, home, started, sh, checkout };
}
