/**
 * Gives a sandboxed agent CLI a private copy of the directory that holds its settings and login.
 * The copy is the `view`, and the original is `real`. `preserved.ts` mounts the view in place of
 * the real directory, so that the program cannot change certain "guarded" entries.
 *
 * - Guarded files are copied into the view, and never written back.
 * - Subdirectories and SQLite databases are mounted from the real directory.
 * - Other files are synchronized in both directions as soon as the kernel reports a change. So the
 *   program, other agents and the user's own CLI share one login.
 *
 * `history` is the directory that stores the logs, databases and new subdirectories. It is `real`,
 * unless the program's conversation must stay private (`Sandbox.privateState`).
 */
import * as fs from 'node:fs';
import { basename, dirname, join } from 'node:path';
import type { GatedLogin } from '../exec.ts';
import { containsLogin, isSame, LoginMerge, parseEntries } from '../login-file.ts';
import { entryAt, namesIn, realPath } from '../paths.ts';
import { MirroredLocks } from './mirrored-locks.ts';
import { RefreshGate } from './refresh-gate.ts';

/** The name prefix of the temporary files with which `replace` writes atomically. */
const INCOMING = '.skein-incoming-';
const POLL_MS = 250; // polling catches changes that the kernel does not report
/** Files that are never copied: locks, lock owner files and temporary files. */
const NEVER_COPIED = /\.lock(?:$|\.)|\.tmp\.|^\.skein-incoming-/;
/**
 * Logs (this pattern) and files above `COPY_BYTES_MAX` are shared by a hard link. Other files are
 * copied, because the Codex CLI refuses to save a login file that has a second link.
 */
const LOG = /\.(?:jsonl|log)$|history$/;
const COPY_BYTES_MAX = 1024 * 1024;
const DATABASE = /\.(?:db|sqlite3?)$/;
const DATABASE_FILE = /\.(?:db|sqlite3?)(?:-wal|-shm|-journal)?$/;

/** Returns a string that changes whenever a regular file does, or null for anything else. */
export function fileVersion(path: string): string | null {
  const entry = entryAt(path);
  return entry?.isFile() === true
    ? `${entry.dev}:${entry.ino}:${entry.size}:${entry.mtimeMs}`
    : null;
}

export class StateView {
  readonly real: string;
  readonly view: string;
  readonly #history: string;
  readonly #guarded: ReadonlySet<string>;
  /** Names that are mounted from the real directory, and so need no synchronization. */
  readonly #mounted = new Set<string>();
  /** The `fileVersion` of each file on both sides, as of its last synchronization. */
  readonly #syncedVersions = new Map<
    string,
    { readonly real: string | null; readonly view: string | null }
  >();
  /**
   * The merge state of each login file. These files are merged account by account, so that the
   * newest refresh token survives.
   */
  readonly #logins = new Map<string, LoginMerge>();
  /** The resolved paths of login files that are symbolic links. */
  readonly #loginLinkTargets = new Map<string, string>();
  /** Makes a lock that is held on one side also block the other side. */
  readonly #locks: MirroredLocks;
  /** By the name of the login file. */
  readonly #gates: ReadonlyMap<string, RefreshGate>;
  readonly #watchers: { close(): void }[] = [];

