/**
 * Builds a git tree from the changes that an agent made in its workspace, applying the user's git
 * clean filters, such as Git LFS or git-crypt. The "base" is the commit that the workspace started
 * from. A path keeps the filter that the base assigns to it, regardless of the agent's edits to
 * `.gitattributes`, so content that should be encrypted is never stored as plaintext.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { work } from '../../../contracts/index.ts';
import type { BaseSnapshot } from './base.ts';
import { filterFailure } from './checkout.ts';
import {
  attributeLine,
  type Conversions,
  filtersByPath,
  lacksLfsContent,
  unconfiguredFilterMessage,
  withFilters,
} from './filters.ts';
import { gitFailure, git, type GitIo, gitOk, type GitOptions, type Repository } from './git.ts';
import { GITLINK, isNamed } from './index-file.ts';
import { type LooseObject, looseObject, writeObject } from './loose-object.ts';
import { type ClassifiedChanges, tryLstat } from './classify-changes.ts';
import { editTree, type TreeEntry } from './trees.ts';

export interface Staging {
  readonly repository: Repository;
  /**
   * The user's git settings for converting files to blobs: filter programs (`drivers`), line
   * endings (`settings`) and the text of `.git/info/attributes` (`attributes`).
   */
  readonly conversions: Conversions;
  /**
   * The index entries of the base commit, and whether it has `.gitattributes` files that assign
   * filters.
   */
  readonly base: BaseSnapshot;
  readonly baseTree: string;
  /** Git options whose index contains the base and whose working tree is the workspace. */
  readonly onDisk: GitOptions;
  /**
   * Returns a variant of `onDisk` for commands that convert files. Its git directory is private to
   * this attempt, and has a copy of the user's `info/attributes` file.
   */
  readonly converting: () => GitOptions;
}

/**
 * Above these limits, one git process is faster than writing the objects in this process, and does
 * not block the event loop.
 */
const DIRECT_FILES_MAX = 16;
const DIRECT_BYTES_MAX = 256 * 1024;

// Flags of `git update-index`.
const ADD = ['--add', '--replace'];
const REMOVE = ['--force-remove'];

/**
 * Stages the changed paths in `found`: files that were `written` or `removed`, and submodule
 * commits (`gitlinks`). Returns the new tree, and a violation (a reason to reject the change) for
 * each path that could not be staged.
 */
export async function stage(
  io: GitIo,
  staging: Staging,
  found: ClassifiedChanges,
): Promise<{ readonly tree: string; readonly violations: readonly work.Violation[] }> {
  const tree = await writeDirectly(io, staging, found);
  if (tree !== null) return { tree, violations: [] };
  const violations = await updateIndex(io, staging, found);
  return { tree: await gitOk(io, ['write-tree'], staging.onDisk), violations };
}

/**
 * Fast path that writes a few small files without starting git, if no conversion applies. Returns
 * null for any other change.
 */
async function writeDirectly(
  io: GitIo,
  staging: Staging,
  { removed, written, gitlinks }: ClassifiedChanges,
): Promise<string | null> {
  const { repository, conversions, base, baseTree, onDisk } = staging;
  const mayConvert =
    base.hasAttributes || conversions.attributes !== '' || conversions.settings.length > 0;
  // `traits` has the repository's `core.*` settings. File modes on disk are unreliable if
  // `filemode` or `symlinks` is off.
  const hasReliableModes = !repository.traits.some((line) =>
    /^core\.(filemode|symlinks) (?!true$)/.test(line),
  );
  if (mayConvert || !hasReliableModes || gitlinks.length > 0 || written.some(isAttributes)) {
    return null;
  }
  if (written.length + removed.length > DIRECT_FILES_MAX) return null;

  const edits = new Map<string, TreeEntry | null>(removed.map((path) => [path, null]));
  const blobs: LooseObject[] = [];
  for (const path of written) {
    const pathOnDisk = join(onDisk.workTree!, path);
    const file = tryLstat(pathOnDisk);
    if (file?.isFile() !== true || file.size > DIRECT_BYTES_MAX) return null;
    // `baseTree` is passed only because its length tells whether the repository uses SHA-1 or
    // SHA-256.
    const blob = looseObject('blob', readFileSync(pathOnDisk), baseTree);
    blobs.push(blob);
    const isExecutable = (file.mode & 0o100n) !== 0n;
    edits.set(path, { mode: isExecutable ? '100755' : '100644', sha: blob.sha });
  }

  await Promise.all(blobs.map((blob) => writeObject(repository.objects, blob)));
  return editTree(io, { ...onDisk, objects: repository.objects }, baseTree, edits);
}

const isAttributes = (path: string): boolean => isNamed(path, '.gitattributes');

const changesAttributes = ({ written, removed }: ClassifiedChanges): boolean =>
  written.some(isAttributes) || removed.some(isAttributes);

