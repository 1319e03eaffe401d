/**
 * Resolves the conflicts of a merged tree in favour of one side. Edits that do not conflict are
 * kept from both.
 */
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { git, type GitIo, gitOk, type GitOptions } from './git.ts';
import { looseObject, writeObject } from './loose-object.ts';
import { editTree, type TreeEntry } from './trees.ts';

export interface Conflicted {
  /** The commit that is the merge base. */
  readonly base: string;
  /** The commit on the "ours" side. */
  readonly onto: string;
  /** The commit on the "theirs" side. */
  readonly change: string;
  /** The result of the merge, with conflict markers in the paths that `conflicts` lists. */
  readonly tree: string;
  readonly conflicts: readonly string[];
}

type Options = GitOptions & { readonly objects: string };

/** A larger file is taken whole from one side. */
const TEXT_BYTES_MAX = 32 * 1024 * 1024;

/** Returns the resolved tree, or null if a file conflicts with a directory. */
export async function resolveConflicts(
  io: GitIo,
  options: Options,
  merge: Conflicted,
  side: 'ours' | 'theirs',
): Promise<string | null> {
  const edits = new Map<string, TreeEntry | null>();
  for (const path of merge.conflicts) {
    const [ours = null, base = null, theirs = null] = await Promise.all(
      [merge.onto, merge.base, merge.change].map((commit) =>
        findTreeEntry(io, options, commit, path),
      ),
    );
    // A path that git invented for a file/directory conflict.
    if (ours === null && theirs === null && base === null) return null;
    const kept = side === 'ours' ? ours : theirs;
    const sha =
      ours === null || theirs === null
        ? null
        : await mergeText(io, options, [ours, base, theirs], side);
    edits.set(path, kept === null || sha === null ? kept : { mode: kept.mode, sha });
  }
  return editTree(io, options, merge.tree, edits);
}

/** Returns the commit's tree entry at `path`, or null if there is none of the given `types`. */
export async function findTreeEntry(
  io: GitIo,
  options: GitOptions,
  commit: string,
  path: string,
  types: RegExp = /blob/,
): Promise<TreeEntry | null> {
  const [, mode, type = '', sha] =
    /^(\d+) (\w+) (\w+)\t/.exec(
      await gitOk(io, ['ls-tree', '--full-tree', commit, '--', path], options),
    ) ?? [];
  return mode === undefined || sha === undefined || !types.test(type) ? null : { mode, sha };
}

/**
 * Merges the versions of a text file and returns the blob id. Returns null for binary or oversized
 * files.
 */
async function mergeText(
  io: GitIo,
  options: Options,
  versions: readonly (TreeEntry | null)[],
  side: string,
): Promise<string | null> {
  const bounded = { ...options, outputBytesMax: TEXT_BYTES_MAX };
  const directory = await mkdtemp(join(options.cwd, 'merge-'));
  try {
    const files = versions.map((_, at) => join(directory, String(at)));
    for (const [at, entry] of versions.entries()) {
      const blob = entry === null ? null : await git(io, ['cat-file', 'blob', entry.sha], bounded);
      if (blob !== null && (blob.code !== 0 || blob.outputLimit)) return null;
      await writeFile(files[at]!, blob?.bytes ?? '');
    }
    const merged = await git(io, ['merge-file', '-p', `--${side}`, ...files], bounded);
    if (merged.code !== 0 || merged.outputLimit) return null;
    const blob = looseObject('blob', merged.bytes, versions[0]!.sha);
    await writeObject(options.objects, blob);
    return blob.sha;
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}