  constructor(
    real: string,
    view: string,
    guarded: ReadonlySet<string>,
    history: string = real,
    gated: readonly GatedLogin[] = [],
  ) {
    this.#history = history;
    this.real = real;
    this.view = view;
    this.#guarded = guarded;
    this.#locks = new MirroredLocks(real, view);
    this.#gates = new Map(
      gated.map((login) => [basename(login.file), new RefreshGate(login, this.#locks)]),
    );
  }

  /** Fills the view, and returns the real paths to mount into it. */
  populate(): string[] {
    fs.mkdirSync(this.view, { mode: 0o700 });
    fs.mkdirSync(this.#history, { recursive: true, mode: 0o700 });
    // All users of a SQLite database must share one write-ahead log. Its files can be mounted only
    // if they exist, so recreate them if the last user removed them.
    for (const name of namesIn(this.#history).filter(
      (each) => DATABASE.test(each) && !this.#guarded.has(each),
    )) {
      if (usesWriteAheadLog(join(this.#history, name))) {
        for (const suffix of ['-wal', '-shm']) {
          collectErrors(() =>
            fs.writeFileSync(join(this.#history, name + suffix), '', { flag: 'wx', mode: 0o600 }),
          );
        }
      }
    }
    for (const name of this.#names().filter((each) => !NEVER_COPIED.test(each))) {
      const real = this.#storedAt(name);
      const view = join(this.view, name);
      const entry = entryAt(real);
      if (entry?.isSymbolicLink() === true) {
        // A link to a guarded file becomes a copy. A link to a login file is synchronized with its
        // target. Any other link stays a link.
        if (this.#guarded.has(name) && entryAt(realPath(real) ?? real)?.isFile() === true) {
          fs.copyFileSync(real, view);
        } else if (containsLogin(readLoginEntries(realPath(real) ?? real))) {
          this.#loginLinkTargets.set(name, realPath(real)!);
        } else {
          fs.symlinkSync(fs.readlinkSync(real), view);
        }
      } else if (entry?.isDirectory() === true) {
        fs.mkdirSync(view);
        this.#mounted.add(name);
      } else if (entry?.isFile() === true && this.#guarded.has(name)) {
        fs.copyFileSync(real, view);
      } else if (
        entry?.isFile() === true &&
        DATABASE_FILE.test(name) &&
        !name.endsWith('-journal')
      ) {
        fs.writeFileSync(view, '');
        this.#mounted.add(name);
      }
    }
    this.#sync(false);
    return [...this.#mounted].map((name) => this.#storedAt(name));
  }

  #names(): string[] {
    return [
      ...new Set(
        [...new Set([this.real, this.#history, this.view])].flatMap((directory) =>
          namesIn(directory),
        ),
      ),
    ];
  }

  /** Returns the path outside the view at which an entry is stored. */
  #storedAt(name: string): string {
    const inHistory = join(this.#history, name);
    if (this.#history === this.real || this.#guarded.has(name)) return join(this.real, name);
    return LOG.test(name) || DATABASE_FILE.test(name) || entryAt(inHistory) !== null
      ? inHistory
      : join(this.real, name);
  }

  /** The login files found so far. */
  get logins(): { readonly real: string; readonly copy: string }[] {
    return [...this.#logins.keys()].map((name) => ({
      real: this.#loginLinkTargets.get(name) ?? join(this.real, name),
      copy: join(this.view, name),
    }));
  }

  /** Keeps both sides synchronized until `close`. */
  follow(): void {
    const timer = setInterval(() => this.#sync(false), POLL_MS).unref();
    this.#watchers.push({ close: () => clearInterval(timer) });
    let isPending = false;
    const changed = (_: string, name: string | null): void => {
      if (isPending || (name !== null && (DATABASE_FILE.test(name) || LOG.test(name)))) return;
      isPending = true;
      setImmediate(() => {
        isPending = false;
        if (this.#watchers.length > 0) this.#sync(false);
      });
    };
    // If the user's limit on file watches is reached, polling still works.
    for (const path of [this.real, this.view]) {
      collectErrors(() =>
        this.#watchers.push(
          fs.watch(path, { persistent: false }, changed).on('error', () => undefined),
        ),
      );
    }
  }

  /**
   * Saves the program's changes, however it ended, and releases its locks. Returns the error
   * messages.
   */
  close(): string[] {
    for (const watcher of this.#watchers.splice(0)) watcher.close();
    const problems = this.#sync(true);
    this.#locks.close();
    for (const gate of this.#gates.values()) collectErrors(() => gate.endTurn());
    return problems;
  }

  /**
   * Synchronizes both directions. If `isFinal` is true, the program has ended, and the directories
   * and databases that it created are saved too. Returns the error messages.
   */
  #sync(isFinal: boolean): string[] {
    const afterSync: (() => void)[] = [];
    for (const gate of this.#gates.values()) collectErrors(() => afterSync.push(gate.advance()));
    // Mirror each held lock to the other side. `release` removes the mirrors of locks that are no
    // longer held, so it is called only after the files are synchronized. Locks on guarded files
    // are not mirrored, because they protect only a private copy.
    const release = this.#locks.take(
      this.#names().filter(
        (name) => name.endsWith('.lock') && !this.#guarded.has(basename(name, '.lock')),
      ),
    );
    const names = this.#names().filter(
      (name) => !this.#guarded.has(name) && !this.#mounted.has(name) && !NEVER_COPIED.test(name),
    );
    const newDatabases = isFinal
      ? names.filter((name) => DATABASE.test(name) && entryAt(this.#storedAt(name)) === null)
      : [];
    const problems = names.flatMap((name) =>
      collectErrors(() => {
        const real = this.#storedAt(name);
        const view = join(this.view, name);
        if (entryAt(view)?.isDirectory() === true) {
          if (isFinal) {
            inDirectory(this.#history, (directory) => copyTree(view, join(directory, name)));
          }
        } else if (!DATABASE_FILE.test(name)) {
          this.#syncFile(name, this.#loginLinkTargets.get(name) ?? real, view);
        }
        // A new database is saved together with its log files, and never over a database that
        // another program has created meanwhile.
        else if (
          newDatabases.includes(name.replace(/-(?:wal|shm|journal)$/, '')) &&
          fileVersion(view) !== null
        ) {
          copyOrLink(view, real);
        }
      }),
    );
    for (const finish of afterSync) collectErrors(finish);
    release();
    return problems;
  }

  /**
   * Copies a change or deletion of one file to the other side. If both sides changed, the newer
   * file wins, and a change wins over a deletion.
   */
  #syncFile(name: string, real: string, view: string): void {
    const versions = { real: fileVersion(real), view: fileVersion(view) };
    const synced = this.#syncedVersions.get(name) ?? { real: null, view: null };
    const viewChanged = versions.view !== synced.view;
    const realChanged = versions.real !== synced.real;
    if (!viewChanged && !realChanged) return;
    if (this.#syncLogin(name, { real, view }, versions)) return;
    if (versions.real === versions.view) {
      this.#syncedVersions.set(name, versions);
    } else if (viewChanged && versions.view !== null && !(realChanged && isNewer(real, view))) {
      if (entryAt(real)?.isSymbolicLink() !== true) {
        this.#syncedVersions.set(name, { real: copyOrLink(view, real), view: versions.view });
      }
    } else if (realChanged && versions.real !== null) {
      this.#syncedVersions.set(name, { real: versions.real, view: copyOrLink(real, view) });
    } else if (viewChanged || realChanged) {
      fs.rmSync(realChanged ? view : real, { force: true });
      this.#syncedVersions.delete(name);
    }
  }

  /**
   * Merges a login file. Returns false if the file should instead be synchronized like any other:
   * it is not a login, or the user has removed it.
   */
  #syncLogin(
    name: string,
    paths: Readonly<Record<Side, string>>,
    versions: Readonly<Record<Side, string | null>>,
  ): boolean {
    const contents = { real: readLoginEntries(paths.real), view: readLoginEntries(paths.view) };
    if (
      versions.real === null ||
      !(this.#logins.has(name) || containsLogin(contents.real) || containsLogin(contents.view))
    ) {
      return false;
    }
    // Unparsable content means that a program is still rewriting the file in place.
    if (contents.real === null || (contents.view === null && versions.view !== null)) return true;
    const login = this.#logins.get(name) ?? new LoginMerge();
    this.#logins.set(name, login);
    const merged = login.merge(contents.real, contents.view ?? {});
    this.#gates.get(name)?.announce(merged);
    const saved = { ...versions };
    for (const side of ['real', 'view'] as const) {
      if (isSame(contents[side], merged)) continue;
      saved[side] = replace(paths[side], (temporary) => {
        fs.writeFileSync(temporary, JSON.stringify(merged, null, 2), {
          flag: 'wx',
          mode: 0o600,
          flush: side === 'real',
        });
        if (fileVersion(paths[side]) !== versions[side]) {
          throw new Error(`${name} changed while it was being saved`);
        }
      });
    }
    login.agree(merged, contents.real);
    this.#syncedVersions.set(name, saved);
    return true;
  }
}

type Side = 'real' | 'view';

/**
 * Parses a file as a JSON object. Returns null if it is missing, too large or not such an object.
 */
export function readLoginEntries(path: string): ReturnType<typeof parseEntries> {
  let text = '';
  if ((entryAt(path)?.size ?? Infinity) <= COPY_BYTES_MAX) {
    collectErrors(() => withFile(path, (fd) => (text = fs.readFileSync(fd, 'utf8'))));
  }
  return parseEntries(text);
}

export const isNewer = (path: string, other: string): boolean =>
  (entryAt(path)?.mtimeMs ?? 0) > (entryAt(other)?.mtimeMs ?? 0);

function usesWriteAheadLog(path: string): boolean {
  const header = Buffer.alloc(20);
  collectErrors(() => withFile(path, (fd) => fs.readSync(fd, header)));
  // Byte 18 of the header is 2 in WAL mode.
  return header.toString('latin1', 0, 15) === 'SQLite format 3' && header[18] === 2;
}

/**
 * Opens a regular file safely. The program may replace any name in its view with a link or a pipe
 * at any moment.
 */
function withFile(path: string, use: (fd: number) => unknown): void {
  const fd = fs.openSync(
    path,
    fs.constants.O_RDONLY | fs.constants.O_NOFOLLOW | fs.constants.O_NONBLOCK,
  );
  try {
    if (!fs.fstatSync(fd).isFile()) throw new Error(`${path} is not a regular file`);
    use(fd);
  } finally {
    fs.closeSync(fd);
  }
}

let incoming = 0;

/** Atomically replaces `to` with a copy of `from` or a hard link to it. Returns the new version. */
function copyOrLink(from: string, to: string): string | null {
  return replace(to, (temporary) => {
    const isShared = LOG.test(from) || (entryAt(from)?.size ?? 0) > COPY_BYTES_MAX;
    if (isShared && collectErrors(() => fs.linkSync(from, temporary)).length === 0) return;
    withFile(from, (fd) => {
      const { mode, atime, mtime } = fs.fstatSync(fd);
      fs.writeFileSync(temporary, fs.readFileSync(fd), { flag: 'wx', mode: mode & 0o777 });
      // Keep the mtime, so the later change wins regardless of when it was copied.
      fs.lutimesSync(temporary, atime, mtime);
    });
  });
}

/** Atomically replaces `path` with the file that `write` creates. Returns the new version. */
export function replace(path: string, write: (temporary: string) => void): string | null {
  incoming += 1;
  const temporary = join(dirname(path), `${INCOMING}${process.pid}-${incoming}`);
  try {
    write(temporary);
    const version = fileVersion(temporary);
    if (version === null) throw new Error(`${basename(path)} is not a regular file`);
    fs.renameSync(temporary, path);
    return version;
  } finally {
    fs.rmSync(temporary, { force: true });
  }
}

/**
 * Calls `use` with a path that stays bound to this directory even if another program replaces it
 * with a link.
 */
export function inDirectory(path: string, use: (pinned: string) => void): void {
  const fd = fs.openSync(
    path,
    fs.constants.O_RDONLY | fs.constants.O_DIRECTORY | fs.constants.O_NOFOLLOW,
  );
  try {
    use(`/proc/self/fd/${fd}`);
  } finally {
    fs.closeSync(fd);
  }
}

/** Copies the directories and regular files below `from` into `to`. */
function copyTree(from: string, to: string): void {
  collectErrors(() => fs.mkdirSync(to, { mode: 0o700 }));
  inDirectory(to, (directory) => {
    for (const entry of fs.readdirSync(from, { withFileTypes: true })) {
      if (entry.isDirectory()) copyTree(join(from, entry.name), join(directory, entry.name));
      else if (entry.isFile()) copyOrLink(join(from, entry.name), join(directory, entry.name));
    }
  });
}

/** Runs an action. Returns its error message in an array, or an empty array on success. */
export function collectErrors(action: () => void): string[] {
  try {
    action();
    return [];
  } catch (error) {
    return [(error as Error).message];
  }
}
