/** Computes which paths a sandboxed program can read: the repository, the user's tools and Skein itself, with secrets hidden. */
import { existsSync, readFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { basename, delimiter, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { credentialPaths } from './environment/credentials.ts';
import { type Survey, survey } from './environment/survey.ts';
import type { Sandbox } from '../../../runtime/embedded/exec.ts';
import type { Exec } from '../../../runtime/embedded/index.ts';
import { linkedOutside } from './environment/dependencies.ts';
import { realPath, within } from '../../../runtime/embedded/paths.ts';

export interface Surveyed extends Survey {
  /** Directories outside the repository that its installed packages link to. */
  readonly outside: readonly string[];
}

/**
 * Wraps `exec` so that sandboxed programs can read `also` and what the user can read, except for secrets and Skein's
 * `stateDirectories`.
 */
export function seeing(exec: Exec, repository: string, also: readonly string[], homes: readonly string[] = []): Exec {
  const surveyed = surveyor();
  return async (argv, { sandbox, ...options }) => {
    if (sandbox === undefined) return exec(argv, options);
    const view = viewOf(argv, options.env, sandbox, { repository, found: await surveyed(repository), also, homes, read: [] });
    return exec(argv, { ...options, sandbox: { ...sandbox, ...view } });
  };
}

/** The directory of Skein's package, plus the `node_modules` around it if there is one. Goals run programs from there. */
export const OWN_CODE: readonly string[] = ownCode(dirname(fileURLToPath(import.meta.url)));

function ownCode(from: string): readonly string[] {
  let top = from;
  while (!existsSync(join(top, 'package.json')) && dirname(top) !== top) top = dirname(top);
  return basename(dirname(top)) === 'node_modules' ? [top, dirname(top)] : [top];
}

export const VERSION: string = (JSON.parse(readFileSync(join(OWN_CODE[0]!, 'package.json'), 'utf8')) as { version: string })
  .version;

/**
 * Returns a function that scans each repository once and caches the result. It assumes that nothing is installed during a run.
 */
export function surveyor(): (repository: string) => Promise<Surveyed> {
  const known = new Map<string, Promise<Surveyed>>();
  const look = async (repository: string): Promise<Surveyed> => ({
    ...(await survey(repository)),
    outside: await linkedOutside(repository),
  });
  return (repository) => known.get(repository) ?? known.set(repository, look(repository)).get(repository)!;
}

interface Surroundings {
  readonly repository: string;
  readonly found: Surveyed;
  readonly also: readonly string[];
  /** State directories, which contain Skein's keys and stores. */
  readonly homes: readonly string[];
  /** Paths that the user made readable, in absolute form. */
  readonly read: readonly string[];
}

const real = (paths: readonly string[]): string[] => paths.flatMap((path) => realPath(path) ?? []);

/** Returns the paths that the sandbox must expose and hide for one program. */
export function viewOf(
  argv: readonly string[],
  env: Readonly<Record<string, string>>,
  sandbox: Sandbox,
  { repository, found, also, homes, read }: Surroundings,
): { readable: string[]; hidden: string[] } {
  const roots = real([repository, homedir()]);
  const keys = real([...homes, join(repository, '.skein')]);
  const secrets = [...new Set([...keys, ...real(found.secrets), ...credentialPaths(process.env, found.gitDirectory)])];
  const isSecret = (path: string): boolean => secrets.some((secret) => within(realPath(path) ?? path, secret));
  // A deliberately passed variable, such as KUBECONFIG, grants access to the file that it names.
  const passed = Object.values(env).filter((value) => value.startsWith('/') && !value.includes(delimiter) && isSecret(value));
  const listed = [...(sandbox.readable ?? []), ...read, ...passed];
  const exactly = new Set([...roots, ...real([...listed, ...sandbox.writable])]);
  // Granting a directory, or an agent's own state directory, includes its contents. Skein's keys are exposed only if named
  // explicitly.
  const below = [...real(read), ...real(sandbox.writable).filter((path) => !roots.some((root) => within(root, path)))];
  const isGranted = (path: string): boolean =>
    exactly.has(path) || (!keys.includes(path) && below.some((directory) => within(path, directory)));
  const tools = (process.env.PATH ?? '').split(delimiter);
  return {
    readable: [
      repository,
      homedir(),
      ...also,
      ...tools,
      ...found.outside,
      ...listed,
      ...namedIn(argv).filter((path) => !isSecret(path)),
    ],
    hidden: [...(sandbox.hidden ?? []), ...secrets.filter((path) => !isGranted(path))],
  };
}

const PATHS_MAX = 16; // each path is a mount, and a longer list is probably data rather than programs

/**
 * Returns the parent directories of the absolute paths in an `sh -c` command. For a path directly in / or /tmp, returns the path
 * itself.
 */
function namedIn(argv: readonly string[]): string[] {
  const line = /(?:^|\/)sh$/.test(argv[0] ?? '') && argv[1] === '-c' ? (argv[2] ?? '') : '';
  const paths = line.split(/[\s'"=;&|()<>]+/).filter((word) => word.startsWith('/'));
  return paths.slice(0, PATHS_MAX).map((path) => (['/', '/tmp'].includes(dirname(path)) ? path : dirname(path)));
}
