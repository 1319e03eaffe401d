/**
 * Computes which paths a sandboxed program can read: the repository, the user's tools and Skein
 * itself, with secrets hidden.
 */
import { readFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { basename, delimiter, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { credentialPaths } from './environment/credentials.ts';
import { type WorkingTreeSurvey, surveyWorkingTree } from './environment/survey.ts';
import type { Sandbox } from '../../../../runtime/embedded/exec.ts';
import type { Exec } from '../../../../runtime/embedded/index.ts';
import { externalLinkTargets } from './environment/dependency-layers.ts';
import { realPath, within } from '../../../../runtime/embedded/paths.ts';

/**
 * The result of scanning a repository. The inherited `secrets` lists untracked `.env` files,
 * private keys and `.skein` directories.
 */
export interface RepositorySurvey extends WorkingTreeSurvey {
  /**
   * The directories outside the repository that symbolic links among its installed packages point
   * to.
   */
  readonly outside: readonly string[];
}

/**
 * Wraps `exec` so that a sandboxed program can read the repository, the user's home directory and
 * tools, and the extra paths in `also`. Secrets and Skein's `stateDirectories` stay hidden.
 */
export function withSandboxPaths(
  exec: Exec,
  repository: string,
  also: readonly string[],
  stateDirectories: readonly string[] = [],
): Exec {
  const survey = cachedSurveyor();
  return async (argv, { sandbox, ...options }) => {
    if (sandbox === undefined) return exec(argv, options);
    const view = sandboxVisibility(argv, options.env, sandbox, {
      repository,
      found: await survey(repository),
      also,
      homes: stateDirectories,
      read: [],
    });
    return exec(argv, { ...options, sandbox: { ...sandbox, ...view } });
  };
}

/**
 * The directory of Skein's package, plus the `node_modules` around it if there is one. Goals run
 * programs from there.
 */
export const OWN_CODE_PATHS: readonly string[] = skeinCodePaths(
  join(dirname(fileURLToPath(import.meta.url)), '../../../../..'),
);

function skeinCodePaths(top: string): readonly string[] {
  return basename(dirname(top)) === 'node_modules' ? [top, dirname(top)] : [top];
}

export const VERSION: string = (
  JSON.parse(readFileSync(join(OWN_CODE_PATHS[0]!, 'package.json'), 'utf8')) as { version: string }
).version;

/**
 * Returns a function that scans each repository once and caches the result. It assumes that nothing
 * is installed during a run.
 */
export function cachedSurveyor(): (repository: string) => Promise<RepositorySurvey> {
  const known = new Map<string, Promise<RepositorySurvey>>();
  const scan = async (repository: string): Promise<RepositorySurvey> => ({
    ...(await surveyWorkingTree(repository)),
    outside: externalLinkTargets(repository),
  });
  return (repository) =>
    known.get(repository) ?? known.set(repository, scan(repository)).get(repository)!;
}

interface SandboxPathInputs {
  readonly repository: string;
  readonly found: RepositorySurvey;
  readonly also: readonly string[];
  /** State directories, which contain Skein's keys and stores. */
  readonly homes: readonly string[];
  /** Paths that the user made readable, in absolute form. */
  readonly read: readonly string[];
}

const realPaths = (paths: readonly string[]): string[] =>
  paths.flatMap((path) => realPath(path) ?? []);

/**
 * Returns the paths that the sandbox must expose and hide for one program. Every known secret is
 * hidden, unless the user or the caller has granted access to it.
 */
export function sandboxVisibility(
  argv: readonly string[],
  env: Readonly<Record<string, string>>,
  sandbox: Sandbox,
  { repository, found, also, homes, read }: SandboxPathInputs,
): { readable: string[]; hidden: string[] } {
  const roots = realPaths([repository, homedir()]);
  const stateDirs = realPaths([...homes, join(repository, '.skein')]);
  const secrets = [
    ...new Set([
      ...stateDirs,
      ...realPaths(found.secrets),
      ...credentialPaths(process.env, found.gitDirectory),
    ]),
  ];
  const isSecret = (path: string): boolean =>
    secrets.some((secret) => within(realPath(path) ?? path, secret));
  // A deliberately passed variable, such as KUBECONFIG, grants access to the file that it names.
  const pathsFromEnv = Object.values(env).filter(
    (value) => value.startsWith('/') && !value.includes(delimiter) && isSecret(value),
  );
  const listed = [...(sandbox.readable ?? []), ...read, ...pathsFromEnv];
  const grantedPaths = new Set([...roots, ...realPaths([...listed, ...sandbox.writable])]);
  // A secret stays visible if it is listed itself (`grantedPaths`), or lies inside one of these
  // directories:
  // - those that the user made readable,
  // - writable ones, such as an agent's own settings folder, unless they contain the repository or
  //   the home directory. Skein's state directories are visible only if they are listed themselves.
  const grantedDirectories = [
    ...realPaths(read),
    ...realPaths(sandbox.writable).filter((path) => !roots.some((root) => within(root, path))),
  ];
  const isGranted = (path: string): boolean =>
    grantedPaths.has(path) ||
    (!stateDirs.includes(path) && grantedDirectories.some((directory) => within(path, directory)));
  const tools = (process.env.PATH ?? '').split(delimiter);
  return {
    readable: [
      repository,
      homedir(),
      ...also,
      ...tools,
      ...(env.VIRTUAL_ENV === undefined ? [] : [env.VIRTUAL_ENV]),
      ...found.outside,
      ...listed,
      ...pathsInShellCommand(argv).filter((path) => !isSecret(path)),
    ],
    hidden: [...(sandbox.hidden ?? []), ...secrets.filter((path) => !isGranted(path))],
  };
}

// The most paths taken from a command; each is a mount, and a longer list is probably data.
const PATHS_MAX = 16;

/**
 * Returns the directories that an `sh -c` command needs to read: the parents of the absolute paths
 * in it. For a path directly in / or /tmp, returns the path itself.
 */
function pathsInShellCommand(argv: readonly string[]): string[] {
  const line = /(?:^|\/)sh$/.test(argv[0] ?? '') && argv[1] === '-c' ? (argv[2] ?? '') : '';
  const paths = line.split(/[\s'"=;&|()<>]+/).filter((word) => word.startsWith('/'));
  return paths
    .slice(0, PATHS_MAX)
    .map((path) => (['/', '/tmp'].includes(dirname(path)) ? path : dirname(path)));
}
