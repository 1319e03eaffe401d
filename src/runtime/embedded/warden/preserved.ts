/**
 * Keeps chosen paths inside a writable directory unchanged (`Sandbox.preserved`). A mount on the path itself would not do: it needs the
 * path to exist and makes a rename over it fail. So each directory on the way to such a path is replaced by a private view, in which
 *
 *   - a preserved file is a copy and a preserved directory a layer, and neither is written back;
 *   - every other subdirectory is the real one;
 *   - every other file is a hard link or a copy, and a replacement on either side is passed to the other while the program runs.
 *
 * The real preserved paths are never reachable for writing, so a crash or a second program at the same time changes nothing.
 */
import * as fs from 'node:fs';
import { basename, dirname, join, relative, resolve } from 'node:path';
import type { Sandbox } from '../exec.ts';
import { entryAt, namesIn, realPath, removeAll, within } from '../paths.ts';
import type { Wanted } from './mount-plan.ts';

export interface Preservation {
  readonly mounts: readonly Wanted[];
  /** Writes back what may stay and removes the views, once the program has ended. Returns what could not be saved, or ''. */
  close(): string;
}

const SYNC_MS = 250; // programs that share a login must see a refreshed token before they refresh it too
const LINKS_MAX = 40; // as the kernel's limit for one path
// Of a directory that is copied for every start of a program.
const COPY_ENTRIES_MAX = 2_000;
const COPY_BYTES_MAX = 20 * 1024 * 1024;
const INCOMING = '.skein-incoming-';
/** Locks guard a rewrite that is now private, and one that was shared could not be released. */
const PRIVATE = /\.lock$|^\.skein-incoming-/;
const DATABASE = /\.(?:db|sqlite3?)$/;
const DATABASE_FILE = /\.(?:db|sqlite3?)(?:-wal|-shm|-journal)?$/;

/** `store` is a directory that no sandbox shows. Without `layers`, a preserved directory is a copy, or read-only when it is large. */
export function preserve(sandbox: Sandbox, store: string, layers: boolean): Preservation {
  const writable = sandbox.writable.map((path) => fs.realpathSync.native(path));
  const home = fs.mkdtempSync(join(store, `${process.pid}-`));
  const mounts: Wanted[] = [];
  const views: View[] = [];
  try {
    const { guarded, whole } = guardedNames(sandbox.preserved ?? [], writable);
    for (const [index, path] of [...whole].entries()) {
      const source = join(home, `copy${index}`);
      if (entryAt(path)?.isDirectory() === true) {
        mounts.push(!layers && copyIfSmall(path, source) ? { kind: 'writable', path, source } : { kind: 'layer', path });
      } else if (writable.includes(path)) {
        fs.copyFileSync(path, source);
        mounts.push({ kind: 'writable', path, source });
      }
    }
    for (const [path, names] of guarded) views.push(new View(path, join(home, String(views.length)), names));
    mounts.push(...views.map(({ real, view }): Wanted => ({ kind: 'writable', path: real, source: view })));
    mounts.push(...views.flatMap((view) => view.populate()).map((path): Wanted => ({ kind: 'writable', path, source: path })));
  } catch (error) {
    removeAll(home);
    throw error;
  }
  const timer = setInterval(() => views.forEach((view) => view.sync(false)), SYNC_MS).unref();
  return {
    mounts,
    close() {
      clearInterval(timer);
      const problems = views.flatMap((view) => view.sync(true));
      problems.push(...attempt(() => removeAll(home)));
      return problems.length === 0 ? '' : `not all of the program's state was saved: ${problems.join('; ')}`;
    },
  };
}

function copyIfSmall(from: string, to: string): boolean {
  const paths = [from];
  let bytes = 0;
  for (const path of paths) {
    const entry = entryAt(path);
    if (entry?.isDirectory() === true) for (const name of namesIn(path)) paths.push(join(path, name));
    else bytes += entry?.size ?? 0;
    if (paths.length > COPY_ENTRIES_MAX || bytes > COPY_BYTES_MAX) return false;
  }
  return attempt(() => fs.cpSync(from, to, { recursive: true, verbatimSymlinks: true })).length === 0;
}

