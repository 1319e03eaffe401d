/**
 * Copies compiled third-party crates from one Cargo target directory to another.
 * Cargo takes a local crate for fresh when its sources are older than its last build, whichever checkout that build was of. So local
 * crates are never copied, and neither are the finished binaries. A crate from a registry or a git commit cannot change.
 */
import { constants } from 'node:fs';
import { cp, readFile, rename } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { entryAt, namesIn, within } from '../paths.ts';

/** The Cargo workspace that `directory` belongs to: the nearest directory up to `top` with a lock file, else with a manifest. */
export function cargoRoot(directory: string, top: string): string | null {
  const levels: string[] = [];
  for (let at = directory; within(at, top) && !levels.includes(at); at = dirname(at)) levels.push(at);
  const having = (name: string): string | undefined => levels.find((level) => entryAt(join(level, name)) !== null);
  return having('Cargo.lock') ?? having('Cargo.toml') ?? null;
}

/** Names of the packages that the lock file in `root` takes from a registry or from git, and from nowhere else. */
export async function thirdPartyCrates(root: string): Promise<ReadonlySet<string>> {
  const read = (file: string): Promise<string> => readFile(join(root, file), 'utf8').catch(() => '');
  const packages = (await read('Cargo.lock')).split('[[package]]').map((text) => ({
    name: /^name = "(.+)"/m.exec(text)?.[1] ?? '',
    isLocal: !/^source = "(?:registry|sparse|git)\+/m.test(text),
  }));
  const local = new Set(packages.filter(({ isLocal }) => isLocal).map(({ name }) => name));
  return new Set(packages.map(({ name }) => name).filter((name) => !local.has(name)));
}

/** Vendored crates look like registry crates, but a change can edit them. */
export async function vendorsCrates(root: string, top: string): Promise<boolean> {
  for (let at = root; within(at, top); at = dirname(at)) {
    for (const name of ['config.toml', 'config'])
      if (/\bdirectory\s*=/.test(await readFile(join(at, '.cargo', name), 'utf8').catch(() => ''))) return true;
    if (at === top) break;
  }
  return false;
}

let copies = 0;

/** Adds the build units of `crates` that `to` lacks. Another process may do the same at the same time. */
export async function copyCrates(from: string, to: string, crates: ReadonlySet<string>): Promise<void> {
  // `debug`, and `<target triple>/debug` when cross-compiling.
  const profiles = namesIn(from)
    .flatMap((name) => [name, ...(name.includes('-') ? namesIn(join(from, name)).map((below) => join(name, below)) : [])])
    .filter((profile) => entryAt(join(from, profile, '.fingerprint'))?.isDirectory() === true);
  for (const profile of profiles) {
    const present = new Set(namesIn(join(to, profile, '.fingerprint')));
    const units = namesIn(join(from, profile, '.fingerprint')).filter(
      (unit) => !present.has(unit) && crates.has(unit.slice(0, unit.lastIndexOf('-'))),
    );
    const hashes = new Set(units.map(hashOf));
    // The fingerprint comes last: without it Cargo ignores the rest of a unit.
    for (const part of ['deps', 'build', '.fingerprint'])
      for (const name of namesIn(join(from, profile, part)).filter((each) => hashes.has(hashOf(each)))) {
        copies += 1;
        const [staged, target] = [join(to, profile, part, `.copy-${process.pid}-${copies}`), join(to, profile, part, name)];
        if (entryAt(target) !== null) continue;
        await cp(join(from, profile, part, name), staged, {
          recursive: true,
          preserveTimestamps: true,
          verbatimSymlinks: true,
          mode: constants.COPYFILE_FICLONE,
        });
        await rename(staged, target).catch(() => undefined); // the other process was faster
      }
  }
}

const hashOf = (name: string): string => /-([0-9a-f]{16})(?:\.|$)/.exec(name)?.[1] ?? name;
