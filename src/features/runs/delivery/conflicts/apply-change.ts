/**
 * The operation that puts a change on a commit without an agent. It starts from git's merge,
 * applies the built-in merge drivers, and keeps both sides where both only inserted prose or code.
 * What remains gets conflict markers, for the task's agent.
 */
import { randomUUID } from 'node:crypto';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { work } from '../../contracts/index.ts';
import { mergeTrees } from '../../workspace/io/repository/compose.ts';
import { type GitIo, gitOk } from '../../workspace/io/repository/git.ts';
import {
  type ConflictedFile,
  mergeBase,
  mergeCommits,
  type ObjectOptions,
} from '../../workspace/io/repository/merge-commits.ts';
import { listBlobIds } from '../../workspace/io/repository/read-tree.ts';
import { findTreeEntry } from '../../workspace/io/repository/resolve-conflicts.ts';
import { editTree, type TreeEntry } from '../../workspace/io/repository/trees.ts';
import { renameTestFile } from '../../verdict/core/rename-test-file.ts';
import { baseName } from '../../verdict/core/screening/file-roles.ts';
import { isJudgedByTests, isProse } from '../core/combinations.ts';
import { type LineMerge, mergeLines } from '../core/line-merge.ts';
import { FileLines, type TextFile } from './file-lines.ts';

export interface ChangeToApply {
  /** The change is the difference between `base` and `change`. */
  readonly base: string;
  readonly change: string;
  readonly onto: string;
  /** Set to merge the histories of the two commits. `base` is then their merge base. */
  readonly isMerge?: boolean;
  /**
   * The commit whose `.gitattributes` name the merge drivers. It is the run's base, which no agent
   * can edit.
   */
  readonly attributes: string | undefined;
  readonly combines: work.Combines;
  /** Tells the files whose conflicts are left to the command that regenerates them. */
  readonly isGenerated?: (path: string) => boolean;
}

export interface AppliedChange {
  /** Its conflict markers are labelled with the ids of `onto` and `change`. */
  readonly tree: string;
  readonly conflicts: readonly string[];
  /** The files in which the insertions of both sides were kept. */
  readonly combined: readonly string[];
}

export async function applyChange(
  io: GitIo,
  options: ObjectOptions,
  request: ChangeToApply,
): Promise<AppliedChange> {
  const { base, onto, change, combines, isMerge = false } = request;
  const merged = isMerge
    ? await mergeCommits(io, options, onto, change)
    : await mergeTrees(io, options, request);
  if (base === onto && merged.ok) return { tree: merged.tree, conflicts: [], combined: [] };
  const conflicts = new Set(merged.ok ? [] : merged.conflicts);
  const drivers = await readMergeDrivers(io, options, request, conflicts);

  const edits = new Map<string, TreeEntry | null>();
  for (const [path, driver] of drivers) {
    if (driver !== 'binary') continue;
    conflicts.add(path);
    if (merged.ok || !merged.files.has(path)) {
      edits.set(path, await findTreeEntry(io, options, onto, path));
    }
  }

  const files = new FileLines(io, options, onto);
  const fork = merged.ok ? base : ((await mergeBase(io, options, base, onto)) ?? base);
  const combined: string[] = [];
  for (const [path, versions] of merged.ok ? [] : merged.files) {
    if (request.isGenerated?.(path) === true) continue;
    const forkBlob =
      fork === base ? versions.base?.sha : (await listBlobIds(io, options, fork)).get(path);
    const text = await readConflict(files, path, versions, forkBlob);
    if (text === null) continue;
    const driver = drivers.get(path);

    if (
      versions.base === undefined &&
      versions.ours !== undefined &&
      combines === 'all' &&
      !isMerge &&
      driver === undefined
    ) {
      const taken = [
        await listBlobIds(io, options, onto),
        await listBlobIds(io, options, change),
        edits,
      ];
      const isTaken = (name: string): boolean => taken.some((names) => names.has(name));
      const renamed = renameTestFile(
        { path, text: text.theirs.lines.join('') },
        text.ours.lines.join(''),
        isTaken,
      );
      if (renamed !== null) {
        edits.set(path, versions.ours);
        edits.set(renamed.path, {
          mode: text.mode,
          sha: await files.write({ ...text.theirs, lines: [renamed.text] }),
        });
        conflicts.delete(path);
        combined.push(path);
        continue;
      }
    }

    const { lines, status } = mergeLines({
      base: text.base.lines,
      ours: await files.edits(text.base, text.ours),
      theirs: await files.edits(text.base, text.theirs),
      unshared: text.unshared,
      keeps: editsToKeep(path, driver, combines, versions.base === undefined),
      labels: { ours: onto, theirs: change, base },
    });
    const lacksFinalNewline =
      status !== 'conflict' && text.ours.lacksFinalNewline && text.theirs.lacksFinalNewline;
    edits.set(path, { mode: text.mode, sha: await files.write({ lines, lacksFinalNewline }) });
    if (status === 'conflict' || driver === 'binary') continue;
    conflicts.delete(path);
    if (status === 'combined') combined.push(path);
  }

  const tree = edits.size === 0 ? merged.tree : await editTree(io, options, merged.tree, edits);
  if (tree === null) {
    return {
      tree: merged.tree,
      conflicts: [...new Set([...conflicts, ...edits.keys()])],
      combined: [],
    };
  }
  return { tree, conflicts: [...conflicts], combined };
}

