/**
 * Inspects the repository in which a run starts, and creates what the run needs there: the
 * `.skein/` directory (which git ignores), a run number and a branch. Inspection uses the user's
 * git configuration, including their trusted directories and ignore rules.
 */
import { existsSync } from 'node:fs';
import { mkdir, readdir, stat } from 'node:fs/promises';
import { delimiter, join, resolve } from 'node:path';
import { ActivityError } from '../../../../../runtime/embedded/activity.ts';
import { createStateDirectory } from '../../../../../runtime/embedded/state-directory.ts';
import { readCommit, resolveCommits } from './commits.ts';
import { readCheckoutSettings, readConversions, unconfiguredFilterMessage } from './filters.ts';
import {
  fileStamp,
  findRepository,
  git,
  type GitIo,
  repositoryAt,
  type Repository,
} from './git.ts';
import { GITLINK, isNamed } from './index-file.ts';
import { baseRef, runBranchRef } from './names.ts';
import { readBlobTexts } from './objects.ts';
import { isPartialClone, unfetchedFilesProblem } from './partial-clone.ts';
import { deleteRefs, moveRef, readRef } from './refs.ts';
import { readTombstone, removedRuns } from './run-claims.ts';
import { listTreeEntries, type TreeEntry } from './trees.ts';

export interface OpenRepository {
  readonly ok: true;
  readonly top: string;
  readonly head: string;
  readonly headTree: string;
  /** The checked-out branch, such as `refs/heads/main`, or null if HEAD is detached. */
  readonly branch: string | null;
  /** Uncommitted changes. A run starts from HEAD and does not see them. */
  readonly dirty: { readonly count: number; readonly sample: readonly string[] };
  readonly shallow: boolean;
  readonly sparse: boolean;
  readonly submodules: readonly string[];
  readonly lfs: boolean;
  readonly objectFormat: 'sha1' | 'sha256';
  /** Notes for the user on how the agents' workspaces will differ from the working tree. */
  readonly notes: readonly string[];
}
/**
 * Why no run can start here. `code` is the exit code for the command, and `todo` tells the user
 * what to do.
 */
export interface NoRepository {
  readonly ok: false;
  readonly code: 4;
  readonly message: string;
  readonly todo: string;
}

// The first version with `merge-tree --write-tree`.
const GIT_MIN: readonly [number, number] = [2, 38];
const DIRTY_SAMPLE = 5;
const SUBMODULE_ADVICE =
  '; checks get those that you have initialised. If a check needs others, fetch them with `setup:` in skein.yaml';
const repositoryError = (message: string, todo: string): NoRepository => ({
  ok: false,
  code: 4,
  message,
  todo,
});

/** Returns the output of `git version`, or an error if git is missing or too old. */
export async function gitVersion(
  io: GitIo,
  cwd: string,
): Promise<{ readonly ok: true; readonly version: string } | NoRepository> {
  let version: string;
  try {
    version = (await git(io, ['version'], { cwd })).out.trim();
  } catch (error) {
    if (!(error instanceof ActivityError)) throw error;
    return repositoryError(
      'git was not found on PATH',
      `install git ${GIT_MIN.join('.')} or newer`,
    );
  }
  const [, major = 0, minor = 0] = (/(\d+)\.(\d+)/.exec(version) ?? []).map(Number);
  if (major < GIT_MIN[0] || (major === GIT_MIN[0] && minor < GIT_MIN[1])) {
    return repositoryError(
      `${version} is too old`,
      `install git ${GIT_MIN.join('.')} or newer (needed: merge-tree --write-tree)`,
    );
  }
  return { ok: true, version };
}

/**
 * The stamps of the git programs on PATH when the version was last accepted. It is checked again if
 * they change.
 */
const acceptedPrograms = new WeakMap<GitIo, string>();

/**
 * Only locates the repository. Use `openRepository` to get its status as well, which has to examine
 * every file.
 */
export async function locateRepository(
  io: GitIo,
  cwd: string,
): Promise<(Repository & { readonly ok: true }) | NoRepository> {
  const directoryStat = await stat(cwd).catch(() => null);
  if (directoryStat?.isDirectory() !== true) {
    return repositoryError(
      `${cwd} is not a directory`,
      'change into a git repository and try again',
    );
  }
  const programs = (process.env.PATH ?? '')
    .split(delimiter)
    .map((directory) => fileStamp(resolve(cwd, directory, 'git')));
  if (acceptedPrograms.get(io) !== programs.join()) {
    const usable = await gitVersion(io, cwd);
    if (!usable.ok) return usable;
    acceptedPrograms.set(io, programs.join());
  }
  const repository = await findRepository(io, cwd);
  return 'error' in repository ? noRepository(repository.error, cwd) : { ...repository, ok: true };
}