/** `guarded`: by directory, the names in it that must not be replaced. `whole`: the preserved paths, without symbolic links. */
function guardedNames(
  preserved: readonly string[],
  writable: readonly string[],
): { guarded: Map<string, Set<string>>; whole: Set<string> } {
  const guarded = new Map<string, Set<string>>();
  const whole = new Set<string>();
  const isWritable = (path: string): boolean => writable.some((directory) => within(path, directory));
  const walk = (target: string, links: number): void => {
    let directory = '/';
    for (const name of target.split('/').filter((step) => step !== '')) {
      if ([...whole].some((path) => within(directory, path))) return;
      const path = join(directory, name);
      if (isWritable(directory)) guarded.set(directory, (guarded.get(directory) ?? new Set<string>()).add(name));
      const entry = entryAt(path);
      if (entry?.isSymbolicLink() === true) {
        if (links < LINKS_MAX) walk(resolve(directory, fs.readlinkSync(path), relative(path, target)), links + 1);
        return;
      }
      if (path !== target && entry === null && isWritable(directory)) fs.mkdirSync(path, { recursive: true, mode: 0o700 });
      else if (path === target || entry?.isDirectory() !== true) break;
      directory = path;
    }
    if (isWritable(target)) whole.add(target);
  };
  for (const path of preserved.toSorted((a, b) => a.length - b.length)) walk(resolve(path), 0);
  return { guarded, whole };
}

/** Identifies a version of a regular file; null for anything else. */
function versionOf(path: string): string | null {
  const entry = entryAt(path);
  return entry?.isFile() === true ? `${entry.dev}:${entry.ino}:${entry.size}:${entry.mtimeMs}` : null;
}

class View {
  readonly real: string;
  readonly view: string;
  readonly #guarded: ReadonlySet<string>;
  /** Names that are mounted from the real directory and need no synchronisation. */
  readonly #mounted = new Set<string>();
  /** The versions on both sides when they last agreed. */
  readonly #agreed = new Map<string, { readonly real: string | null; readonly view: string | null }>();

  constructor(real: string, view: string, guarded: ReadonlySet<string>) {
    this.real = real;
    this.view = view;
    this.#guarded = guarded;
  }

