/**
 * Incrementally mirrors one directory tree into another. Each pass reads the metadata of both
 * trees, and recopies the files of only those directories that changed on either side. Changes are
 * detected by inode number and ctime, which a program cannot forge.
 */
import { createHash } from 'node:crypto';
import * as fs from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { setImmediate, setTimeout } from 'node:timers/promises';
import { direct } from '../../../../../runtime/embedded/exec.ts';
import { removeTree } from '../repository/remove-tree.ts';

/**
 * Maps each directory, relative to the root, to its "signature": a hash of the metadata of its
 * files and of their copies. If the signature is the same in the next pass, neither side has
 * changed.
 */
export type Signatures = Readonly<Record<string, string>>;

export interface MirrorRules {
  /**
   * Decides how to copy the symbolic link at `from`, which points to `target`. Returns the target
   * for the new link at `to`, or null to copy the linked file instead.
   */
  link(from: string, to: string, target: string): string | null;
  /** Whether to omit an entry. `path` is relative to the root. */
  skips(path: string): boolean;
  /**
   * For a directory of launcher scripts, such as `node_modules/.bin`, returns a function that
   * adapts their text to the copy. Such scripts are rewritten on every pass. Returns null for any
   * other directory.
   */
  launchers(directory: string): ((text: string) => string) | null;
}

const ENTRIES_PER_TURN = 256; // a few milliseconds of work before yielding to the event loop
/** Files up to this size are copied synchronously. */
const BLOCKING_BYTES_MAX = 1024 * 1024;
const LAUNCHER_BYTES_MAX = 64 * 1024;
/**
 * ctime has a granularity of up to 10 ms. Pausing this long after copying ensures that any later
 * write changes the file's ctime.
 */
const CLOCK_TICK_MS = 20;
/** Node clones a file on Linux, but ignores that request on macOS. */
const CLONE_COMMAND = process.platform === 'darwin' ? ['/bin/cp', '-c', '-p', '-R'] : null;
const CLONE_MS_MAX = 30 * 60_000;

/**
 * Runs one pass and returns the new signatures. `known` has the signatures of the previous pass.
 * Never follows links in `to`, which an untrusted program may have modified. Files are cloned
 * (reflinked) if the file system supports it, but never hard-linked.
 */
export async function mirror(
  from: string,
  to: string,
  known: Signatures,
  rules: MirrorRules,
  cloneCommand: readonly string[] | null = CLONE_COMMAND,
): Promise<Signatures> {
  const isCloned = cloneCommand !== null && (await cloneWhole(cloneCommand, from, to));
  const signatures: Record<string, string> = {};
  let entriesSinceYield = 0;
  let hasCopied = false;

  const visit = async (directory: string): Promise<void> => {
    const source = join(from, directory);
    const copy = join(to, directory);
    const entries = (tryRead(() => fs.readdirSync(source, { withFileTypes: true })) ?? []).filter(
      ({ name }) => !rules.skips(join(directory, name)),
    );
    // The entries of the copy. Those that remain after the loop no longer exist in the source, and
    // are removed.
    const extra = new Set(await ensureUsableDirectory(copy));
    const files: string[] = [];
    for (const entry of entries) {
      const sourcePath = `${source}/${entry.name}`;
      const destination = `${copy}/${entry.name}`;
      if (entry.isDirectory()) {
        await visit(join(directory, entry.name));
      } else if (entry.isFile()) {
        files.push(entry.name);
      } else if (!entry.isSymbolicLink()) {
        continue;
      } else {
        const text = rules.link(
          sourcePath,
          destination,
          resolve(dirname(sourcePath), fs.readlinkSync(sourcePath)),
        );
        if (text === null) files.push(entry.name);
        else await placeLink(text, destination);
      }
      extra.delete(entry.name);
    }
    for (const name of extra) await removeTree(join(copy, name));

    const adapt = rules.launchers(directory);
    const originals = files.map((name) => tryRead(() => fs.statSync(`${source}/${name}`)));
    const signature = (): string => {
      const copies = files.map((name) =>
        fs.lstatSync(`${copy}/${name}`, { throwIfNoEntry: false }),
      );
      const versions = [...originals, ...copies].map(
        (each) => `${each?.ino}:${each?.ctimeMs}:${each?.size}`,
      );
      return createHash('sha256')
        .update([...files, ...versions].join('\0'))
        .digest('base64url')
        .slice(0, 22);
    };
    const key = `./${directory}`;
    signatures[key] = signature();
    if (files.length > 0 && (adapt !== null || signatures[key] !== known[key])) {
      for (const [index, name] of files.entries()) {
        if (isCloned && adapt === null && isCopyOf(originals[index], `${copy}/${name}`)) continue;
        await copyFile(`${source}/${name}`, `${copy}/${name}`, originals[index], adapt);
        if (index % ENTRIES_PER_TURN === ENTRIES_PER_TURN - 1) await setImmediate();
      }
      signatures[key] = signature();
      // Launchers are rewritten on every pass, so they need no pause for their ctime.
      hasCopied ||= adapt === null;
    }
    entriesSinceYield += entries.length + 1;
    if (entriesSinceYield < ENTRIES_PER_TURN) return;
    entriesSinceYield = 0;
    await setImmediate();
  };

  await visit('');
  if (hasCopied) await setTimeout(CLOCK_TICK_MS);
  return signatures;
}

