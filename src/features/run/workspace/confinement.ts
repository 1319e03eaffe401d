/**
 * What the sandboxed programs of a run can see and reach: the user's repository and tools without their secrets, Skein's own code,
 * throwaway layers over dependencies and build caches, and explicit grants.
 */
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { basename, join } from 'node:path';
import type { work } from '../../../core/contracts/index.ts';
import { ActivityError } from '../../../runtime/embedded/activity.ts';
import { warmCaches } from '../adapters/environment/build-caches.ts';
import { withoutSecrets } from '../adapters/environment/credentials.ts';
import type { Sandbox } from '../../../runtime/embedded/exec.ts';
import type { ActivityIo, Places } from '../../../runtime/embedded/index.ts';
import { realPath, within } from '../../../runtime/embedded/paths.ts';
import { writeAtomicSync } from '../../../runtime/embedded/atomic-file.ts';
import { grantsOf } from './access.ts';
import { agentSandboxProblem } from './agent-sandbox.ts';
import { withPrivateCopies } from './dependency-copies.ts';
import { surveyor, type Surveyed, viewOf } from '../adapters/sandbox-paths.ts';

export interface Confinement {
  readonly places: Places;
  readonly access?: work.Access | undefined;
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
      // A run is refused for this at its start, but it may be resumed or have workers on another machine.
      const blocked = await agentSandboxProblem([{ name: basename(argv[0] ?? ''), argv: [...argv] }], asked.mode);
      if (blocked !== null)
        throw new ActivityError([blocked.what, ...blocked.details, blocked.next].join('; '), { retryable: false });
      const found = await surveyed(repository);
      const copies = await withPrivateCopies(options, asked, { repository, prepared: places.prepared });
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
        writable: [...asked.writable, ...copies.writable],
        layers: [...(asked.layers ?? []), ...dependencyLayers(repository, found, places, asked), ...warm.layers],
        caches: [...(asked.caches ?? []), ...warm.caches],
        ports: [...(asked.ports ?? []), ...ports],
        sockets: [...(asked.sockets ?? []), ...sockets],
      };
      const env = { ...(asked.mode === 'full' ? publicNpmSettings(view.hidden, store) : {}), ...copies.env, ...warm.env };
      try {
        return await io.exec(argv, { ...options, label, env, sandbox });
      } finally {
        await Promise.allSettled(warm.afterwards.map((job) => job())); // a cache that cannot be kept costs time, not a verdict
      }
    },
  });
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
    writeAtomicSync(file, text, { mode: 0o600 });
  }
  return { npm_config_userconfig: file };
}