  /** Fills the view and returns the real paths to mount into it. */
  populate(): string[] {
    fs.mkdirSync(this.view, { mode: 0o700 });
    // All users of a SQLite database must share one write-ahead log, also when the last one has removed it.
    for (const name of namesIn(this.real).filter((each) => DATABASE.test(each) && !this.#guarded.has(each)))
      if (usesWriteAheadLog(join(this.real, name)))
        for (const suffix of ['-wal', '-shm'])
          attempt(() => fs.writeFileSync(join(this.real, name + suffix), '', { flag: 'wx', mode: 0o600 }));
    for (const name of namesIn(this.real).filter((each) => !PRIVATE.test(each))) {
      const [real, view] = [join(this.real, name), join(this.view, name)];
      const entry = entryAt(real);
      if (entry?.isSymbolicLink() === true) {
        if (this.#guarded.has(name) && entryAt(realPath(real) ?? real)?.isFile() === true) fs.copyFileSync(real, view);
        else fs.symlinkSync(fs.readlinkSync(real), view);
      } else if (entry?.isDirectory() === true) {
        fs.mkdirSync(view);
        this.#mounted.add(name);
      } else if (entry?.isFile() === true && this.#guarded.has(name)) fs.copyFileSync(real, view);
      else if (entry?.isFile() === true && DATABASE_FILE.test(name) && !name.endsWith('-journal')) {
        fs.writeFileSync(view, '');
        this.#mounted.add(name);
      }
    }
    this.sync(false);
    return [...this.#mounted].map((name) => join(this.real, name));
  }

  /** Passes changes in both directions; with `last`, also new directories and databases. Returns what failed. */
  sync(last: boolean): string[] {
    const names = [...new Set([...namesIn(this.real), ...namesIn(this.view)])].filter(
      (name) => !this.#guarded.has(name) && !this.#mounted.has(name) && !PRIVATE.test(name),
    );
    const databases = last ? names.filter((name) => DATABASE.test(name) && entryAt(join(this.real, name)) === null) : [];
    return names.flatMap((name) =>
      attempt(() => {
        const [real, view] = [join(this.real, name), join(this.view, name)];
        if (entryAt(view)?.isDirectory() === true) {
          if (last) inDirectory(this.real, (directory) => merge(view, join(directory, name)));
        } else if (!DATABASE_FILE.test(name)) this.#syncFile(name, real, view);
        // A database and its log are saved together, and never over one that another program has created meanwhile.
        else if (databases.includes(name.replace(/-(?:wal|shm|journal)$/, '')) && versionOf(view) !== null) put(view, real);
      }),
    );
  }

  #syncFile(name: string, real: string, view: string): void {
    const now = { real: versionOf(real), view: versionOf(view) };
    const agreed = this.#agreed.get(name) ?? { real: null, view: null };
    const [changedHere, changedThere] = [now.view !== agreed.view, now.real !== agreed.real];
    if (now.real === now.view) this.#agreed.set(name, now);
    else if (changedHere && now.view !== null && !(changedThere && isNewer(real, view))) {
      if (entryAt(real)?.isSymbolicLink() !== true) this.#agreed.set(name, { real: put(view, real), view: now.view });
    } else if (changedThere && now.real !== null) this.#agreed.set(name, { real: now.real, view: put(real, view) });
    else if (changedHere || changedThere) {
      fs.rmSync(changedThere ? view : real, { force: true });
      this.#agreed.delete(name);
    }
  }
}

const isNewer = (path: string, other: string): boolean => (entryAt(path)?.mtimeMs ?? 0) > (entryAt(other)?.mtimeMs ?? 0);

function usesWriteAheadLog(path: string): boolean {
  const header = Buffer.alloc(20);
  attempt(() => withFile(path, (fd) => fs.readSync(fd, header)));
  return header.toString('latin1', 0, 15) === 'SQLite format 3' && header[18] === 2;
}

/** Opens a regular file. The program may swap any name in its view for a link or a pipe at any moment. */
function withFile(path: string, use: (fd: number) => unknown): void {
  const fd = fs.openSync(path, fs.constants.O_RDONLY | fs.constants.O_NOFOLLOW | fs.constants.O_NONBLOCK);
  try {
    if (!fs.fstatSync(fd).isFile()) throw new Error(`${path} is not a regular file`);
    use(fd);
  } finally {
    fs.closeSync(fd);
  }
}

let incoming = 0;

/** Atomically replaces `to` with a hard link to `from`, or a copy across file systems. Returns the new version. */
function put(from: string, to: string): string | null {
  incoming += 1;
  const temporary = join(dirname(to), `${INCOMING}${process.pid}-${incoming}`);
  try {
    if (attempt(() => fs.linkSync(from, temporary)).length > 0)
      withFile(from, (fd) =>
        fs.writeFileSync(temporary, fs.readFileSync(fd), { flag: 'wx', mode: fs.fstatSync(fd).mode & 0o777 }),
      );
    const version = versionOf(temporary);
    if (version === null) throw new Error(`${basename(from)} is not a regular file`);
    fs.renameSync(temporary, to);
    return version;
  } finally {
    fs.rmSync(temporary, { force: true });
  }
}

/** Calls `use` with a path that leads to this directory even if another program replaces it with a link. */
function inDirectory(path: string, use: (pinned: string) => void): void {
  const fd = fs.openSync(path, fs.constants.O_RDONLY | fs.constants.O_DIRECTORY | fs.constants.O_NOFOLLOW);
  try {
    use(`/proc/self/fd/${fd}`);
  } finally {
    fs.closeSync(fd);
  }
}

/** Adds the directories and regular files below `from` to `to`. */
function merge(from: string, to: string): void {
  attempt(() => fs.mkdirSync(to, { mode: 0o700 }));
  inDirectory(to, (directory) => {
    for (const entry of fs.readdirSync(from, { withFileTypes: true })) {
      if (entry.isDirectory()) merge(join(from, entry.name), join(directory, entry.name));
      else if (entry.isFile()) put(join(from, entry.name), join(directory, entry.name));
    }
  });
}

/** Returns the error message, if there is one. */
function attempt(action: () => void): string[] {
  try {
    action();
    return [];
  } catch (error) {
    return [(error as Error).message];
  }
}
