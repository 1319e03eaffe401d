/**
 * A pool of checkouts that a run has finished with, so that the next checkout writes only the files
 * that differ. To find the files that a program modified, a checkout is compared with the git index
 * from its creation. That index is kept in memory, where no other program can modify it, so only
 * the process that created a checkout can reuse it.
 */
import { lstatSync } from 'node:fs';
import { join, sep } from 'node:path';
import { move, realPath } from '../../../../../runtime/embedded/paths.ts';
import type { Places } from '../../../../../runtime/embedded/places.ts';
import { reclaimCopies } from '../environment/private-copies.ts';
import type { Repository } from './git.ts';
import { parseIndex } from './index-file.ts';
import { removeInBackground } from './remove-tree.ts';
import { scrub } from './scrub.ts';

/** The state of a checkout immediately after git created it. */
export interface PristineCheckout {
  readonly index: Buffer;
  /**
   * A key of the settings that affect file contents on checkout: git attributes and line endings.
   */
  readonly conversion: string;
  /** The mode of its directories, as `lstat` reports it. */
  readonly folderMode: number;
}

/**
 * The checkouts of one run, all under `root`.
 * - `lent`: those in use, by path.
 * - `spare`: those that await reuse.
 * - `released`: a counter from which spare checkouts get their directory names.
 * - `trash`: where directories are moved to be deleted in the background.
 */
interface Pool {
  readonly root: string;
  readonly trash: string;
  readonly lent: Map<string, PristineCheckout>;
  readonly spare: (PristineCheckout & { readonly path: string })[];
  released: number;
}

const SPARE = 'spare';
const pools = new Set<Pool>();
const useCounts = new Map<string, number>();

/**
 * Enables reuse of checkouts under the run's directory. The returned function closes the pool and
 * deletes the spare checkouts.
 */
export async function openCheckoutPool(places: Places, run: string): Promise<() => Promise<void>> {
  const root = canonical(places.workspaces(run));
  const clear = (): Promise<void> => removeInBackground(join(root, SPARE), places.trash);
  await clear(); // remove leftovers of a crash
  const pool: Pool = { root, trash: places.trash, lent: new Map(), spare: [], released: 0 };
  pools.add(pool);
  return () => {
    pools.delete(pool);
    return clear();
  };
}

/**
 * Moves a spare checkout to `tree`, which must not exist, and deletes everything in it but its
 * unmodified files (`scrub`). Returns null, leaving nothing at `tree`, if there is no usable spare.
 */
export async function takeSpare(
  tree: string,
  { objectFormat }: Repository,
): Promise<PristineCheckout | null> {
  const pool = findPool(canonical(tree));
  const spare = pool?.spare.pop();
  if (pool === undefined || spare === undefined || !move(spare.path, tree)) return null;
  try {
    await scrub(tree, parseIndex(spare.index, objectFormat)!, spare.folderMode, pool.trash);
    return spare;
  } catch {
    await removeInBackground(tree, pool.trash);
    return null;
  }
}

/** Records a new checkout for later reuse. Returns false if its path is not in any pool. */
export function registerCheckout(tree: string, index: Buffer, conversion: string): boolean {
  const path = canonical(tree);
  return (
    findPool(path)?.lent.set(path, { index, conversion, folderMode: lstatSync(path).mode }) !==
    undefined
  );
}

/** Excludes a checkout from reuse, so that releasing it leaves it for the caller to delete. */
export function withdrawCheckout(tree: string): void {
  const path = canonical(tree);
  findPool(path)?.lent.delete(path);
}

/**
 * Moves a checkout into its pool if it can be reused. Otherwise leaves it for the caller to delete.
 */
export function releaseCheckout(tree: string): void {
  const path = canonical(tree);
  if (!useCounts.has(path)) reclaimCopies(path);
  const pool = findPool(path);
  const pristine = pool?.lent.get(path);
  if (pool === undefined || pristine === undefined) return;
  pool.lent.delete(path);
  if (useCounts.has(path)) return;
  const spare = join(pool.root, SPARE, String(++pool.released));
  if (move(path, spare)) pool.spare.push({ ...pristine, path: spare });
}

/**
 * Marks a checkout as in use while `job` runs. A checkout that is released during the job is not
 * reused, because a program that is still exiting could write into another task's files.
 */
export async function usingCheckout<T>(tree: string, job: () => Promise<T>): Promise<T> {
  const path = canonical(tree);
  useCounts.set(path, (useCounts.get(path) ?? 0) + 1);
  try {
    return await job();
  } finally {
    const left = useCounts.get(path)! - 1;
    if (left === 0) useCounts.delete(path);
    else useCounts.set(path, left);
  }
}

/**
 * Returns an object that stands for the run of a checkout while that run is open, or undefined if
 * it belongs to none.
 */
export function runOfCheckout(tree: string): object | undefined {
  return findPool(canonical(tree));
}

/**
 * Resolves symbolic links in the parent path only, because a program may have replaced the checkout
 * itself with a link.
 */
function canonical(path: string): string {
  const at = path.lastIndexOf(sep);
  return (realPath(path.slice(0, at)) ?? path.slice(0, at)) + path.slice(at);
}

function findPool(path: string): Pool | undefined {
  return [...pools].find(({ root }) => path.startsWith(root + sep));
}
