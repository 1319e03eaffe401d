/**
 * What the sandboxed programs of a run can see and reach: the user's repository and tools without their secrets, Skein's own code,
 * throwaway layers over dependencies and build caches, and explicit grants.
 */
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { basename, delimiter, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { work } from '../contracts/index.ts';
import { warmCaches } from '../runtime/embedded/environment/build-caches.ts';
import { credentialPaths, withoutSecrets } from '../runtime/embedded/environment/credentials.ts';
import { type Survey, survey } from '../runtime/embedded/environment/survey.ts';
import type { Sandbox } from '../runtime/embedded/exec.ts';
import { type ActivityIo, type Exec, linkedOutside, type Places } from '../runtime/embedded/index.ts';
import { realPath, within } from '../runtime/embedded/paths.ts';
import { grantsOf } from './access.ts';

export interface Confinement {
  readonly places: Places;
  readonly access?: work.Access | undefined;
}

interface Surveyed extends Survey {
  /** Where the repository's installed packages really are. */
  readonly outside: readonly string[];
}

const LAYERS_MAX = 24; // each is a mount for every program; beyond it one layer covers the whole repository

/** Returns a function that gives an activity its `io`: its programs are listed under `label` and also see the paths in `also`. */
export function confiner({
  places,
  access,
}: Confinement): (label: string, repository: string, io: ActivityIo, also?: readonly string[]) => ActivityIo {
  const surveyed = surveyor();
  return (label, repository, io, also = []) => ({
    ...io,
    exec: async (argv, { sandbox: asked, ...options }) => {
      if (asked === undefined) return io.exec(argv, { ...options, label });
      const found = await surveyed(repository);
      const { read, ports, sockets } = grantsOf(access, repository);
      const store = join(places.prepared, 'caches');
      const warm = await warmCaches(
        { store, repository, manifests: found.manifests, env: process.env },
        { ...options, sandbox: asked },
      );
      const view = viewOf(argv, options.env, asked, {
        repository,
        found,
        also: [...also, places.prepared],
        homes: [places.home],
        read,
      });
      const sandbox: Sandbox = {
        ...asked,
        ...view,
        layers: [...(asked.layers ?? []), ...dependencyLayers(repository, found, places, asked), ...warm.layers],
        caches: [...(asked.caches ?? []), ...warm.caches],
        ports: [...(asked.ports ?? []), ...ports],
        sockets: [...(asked.sockets ?? []), ...sockets],
      };
      const env = { ...(asked.mode === 'full' ? publicNpmSettings(view.hidden, store) : {}), ...options.env, ...warm.env };
      try {
        return await io.exec(argv, { ...options, label, env, sandbox });
      } finally {
        await Promise.allSettled(warm.afterwards.map((job) => job())); // a cache that cannot be kept costs time, not a verdict
      }
    },
  });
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

/** For the services of a run, which see every clone of it, also those that are not made yet. */
export function execOfServices(exec: Exec, repository: string, places: Places, run: string): Exec {
  return seeing(exec, repository, [...OWN_CODE, places.workspaces(run)], [places.home]);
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
function surveyor(): (repository: string) => Promise<Surveyed> {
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

function viewOf(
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

/** What a checkout's links lead to. Tools write caches beside their own packages, and fail where they cannot. */
function dependencyLayers(repository: string, found: Surveyed, places: Places, { writable }: Sandbox): string[] {
  const inside = found.dependencies.filter((path) => within(path, repository));
  return [
    ...(inside.length > LAYERS_MAX ? [repository] : inside),
    ...found.dependencies.filter((path) => !inside.includes(path)),
    ...found.outside.filter((path) => basename(path) === 'node_modules'),
    join(places.prepared, 'installed'),
  ].filter((path) => !writable.some((directory) => within(path, directory)));
}

/** A hidden ~/.npmrc still has to name its registries, because npm's cache is keyed by their addresses. */
function publicNpmSettings(hidden: readonly string[], store: string): Record<string, string> {
  const own = realPath(process.env.NPM_CONFIG_USERCONFIG ?? process.env.npm_config_userconfig ?? join(homedir(), '.npmrc'));
  if (own === null || !hidden.includes(own)) return {};
  const text = withoutSecrets(readFileSync(own, 'utf8'));
  const file = join(store, `npmrc-${createHash('sha256').update(text).digest('hex').slice(0, 16)}`);
  if (!existsSync(file)) {
    mkdirSync(store, { recursive: true });
    writeFileSync(`${file}.${process.pid}`, text, { mode: 0o600 });
    renameSync(`${file}.${process.pid}`, file);
  }
  return { npm_config_userconfig: file };
}

const PATHS_MAX = 16; // each is a mount; a command line that names more is a list of data, not of programs

/** Files that a person's shell line names by their whole path, with what lies beside each. */
function namedIn(argv: readonly string[]): string[] {
  const line = /(?:^|\/)sh$/.test(argv[0] ?? '') && argv[1] === '-c' ? (argv[2] ?? '') : '';
  const paths = line.split(/[\s'"=;&|()<>]+/).filter((word) => word.startsWith('/'));
  return paths.slice(0, PATHS_MAX).map((path) => (['/', '/tmp'].includes(dirname(path)) ? path : dirname(path)));
}
