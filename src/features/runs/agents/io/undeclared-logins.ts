/**
 * Preserves the login of an agent program whose state folder Skein does not know, because the
 * program has no built-in configuration (preset) and no `state:` setting. The sandbox discards
 * writes to HOME. But a refresh token is single-use, so discarding the new token that replaces it
 * would log the user out.
 *
 * The login folder therefore gets an overlay: the program's writes go to a separate directory on
 * disk, which this process can read. Only refreshed tokens are copied from there to the user's
 * file.
 */
import { mkdirSync, mkdtempSync, readdirSync } from 'node:fs';
import { homedir } from 'node:os';
import { basename, join, relative } from 'node:path';
import { credentialPaths } from '../../workspace/io/environment/credentials.ts';
import type { CacheLayer } from '../../../../runtime/embedded/exec.ts';
import { containsLogin } from '../../../../runtime/embedded/login-file.ts';
import { namesIn, realPath, removeAll, within } from '../../../../runtime/embedded/paths.ts';
import { recordCopies, saveTokens } from '../../../../runtime/embedded/supervisor/login-copies.ts';
import { layersOnDisk, viewStore } from '../../../../runtime/embedded/supervisor/sandbox.ts';
import {
  collectErrors,
  readLoginEntries,
} from '../../../../runtime/embedded/supervisor/state-view.ts';

type Env = Readonly<Record<string, string | undefined>>;

export interface LoginFolder {
  /** Absolute, with symbolic links resolved. */
  readonly path: string;
  /** Its login files, relative to `path`. */
  readonly files: readonly string[];
}

export interface LoginLayers {
  /**
   * The overlays to add to the sandbox. Each has the folder's `path`, and the `scratch` directory
   * that receives its writes.
   */
  readonly caches: readonly CacheLayer[];
  /**
   * Saves the tokens one last time and removes the overlays. Call it after the program has exited.
   */
  close(): void;
}

const POLL_MS = 100;
/**
 * A subfolder with more entries than this is assumed to contain sessions or a cache, and is not
 * searched.
 */
const ENTRIES_MAX = 64;

/**
 * Finds login folders by guessing their names from the words in `argv`: for `myagent`, it tries
 * folders such as `~/.myagent` and `~/.config/myagent`. Files that the sandbox hides or that are
 * already `writable` are excluded.
 */
export function findUndeclaredLogins(
  argv: readonly string[],
  env: Env,
  writable: readonly string[],
): LoginFolder[] {
  const home = env.HOME ?? homedir();
  const words = argv
    .flatMap((argument) => argument.split(/[\s'";&|()]+/))
    .map((word) => basename(word));
  const bases = [
    env.XDG_CONFIG_HOME || join(home, '.config'),
    env.XDG_DATA_HOME || join(home, '.local', 'share'),
  ];
  const paths = [...new Set(words)]
    .filter((word) => /^\w[\w.-]*$/.test(word) && !['cache', 'config', 'local'].includes(word))
    .flatMap((name) => [join(home, `.${name}`), ...bases.map((base) => join(base, name))])
    .flatMap((path) => realPath(path) ?? []);
  if (paths.length === 0) return [];
  const excluded = [
    ...credentialPaths(env, null),
    ...writable.map((path) => realPath(path) ?? path),
  ];
  const isAllowed = (path: string): boolean => !excluded.some((other) => within(path, other));
  return [...new Set(paths)]
    .map((path) => ({
      path,
      files: findLoginFiles(path, 1).flatMap((file) =>
        isAllowed(file) ? relative(path, file) : [],
      ),
    }))
    .filter(({ files }) => files.length > 0);
}

/**
 * Creates the overlays and polls them for refreshed tokens. Returns null if there are no folders or
 * the machine does not support on-disk overlays.
 */
export async function followLogins(folders: readonly LoginFolder[]): Promise<LoginLayers | null> {
  if (folders.length === 0 || !(await layersOnDisk(viewStore()))) return null;
  // `viewStore()` is a private directory that no sandbox can see.
  const overlayDirectory = mkdtempSync(join(viewStore(), `${process.pid}-`));
  const caches = folders.map(({ path }, index) => ({
    path,
    scratch: join(overlayDirectory, String(index)),
  }));
  for (const { scratch } of caches) mkdirSync(scratch);
  // An overlay keeps written files in its `upper` directory. `recordCopies` saves the list of these
  // copies to disk, so that their tokens can be recovered after a crash.
  const copies = folders.flatMap(({ path, files }, index) =>
    files.map((file) => ({
      real: join(path, file),
      copy: join(caches[index]!.scratch, 'upper', file),
    })),
  );
  recordCopies(overlayDirectory, copies);
  // For each login file, the refresh tokens seen in it so far, so that an old token never
  // overwrites a newer one.
  const seenTokens = copies.map(() => new Set<string>());
  const save = (): string[] =>
    copies.flatMap((copy, index) => collectErrors(() => saveTokens(copy, seenTokens[index]!)));
  save();
  const timer = setInterval(save, POLL_MS).unref();
  return {
    caches,
    close() {
      clearInterval(timer);
      // `save` returns its errors. If there are any, keep the overlays so that the next run can
      // retry.
      if (save().length === 0) collectErrors(() => removeAll(overlayDirectory));
    },
  };
}

function findLoginFiles(folder: string, depth: number): string[] {
  const found: string[] = [];
  collectErrors(() => {
    for (const entry of readdirSync(folder, { withFileTypes: true })) {
      const path = join(folder, entry.name);
      if (entry.isDirectory() && depth > 0 && namesIn(path).length <= ENTRIES_MAX) {
        found.push(...findLoginFiles(path, depth - 1));
      } else if (
        entry.isFile() &&
        entry.name.endsWith('.json') &&
        containsLogin(readLoginEntries(path))
      ) {
        found.push(path);
      }
    }
  });
  return found;
}
