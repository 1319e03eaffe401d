/**
 * Decides what a program sees at each path of the full Linux sandbox. The plan is a list of mounts
 * on top of a read-only root, with parents before children, so that the most specific entry wins.
 * Both backends (util-linux and bubblewrap) apply the same plan.
 */
import { realpathSync, statSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import type { CacheLayer, Sandbox } from '../exec.ts';
import { entryAt, realPath, within } from '../paths.ts';
import { listeningSockets } from './host-sockets.ts';
import type { Mount } from './mount-table.ts';

export type RequestedMount =
  /** `source` appears at `path`. */
  | { readonly kind: 'writable' | 'read-only'; readonly path: string; readonly source: string }
  /**
   * An overlay that accepts writes without changing the real directory. They are discarded, unless
   * `cache` keeps them on disk.
   */
  | { readonly kind: 'layer'; readonly path: string; readonly cache?: CacheLayer }
  /** `hidden` is empty and read-only, and `temp` is empty and writable. */
  | { readonly kind: 'hidden' | 'temp'; readonly path: string };

export type PlannedMount = RequestedMount & {
  readonly isDirectory: boolean;
  /** The entry for the nearest ancestor directory that has one. */
  readonly parent: PlannedMount | undefined;
};

/** Services may create sockets in /run at any time, so all of it is hidden except these paths. */
const KEPT_IN_RUN = [
  // Name resolution and user lookup.
  'systemd/resolve', 'systemd/userdb', 'nscd', 'avahi-daemon', 'resolvconf',
  // Programs and libraries of NixOS, Guix and container hosts, removable disks, and the container
  // marker file.
  'current-system', 'booted-system', 'opengl-driver', 'wrappers', 'host/usr', 'media', '.containerenv',
].map((name) => `/run/${name}`); // prettier-ignore
/** The lookup services whose sockets stay reachable. */
const RESOLVERS = KEPT_IN_RUN.slice(0, 4);

/**
 * Builds the plan. `mounts` are the machine's existing mounts. If `layers` is false, overlays are
 * unsupported and become read-only mounts.
 *
 * If several requests name the same path, the first in `wanted` wins. The `extra` requests come
 * first, and so override those from `sandbox`. The exception is an extra request that only makes a
 * real path writable (`isPassedThrough`), which comes last.
 */
export function mountPlan(
  sandbox: Sandbox,
  extra: readonly RequestedMount[],
  mounts: readonly Mount[],
  layers: boolean,
): PlannedMount[] {
  const existing = (paths: readonly string[] = []): string[] =>
    paths.flatMap((path) => realPath(path) ?? []);
  const writable = sandbox.writable.map((path) => realpathSync.native(path));
  const home = existing(sandbox.home === undefined ? [] : [sandbox.home]).filter(
    (path) => !writable.some((directory) => within(path, directory)),
  );
  const grantedSockets = (sandbox.sockets ?? []).flatMap(pathVariants);
  const readable = [...(sandbox.readable ?? []), ...KEPT_IN_RUN, '/etc/resolv.conf'].flatMap(
    pathVariants,
  );
  const wanted: RequestedMount[] = [
    ...extra.filter((entry) => !isPassedThrough(entry)),
    ...writable.map((path): RequestedMount => ({ kind: 'writable', path, source: path })),
    { kind: 'temp', path: '/tmp' },
    ...existing(['/run', ...(sandbox.hidden ?? [])]).map((path): RequestedMount => ({
      kind: 'hidden',
      path,
    })),
    ...(sandbox.caches ?? []).map((cache): RequestedMount => ({
      kind: 'layer',
      path: realpathSync.native(cache.path),
      cache,
    })),
    ...[...home, ...existing(sandbox.layers)].map((path): RequestedMount => ({
      kind: 'layer',
      path,
    })),
    ...extra.filter(isPassedThrough),
  ];
  // Requests that apply only if a condition on their parent entry holds.
  const conditional = new Map<RequestedMount, (parent: PlannedMount | undefined) => boolean>();
  const addConditional = (
    entry: RequestedMount,
    when: (parent: PlannedMount | undefined) => boolean,
  ): void => {
    wanted.push(entry);
    conditional.set(entry, when);
  };
  const readOnlyMount = (path: string): RequestedMount => ({
    kind: 'read-only',
    path,
    source: realPath(path) ?? path,
  });
  // Bind a real path again wherever its parent entry would mask it:
  // - A `hidden` or `temp` parent is empty, and masks everything.
  // - An overlay masks sockets, which cannot be reached through it. It also masks the machine's
  //   mounts below its directory.
  for (const path of grantedSockets) {
    addConditional(
      readOnlyMount(path),
      (parent) => isEmptyMount(parent) || parent?.kind === 'layer',
    );
  }
  for (const { path } of mounts.filter((mount) => mount.reachable)) {
    addConditional(
      readOnlyMount(path),
      (parent) => parent?.kind === 'layer' && entryAt(path) !== null,
    );
  }
  for (const path of new Set(readable)) addConditional(readOnlyMount(path), isEmptyMount);
  // Hide the machine's other sockets, because a read-only mount does not prevent connecting to
  // them.
  for (const path of listeningSockets()) {
    if (
      grantedSockets.includes(path) ||
      within(path, '/tmp') ||
      RESOLVERS.some((resolver) => within(path, resolver))
    ) {
      continue;
    }
    addConditional(
      { kind: 'hidden', path },
      (parent) => parent === undefined || parent.kind === 'read-only',
    );
  }

  const plan = new Map<string, PlannedMount>();
  const decided = new Set<string>();
  const nearestEntryAbove = (path: string): PlannedMount | undefined =>
    path === '/' ? undefined : (plan.get(dirname(path)) ?? nearestEntryAbove(dirname(path)));
  // Shorter paths come first, so that each entry's parent is already decided.
  for (const requested of wanted.toSorted((a, b) => a.path.length - b.path.length)) {
    const { path } = requested;
    if (decided.has(path) || path === '/' || within(path, '/dev') || within(path, '/proc')) {
      continue;
    }
    const parent = nearestEntryAbove(path);
    const entry =
      requested.kind === 'layer' && !layers && requested.cache?.source === undefined
        ? readOnlyMount(path)
        : requested;
    // Undefined for an unconditional request. Such a request is skipped below if its parent already
    // gives the same result.
    const applies = conditional.get(requested)?.(parent);
    if (applies === false) continue;
    // Even if no mount is needed, so that a later entry for the path cannot override it.
    decided.add(path);
    if (
      applies === undefined &&
      !needsMount(entry, parent) &&
      !mounts.some((mount) => mount.path === path && parent?.kind === 'layer')
    ) {
      continue;
    }
    const isDirectory = statSync('source' in entry ? entry.source : path, {
      throwIfNoEntry: false,
    })?.isDirectory();
    if (isDirectory !== undefined) plan.set(path, { ...entry, isDirectory, parent });
  }
  return [...plan.values()];
}

const isPassedThrough = (entry: RequestedMount): boolean =>
  entry.kind === 'writable' && entry.source === entry.path;
const isEmptyMount = (entry: PlannedMount | undefined): boolean =>
  entry?.kind === 'hidden' || entry?.kind === 'temp';

/**
 * Whether the entry needs a mount of its own. It does not if the program would see the same thing
 * through the parent entry.
 */
function needsMount(entry: RequestedMount, parent: PlannedMount | undefined): boolean {
  switch (entry.kind) {
    case 'writable':
      return (
        parent?.kind !== 'writable' || parent.source !== parent.path || entry.source !== entry.path
      );
    case 'read-only':
      return parent !== undefined && parent.kind !== 'read-only';
    case 'layer':
      return parent?.kind !== 'layer' || entry.cache !== undefined;
    case 'hidden':
      return !isEmptyMount(parent);
    case 'temp':
      return true;
  }
}

/**
 * Returns the path with symbolic links resolved. If the given path goes through a link in /tmp or
 * /run, it is returned too: the sandbox replaces those directories, so the link would be missing.
 */
function pathVariants(path: string): string[] {
  const real = path.startsWith('/') ? realPath(path) : null;
  if (real === null) return [];
  const givenPath = resolve(path).replace(/^\/var\/run\//, '/run/');
  return givenPath !== real && (within(givenPath, '/tmp') || within(givenPath, '/run'))
    ? [real, givenPath]
    : [real];
}
