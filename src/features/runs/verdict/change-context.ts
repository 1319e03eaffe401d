/**
 * Screening needs more than the diff to decide whether a change needs review. This file reads the
 * rest from git: which scripts and tools the checks use (`use`), and the old and new text of files
 * that are compared by content, such as manifests (`contents`).
 */
import type { work } from '../contracts/index.ts';
import { detectChecks } from '../checks/io/detection/detect.ts';
import {
  git,
  type GitIo,
  gitOk,
  type GitOptions,
  repositoryAt,
} from '../workspace/io/repository/git.ts';
import { readBlobTexts, readObjects } from '../workspace/io/repository/objects.ts';
import { listBlobIds } from '../workspace/io/repository/read-tree.ts';
import type { CheckUse } from './core/screening/check-scripts.ts';
import { isCode, isManifest } from './core/screening/file-roles.ts';
import type { Versions } from './core/screening/manifest-changes.ts';
import { needsContent } from './core/screening/screen.ts';
import { readCheckUse } from '../checks/check-use.ts';
import { judgingFiles } from './judging-files.ts';

export interface ChangeContext {
  readonly contents: ReadonlyMap<string, Versions>;
  /** Both versions of the changed source files. */
  readonly sources: ReadonlyMap<string, Versions>;
  /** All files of the base commit. Empty unless a .gitignore file changes. */
  readonly baseFiles: readonly string[];
  /** The size in bytes of each new binary file. */
  readonly sizes: ReadonlyMap<string, number>;
  readonly use: CheckUse | null;
  /**
   * True if a changed source file may contain tests or expected values, or may be run by a check.
   */
  readonly mayAlterChecks: boolean;
}

/** Larger than the lock file of a big monorepo, so that such a file can still be read. */
const TEXT_BYTES_MAX = 32 * 1024 * 1024;
/**
 * The most files whose content is read, since each costs two git processes. Further files count as
 * unreadable, so the change is held for review.
 */
const CONTENTS_MAX = 500;
/** The most paths to pass on one command line. */
const GREP_PATHS_MAX = 200;

/**
 * Reads the context of the change `taken`, which is based on the commit `payload.base`. Three sets
 * of checks count:
 * - `payload.checks`: the run's checks.
 * - `payload.spec.checks`: the task's own.
 * - `payload.guards`: those of tasks that are already ready.
 */
export async function readChange(
  payload: Pick<work.TakePayload, 'repository' | 'base' | 'checks' | 'guards'> & {
    readonly spec: { readonly checks: readonly string[] };
  },
  taken: Pick<work.TakeResult, 'commit' | 'files'>,
  io: GitIo,
): Promise<ChangeContext> {
  const { commonDir } = await repositoryAt(io, payload.repository);
  const gitOptions = { cwd: commonDir, gitDir: commonDir };
  const base = await listBlobIds(io, gitOptions, payload.base);
  const treeFiles = [...base.keys()];
  const readFile = async (path: string): Promise<string | null> =>
    base.has(path) ? cachedText(io, gitOptions, base.get(path)!) : null;

  const taskChecks = [...payload.spec.checks, ...(payload.guards ?? [])].map((command) => ({
    command,
    directory: '',
  }));
  const tree = { treeFiles, readFile };
  const { checks } = payload;
  const areDetected = checks?.every(({ source }) => !source.startsWith('skein.yaml ')) === true;
  // If the run's checks were detected rather than configured, detect them again, because earlier
  // tasks may have added checks.
  const added = areDetected ? (await detectChecks(payload.repository, tree)).checks : [];
  const use =
    checks === undefined ? null : await readCheckUse(tree, [...checks, ...added, ...taskChecks]);

  const contents = new Map<string, Versions>();
  for (const { path, status } of taken.files
    .filter((file) => needsContent(file.path))
    .slice(0, CONTENTS_MAX)) {
    const [before, after] = await Promise.all([
      base.has(path) ? readFile(path) : '',
      status === 'deleted' ? '' : readBlobText(io, gitOptions, `${taken.commit}:${path}`),
    ]);
    contents.set(path, { before, after });
  }

  const paths = taken.files.map(({ path }) => path);
  // Some tools run tests that are written inside source files. If the checks may run such a tool,
  // search the changed files for such tests. `words` are the words in the check commands, or null
  // if they are unknown.
  const words = use?.words ?? null;
  const mayRunInline =
    words === null ||
    ['pytest', 'doctest', 'sphinx-build', 'unittest', 'vitest'].some((word) => words.has(word));
  const search = [
    'grep',
    '-q',
    '-F',
    '-e',
    '>>> ',
    '-e',
    'import.meta.vitest',
    payload.base,
    taken.commit,
    '--',
    ...paths,
  ];
  // With too many paths to search, assume that there are such tests. `git grep` exits with 1 if
  // nothing matches.
  const hasInlineTests =
    mayRunInline &&
    paths.length > 0 &&
    (paths.length > GREP_PATHS_MAX || (await git(io, search, gitOptions)).code !== 1);

  // A change may alter the checks in three ways:
  // - It edits a file with inline tests.
  // - It edits a manifest while the run has no checks, and so could add one.
  // - It edits a file that looks like product code but may decide a check's result
  //   (`judgingFiles`).
  const mayAlterChecks =
    hasInlineTests ||
    (checks?.length === 0 && paths.some(isManifest)) ||
    (use !== null && (await judgingFiles(io, payload, taken.files, use)).length > 0);
  const baseFiles = paths.some((path) => path.endsWith('.gitignore')) ? treeFiles : [];

  // `taken.files` lacks the old paths of renamed files.
  const current = taken.files.some(({ status }) => status === 'renamed')
    ? await listBlobIds(io, gitOptions, taken.commit)
    : base;
  const sourcePaths = [...paths, ...treeFiles.filter((path) => !current.has(path))].filter(isCode);
  const sources = await readVersions(payload, taken.commit, sourcePaths, io);
  return {
    contents,
    sources,
    baseFiles,
    sizes: await binarySizes(io, gitOptions, taken),
    use,
    mayAlterChecks,
  };
}