/**
 * Clones a tree of which there is no copy yet. Returns false if it did not, and the pass then
 * copies every file.
 */
async function cloneWhole(command: readonly string[], from: string, to: string): Promise<boolean> {
  if ((await ensureUsableDirectory(to)).length > 0) return false;
  const limits = { timeoutMs: CLONE_MS_MAX, keepBytes: 0, outputBytesMax: Number.MAX_SAFE_INTEGER };
  return (
    (await direct([...command, `${from}/.`, to], { cwd: to, env: {}, ...limits })).exitCode === 0
  );
}

/** The original may have changed while the tree was cloned. */
function isCopyOf(original: fs.Stats | undefined, path: string): boolean {
  const copy = fs.lstatSync(path, { throwIfNoEntry: false });
  return (
    copy?.isFile() === true &&
    copy.size === original?.size &&
    Math.abs(copy.mtimeMs - original.mtimeMs) < 1
  );
}

/** Ensures that `path` is a real directory that its owner can access, and returns its entries. */
export async function ensureUsableDirectory(path: string): Promise<string[]> {
  const found = fs.lstatSync(path, { throwIfNoEntry: false });
  if (found?.isDirectory() === true) {
    if ((found.mode & 0o700) !== 0o700) fs.chmodSync(path, 0o755);
    return fs.readdirSync(path);
  }
  if (found !== undefined) await removeTree(path);
  fs.mkdirSync(path);
  return [];
}

async function placeLink(text: string, path: string): Promise<void> {
  if (
    fs.lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink() === true &&
    fs.readlinkSync(path) === text
  ) {
    return;
  }
  await removeTree(path);
  fs.symlinkSync(text, path);
}

/** Replaces `to` with a copy of `from`. The text of a small script passes through `adapt`. */
export async function copyFile(
  from: string,
  to: string,
  original: fs.Stats | undefined,
  adapt: ((text: string) => string) | null,
): Promise<void> {
  await removeTree(to); // the old copy may have been replaced by a link to one of the user's files
  if (original === undefined) return;
  const mode = fs.constants.COPYFILE_EXCL | fs.constants.COPYFILE_FICLONE;
  try {
    const bytes =
      adapt !== null && original.size <= LAUNCHER_BYTES_MAX ? fs.readFileSync(from) : null;
    // Adapt only text files: valid UTF-8 without NUL bytes.
    if (bytes !== null && Buffer.from(bytes.toString()).equals(bytes) && !bytes.includes(0)) {
      fs.writeFileSync(to, adapt!(bytes.toString()), { flag: 'wx', mode: original.mode });
    } else if (original.size > BLOCKING_BYTES_MAX) {
      await fs.promises.copyFile(from, to, mode);
    } else {
      fs.copyFileSync(from, to, mode);
    }
    // Python bytecode and many caches depend on the mtime.
    fs.utimesSync(to, original.atimeMs / 1000, original.mtimeMs / 1000);
  } catch (error) {
    // Ignore the error if the original itself is unreadable.
    if (tryRead(() => (fs.accessSync(from, fs.constants.R_OK), true)) === true) throw error;
  }
}

/**
 * Returns undefined if the path is missing or unreadable. The user could not have used such a file
 * in the original either.
 */
function tryRead<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (['ENOENT', 'EACCES', 'EPERM'].includes((error as NodeJS.ErrnoException).code ?? '')) {
      return undefined;
    }
    throw error;
  }
}
