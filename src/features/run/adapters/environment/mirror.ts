/**
 * Keeps a directory tree equal to another one. Each pass reads the metadata of both and copies again only the files of directories
 * that changed on either side. A change shows in the inode number or the change time, which no program can set back.
 */
import { createHash } from 'node:crypto';
import * as fs from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { setImmediate, setTimeout } from 'node:timers/promises';
import { removeTree } from '../repository/remove-tree.ts';

/** By directory, relative to the top: a hash of the metadata of its files and their copies when they were last equal. */
export type Signatures = Readonly<Record<string, string>>;

export interface MirrorRules {
  /** What the copy of the symbolic link `from` at `to` points to; null puts a copy of the file behind it in its place. */
  link(from: string, to: string, goal: string): string | null;
  /** True for an entry that is left out; `path` is relative to the top. */
  skips(path: string): boolean;
  /** For a directory of launchers: how to adapt their text to the copy. They are written again in every pass. */
  launchers(directory: string): ((text: string) => string) | null;
}

const ENTRIES_PER_TURN = 256; // a few milliseconds
const BLOCKING_BYTES_MAX = 1024 * 1024;
const LAUNCHER_BYTES_MAX = 64 * 1024;
/** Change times advance in steps of up to 10 ms. After this pause no write leaves a file with the time of its copying. */
const CLOCK_TICK_MS = 20;

/** Follows no link in `to`, where a program may have left anything. Files are cloned where the file system can, never hard-linked. */
export async function mirror(from: string, to: string, known: Signatures, rules: MirrorRules): Promise<Signatures> {
  const signatures: Record<string, string> = {};
  let handled = 0;
  let hasCopied = false;

  const visit = async (directory: string): Promise<void> => {
    const [source, copy] = [join(from, directory), join(to, directory)];
    const entries = (readable(() => fs.readdirSync(source, { withFileTypes: true })) ?? []).filter(
      ({ name }) => !rules.skips(join(directory, name)),
    );
    const extra = new Set(await openDirectory(copy));
    const files: string[] = [];
    for (const entry of entries) {
      const [here, there] = [`${source}/${entry.name}`, `${copy}/${entry.name}`];
      if (entry.isDirectory()) await visit(join(directory, entry.name));
      else if (entry.isFile()) files.push(entry.name);
      else if (!entry.isSymbolicLink()) continue;
      else {
        const text = rules.link(here, there, resolve(dirname(here), fs.readlinkSync(here)));
        if (text === null) files.push(entry.name);
        else await placeLink(text, there);
      }
      extra.delete(entry.name);
    }
    for (const name of extra) await removeTree(join(copy, name));

    const adapt = rules.launchers(directory);
    const originals = files.map((name) => readable(() => fs.statSync(`${source}/${name}`)));
    const signature = (): string => {
      const copies = files.map((name) => fs.lstatSync(`${copy}/${name}`, { throwIfNoEntry: false }));
      const versions = [...originals, ...copies].map((each) => `${each?.ino}:${each?.ctimeMs}:${each?.size}`);
      return createHash('sha256')
        .update([...files, ...versions].join('\0'))
        .digest('base64url')
        .slice(0, 22);
    };
    const key = `./${directory}`;
    signatures[key] = signature();
    if (files.length > 0 && (adapt !== null || signatures[key] !== known[key])) {
      for (const [index, name] of files.entries()) {
        await copyFile(`${source}/${name}`, `${copy}/${name}`, originals[index], adapt);
        if (index % ENTRIES_PER_TURN === ENTRIES_PER_TURN - 1) await setImmediate();
      }
      signatures[key] = signature();
      hasCopied ||= adapt === null;
    }
    handled += entries.length + 1;
    if (handled < ENTRIES_PER_TURN) return;
    handled = 0;
    await setImmediate();
  };

  await visit('');
  if (hasCopied) await setTimeout(CLOCK_TICK_MS);
  return signatures;
}

/** Makes `path` a plain directory that its owner can use, and returns the names in it. */
export async function openDirectory(path: string): Promise<string[]> {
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
  if (fs.lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink() === true && fs.readlinkSync(path) === text) return;
  await removeTree(path);
  fs.symlinkSync(text, path);
}

async function copyFile(
  from: string,
  to: string,
  original: fs.Stats | undefined,
  adapt: ((text: string) => string) | null,
): Promise<void> {
  await removeTree(to); // it may have become a link to one of the user's files
  if (original === undefined) return;
  const mode = fs.constants.COPYFILE_EXCL | fs.constants.COPYFILE_FICLONE;
  try {
    const bytes = adapt !== null && original.size <= LAUNCHER_BYTES_MAX ? fs.readFileSync(from) : null;
    if (bytes !== null && Buffer.from(bytes.toString()).equals(bytes) && !bytes.includes(0))
      fs.writeFileSync(to, adapt!(bytes.toString()), { flag: 'wx', mode: original.mode });
    else if (original.size > BLOCKING_BYTES_MAX) await fs.promises.copyFile(from, to, mode);
    else fs.copyFileSync(from, to, mode);
    fs.utimesSync(to, original.atimeMs / 1000, original.mtimeMs / 1000); // Python's bytecode and many caches go by it
  } catch (error) {
    if (readable(() => (fs.accessSync(from, fs.constants.R_OK), true)) === true) throw error;
  }
}

/** Undefined for what is gone or what this user cannot read, and so could not use in the original either. */
function readable<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (['ENOENT', 'EACCES', 'EPERM'].includes((error as NodeJS.ErrnoException).code ?? '')) return undefined;
    throw error;
  }
}