async function binarySizes(
  io: GitIo,
  gitOptions: GitOptions,
  { commit, files }: Pick<work.TakeResult, 'commit' | 'files'>,
): Promise<Map<string, number>> {
  const paths = files.flatMap(({ path, status, binary }) =>
    binary && status === 'added' ? [path] : [],
  );
  if (paths.length === 0) return new Map();
  const ids = await listBlobIds(io, gitOptions, commit);
  const stdin = paths.map((path) => `${ids.get(path)}\n`).join('');
  const sizes = (
    await gitOk(io, ['cat-file', '--batch-check=%(objectsize)'], { ...gitOptions, stdin })
  ).split('\n');
  return new Map(paths.map((path, at) => [path, Number(sizes[at])]));
}

/**
 * Reads each file at `base` and at `commit`, with one git process for all contents. A text is '' if
 * the file does not exist, and null if it cannot be read.
 */
export async function readVersions(
  { repository, base }: Pick<work.TakePayload, 'repository' | 'base'>,
  commit: string,
  paths: readonly string[],
  io: GitIo,
): Promise<ReadonlyMap<string, Versions>> {
  if (paths.length === 0) return new Map();
  const { commonDir } = await repositoryAt(io, repository);
  const gitOptions = { cwd: commonDir, gitDir: commonDir };
  const [before, after] = await Promise.all([
    listBlobIds(io, gitOptions, base),
    listBlobIds(io, gitOptions, commit),
  ]);
  const ids = [
    ...new Set(paths.flatMap((path) => [before.get(path) ?? [], after.get(path) ?? []].flat())),
  ];
  const read = await readObjects(io, { ...gitOptions, outputBytesMax: 2 * TEXT_BYTES_MAX }, ids);
  const versionText = (id: string | undefined): string | null =>
    id === undefined ? '' : (read.get(id)?.content.toString() ?? null);
  return new Map(
    paths.map((path) => [
      path,
      { before: versionText(before.get(path)), after: versionText(after.get(path)) },
    ]),
  );
}

async function readBlobText(
  io: GitIo,
  gitOptions: GitOptions,
  object: string,
): Promise<string | null> {
  const shown = await git(io, ['cat-file', 'blob', object], {
    ...gitOptions,
    outputBytesMax: TEXT_BYTES_MAX,
  });
  return shown.code === 0 && !shown.outputLimit ? shown.out : null;
}

async function cachedText(io: GitIo, gitOptions: GitOptions, id: string): Promise<string | null> {
  return (
    (
      await readBlobTexts(
        io,
        { ...gitOptions, outputBytesMax: 2 * TEXT_BYTES_MAX },
        [id],
        TEXT_BYTES_MAX,
      )
    ).get(id) ?? null
  );
}
