/**
 * Determines what the sandboxed programs of a run can access: the user's repository and tools
 * without their secrets, Skein's own code, dependencies, build caches, and what the user grants
 * explicitly.
 *
 * Shared directories are exposed through "layers". A layer is an overlay mount that lets a program
 * write to a directory and discards the writes afterwards. `places.prepared` is the directory in
 * which Skein keeps installations and caches for all runs of the repository.
 */
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { basename, join } from 'node:path';
import type { work } from '../contracts/index.ts';
import { ActivityError } from '../../../runtime/embedded/activity.ts';
import { warmCaches } from './io/environment/build-caches.ts';
import { withoutSecrets } from './io/environment/credentials.ts';
import type { Sandbox } from '../../../runtime/embedded/exec.ts';
import type { ActivityIo, Places } from '../../../runtime/embedded/index.ts';
import { realPath, within } from '../../../runtime/embedded/paths.ts';
import { writeAtomicSync } from '../../../runtime/embedded/atomic-file.ts';
import { resolveGrants } from './access.ts';
import { agentSandboxProblem } from './agent-sandbox.ts';
import { withPrivateDependencies } from './private-dependencies.ts';
import { cachedSurveyor, type RepositorySurvey, sandboxVisibility } from './io/sandbox-paths.ts';

export interface Confinement {
  readonly places: Places;
  readonly access?: work.Access | undefined;
}

// Each layer costs a mount per program; above this, one layer covers the whole repository.
const LAYERS_MAX = 24;

/**
 * Returns a function that wraps an activity's `io`, so that its sandboxed programs get their
 * visible paths, layers and caches. `label` names those programs in process listings, and `also`
 * lists further paths that they may see.
 */
export function confiner({
  places,
  access,
}: Confinement): (
  label: string,
  repository: string,
  io: ActivityIo,
  also?: readonly string[],
) => ActivityIo {
  const surveyRepository = cachedSurveyor();
  return (label, repository, io, also = []) => ({
    ...io,
    exec: async (argv, { sandbox: requested, ...options }) => {
      if (requested === undefined) return io.exec(argv, { ...options, label });

      // Some agent programs have a sandbox of their own, which may not work here. That is tested
      // when a run starts, and again now, because the run may be resumed on another machine or have
      // remote workers.
      const blocked = await agentSandboxProblem(
        [{ name: basename(argv[0] ?? ''), argv: [...argv] }],
        requested.mode,
      );
      if (blocked !== null) {
        throw new ActivityError([blocked.what, ...blocked.details, blocked.next].join('; '), {
          retryable: false,
        });
      }

      // The survey lists the dependency directories, secrets and build manifests in the user's
      // working tree.
      const found = await surveyRepository(repository);
      const own = await withPrivateDependencies(options, requested, {
        repository,
        prepared: places.prepared,
      });
      const { read, ports, sockets } = resolveGrants(access, repository);

      const store = join(places.prepared, 'caches');
      // The variables and mounts that give the program warm build caches. The `afterwards` jobs
      // save or remove what it wrote.
      const warm = await warmCaches(
        { store, repository, manifests: found.manifests, env: process.env },
        { ...options, sandbox: requested },
      );

      const view = sandboxVisibility(argv, options.env, requested, {
        repository,
        found,
        also: [...also, places.prepared],
        homes: [places.home],
        read,
      });
      const sandbox: Sandbox = {
        ...requested,
        ...view,
        writable: [...requested.writable, ...own.writable],
        layers: [
          ...(requested.layers ?? []),
          ...dependencyLayers(repository, found, places, requested),
          ...warm.layers,
        ],
        caches: [...(requested.caches ?? []), ...own.layers, ...warm.caches],
        ports: [...(requested.ports ?? []), ...ports],
        sockets: [...(requested.sockets ?? []), ...sockets],
      };
      const env = {
        ...(requested.mode === 'full' ? publicNpmSettings(view.hidden, store) : {}),
        ...own.env,
        ...warm.env,
      };

      try {
        return await io.exec(argv, { ...options, label, env, sandbox });
      } finally {
        // Failing to save a cache only costs time, so it must not fail the program.
        await Promise.allSettled(warm.afterwards.map((job) => job()));
      }
    },
  });
}

/**
 * Returns the dependency directories that need a throwaway layer. Programs reach them by absolute
 * paths, and tools fail if they cannot write caches next to their packages.
 */
function dependencyLayers(
  repository: string,
  found: RepositorySurvey,
  places: Places,
  { writable }: Sandbox,
): string[] {
  const inside = found.dependencies.filter((path) => within(path, repository));
  return [
    ...(inside.length > LAYERS_MAX ? [repository] : inside),
    ...found.dependencies.filter((path) => !inside.includes(path)),
    ...found.outside.filter((path) => basename(path) === 'node_modules'),
    join(places.prepared, 'installed'),
  ].filter((path) => !writable.some((directory) => within(path, directory)));
}

/**
 * If the sandbox hides ~/.npmrc, returns the variable that points npm at a copy without secrets.
 * npm still needs the registry addresses in that file, because its cache is keyed by them.
 */
function publicNpmSettings(hidden: readonly string[], store: string): Record<string, string> {
  const userConfig = realPath(
    process.env.NPM_CONFIG_USERCONFIG ??
      process.env.npm_config_userconfig ??
      join(homedir(), '.npmrc'),
  );
  if (userConfig === null || !hidden.includes(userConfig)) return {};
  const text = withoutSecrets(readFileSync(userConfig, 'utf8'));
  const file = join(store, `npmrc-${createHash('sha256').update(text).digest('hex').slice(0, 16)}`);
  if (!existsSync(file)) {
    mkdirSync(store, { recursive: true });
    writeAtomicSync(file, text, { mode: 0o600 });
  }
  return { npm_config_userconfig: file };
}