/** Stages the changes with `git update-index`, and returns the violations. */
async function updateIndex(
  io: GitIo,
  staging: Staging,
  found: ClassifiedChanges,
): Promise<readonly work.Violation[]> {
  const { conversions, base, onDisk } = staging;
  const problems: string[] = [];
  if (changesAttributes(found) || base.assignsFilters || conversions.assignsFilters) {
    await stageWithFilters(io, staging, found, problems);
  } else {
    await updatePaths(io, REMOVE, found.removed, onDisk, problems);
    const options = conversions.attributes === '' ? onDisk : staging.converting();
    await updatePaths(io, ADD, found.written, options, problems);
  }

  if (found.gitlinks.length > 0) {
    const stdin = found.gitlinks.map(({ sha, path }) => `${GITLINK} ${sha}\t${path}\0`).join('');
    await gitOk(io, ['update-index', '-z', '--index-info'], { ...onDisk, stdin });
  }
  return problems.map((detail) => ({ rule: 'unsafe-path', detail }));
}

/**
 * Stages files that may have filters, and appends to `problems` what it cannot stage. It looks up
 * each path's filter twice: before and after staging the agent's `.gitattributes` edits. A filter
 * that the base assigns is always the one applied, and an edit that removes it is a problem.
 */
async function stageWithFilters(
  io: GitIo,
  staging: Staging,
  found: ClassifiedChanges,
  problems: string[],
): Promise<void> {
  const { repository, conversions, base, onDisk } = staging;
  const options = staging.converting();
  const editsAttributes = changesAttributes(found);

  const affected = new Set(found.written);
  if (editsAttributes) {
    // An edit to `.gitattributes` can also take the filter off an unchanged file, so check every
    // regular file of the base.
    const removed = new Set(found.removed);
    for (const { mode, path } of base.entries) {
      if (mode.startsWith('100') && !removed.has(path)) affected.add(path);
    }
  }
  const paths = [...affected];

  const filtersBefore = await filtersByPath(io, options, paths);
  await updatePaths(io, REMOVE, found.removed, onDisk, problems);
  const attributeFiles = found.written.filter(
    (path) => isAttributes(path) && !filtersBefore.has(path),
  );
  await updatePaths(io, ADD, attributeFiles, options, problems);
  const filtersAfter = editsAttributes ? await filtersByPath(io, options, paths) : filtersBefore;

  const written = new Set(found.written);
  const filters = new Map<string, string | undefined>();
  for (const path of paths) {
    const baseFilter = filtersBefore.get(path);
    const filter = baseFilter ?? filtersAfter.get(path);
    if (baseFilter !== undefined && filtersAfter.get(path) !== baseFilter) {
      problems.push(
        `${path}: the change to .gitattributes takes the git filter "${baseFilter}" off this file; keep the filter`,
      );
    }
    if (!written.has(path)) continue;

    const pathOnDisk = join(onDisk.workTree!, path);
    if (baseFilter !== undefined && !conversions.drivers.has(baseFilter)) {
      problems.push(`${path}: ${unconfiguredFilterMessage(baseFilter)}`);
    } else if (filter !== undefined && lacksLfsContent(conversions, filter, pathOnDisk)) {
      problems.push(
        `${path}: its Git LFS content is not on this machine, only the pointer; run \`git lfs pull\` in the repository`,
      );
    } else {
      filters.set(path, filter);
    }
  }

  // Pin each written path to its filter in `info/attributes`, which overrides all `.gitattributes`
  // files.
  const lines = [...filters].map(([path, filter]) => attributeLine(path, filter));
  writeFileSync(
    join(options.gitDir!, 'info', 'attributes'),
    `${conversions.attributes}\n${lines.join('')}`,
  );
  const names = [...filters.values()]
    .filter((name) => name !== undefined)
    .filter((name) => conversions.drivers.has(name));
  const filtering =
    names.length === 0 ? options : withFilters(options, repository, conversions, names, 'clean');
  await updatePaths(io, ADD, [...filters.keys()], filtering, problems);
}

/** Runs `git update-index` on `paths`, and appends to `problems` what it cannot stage. */
async function updatePaths(
  io: GitIo,
  flags: readonly string[],
  paths: readonly string[],
  options: GitOptions,
  problems: string[],
): Promise<void> {
  if (paths.length === 0) return;
  const command = ['update-index', ...flags, '-z', '--stdin'];
  const done = await git(io, command, { ...options, stdin: `${paths.join('\0')}\0` });

  if (done.code === 0) {
    for (const [, path] of done.err.matchAll(/^Ignoring path (.*)$/gm)) {
      problems.push(`${path}: git does not accept this name`);
    }
  } else if (options.userEnvironment === true) {
    // `userEnvironment` is set only for a command that runs the user's filters, so blame the
    // failure on a filter.
    problems.push(`a git filter failed: ${filterFailure(done.err)}`);
  } else {
    throw gitFailure(command, options, done);
  }
}
