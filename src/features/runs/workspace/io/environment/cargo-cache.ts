/**
 * Copies compiled third-party crates between Cargo target directories, and keeps snapshots of them
 * ("seeds") for new checkouts.
 *
 * Cargo considers a local crate up to date if its sources are older than its last build, even a
 * build of another checkout. Local crates and final binaries are therefore never copied. Crates
 * from a registry or a git commit are immutable, so they are safe.
 *
 * A "build unit" is one compilation of a crate. Its files are named `<crate>-<hash>`, and its entry
 * in `.fingerprint` tells Cargo whether it is up to date. Units from different builds are never
 * mixed. Two builds of a crate can have the same name but different contents, which Cargo accepts
 * as up to date and rustc then rejects ("can't find crate").
 */
import { constants, readFileSync } from 'node:fs';
import { cp, mkdir, mkdtemp, readFile, rename, rm } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import {
  entryAt,
  namesIn,
  removeAbandoned,
  within,
} from '../../../../../runtime/embedded/paths.ts';

/**
 * Finds the Cargo workspace of `directory`: the nearest ancestor up to `top` with a lock file, or
 * failing that with a manifest.
 */
export function cargoRoot(directory: string, top: string): string | null {
  const levels: string[] = [];
  for (let at = directory; within(at, top) && !levels.includes(at); at = dirname(at)) {
    levels.push(at);
  }
  const having = (name: string): string | undefined =>
    levels.find((level) => entryAt(join(level, name)) !== null);
  return having('Cargo.lock') ?? having('Cargo.toml') ?? null;
}

/**
 * Returns the packages that the lock file in `root` takes only from a registry or git, never from a
 * local path.
 */
export async function thirdPartyCrates(root: string): Promise<ReadonlySet<string>> {
  const read = (file: string): Promise<string> =>
    readFile(join(root, file), 'utf8').catch(() => '');
  const packages = (await read('Cargo.lock')).split('[[package]]').map((text) => ({
    name: /^name = "(.+)"/m.exec(text)?.[1] ?? '',
    isLocal: !/^source = "(?:registry|sparse|git)\+/m.test(text),
  }));
  const local = new Set(packages.filter(({ isLocal }) => isLocal).map(({ name }) => name));
  return new Set(packages.map(({ name }) => name).filter((name) => !local.has(name)));
}

/**
 * Whether the project vendors its crates. Vendored crates look like registry crates, but a change
 * can edit them.
 */
export async function vendorsCrates(root: string, top: string): Promise<boolean> {
  for (let at = root; within(at, top); at = dirname(at)) {
    for (const name of ['config.toml', 'config']) {
      if (
        /\bdirectory\s*=/.test(await readFile(join(at, '.cargo', name), 'utf8').catch(() => ''))
      ) {
        return true;
      }
    }
    if (at === top) break;
  }
  return false;
}

/**
 * Copies the build units of `crates`, or of all crates if null, into `to`. `to` must contain no
 * other units.
 */
export async function copyCrates(
  from: string,
  to: string,
  crates: ReadonlySet<string> | null,
): Promise<void> {
  for (const [profile, units] of unitsIn(from, crates)) {
    const hashes = new Set(units.map(unitHash));
    // Copy the fingerprint last, because Cargo ignores a unit that has none.
    for (const part of ['deps', 'build', '.fingerprint']) {
      for (const name of namesIn(join(from, profile, part)).filter((each) =>
        hashes.has(unitHash(each)),
      )) {
        await cp(join(from, profile, part, name), join(to, profile, part, name), {
          recursive: true,
          preserveTimestamps: true,
          verbatimSymlinks: true,
          mode: constants.COPYFILE_FICLONE,
        });
      }
    }
  }
}

/** Returns the newest snapshot in `seeds`, or null. Snapshots are immutable. */
export function newestSeed(seeds: string): string | null {
  const name = snapshotsIn(seeds).at(-1);
  return name === undefined ? null : join(seeds, name);
}

/**
 * Replaces the snapshots in `seeds` with a snapshot of `target`, if `target` has new build units.
 * Safe to run from several processes.
 */
export async function saveSeed(
  target: string,
  seeds: string,
  crates: ReadonlySet<string>,
): Promise<void> {
  const newest = newestSeed(seeds);
  const known = new Set(newest === null ? [] : fingerprintsIn(newest, null));
  if (fingerprintsIn(target, crates).every((each) => known.has(each))) return;
  await mkdir(seeds, { recursive: true });
  if (process.platform === 'linux') removeAbandoned(seeds);
  const staging = await mkdtemp(join(seeds, `${process.pid}-`));
  try {
    await copyCrates(target, join(staging, 'new'), crates);
    await rename(join(staging, 'new'), join(seeds, `seed-${Date.now()}-${basename(staging)}`));
    // Rename old snapshots before deleting them, so that a reader never finds a fingerprint whose
    // files are gone.
    for (const name of snapshotsIn(seeds).slice(0, -1)) {
      await rename(join(seeds, name), join(staging, name)).catch(() => undefined);
    }
  } finally {
    await rm(staging, { recursive: true, force: true });
  }
}

const snapshotsIn = (seeds: string): string[] =>
  namesIn(seeds)
    .filter((name) => name.startsWith('seed-'))
    .toSorted();

/**
 * Lists the build units per profile directory, such as `debug`, or `<target triple>/debug` when
 * cross-compiling.
 */
function unitsIn(
  target: string,
  crates: ReadonlySet<string> | null,
): [profile: string, units: string[]][] {
  const isWanted = (unit: string): boolean =>
    crates?.has(unit.slice(0, unit.lastIndexOf('-'))) ?? true;
  return namesIn(target)
    .flatMap((name) => [
      name,
      ...(name.includes('-') ? namesIn(join(target, name)).map((below) => join(name, below)) : []),
    ])
    .filter((profile) => entryAt(join(target, profile, '.fingerprint'))?.isDirectory() === true)
    .map((profile) => [profile, namesIn(join(target, profile, '.fingerprint')).filter(isWanted)]);
}

/**
 * Returns one string for each finished build unit, with the path and content of its fingerprint
 * file. Cargo writes that file beside the unit's `.json` file, under the same name without the
 * extension.
 */
function fingerprintsIn(target: string, crates: ReadonlySet<string> | null): string[] {
  return unitsIn(target, crates)
    .flatMap(([profile, units]) => units.map((unit) => join(profile, '.fingerprint', unit)))
    .flatMap((unit) => namesIn(join(target, unit)).map((name) => join(unit, name)))
    .filter((path) => path.endsWith('.json'))
    .map((path) => path.slice(0, -'.json'.length))
    .filter((path) => entryAt(join(target, path))?.isFile() === true)
    .map((path) => `${path} ${readFileSync(join(target, path), 'utf8')}`);
}

const unitHash = (name: string): string => /-([0-9a-f]{16})(?:\.|$)/.exec(name)?.[1] ?? name;