/**
 * Locates the repository and reads its status. If `base` is given, that commit is used instead of
 * HEAD and the working tree is not read.
 */
export async function openRepository(
  io: GitIo,
  cwd: string,
  base?: { readonly commit: string; readonly branch: string },
): Promise<OpenRepository | NoRepository> {
  const found = await locateRepository(io, cwd);
  if (!found.ok) return found;
  const { top, gitDir, commonDir, objectFormat } = found;
  const asUser = { cwd: top, asUser: true };
  const repository = await repositoryAt(io, top);
  const [[sha = null, conflictingBranch], status, config] = await Promise.all([
    resolveCommits(io, top, [base?.commit ?? 'HEAD', 'refs/heads/skein']),
    base !== undefined
      ? { out: `# branch.head ${base.branch}` }
      : git(
          io,
          [
            'status',
            '--porcelain=v2',
            '--branch',
            '-z',
            '--untracked-files=normal',
            '--ignore-submodules=all',
            '--no-renames',
          ],
          asUser,
        ),
    readCheckoutSettings(io, repository),
  ]);
  if (sha === null && base !== undefined) {
    return repositoryError(`${top} has no commit ${base.commit}`, 'fetch it first');
  }
  if (conflictingBranch !== null) {
    return repositoryError(
      'a branch named skein conflicts with the run branches skein/<run>',
      'rename it: `git branch -m skein <other name>`',
    );
  }
  if (sha === null) {
    return repositoryError(
      `${top} has no commits`,
      'commit something first: `git add -A && git commit -m "first commit"`',
    );
  }
  const lines = status.out.split('\0').filter((line) => line !== '');
  const name = lines.find((line) => line.startsWith('# branch.head '))?.slice(14) ?? '(detached)';
  const changes = lines
    .filter((line) => !/^#|^\? (?:.*\/)?\.DS_Store$/.test(line))
    .map(parseStatusPath);
  const partial = isPartialClone(config);
  const unfetched = partial ? await unfetchedFilesProblem(io, repository, [sha]) : null;
  if (unfetched !== null) return repositoryError(unfetched.message, unfetched.todo);
  const { tree: headTree } = await readCommit(io, sha, asUser);
  let entries: readonly (readonly [string, TreeEntry])[];
  try {
    entries = [...(await listTreeEntries(io, { cwd: top, gitDir }, headTree))];
  } catch (error) {
    if (!(error instanceof ActivityError)) throw error;
    return repositoryError(error.message, 'find the missing or damaged objects with `git fsck`');
  }
  const submodules = entries.flatMap(([path, { mode }]) => (mode === GITLINK ? path : []));
  const attributes = entries.flatMap(([path, entry]) =>
    isNamed(path, '.gitattributes') ? entry.sha : [],
  );
  const filters = await filterNotes(io, repository, attributes);
  const shallow = existsSync(join(commonDir, 'shallow'));
  const sparse = config.get('core.sparsecheckout')?.toLowerCase() === 'true';
  const notes: string[] = [];
  const samplePaths = changes.slice(0, DIRTY_SAMPLE).join(', ');
  if (changes.length > 0) {
    notes.push(
      `the run starts from HEAD: ${changes.length === 1 ? `1 uncommitted path (${samplePaths}) is` : `${changes.length} uncommitted paths (${samplePaths}) are`} not visible to agents`,
    );
  }
  if (submodules.length > 0) {
    notes.push(
      `submodules are left empty in workspaces: ${submodules.slice(0, DIRTY_SAMPLE).join(', ')}${SUBMODULE_ADVICE}`,
    );
  }
  notes.push(...filters.notes);
  if (sparse) notes.push('this checkout is sparse; workspaces hold the full tree');
  if (partial) {
    notes.push(
      'this is a partial clone: agents cannot read the earlier versions of files that it has not fetched',
    );
  }
  if (shallow) notes.push('this clone is shallow: agents see the same shortened history');
  return {
    ok: true,
    top,
    head: sha,
    headTree,
    branch: name === '(detached)' ? null : `refs/heads/${name}`,
    dirty: { count: changes.length, sample: changes.slice(0, DIRTY_SAMPLE) },
    shallow,
    sparse,
    submodules,
    lfs: filters.lfs,
    objectFormat,
    notes,
  };
}

/** Resolves a revision such as `origin/main` to a commit id, or null. */
export async function resolveCommit(
  io: GitIo,
  top: string,
  revision: string,
): Promise<string | null> {
  return (await resolveCommits(io, top, [revision]))[0] ?? null;
}

/**
 * Returns notes on how git filters make the agents' workspaces differ from the user's tree, and
 * whether Git LFS is used. A filter that a `.gitattributes` file names may be missing from the
 * user's configuration (`drivers`). `blobs` are those files' ids.
 */
async function filterNotes(
  io: GitIo,
  repository: Repository,
  blobs: readonly string[],
): Promise<{ readonly lfs: boolean; readonly notes: readonly string[] }> {
  const { top, gitDir } = repository;
  const rules = [...(await readBlobTexts(io, { cwd: top, gitDir }, blobs)).values()].join('\n');
  const names = new Set([...rules.matchAll(/^[^#\n].*\sfilter=(\S+)/gm)].map(([, name]) => name!));
  if (names.size === 0) return { lfs: false, notes: [] };
  const { drivers } = await readConversions(io, repository);
  const notes = [...names].flatMap((name) => {
    if (!drivers.has(name)) {
      return [
        `changes to files with a git filter are rejected: ${unconfiguredFilterMessage(name)}`,
      ];
    }
    return name === 'lfs'
      ? [
          'git-lfs files come from the local store; those that `git lfs pull` has not fetched stay pointers',
        ]
      : [];
  });
  return { lfs: names.has('lfs'), notes };
}

/**
 * Extracts the path from a porcelain v2 status line:
 * `1 .M N... 100644 100644 100644 <sha> <sha> path`, `u <9 fields> path` or `? path`.
 */
function parseStatusPath(line: string): string {
  const fields = line.startsWith('1') ? 8 : line.startsWith('u') ? 10 : 1;
  return line.split(' ').slice(fields).join(' ');
}

function noRepository(error: string, cwd: string): NoRepository {
  if (error.includes('must be run in a work tree')) {
    return repositoryError(
      `${cwd} is a bare repository or inside .git: there are no files to work on`,
      'clone it and run in the clone',
    );
  }
  if (error.includes('dubious ownership')) {
    return repositoryError(
      `git does not trust ${cwd}: it belongs to another user`,
      `git config --global --add safe.directory ${cwd}`,
    );
  }
  if (error.includes('not a git repository')) {
    return repositoryError(
      `${cwd} is not in a git repository`,
      'change into your repository, or make one: `git init && git add -A && git commit -m "first commit"`',
    );
  }
  return repositoryError(`git cannot use ${cwd}: ${error}`, 'make `git status` work here first');
}

/**
 * Allocates the next run number and creates its directory. The number is reserved by creating a ref
 * with compare-and-swap, so concurrent runs get different numbers, even in different working trees
 * of one repository. That ref also records the run's base commit. The number of a removed run is
 * never allocated again.
 */
export async function allocateRun(io: GitIo, top: string, base: string): Promise<string> {
  const repository = await repositoryAt(io, top);
  const stateDirectory = join(top, '.skein');
  createStateDirectory(stateDirectory);
  await mkdir(join(stateDirectory, 'runs'), { recursive: true });
  const gitOptions = { cwd: top, gitDir: repository.commonDir };
  const refs = await git(
    io,
    ['for-each-ref', '--format=%(refname)', 'refs/heads/skein/', 'refs/skein/'],
    gitOptions,
  );
  // Match only the run component. Later components of a ref (task id, fencing token) can be numbers
  // too.
  const inRefs = refs.out
    .split('\n')
    .map(
      (ref) => /^refs\/(?:heads\/skein\/|skein\/base\/|skein\/)(\d+)(?:\/|$)/.exec(ref)?.[1] ?? '',
    );
  const usedNumbers = [
    ...(await readdir(join(stateDirectory, 'runs'))),
    ...inRefs,
    ...removedRuns(stateDirectory),
  ]
    .filter((text) => /^[1-9]\d{0,8}$/.test(text))
    .map(Number);
  for (let next = Math.max(0, ...usedNumbers) + 1; ; next++) {
    const run = String(next);
    // `moveRef` returns false if the ref already exists, which means that another run claimed this
    // number first.
    if (!(await moveRef(io, repository, baseRef(run), base, null, `run ${run}`))) continue;
    // Another run may have claimed this number and been removed since the numbers were listed.
    if (readTombstone(stateDirectory, run) !== null) {
      await deleteRefs(io, repository, [baseRef(run)]);
      continue;
    }
    // Prompts, diffs and outputs are private.
    await mkdir(join(stateDirectory, 'runs', run), { recursive: true, mode: 0o700 });
    return run;
  }
}

/** Creates the run's branch at its base unless it already exists. Returns its tip. */
export async function ensureBranch(
  io: GitIo,
  top: string,
  run: string,
  base: string,
): Promise<string> {
  const repository = await repositoryAt(io, top);
  if (await moveRef(io, repository, runBranchRef(run), base, null, `run ${run}`)) return base;
  const tip = await readRef(io, repository, runBranchRef(run));
  if (tip === null) {
    throw new ActivityError(
      `${runBranchRef(run)} disappeared while it was being created: try again`,
      { retryable: true },
    );
  }
  return tip;
}