type MergeDriver = 'union' | 'binary';

function editsToKeep(
  path: string,
  driver: MergeDriver | undefined,
  combines: work.Combines,
  isNew: boolean,
): LineMerge['keeps'] {
  if (driver === 'union') return 'union';
  if (driver === 'binary' || combines === 'none') return 'none';
  if (isProse(path)) return 'prose';
  return combines === 'all' && !isNew && isJudgedByTests(path) ? 'code' : 'own';
}

/**
 * Reads the drivers of the files that both sides changed. A custom driver is a program, so it
 * counts as git's text merge.
 */
async function readMergeDrivers(
  io: GitIo,
  options: ObjectOptions,
  { attributes, base, onto, change }: ChangeToApply,
  conflicts: ReadonlySet<string>,
): Promise<Map<string, MergeDriver>> {
  const found = new Map<string, MergeDriver>();
  if (attributes === undefined) return found;
  if (
    ![...(await listBlobIds(io, options, attributes)).keys()].some(
      (path) => baseName(path) === '.gitattributes',
    )
  ) {
    return found;
  }

  const before = await listBlobIds(io, options, base);
  const ours = await listBlobIds(io, options, onto);
  const paths = new Set(conflicts);
  for (const [path, blob] of await listBlobIds(io, options, change)) {
    if (
      blob !== before.get(path) &&
      ![undefined, blob, before.get(path)].includes(ours.get(path))
    ) {
      paths.add(path);
    }
  }
  if (paths.size === 0) return found;

  // Git before 2.40 reads the attributes of a commit only through an index.
  const withIndex = {
    ...options,
    index: join(options.cwd, `attributes-${randomUUID()}`),
    config: ['core.splitIndex=false'],
  };
  try {
    await gitOk(io, ['read-tree', attributes], withIndex);
    const stdin = [...paths].join('\0');
    const args = ['check-attr', '--cached', '-z', '--stdin', 'merge'];
    const fields = (await gitOk(io, args, { ...withIndex, stdin })).split('\0');
    for (let at = 0; at + 2 < fields.length; at += 3) {
      const [path = '', , value] = fields.slice(at, at + 3);
      if (value === 'union') found.set(path, 'union');
      if (value === 'binary' || value === 'unset') found.set(path, 'binary');
    }
    return found;
  } finally {
    await rm(withIndex.index, { force: true });
  }
}

interface TextConflict
  extends Readonly<Record<'base' | 'ours' | 'theirs', TextFile>>, Pick<LineMerge, 'unshared'> {
  readonly mode: string;
}

/**
 * Returns null unless the conflict is between the lines of a text file. `forkBlob` is the file in
 * the newest commit that `base` and `onto` share.
 */
async function readConflict(
  files: FileLines,
  path: string,
  versions: ConflictedFile,
  forkBlob: string | undefined,
): Promise<TextConflict | null> {
  // An entry in a changelog still makes sense without the rest of the file.
  const isCreatedByLeftOutCommit =
    isProse(path) && versions.base !== undefined && forkBlob === undefined;
  if (versions.theirs === undefined || (versions.ours === undefined && !isCreatedByLeftOutCommit)) {
    return null;
  }
  if (Object.values(versions).some(({ mode }) => !mode.startsWith('100'))) return null;
  if (versions.base === undefined && versions.ours?.mode !== versions.theirs.mode) return null;

  const [base, ours, theirs] = await Promise.all([
    files.read(versions.base?.sha),
    files.read(versions.ours?.sha),
    files.read(versions.theirs.sha),
  ]);
  const fork = forkBlob === versions.base?.sha ? base : await files.read(forkBlob);
  if (base === null || ours === null || theirs === null || fork === null) return null;

  const unshared = new Set(
    fork === base ? [] : (await files.edits(fork, base)).flatMap(({ lines }) => lines),
  );
  const { mode } =
    versions.theirs.mode === versions.base?.mode
      ? (versions.ours ?? versions.theirs)
      : versions.theirs;
  return { base, ours, theirs, unshared, mode };
}
