/**
 * Checks out a git tree into a private directory with its own `.git`. Tools that ask git for files
 * or HEAD work there, but cannot reach the user's refs, config or stash. Files get the same content
 * as in the user's own checkout. For that, the user's "conversions" are applied: line ending
 * settings, attributes, and git filters such as Git LFS.
 */
import { appendFileSync, existsSync, readFileSync, unlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { ActivityError } from '../../../../../runtime/embedded/activity.ts';
import { registerCheckout, runOfCheckout, takeSpare } from './checkout-pool.ts';
import { commitId, buildCommit, readCommit, writeCommit } from './commits.ts';
import {
  type Conversions,
  readConversions,
  filterSections,
  filtersByPath,
  lacksLfsContent,
  mentionsFilter,
  quoteGitValue,
  withFilters,
} from './filters.ts';
import {
  findRepository,
  git,
  type GitIo,
  type GitOptions,
  makeGitDirectory,
  type Repository,
  repositoryAt,
} from './git.ts';
import { GITLINK, isNamed, parseIndex } from './index-file.ts';
import { fetchFilesCommand } from './partial-clone.ts';
import { removeTree } from './remove-tree.ts';

/**
 * The granularity of file timestamps. Waiting this long after a checkout ensures that any later
 * write changes a file's timestamp.
 */
const CLOCK_TICK_MS = 10;

export type CheckOut = (repository: string, tree: string, into: string, io: GitIo) => Promise<void>;

/**
 * Checks out a tree for the checks. HEAD is a synthetic commit on top of the user's HEAD. The
 * user's tags (for `git describe`) and initialised submodules are included.
 */
export const checkOutTree: CheckOut = async (top, tree, into, io) => {
  const repository = await repositoryAt(io, top);
  const { head, time, tags } = await sharedHistory(io, repository, runOfCheckout(into));
  const commit = buildCommit({
    tree,
    parent: head,
    message: 'the tree under check\n',
    author: 'checks',
    time,
  });
  const { index } = await checkOutPooled(io, repository, { into, tree, head: commitId(commit) });
  await writeCommit(join(into, '.git', 'objects'), commit, false);
  if (tags !== '') writeFileSync(join(into, '.git', 'packed-refs'), tags);
  await checkOutSubmodules(io, repository, into, index);
};

/** The user's HEAD commit, its time in seconds, and the user's tags. */
interface History {
  readonly head: string | null;
  readonly time: number;
  /** In the format of `packed-refs`. */
  readonly tags: string;
}

/** All checkouts of a run have the same history. A later run in the same process reads it again. */
const histories = new WeakMap<object, Promise<History>>();

function sharedHistory(
  io: GitIo,
  repository: Repository,
  run: object | undefined,
): Promise<History> {
  if (run === undefined) return readHistory(io, repository);
  // Another checkout's read may fail just because that checkout was cancelled.
  const history =
    histories.get(run)?.catch(() => readHistory(io, repository)) ?? readHistory(io, repository);
  histories.set(run, history);
  return history;
}

async function readHistory(io: GitIo, repository: Repository): Promise<History> {
  const inside = { cwd: repository.top, gitDir: repository.gitDir };
  const { out } = await git(io, ['show-ref', '--head', '--tags'], inside);
  const head = /^(\w+) HEAD$/m.exec(out)?.[1] ?? null;
  const time = head === null ? 0 : (await readCommit(io, head, inside)).time;
  return { head, time, tags: out.replace(/^\w+ HEAD\n/m, '') };
}

/**
 * Checks out the submodules in `index` from the user's copies of them. A submodule stays empty when
 * the user has not initialised it, or their copy lacks the commit. Nothing is fetched.
 */
async function checkOutSubmodules(
  io: GitIo,
  parent: Repository,
  into: string,
  index: Buffer,
): Promise<void> {
  // `index` holds the raw bytes of git's index, which has the paths as plain text, so this avoids
  // parsing it.
  if (!index.includes('.gitmodules')) return;
  for (const { mode, path, sha } of parseIndex(index, parent.objectFormat) ?? []) {
    const top = join(parent.top, path);
    // `GITLINK` is git's file mode for a submodule.
    if (mode !== GITLINK || !existsSync(join(top, '.git'))) continue;
    const module = await findRepository(io, top);
    if ('error' in module || module.top !== top) continue;
    if (
      (await git(io, ['cat-file', '-e', `${sha}^{tree}`], { cwd: top, gitDir: module.gitDir }))
        .code !== 0
    ) {
      continue;
    }
    const inner = await checkOut(io, module, { into: join(into, path), tree: sha, head: sha });
    await checkOutSubmodules(io, module, join(into, path), inner.index);
  }
}

export interface CheckedOut {
  /**
   * Options for further git commands in the checkout. Safe only until an untrusted program has run
   * there.
   */
  readonly inTree: GitOptions;
  readonly index: Buffer;
  /** Whether a file may differ from its blob because of a filter or line ending conversion. */
  readonly converts: boolean;
}

export interface CheckoutRequest {
  readonly into: string;
  readonly tree: string;
  readonly head: string;
  readonly config?: readonly string[];
}

/**
 * Creates a checkout. Nothing is flushed to disk, because checkouts are recreated after a power
 * failure.
 */
export async function checkOut(
  io: GitIo,
  repository: Repository,
  request: CheckoutRequest,
): Promise<CheckedOut> {
  return writeCheckout(io, repository, await readConversions(io, repository), request, null);
}

/**
 * Like `checkOut`, but reuses a "spare": a checkout that the run has finished with. Afterwards the
 * caller should hand the checkout back with `releaseCheckout` in checkout-pool.ts.
 */
export async function checkOutPooled(
  io: GitIo,
  repository: Repository,
  request: CheckoutRequest,
): Promise<CheckedOut> {
  const conversions = await readConversions(io, repository);
  const spare = await takeSpare(request.into, repository);
  let checkedOut = await writeCheckout(io, repository, conversions, request, spare?.index ?? null);
  const conversion = conversionKey(repository, conversions, checkedOut.index);
  if (spare !== null && spare.conversion !== conversion) {
    // The reused checkout was written with other conversions. Git does not rewrite a file just
    // because its attributes changed, so start again from an empty directory.
    await removeTree(request.into);
    checkedOut = await writeCheckout(io, repository, conversions, request, null);
  }
  // Modified files are later detected by their timestamps, both when a pooled checkout is reused
  // and when files were converted. In those cases, wait for the clock to advance.
  if (registerCheckout(request.into, checkedOut.index, conversion) || checkedOut.converts) {
    await setTimeout(CLOCK_TICK_MS);
  }
  return checkedOut;
}

/** Returns a string that differs if two checkouts would convert file contents differently. */
function conversionKey(
  { objectFormat }: Repository,
  { settings, attributes }: Conversions,
  index: Buffer,
): string {
  const entries = index.includes('.gitattributes') ? parseIndex(index, objectFormat)! : [];
  const files = entries
    .filter(({ path }) => isNamed(path, '.gitattributes'))
    .map(({ mode, path, sha }) => [mode, path, sha]);
  return JSON.stringify([settings, attributes, files]);
}

/**
 * Writes the git directory and the files. `present` is the git index that describes the files
 * already in the directory, or null if the directory is empty.
 */
async function writeCheckout(
  io: GitIo,
  repository: Repository,
  conversions: Conversions,
  { into, tree, head, config = [] }: CheckoutRequest,
  present: Buffer | null,
): Promise<CheckedOut> {
  const gitDir = join(into, '.git');
  const settings = conversions.settings.map((one) =>
    one.replace(
      /^core\.(\w+)=(.*)$/s,
      (_, key: string, value: string) => `\t${key} = ${quoteGitValue(value)}`,
    ),
  );
  makeGitDirectory(gitDir, repository, {
    head,
    bare: false,
    config: ['[core]', ...settings, ...config],
  });
  if (conversions.attributes !== '') {
    writeFileSync(join(gitDir, 'info', 'attributes'), conversions.attributes);
  }
  const inTree = {
    cwd: into,
    gitDir,
    workTree: into,
    config: ['core.fsync=none', ...conversions.settings],
  };
  if (present !== null) writeFileSync(join(gitDir, 'index'), present);
  const done = await git(
    io,
    ['read-tree', present === null ? '-m' : '--reset', '-u', tree],
    inTree,
  );
  if (done.code !== 0) {
    const missing =
      /unable to read|missing|not a valid object|bad object|not a tree|not unpack/i.test(done.err);
    const todo = missing
      ? `; if this is a partial clone, fetch what is missing with \`${fetchFilesCommand(tree)}\``
      : '';
    throw new ActivityError(`cannot check out ${tree}: ${done.err.trim()}${todo}`, {
      retryable: false,
    });
  }
  const index = readFileSync(join(gitDir, 'index'));
  const converts =
    index.includes('.gitattributes') ||
    conversions.attributes !== '' ||
    conversions.settings.length > 0;
  if (!converts) return { inTree, index, converts };

  // Filters run in a second pass, which rewrites only the regular files (mode 100...) that have a
  // filter. A repository without filters skips that pass. "Smudge" is git's term for filtering on
  // checkout.
  const entries = parseIndex(index, repository.objectFormat)!;
  const files = entries.flatMap(({ mode, path }) =>
    mode.startsWith('100') && !path.includes('\uFFFD') ? [path] : [],
  );
  const assignsFilter = (path: string): boolean =>
    isNamed(path, '.gitattributes') && mentionsFilter(readFileSync(join(into, path), 'utf8'));
  if (!conversions.assignsFilters && !files.some(assignsFilter)) return { inTree, index, converts };
  const filters = [...(await filtersByPath(io, inTree, files))].filter(([, name]) =>
    conversions.drivers.has(name),
  );
  const names = filters.map(([, name]) => name);
  const paths = filters.flatMap(([path, name]) =>
    lacksLfsContent(conversions, name, join(into, path)) ? [] : [path],
  );
  if (paths.length > 0) {
    for (const path of paths) unlinkSync(join(into, path));
    const options = {
      ...withFilters(inTree, repository, conversions, names, 'smudge'),
      stdin: `${paths.join('\0')}\0`,
    };
    const smudged = await git(io, ['checkout-index', '-u', '-f', '-z', '--stdin'], options);
    if (smudged.code !== 0) {
      const todo = `make \`git checkout\` of that file work in ${repository.top}`;
      throw new ActivityError(`a git filter failed: ${filterFailure(smudged.err)}; ${todo}`, {
        retryable: false,
      });
    }
  }
  appendFileSync(join(gitDir, 'config'), filterSections(repository, conversions, names));
  return { inTree, index: readFileSync(join(gitDir, 'index')), converts };
}

/**
 * Extracts the error messages of git and the filter. Lines that only echo the shell wrapper that
 * filters.ts puts around a filter command are omitted.
 */
export function filterFailure(stderr: string): string {
  const lines = stderr
    .split('\n')
    .filter((line) => line.trim() !== '' && !line.includes('|| exit; unset GIT_DIR'));
  return lines.slice(-5).join('; ').slice(0, 1000);
}
