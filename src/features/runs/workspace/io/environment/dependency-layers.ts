/**
 * Mounts installed dependencies into a checkout as overlays ("layers"), at a cost that does not
 * depend on their size. What programs write to a layer is stored beside the checkout, so it lasts
 * as long as the checkout and is not reused with it.
 *
 * A mount exists only in the sandbox of the checkout's own programs. For other readers, such as
 * Skein itself and a goal's services, the mount point holds a link to each installed package.
 */
import { createHash } from 'node:crypto';
import * as fs from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import type { CacheLayer } from '../../../../../runtime/embedded/exec.ts';
import { entryAt, namesIn, realPath, within } from '../../../../../runtime/embedded/paths.ts';
import { removeTree } from '../repository/remove-tree.ts';
import { entriesIn } from './install/files.ts';
import { copyFile } from './mirror.ts';
import { TOOL_CACHES } from './private-copies.ts';

const layerStore = (clone: string): string => `${clone}.skein-layers`;

/** Returns the checkout's layer that shows the directory `source` at `path`. */
export function checkoutLayer(clone: string, path: string, source: string = path): CacheLayer {
  const scratch = join(
    layerStore(clone),
    createHash('sha256').update(path).digest('hex').slice(0, 12),
  );
  fs.mkdirSync(scratch, { recursive: true });
  return { path, source, scratch };
}

/**
 * Returns the layers of `mountModules`, except where a program has removed the mount point or put a
 * link in its path.
 */
export function moduleLayers(clone: string): CacheLayer[] {
  return namesIn(layerStore(clone))
    .filter((name) => name.endsWith('.json'))
    .map(
      (name) =>
        JSON.parse(fs.readFileSync(join(layerStore(clone), name), 'utf8')) as Required<CacheLayer>,
    )
    .filter(
      ({ path, source }) =>
        realPath(path) === path && entryAt(path)?.isDirectory() === true && fs.existsSync(source),
    );
}

/**
 * Provides `top/modules`, a `node_modules`, at the same relative path in the checkout, and discards
 * earlier writes to it. Returns notes about links that leave the repository.
 */
export async function mountModules(clone: string, top: string, modules: string): Promise<string[]> {
  const source = fs.realpathSync.native(join(top, modules));
  const layer = checkoutLayer(clone, join(clone, modules), source);
  const { path, scratch } = layer;
  const seed = join(scratch, 'seed');
  const upper = join(scratch, 'upper');
  for (const directory of [path, seed, upper]) {
    await removeTree(directory);
    fs.mkdirSync(directory);
  }

  const notes: string[] = [];
  let hasPackages = false;
  for (const entry of packageEntries(source)) {
    const original = join(entry.parentPath, entry.name);
    const name = relative(source, original);
    if (TOOL_CACHES.has(name)) {
      // An overlay does not merge directories that have a file between them, so this one starts
      // empty.
      fs.writeFileSync(join(seed, name), '');
      fs.mkdirSync(join(upper, name));
    } else if (entry.isSymbolicLink()) {
      const text = fs.readlinkSync(original);
      const written = resolve(entry.parentPath, text);
      const target = within(written, top) ? written : (realPath(original) ?? written);
      const moved = within(target, source)
        ? join(path, relative(source, target))
        : join(clone, relative(top, target));
      const isInside = within(target, source) || within(target, top);
      if (!isInside) {
        notes.push(
          `${join(modules, name)} links to ${target}, outside the repository: it is used as it is there`,
        );
      }
      const link = isInside ? relative(dirname(join(path, name)), moved) || '.' : target;
      for (const root of link === text ? [path] : [path, upper]) {
        fs.symlinkSync(link, withParent(root, name));
      }
    } else if (entry.isFile() && dirname(name) === '.bin') {
      // pnpm's launchers contain absolute paths.
      const adapt = (text: string): string => text.replaceAll(`${top}/`, () => `${clone}/`);
      for (const root of [path, upper]) {
        await copyFile(original, withParent(root, name), fs.statSync(original), adapt);
      }
    } else {
      hasPackages = true;
      fs.symlinkSync(original, withParent(path, name));
    }
  }
  // A directory of links and launchers, as in a member of a pnpm workspace, is complete without a
  // mount.
  if (hasPackages) fs.writeFileSync(`${scratch}.json`, JSON.stringify({ ...layer, seed }));
  return notes;
}

/**
 * Lists the directories outside the repository to which its root `node_modules` links, which a
 * sandboxed program needs to see. A target inside a `node_modules` is replaced by that
 * `node_modules`.
 */
export function externalLinkTargets(repository: string): string[] {
  const top = fs.realpathSync.native(repository);
  const targets = packageEntries(join(top, 'node_modules'))
    .flatMap((entry) =>
      entry.isSymbolicLink() ? (realPath(join(entry.parentPath, entry.name)) ?? []) : [],
    )
    .filter((target) => !within(target, top));
  return [...new Set(targets.map((target) => target.replace(/^(.*\/node_modules)\/.*$/s, '$1')))];
}

/** Lists a `node_modules`, with scopes and `.bin` replaced by their entries. */
function packageEntries(directory: string): fs.Dirent[] {
  return entriesIn(directory).flatMap((entry) =>
    entry.isDirectory() && /^@|^\.bin$/.test(entry.name)
      ? entriesIn(join(directory, entry.name))
      : entry,
  );
}

function withParent(root: string, name: string): string {
  if (name.includes('/')) fs.mkdirSync(join(root, dirname(name)), { recursive: true });
  return join(root, name);
}
