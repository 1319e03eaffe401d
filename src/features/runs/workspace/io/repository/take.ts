/**
 * Collects ("takes") an agent's change from its workspace as a commit, whether the agent edited,
 * staged, committed, reset, stashed or deleted `.git`. Files are read with Skein's own index and
 * configuration, so nothing that the agent configured (filters, hooks, fsmonitor, textconv,
 * excludes) has any effect. This file does not judge the change. It only reports what cannot be
 * collected, as "violations": oversized files, non-portable paths, links that leave the repository
 * and filters that cannot be applied. The "base" is the commit that the workspace started from.
 */
import { existsSync, readFileSync, rmSync, statSync, utimesSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { work } from '../../../contracts/index.ts';
import { compileGlob } from '../../../../../core/structures/glob.ts';
import { describeLeftOut } from '../../../contracts/left-out.ts';
import type { ActivityFunction } from '../../../../../runtime/embedded/activity.ts';
import type { Places } from '../../../../../runtime/embedded/places.ts';
import { readBaseSnapshot, splitNul } from './base.ts';
import { buildCommit, readCommit, writeCommit } from './commits.ts';
import { runtimeGit } from './compose.ts';
import { readConversions, filtersByPath } from './filters.ts';
import {
  DURABLE,
  gitFailure,
  git,
  type GitIo,
  gitOk,
  type GitOptions,
  makeGitDirectory,
  type Repository,
  repositoryAt,
} from './git.ts';
import { savedExcludeRules } from './ignore-rules.ts';
import { notableIgnoredFiles } from './ignored-files.ts';
import { type Entry, isNamed, parseIndex } from './index-file.ts';
import { readRemoteLeftOut, toLeftOut } from './left-out.ts';
import { changeRef } from './names.ts';
import { FULL_ID, TextCache } from './objects.ts';
import { keepRef } from './refs.ts';
import { classifyChanges, isAmong, tryLstat } from './classify-changes.ts';
import { spellerOfDisk, withRenames } from './respelled-paths.ts';
import { refsWithOtherWork } from './side-branches.ts';
import { stage } from './stage.ts';
import { baseIndexPath, earlierIndexPath, readAttemptNumber } from './workspace.ts';

/** A larger patch is stored without its binary data. The commit still has everything. */
const BINARY_PATCH_BYTES_MAX = 4 * 1024 * 1024;
/** For a larger patch only a summary is stored, and screening holds the change for review. */
const PATCH_BYTES_MAX = 32 * 1024 * 1024;
const READ_BYTES_MAX = 256 * 1024 * 1024; // enough for an index of two million files
/** The first violations are enough for the user and for the agent's next attempt. */
const VIOLATIONS_MAX = 50;
const RULES_ON_DISK = '--exclude-per-directory=.gitignore';

/**
 * Parses the output of `diff-tree -z --raw --numstat -M`. A rename yields two entries, so that both
 * paths are checked against the task's claims.
 */
export function fileChanges(output: string): readonly work.FileChange[] {
  const fields = output.split('\0');
  let at = 0;
  const nextField = (): string => fields[at++]!;

  // First come the `--raw` records, which give each path's status.
  const statuses = new Map<string, work.FileChange['status']>();
  while (fields[at]?.startsWith(':') === true) {
    const [, , blobBefore, blobAfter, letter = ''] = nextField().split(' ');
    const path = nextField();
    if (letter.startsWith('R')) statuses.set(nextField(), 'renamed');
    else if (letter === 'A') statuses.set(path, 'added');
    else if (letter === 'D') statuses.set(path, 'deleted');
    else statuses.set(path, blobBefore === blobAfter ? 'mode' : 'modified');
  }

  // Then come the `--numstat` records with the line counts. For a rename, the old and new paths
  // follow as separate fields.
  const files: work.FileChange[] = [];
  while (fields[at] !== undefined && fields[at] !== '') {
    const [added = '-', removed = '-', ...rest] = nextField().split('\t');
    const inlinePath = rest.join('\t');
    const oldPath = inlinePath === '' ? nextField() : null;
    const path = oldPath === null ? inlinePath : nextField();
    const binary = added === '-';
    files.push({
      path,
      status: statuses.get(path) ?? 'modified',
      added: binary ? 0 : Number(added),
      removed: binary ? 0 : Number(removed),
      binary,
    });
    if (oldPath !== null) {
      files.push({ path: oldPath, status: 'deleted', added: 0, removed: 0, binary });
    }
  }
  return files;
}

/**
 * Creates the `work.take` activity, which commits the workspace's changes and stores their patch as
 * a blob. The activity returns null if the attempt's directory is gone, or now belongs to a later
 * attempt.
 */
export function takeActivity(options: {
  readonly places: Places;
}): ActivityFunction<work.TakePayload, work.TakeResult | null> {
  return async (payload, io) => {
    // The agent can write only to `tree/`. Its parent, the attempt directory, belongs to Skein.
    const attemptDir = dirname(payload.workspace);
    if (!existsSync(attemptDir) || readAttemptNumber(attemptDir) > payload.fence) return null;

    const repository = await repositoryAt(io, payload.repository);
    const gitOptions = await runtimeGit(io, options.places, payload);
    const base = await readCommit(io, payload.base, gitOptions);
    const collection = {
      ...payload,
      baseTree: base.tree,
      takes: takenPaths(payload),
      listsIgnored: true,
    };
    const staged = await collectTree(io, options.places, collection);
    const collectedTree = staged.tree;

    const message = `Change of ${payload.task}, attempt ${payload.fence} of run ${payload.run}\n`;
    const [{ files, diff }, commit] = await Promise.all([
      diffTrees(io, gitOptions, base.tree, collectedTree),
      writeCommit(
        repository.objects,
        buildCommit({
          tree: collectedTree,
          parent: payload.base,
          message,
          author: 'agent',
          time: base.time,
        }),
      ),
    ]);
    const [patch] = await Promise.all([
      io.blobs.put(diff ?? summarizePatch(files)),
      keepRef(io, repository, changeRef(payload.run, payload.task, payload.fence), commit),
    ]);
    const folders = changedFolders(files);

    const changed = new Set([...files.map(({ path }) => path), ...staged.left]);
    const refs = await refsWithOtherWork(io, gitOptions, payload, changed);
    const leftOut = readRemoteLeftOut(payload.workspace) ?? toLeftOut(staged.ignored, refs);
    const violations = [...staged.violations];
    if (collectedTree === base.tree) {
      violations.push({
        rule: 'empty-change',
        detail: ['no file differs from the base', ...describeLeftOut(leftOut)].join('; '),
      });
    }

    const result = {
      commit,
      tree: collectedTree,
      files,
      filesTotal: files.length,
      folders,
      patch,
      violations: violations.slice(0, VIOLATIONS_MAX),
    };
    return leftOut ? { ...result, leftOut } : result;
  };
}

export interface Collection {
  readonly run: string;
  readonly repository: string;
  /** A checkout of `base`. Its parent directory is private to Skein. */
  readonly workspace: string;
  readonly base: string;
  readonly baseTree: string;
  /** The directory for new git objects. Default: that of the repository. */
  readonly objects?: string;
  /** Returns false for a changed path that should keep its base version. */
  readonly takes: (path: string) => boolean;
  /** A file at the root that is collected even if an ignore rule matches it. */
  readonly unignored?: string;
  readonly listsIgnored?: boolean;
}

export interface Collected {
  readonly tree: string;
  readonly violations: readonly work.Violation[];
  /** The changed paths that were left out because `Collection.takes` returned false. */
  readonly left: readonly string[];
  /**
   * With `Collection.listsIgnored`, the new files that an ignore rule left out and that a person
   * may miss.
   */
  readonly ignored: readonly string[];
}

/** Git options with Skein's own index file. */
type IndexOptions = GitOptions & Required<Pick<GitOptions, 'index' | 'config'>>;

/** Writes the files of a checkout as a tree in the user's object store. */
export async function collectTree(
  io: GitIo,
  places: Places,
  collection: Collection,
): Promise<Collected> {
  if (tryLstat(collection.workspace)?.isDirectory() !== true) {
    const detail = `${collection.workspace} is no longer a directory, so its changes could not be collected`;
    return {
      tree: collection.baseTree,
      violations: [{ rule: 'unsafe-path', detail }],
      left: [],
      ignored: [],
    };
  }

  const attemptDir = dirname(collection.workspace);
  const repository = await repositoryAt(io, collection.repository);
  const { objects = repository.objects } = collection;
  const indexOptions = {
    ...(await runtimeGit(io, places, collection)),
    objects,
    index: join(attemptDir, 'take.index'),
    config: [...DURABLE, 'core.protectHFS=true', 'core.protectNTFS=true'],
  };
  await startIndex(io, indexOptions, baseIndexPath(attemptDir, collection.base), collection.base);

  // Settings are cached by the repository's object, so it is copied only if necessary.
  const target = objects === repository.objects ? repository : { ...repository, objects };
  return stageWorkspace(io, target, indexOptions, collection);
}

/**
 * Returns a predicate for the changed paths that belong in the commit. It rejects only derived
 * files (those that a command generates) outside the task's claims. An agent may run the generator
 * to test its work, but such files are regenerated anyway before the change lands.
 */
function takenPaths({ derived = [], spec }: work.TakePayload): (path: string) => boolean {
  if (derived.length === 0 || spec.claims.length === 0) return () => true;
  const isDerived = matchesAny(derived);
  const isClaimed = matchesAny(spec.claims);
  return (path) => isClaimed(path) || !isDerived(path);
}

/**
 * Returns a predicate for the paths that match one of the globs. An invalid glob matches nothing.
 */
export function matchesAny(patterns: readonly string[]): (path: string) => boolean {
  const globs = patterns.map((pattern) => compileGlob(pattern)).filter((glob) => glob.ok);
  return (path) => globs.some((glob) => glob.matches(path));
}

/**
 * Creates the index file `options.index` with the content of the base commit. If possible it copies
 * `savedIndex`, which was saved at checkout and lets git skip unmodified files by their timestamps.
 */
async function startIndex(
  io: GitIo,
  options: IndexOptions,
  savedIndex: string,
  base: string,
): Promise<void> {
  const { index } = options;
  // Remove the lock too. A killed git may have left it, and no other process uses this index.
  for (const path of [index, `${index}.lock`]) rmSync(path, { force: true });
  if (!existsSync(savedIndex)) {
    await gitOk(io, ['read-tree', base], options);
    return;
  }

  writeFileSync(index, readFileSync(savedIndex));
  // Preserve the index's mtime. Git compares the content of files that are as new as the index,
  // because their timestamps are inconclusive.
  const written = Math.floor(statSync(savedIndex).mtimeMs / 1000);
  utimesSync(index, written, written);
}

/**
 * Lists the workspace's modified, deleted and new files, classifies them, and stages those that
 * `takes` accepts. `indexOptions` has the git options of Skein's own git directory, with an index
 * that contains the base.
 */
async function stageWorkspace(
  io: GitIo,
  repository: Repository,
  indexOptions: IndexOptions,
  { workspace: tree, base: commit, baseTree, takes, unignored, listsIgnored = false }: Collection,
): Promise<Collected> {
  const attemptDir = dirname(tree);
  const baseIndex = readFileSync(indexOptions.index);
  const entries = parseIndex(baseIndex, repository.objectFormat) ?? [];
  const [base, conversions] = await Promise.all([
    readBaseSnapshot(io, indexOptions, entries),
    readConversions(io, repository),
  ]);
  const onDisk = {
    ...indexOptions,
    cwd: tree,
    workTree: tree,
    config: [...indexOptions.config, ...conversions.settings],
  };

  const excludes = await savedExcludeRules(io, repository, attemptDir);
  const exceptions = unignored === undefined ? [] : [`--exclude=!/${unignored}`];
  const rulesFile = join(attemptDir, 'take.rules');
  // Lists untracked files, each prefixed with `?`. `flags` are further options of `git ls-files`,
  // and `rules` are ignore rules to apply.
  const listFiles = async (
    flags: readonly string[],
    rules: readonly string[],
  ): Promise<readonly string[]> => {
    writeFileSync(rulesFile, [excludes, ...rules].join('\n'));
    const command = ['ls-files', '-z', '-t', '-o', ...flags, ...exceptions, '-X', rulesFile];
    return splitNul(await gitOk(io, command, onDisk));
  };

  let listing = await listFiles(['-m', '-d'], base.rules);
  const changesRules = listing.some((line) => isNamed(line.slice(2), '.gitignore'));
  if (changesRules) {
    // The agent changed a `.gitignore` file, so list the new files again under the changed rules.
    // If those rules ignore everything, keep the first listing too, because the agent's work would
    // otherwise be lost.
    const keepsNewFiles = ignoresEverything(tree);
    const retainedLines = listing.filter((line) => keepsNewFiles || !line.startsWith('?'));
    listing = [...retainedLines, ...(await listFiles([RULES_ON_DISK], []))];
  }

  // Returns git options with a private git directory that has a copy of the user's
  // `info/attributes` file.
  const converting = (): GitOptions => {
    const gitDir = join(attemptDir, 'take.git');
    makeGitDirectory(gitDir, repository, { head: commit, bare: false });
    writeFileSync(join(gitDir, 'info', 'attributes'), conversions.attributes);
    return { ...onDisk, gitDir };
  };

  const prepared = readPreparedPaths(attemptDir);
  // What an earlier attempt's change added, and what the agent staged.
  const stagedEntries = [earlierIndexPath(attemptDir), join(tree, '.git', 'index')].flatMap(
    (index) => readStagedEntries(index, baseIndex, repository),
  );
  const tracked = entries.map(({ path }) => path);
  const spell = spellerOfDisk(tree, attemptDir, tracked);
  const found = await classifyChanges(
    {
      tree,
      listing: spell === null ? listing : withRenames(listing, tracked, spell),
      base: entries,
      // The agent may have renamed a file after staging it. Git on macOS stages a name in composed
      // form.
      staged: stagedEntries.filter(
        ({ path }) => spell === null || spell(path).normalize('NFC') === path.normalize('NFC'),
      ),
      prepared,
      converts:
        base.hasAttributes || conversions.attributes !== '' || conversions.settings.length > 0,
    },
    async (path) =>
      conversions.drivers.has('lfs') &&
      (await filtersByPath(io, converting(), [path])).get(path) === 'lfs',
  );

  const staged = await stage(
    io,
    { repository, conversions, base, baseTree, onDisk, converting },
    {
      ...found,
      removed: found.removed.filter(takes),
      written: found.written.filter(takes),
      gitlinks: found.gitlinks.filter(({ path }) => takes(path)),
    },
  );
  const left = [...found.written, ...found.removed].filter((path) => !takes(path));
  const collected = {
    tree: staged.tree,
    violations: [...found.violations, ...staged.violations],
    left,
  };
  if (!listsIgnored) return { ...collected, ignored: [] };

  const flags = ['--ignored', '--directory'];
  if (changesRules) flags.push(RULES_ON_DISK);
  const ignoredLines = await listFiles(flags, changesRules ? [] : base.rules);
  const isAccountedFor = isAmong([...prepared, ...found.written]);
  const ignored = ignoredLines.map((line) => line.slice(2)).filter((path) => !isAccountedFor(path));
  return { ...collected, ignored: await notableIgnoredFiles(io, onDisk, rulesFile, ignored) };
}

/** Returns the paths that installing dependencies created, which are not the agent's work. */
function readPreparedPaths(attemptDir: string): readonly string[] {
  const file = join(attemptDir, 'prepared');
  return existsSync(file) ? splitNul(readFileSync(file, 'utf8')) : [];
}

function ignoresEverything(tree: string): boolean {
  const file = join(tree, '.gitignore');
  return isPlainFile(file) && /^\/?\*+\s*$/m.test(readFileSync(file, 'utf8'));
}

function isPlainFile(path: string): boolean {
  const file = tryLstat(path);
  return file?.isFile() === true && file.size <= READ_BYTES_MAX && (file.mode & 0o400n) !== 0n;
}

/**
 * Returns the entries of an index file, or none if it is missing, equals the base index or is
 * invalid. The agent's index is untrusted.
 */
function readStagedEntries(
  index: string,
  baseIndex: Buffer,
  repository: Repository,
): readonly Entry[] {
  const bytes = isPlainFile(index) ? readFileSync(index) : baseIndex;
  return bytes.equals(baseIndex) ? [] : (parseIndex(bytes, repository.objectFormat) ?? []);
}

const listings = new TextCache();

/**
 * Returns the output of `diff-tree -r -z --raw --numstat -M`, if `diffTrees` has recently compared
 * the same two objects.
 */
export function cachedDiffListing(
  { cwd }: GitOptions,
  from: string,
  to: string,
): string | undefined {
  return FULL_ID.test(from) && FULL_ID.test(to) ? listings.get(`${cwd} ${from} ${to}`) : undefined;
}

/**
 * Returns the changed files and the patch. The patch is null if it is too large even without binary
 * data.
 */
export async function diffTrees(
  io: GitIo,
  options: GitOptions,
  from: string,
  to: string,
): Promise<{ readonly files: readonly work.FileChange[]; readonly diff: Buffer | null }> {
  const listing = [
    'diff-tree',
    '-z',
    '--raw',
    '--numstat',
    '-r',
    '-M',
    '--no-ext-diff',
    '--no-textconv',
    '--full-index',
  ];

  for (const [flag, outputBytesMax] of [
    ['--binary', BINARY_PATCH_BYTES_MAX],
    ['-p', PATCH_BYTES_MAX],
  ] as const) {
    const done = await git(io, [...listing, flag, from, to], { ...options, outputBytesMax });
    if (done.outputLimit) continue;
    if (done.code !== 0) throw gitFailure(listing, options, done);

    // An empty field separates the listing from the patch.
    const end = done.bytes.indexOf('\0\0');
    const listed = done.bytes.toString('utf8', 0, end + 1);
    listings.set(`${options.cwd} ${from} ${to}`, listed);
    return { files: fileChanges(listed), diff: done.bytes.subarray(end + 2) };
  }
  return { files: fileChanges(await gitOk(io, [...listing, from, to], options)), diff: null };
}

export function changedFolders(files: readonly work.FileChange[]): readonly string[] {
  const folders = new Set<string>();
  for (const { path } of files) {
    for (let end = path.lastIndexOf('/'); end > 0; end = path.lastIndexOf('/', end - 1)) {
      folders.add(path.slice(0, end));
    }
  }
  return [...folders].toSorted();
}

function summarizePatch(files: readonly work.FileChange[]): string {
  const rows = files.map(({ path, added, removed, binary }) =>
    binary ? `-\t-\t${path}` : `${added}\t${removed}\t${path}`,
  );
  return `# The patch is over ${PATCH_BYTES_MAX} bytes and was not kept; lines added and removed by file:\n${rows.join('\n')}\n`;
}
