/** Which paths a sandboxed program can see: the repository, its tools and Skein itself, without secrets. */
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
  /** Where the repository's installed packages really are. */
  readonly outside: readonly string[];
}

/** In their sandbox programs see `also` and what the user's own programs see, except for secrets and the Skein directories `homes`. */
export function seeing(exec: Exec, repository: string, also: readonly string[], homes: readonly string[] = []): Exec {
  const surveyed = surveyor();
  return async (argv, { sandbox, ...options }) => {
    if (sandbox === undefined) return exec(argv, options);
    const view = viewOf(argv, options.env, sandbox, { repository, found: await surveyed(repository), also, homes, read: [] });
    return exec(argv, { ...options, sandbox: { ...sandbox, ...view } });
  };
}

/** The package that this file is part of, and the packages beside it: goals bring programs of their own. */
export const OWN_CODE: readonly string[] = ownCode(dirname(fileURLToPath(import.meta.url)));

function ownCode(from: string): readonly string[] {
  let top = from;
  while (!existsSync(join(top, 'package.json')) && dirname(top) !== top) top = dirname(top);
  return basename(dirname(top)) === 'node_modules' ? [top, dirname(top)] : [top];
}

export const VERSION: string = (JSON.parse(readFileSync(join(OWN_CODE[0]!, 'package.json'), 'utf8')) as { version: string })
  .version;

/** Looks at a repository once, because nobody installs while a run is going on. */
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
  /** Directories with Skein's keys and stores. */
  readonly homes: readonly string[];
  /** The user's grants, as absolute paths. */
  readonly read: readonly string[];
}

const real = (paths: readonly string[]): string[] => paths.flatMap((path) => realPath(path) ?? []);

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
  // A variable that was passed on purpose, such as KUBECONFIG, grants the file that it names.
  const passed = Object.values(env).filter((value) => value.startsWith('/') && !value.includes(delimiter) && isSecret(value));
  const listed = [...(sandbox.readable ?? []), ...read, ...passed];
  const exactly = new Set([...roots, ...real([...listed, ...sandbox.writable])]);
  // A grant, or an agent's own state directory, includes what lies below it; Skein's keys have to be named.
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

const PATHS_MAX = 16; // each is a mount; a command line that names more is a list of data, not of programs

/** Files that a person's shell line names by their whole path, with what lies beside each. */
function namedIn(argv: readonly string[]): string[] {
  const line = /(?:^|\/)sh$/.test(argv[0] ?? '') && argv[1] === '-c' ? (argv[2] ?? '') : '';
  const paths = line.split(/[\s'"=;&|()<>]+/).filter((word) => word.startsWith('/'));
  return paths.slice(0, PATHS_MAX).map((path) => (['/', '/tmp'].includes(dirname(path)) ? path : dirname(path)));
}
