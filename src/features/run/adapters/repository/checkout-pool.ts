/**
 * Keeps the checkouts that a run has finished with, so that the next one only writes the files that differ. A checkout is reused
 * only by the process that made it: what it should contain is known from an index in memory, where no program can change it.
 */
import { lstatSync, mkdirSync, renameSync } from 'node:fs';
import { join, sep } from 'node:path';
import { realPath } from '../../../../runtime/embedded/paths.ts';
import type { Places } from '../../../../runtime/embedded/places.ts';
import type { Repository } from './git.ts';
import { parseIndex } from './index-file.ts';
import { removeInBackground } from './remove-tree.ts';
import { scrub } from './scrub.ts';

/** A checkout as git left it. */
export interface Pristine {
  readonly index: Buffer;
  /** Everything besides its object that decides a file's content: attributes and line ending settings. */
  readonly conversion: string;
  /** Of its folders, as `lstat` gives it. */
  readonly folderMode: number;
}

interface Pool {
  readonly root: string;
  readonly trash: string;
  readonly lent: Map<string, Pristine>;
  readonly spare: (Pristine & { readonly path: string })[];
  released: number;
}

const SPARE = 'spare';
const pools = new Set<Pool>();
const users = new Map<string, number>();

/** Reuses checkouts below the run's directory until the returned function is called, which deletes the unused ones. */
export async function openCheckoutPool(places: Places, run: string): Promise<() => Promise<void>> {
  const root = canonical(places.workspaces(run));
  const clear = (): Promise<void> => removeInBackground(join(root, SPARE), places.trash);
  await clear(); // what a crash left
  const pool: Pool = { root, trash: places.trash, lent: new Map(), spare: [], released: 0 };
  pools.add(pool);
  return () => {
    pools.delete(pool);
    return clear();
  };
}

/** Puts the untouched files of a spare checkout at `tree`, which must not exist. Null, and nothing is there, when there is none. */
export async function takeSpare(tree: string, { objectFormat }: Repository): Promise<Pristine | null> {
  const pool = poolOf(canonical(tree));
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

/** Records a new checkout for later reuse. False when it is in no pool. */
export function registerCheckout(tree: string, index: Buffer, conversion: string): boolean {
  const path = canonical(tree);
  return poolOf(path)?.lent.set(path, { index, conversion, folderMode: lstatSync(path).mode }) !== undefined;
}

/** Moves a checkout into its pool if it can be reused. Otherwise it stays, for the caller to delete. */
export function releaseCheckout(tree: string): void {
  const path = canonical(tree);
  const pool = poolOf(path);
  const pristine = pool?.lent.get(path);
  if (pool === undefined || pristine === undefined) return;
  pool.lent.delete(path);
  if (users.has(path)) return;
  const spare = join(pool.root, SPARE, String(++pool.released));
  if (move(path, spare)) pool.spare.push({ ...pristine, path: spare });
}

/** A checkout that is released while `job` runs is not reused: a program that is still ending would write into another task's files. */
export async function usingCheckout<T>(tree: string, job: () => Promise<T>): Promise<T> {
  const path = canonical(tree);
  users.set(path, (users.get(path) ?? 0) + 1);
  try {
    return await job();
  } finally {
    const left = users.get(path)! - 1;
    if (left === 0) users.delete(path);
    else users.set(path, left);
  }
}

/** Resolves links above the last name only: a program may have replaced its checkout with a link. */
function canonical(path: string): string {
  const at = path.lastIndexOf(sep);
  return (realPath(path.slice(0, at)) ?? path.slice(0, at)) + path.slice(at);
}

function poolOf(path: string): Pool | undefined {
  return [...pools].find(({ root }) => path.startsWith(root + sep));
}

function move(from: string, to: string): boolean {
  try {
    mkdirSync(join(to, '..'), { recursive: true });
    renameSync(from, to);
    return true;
  } catch {
    return false; // it is gone, or a program took its permissions away; a new checkout is made instead
  }
}
