/**
 * Scans the user's working tree once for paths that the sandbox treats specially: installed
 * dependencies, secrets and build manifests.
 */
import { readdir } from 'node:fs/promises';
import { basename, join, relative, resolve } from 'node:path';
import { entryAt, realPath } from '../../../../../runtime/embedded/paths.ts';
import { direct } from '../../../../../runtime/embedded/exec.ts';
import { userEnvironment } from '../repository/git.ts';
import { listFiles } from './ignored.ts';
import { gitDirectories } from '../../../../../runtime/embedded/git-state.ts';

export interface WorkingTreeSurvey {
  /** Real paths of `node_modules` directories and virtual environments. */
  readonly dependencies: readonly string[];
  /**
   * Untracked `.env` files and private keys, every `.skein` directory, and git's signing key
   * wherever it is.
   */
  readonly secrets: readonly string[];
  /** The names of the build manifests that are present, such as `go.mod` and `package.json`. */
  readonly manifests: ReadonlySet<string>;
  /** The git directory that all working trees of the repository share. */
  readonly gitDirectory: string | null;
}

const MANIFEST =
  /^(?:go\.mod|Cargo\.toml|package\.json|pyproject\.toml|requirements\.txt|setup\.py|pom\.xml|(?:build|settings)\.gradle(?:\.kts)?|CMakeLists\.txt|meson\.build|Makefile)$/;
const SECRET =
  /^\.env(?:rc|[._-].+)?$|\.env$|^\.(?:npmrc|netrc|dev\.vars)$|\.(?:pem|key|p12|pfx)$|^id_(?:rsa|ed25519|ecdsa)$/;
/**
 * Ignored directories such as `config/` are searched for secrets too. The limit keeps large build
 * output or data from slowing the scan.
 */
const IGNORED_DIRECTORIES_MAX = 2_000;

/**
 * Scans the working tree at `top`. If git cannot list it, as outside a repository, every file
 * counts as untracked.
 */
export async function surveyWorkingTree(top: string): Promise<WorkingTreeSurvey> {
  // If either list is missing, the whole tree is searched, because a secret could be in either.
  const [listed, listedIgnored, keys] = await Promise.all([
    listFiles(top, ['--cached', '--others', '--exclude-standard', '--directory', '-t']).catch(
      () => null,
    ),
    listFiles(top, ['--others', '--ignored', '--exclude-standard', '--directory']).catch(
      () => null,
    ),
    signingKeyFiles(top),
  ]);
  const known = listed ?? [];
  const ignored = listed === null || listedIgnored === null ? ['./'] : listedIgnored;
  // With `-t`, git prefixes each path with a status letter and a space. `?` means untracked.
  const tracked = new Set(
    known.filter((line) => !line.startsWith('?')).map((line) => line.slice(2)),
  );
  const manifests = new Set(
    [...tracked].map((path) => basename(path)).filter((name) => MANIFEST.test(name)),
  );
  const dependencies = new Set<string>();
  const secrets = new Set<string>(keys);
  const untracked = new Set([
    ...ignored,
    ...known.filter((line) => line.startsWith('?')).map((line) => line.slice(2)),
  ]);
  // Git also lists the entries of a directory that ignores itself, as a virtual environment does.
  // They are reached through it.
  const isListedTwice = (path: string): boolean =>
    [...path.matchAll(/\/(?=.)/g)].some(({ index }) => untracked.has(path.slice(0, index + 1)));
  const queue = [...untracked]
    .filter((path) => !isListedTwice(path))
    .map((path) => ({ path: resolve(top, path), isDirectory: path.endsWith('/') }));
  let searched = 0;
  for (const { path, isDirectory } of queue) {
    const name = basename(path);
    if (
      name === 'node_modules' ||
      ((isDirectory || name.endsWith('venv')) && entryAt(join(path, 'pyvenv.cfg')) !== null)
    ) {
      dependencies.add(realPath(path) ?? path);
    } else if (
      name === '.skein' ||
      (!isDirectory && SECRET.test(name) && !tracked.has(relative(top, path)))
    ) {
      secrets.add(path);
    } else if (isDirectory && name !== '.git' && (searched += 1) <= IGNORED_DIRECTORIES_MAX) {
      for (const entry of await readdir(path, { withFileTypes: true }).catch(() => [])) {
        queue.push({ path: join(path, entry.name), isDirectory: entry.isDirectory() });
      }
    }
  }
  const isInside = (path: string): boolean =>
    [...secrets].some((secret) => path.startsWith(`${secret}/`));
  return {
    dependencies: [...dependencies].filter((path) => entryAt(path)?.isDirectory() === true),
    secrets: [...secrets].filter((path) => !isInside(path)),
    manifests,
    gitDirectory: realPath(gitDirectories(top).common),
  };
}

/**
 * Lists the private key files that `user.signingKey` names. Given a public key, ssh-keygen uses the
 * private one beside it.
 */
async function signingKeyFiles(top: string): Promise<string[]> {
  const limits = { timeoutMs: 120_000, keepBytes: 65_536, outputBytesMax: 1024 * 1024 };
  const argv = ['git', 'config', '-z', '--type=path', '--get-all', 'user.signingKey'];
  const { stdout } = await direct(argv, { cwd: top, env: userEnvironment(), ...limits });
  return stdout
    .toString()
    .split('\0')
    .flatMap((name) => realPath(resolve(top, name.replace(/(?:-cert)?\.pub$/, ''))) ?? [])
    .filter((path) => entryAt(path)?.isFile() === true);
}
