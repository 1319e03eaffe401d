/** What the sandboxed programs of a run can see and reach: the user's repository and tools, Skein's own code, and explicit grants. */
import { existsSync, readFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { basename, delimiter, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { work } from '../contracts/index.ts';
import { type ActivityIo, type Exec, linkedOutside, type Places } from '../runtime/embedded/index.ts';

export interface Confinement {
  readonly places: Places;
  readonly access?: work.Access | undefined;
}

/** Returns a function that gives an activity its `io`: its programs are listed under `label` and also see the paths in `also`. */
export function confiner(
  _confinement: Confinement,
): (label: string, repository: string, io: ActivityIo, also?: readonly string[]) => ActivityIo {
  return (label, repository, io, also = []) => {
    const exec = seeing(io.exec, repository, also);
    return { ...io, exec: (argv, options) => exec(argv, { ...options, label }) };
  };
}

/** In their sandbox programs see what the person's own programs see, and `also`. */
export function seeing(exec: Exec, repository: string, also: readonly string[]): Exec {
  const always = [repository, homedir(), ...also, ...(process.env.PATH ?? '').split(delimiter)].filter((path) => path !== '');
  return async (argv, { sandbox, ...options }) => {
    if (sandbox === undefined) return exec(argv, options);
    const readable = [...always, ...(sandbox.readable ?? []), ...(await outsideOf(repository)), ...namedIn(argv)];
    return exec(argv, { ...options, sandbox: { ...sandbox, readable } });
  };
}

/** For the services of a run, which see every clone of it, also those that are not made yet. */
export function execOfServices(exec: Exec, repository: string, places: Places, run: string): Exec {
  return seeing(exec, repository, [...OWN_CODE, places.workspaces(run)]);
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

const outside = new Map<string, Promise<string[]>>();

/** Where the repository's installed packages really are; asked once, because nobody installs while a run is going on. */
function outsideOf(repository: string): Promise<string[]> {
  let found = outside.get(repository);
  if (found === undefined) outside.set(repository, (found = linkedOutside(repository)));
  return found;
}

const PATHS_MAX = 16; // each is a mount; a command line that names more is a list of data, not of programs

/** Files that a person's shell line names by their whole path, with what lies beside each. */
function namedIn(argv: readonly string[]): string[] {
  const line = /(?:^|\/)sh$/.test(argv[0] ?? '') && argv[1] === '-c' ? (argv[2] ?? '') : '';
  const paths = line.split(/[\s'"=;&|()<>]+/).filter((word) => word.startsWith('/'));
  return paths.slice(0, PATHS_MAX).map((path) => (['/', '/tmp'].includes(dirname(path)) ? path : dirname(path)));
}
