/**
 * A cache of dependency installations, keyed by the hash of their inputs. It lives in
 * `<prepared>/installed`, where `prepared` is Skein's cache directory.
 *
 * Each installation is built in a directory of its own, and is then published as a symbolic link
 * named by its key. Concurrent or crashed installations therefore need no lock. The directory is
 * never moved, because tools record absolute paths. Only the installer can write to it. Agents and
 * checks see it through an overlay mount that discards their writes.
 */
import { createHash } from 'node:crypto';
import {
  lstat,
  lutimes,
  mkdir,
  mkdtemp,
  readdir,
  readlink,
  realpath,
  rm,
  symlink,
} from 'node:fs/promises';
import { basename, join } from 'node:path';
import { removeAll } from '../../../../../../runtime/embedded/paths.ts';
import type { DependencyProblem, InstallContext } from './request.ts';

export type Installation =
  | { readonly ok: true; readonly directory: string }
  | { readonly ok: false; readonly problem: DependencyProblem };

/** Installs into `directory`. Returns null on success. */
type Build = (directory: string) => Promise<DependencyProblem | null>;

const DAY_MS = 24 * 3_600_000;
const UNUSED_MS_MAX = 14 * DAY_MS;
/**
 * How many recently used installations are kept for up to `UNUSED_MS_MAX`. Any others are removed
 * after a day without use, since each may be as large as the user's own installation.
 */
const KEPT_MAX = 4;

export function installationKey(inputs: Iterable<string | Uint8Array>): string {
  const hash = createHash('sha256').update(`${process.platform} ${process.arch}`);
  for (const input of inputs) hash.update(`\0${input.length}\0`).update(input);
  return hash.digest('hex').slice(0, 32);
}

/** Returns the directory of a finished installation and marks it as used, or returns null. */
export async function findInstallation(
  { prepared }: InstallContext,
  key: string,
): Promise<string | null> {
  const link = join(prepared, 'installed', key);
  const directory = await realpath(link).catch(() => null);
  if (directory !== null) await lutimes(link, new Date(), new Date()).catch(() => undefined);
  return directory;
}

const building = new Map<string, Promise<unknown>>();

/** Builds the installation unless it exists. Failures are not cached. */
export async function installOnce(
  request: InstallContext,
  key: string,
  build: Build,
): Promise<Installation> {
  const link = join(request.prepared, 'installed', key);
  // Callers with the same key run one at a time. They do not share one promise, because their
  // network access may differ and any caller may be cancelled.
  const turn = (building.get(link) ?? Promise.resolve()).then(async (): Promise<Installation> => {
    const directory = await findInstallation(request, key);
    return directory === null
      ? publish(join(request.prepared, 'installed'), key, build)
      : { ok: true, directory };
  });
  const settled = turn.catch(() => undefined);
  building.set(link, settled);
  try {
    return await turn;
  } finally {
    if (building.get(link) === settled) building.delete(link);
  }
}

async function publish(storeDirectory: string, key: string, build: Build): Promise<Installation> {
  await mkdir(storeDirectory, { recursive: true });
  await prune(storeDirectory);
  const directory = await realpath(await mkdtemp(join(storeDirectory, `${key}-`)));
  let published: string | null = null;
  try {
    const problem = await build(directory);
    if (problem !== null) return { ok: false, problem };
    await symlink(basename(directory), join(storeDirectory, key)).catch(
      (error: NodeJS.ErrnoException) => {
        // EEXIST means that another process published first.
        if (error.code !== 'EEXIST') throw error;
      },
    );
    published = await realpath(join(storeDirectory, key));
    return { ok: true, directory: published };
  } finally {
    if (published !== directory) removeAll(directory);
  }
}

/** Removes unused installations, dangling links and the leftovers of crashed installations. */
async function prune(storeDirectory: string): Promise<void> {
  const entries = await Promise.all(
    (await readdir(storeDirectory)).map(async (name) => ({
      name,
      ageMs:
        Date.now() -
        ((await lstat(join(storeDirectory, name)).catch(() => null))?.mtimeMs ?? Date.now()),
      target: await readlink(join(storeDirectory, name)).catch(() => null),
    })),
  );
  const used = new Set<string | null>();
  for (const { name, ageMs, target } of entries
    .filter((entry) => entry.target !== null)
    .toSorted((a, b) => a.ageMs - b.ageMs)) {
    const isWanted = ageMs < DAY_MS || (ageMs < UNUSED_MS_MAX && used.size < KEPT_MAX);
    if (isWanted && (await realpath(join(storeDirectory, name)).catch(() => null)) !== null) {
      used.add(target);
    } else {
      await rm(join(storeDirectory, name), { force: true });
    }
  }
  // Remove the directories that no remaining link points to. A recent one may still be under
  // construction.
  for (const { name, ageMs, target } of entries) {
    if (target === null && !used.has(name) && ageMs > DAY_MS) removeAll(join(storeDirectory, name));
  }
}
