/**
 * Helpers for reading a checkout's dependency manifests. An agent may have written them, so only
 * regular files are read, and never through a link that leaves the checkout.
 */
import { type Dirent, readdirSync, statSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join, posix } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { parseJsonObject } from '../../../../../../core/kernel/parse-json.ts';
import { realPath, within } from '../../../../../../runtime/embedded/paths.ts';
import type { InstallContext } from './request.ts';

export type Table = Readonly<Record<string, unknown>>;

/** Returns the value if it is a plain object, and an empty object otherwise. */
export const table = (value: unknown): Table =>
  typeof value === 'object' && value !== null && !Array.isArray(value) ? (value as Table) : {};

/** Returns the parent directory, or '' for a path at the root. */
export const parentDirectory = (path: string): string => posix.dirname(path).replace(/^\.$/, '');

/**
 * Reads a file under the directory `top`, which must be a real path without symbolic links. Returns
 * null if there is no such file.
 */
export async function readCheckoutBytes(top: string, path: string): Promise<Buffer | null> {
  try {
    const real = realPath(join(top, path));
    return real !== null && within(real, top) && statSync(real).isFile()
      ? await readFile(real)
      : null;
  } catch {
    return null;
  }
}

/**
 * Reads a file as text with LF line endings and no byte order mark, so that a checkout and a
 * working tree compare equal.
 */
export async function readCheckoutText(top: string, path: string): Promise<string | null> {
  return (
    (await readCheckoutBytes(top, path))
      ?.toString('utf8')
      .replace(/^\uFEFF/, '')
      .replaceAll('\r\n', '\n') ?? null
  );
}

/** Returns null unless the text is a JSON object. */
export function parseObject(text: string | null): Table | null {
  return parseJsonObject(text ?? '');
}

/** Lists the checkout's files that match `name`, excluding test fixtures and vendored code. */
export function findManifests({ files }: InstallContext, name: RegExp): string[] {
  return files.filter(
    (path) =>
      name.test(path) && !/(^|\/)(_{0,2}fixtures?_{0,2}|testdata|vendor|third_party)\//.test(path),
  );
}

/** Returns the `paths` whose text differs between the checkout and the user's working tree. */
export async function changedManifests(
  { clone, repository }: InstallContext,
  paths: readonly string[],
): Promise<string[]> {
  const same = await Promise.all(
    paths.map(
      async (path) =>
        (await readCheckoutText(clone, path)) === (await readCheckoutText(repository, path)),
    ),
  );
  return paths.filter((_, at) => !same[at]);
}

/** Limits on the search for projects: the directory depth and the number of directories. */
const DEPTH_MAX = 5;
const DIRECTORIES_MAX = 20_000;

/** Lists a checkout's files, sorted, for the manifest search. Skips `node_modules` and `.git`. */
export async function projectFiles(top: string): Promise<string[]> {
  const files: string[] = [];
  const queue = [{ directory: '', depth: 0 }];
  for (const [at, { directory, depth }] of queue.entries()) {
    // The directories are read synchronously, which takes a quarter of the CPU time and matters
    // because every checkout is walked. To keep the event loop responsive, yield after every 100
    // directories.
    if (at % 100 === 99) await setImmediate();
    for (const entry of entriesIn(join(top, directory))) {
      const path = directory === '' ? entry.name : `${directory}/${entry.name}`;
      if (!entry.isDirectory()) {
        files.push(path);
      } else if (
        entry.name !== 'node_modules' &&
        entry.name !== '.git' &&
        depth < DEPTH_MAX &&
        queue.length <= DIRECTORIES_MAX
      ) {
        queue.push({ directory: path, depth: depth + 1 });
      }
    }
  }
  return files.toSorted();
}

export function entriesIn(directory: string): Dirent[] {
  try {
    return readdirSync(directory, { withFileTypes: true });
  } catch {
    return [];
  }
}
