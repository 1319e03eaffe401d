/**
 * Merges two commits according to their history, as `git merge` does, but without a working tree.
 */
import { DURABLE, gitFailure, git, type GitIo, type GitOptions, repositoryAt } from './git.ts';
import type { TreeEntry } from './trees.ts';

export type ObjectOptions = GitOptions & { readonly objects: string };

export type Merged =
  | {
      readonly ok: true;
      readonly tree: string;
    } /** On a conflict, `tree` contains conflict markers. */
  | {
      readonly ok: false;
      readonly conflicts: readonly string[];
      readonly tree: string;
      readonly files: ReadonlyMap<string, ConflictedFile>;
    };

/**
 * The versions of a conflicting file, with renames followed. A version is absent if that commit has
 * no such file.
 */
export type ConflictedFile = { readonly [Stage in (typeof STAGES)[number]]?: TreeEntry };

const STAGES = ['base', 'ours', 'theirs'] as const;

/**
 * Returns git options for the object store of the user's repository. Callers outside a running run
 * use these, because the run's private git directory is removed when the run ends.
 */
export async function objectStoreOptions(io: GitIo, top: string): Promise<ObjectOptions> {
  const { commonDir, objects } = await repositoryAt(io, top);
  return { cwd: commonDir, gitDir: commonDir, objects };
}

/** Merges `theirs` into `ours`. Conflict markers are labelled with the two commit ids. */
export async function mergeCommits(
  io: GitIo,
  options: ObjectOptions,
  ours: string,
  theirs: string,
): Promise<Merged> {
  const args = ['merge-tree', '--write-tree', '-z', '--no-messages', ours, theirs];
  const merged = await git(io, args, {
    ...options,
    config: [...DURABLE, 'merge.conflictStyle=merge'],
  });
  const [tree = '', ...entries] = merged.out.split('\0').filter((part) => part !== '');
  if (merged.code === 0) return { ok: true, tree };
  if (merged.code !== 1 || tree === '') throw gitFailure(args, options, merged);

  const files = new Map<string, ConflictedFile>();
  for (const entry of entries) {
    const [, mode = '', sha = '', stage, path = ''] =
      /^(\d+) (\w+) ([123])\t(.*)$/s.exec(entry) ?? [];
    files.set(path, { ...files.get(path), [STAGES[Number(stage) - 1]!]: { mode, sha } });
  }
  return { ok: false, conflicts: [...files.keys()], tree, files };
}

/** Returns null if the commits have no common ancestor. */
export async function mergeBase(
  io: GitIo,
  options: GitOptions,
  one: string,
  other: string,
): Promise<string | null> {
  const args = ['merge-base', one, other];
  const found = await git(io, args, options);
  if (found.code > 1) throw gitFailure(args, options, found);
  return found.code === 0 ? found.out.trim() : null;
}

/** Whether `commit` is `head` or one of its ancestors. */
export async function contains(
  io: GitIo,
  options: GitOptions,
  head: string,
  commit: string,
): Promise<boolean> {
  return head === commit || (await mergeBase(io, options, head, commit)) === commit;
}
