/**
 * Creates and discards the workspace of an attempt: a private git repository with a detached HEAD
 * at a given commit. It inherits no branches, remotes, hooks, stash or configuration, and changes
 * to these do not affect the user. The user's objects are read through alternates and never
 * written. `take.ts` later collects what the agent changed.
 */
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { work } from '../../../contracts/index.ts';
import type { ActivityFunction, ActivityIo } from '../../../../../runtime/embedded/activity.ts';
import type { Places } from '../../../../../runtime/embedded/places.ts';
import { isByProduct } from '../environment/ignored.ts';
import { checkOutPooled } from './checkout.ts';
import { releaseCheckout } from './checkout-pool.ts';
import { readCommit } from './commits.ts';
import { mergeTrees } from './compose.ts';
import { gitOk, repositoryAt, runtimeDirectory } from './git.ts';
import { excludeRules, saveExcludeRules } from './ignore-rules.ts';
import { type Entry, parseIndex } from './index-file.ts';
import { runtimeGitPath, taskDirectory } from './names.ts';
import { removeInBackground, removeTree } from './remove-tree.ts';
import { ancestorFolders } from './scrub.ts';
import { attemptDirectory } from '../../../../../migrations/features/runs/workspace/io/repository/attempt-directories.ts';

export interface WorkspaceOptions {
  readonly places: Places;
  /**
   * Installs dependencies into a fresh tree. The files that it creates are not treated as part of
   * the agent's change.
   */
  readonly prepare?: (
    payload: work.WorkspacePayload,
    tree: string,
    io: ActivityIo,
  ) => Promise<void>;
}

/**
 * The file that records the fencing token of the attempt that owns a directory. All attempts of a
 * task use the same directory, and a later attempt has a higher token.
 */
const ATTEMPT_NUMBER_FILE = 'fence';

/** The files by which a nested repository, an environment or a cache marks its folder. */
const TOOL_MARKERS: ReadonlySet<string> = new Set([
  '.git',
  '.gitignore',
  'pyvenv.cfg',
  'conda-meta',
  'CACHEDIR.TAG',
]);

/**
 * The path of the git index that is saved right after checkout, in the attempt's directory, where
 * the agent cannot write. With this index, `take.ts` has to read only the files that were modified
 * since.
 */
export const baseIndexPath = (attemptDir: string, base: string): string =>
  join(attemptDir, `${base}.index`);
/**
 * The path of a saved git index that contains an earlier attempt's change. It exists only if the
 * workspace started with that change applied.
 */
export const earlierIndexPath = (attemptDir: string): string => join(attemptDir, 'earlier.index');

/**
 * Git configuration of the workspace. An agent can commit without setting `user.name`, and commits
 * are not signed and start no other programs.
 */
const CLONE_CONFIG: readonly string[] = [
  '[core]',
  '\tlogAllRefUpdates = true',
  '\thooksPath = /dev/null',
  '\tfsmonitor = false',
  '\texcludesFile = /dev/null', // `info/exclude` has the user's global rules
  '[index]',
  '\tversion = 2',
  '[user]',
  '\tname = Agent',
  '\temail = agent@localhost',
  '[commit]',
  '\tgpgSign = false',
  '[gc]',
  '\tauto = 0',
  '[maintenance]',
  '\tauto = false',
];

/**
 * Creates the `work.workspace` activity. In its payload:
 * - `base` is the commit to check out.
 * - `from` is the commit of an earlier attempt, whose change is applied on top.
 * - `follows` is set for a follow-up, and names the task whose directory it reuses.
 */
export function workspaceActivity(
  options: WorkspaceOptions,
): ActivityFunction<work.WorkspacePayload, work.WorkspaceResult> {
  return (payload, io) => {
    const attemptDir = taskDirectory(options.places, payload.run, payload.follows ?? payload.task);
    return serialized(attemptDir, () => createWorkspace(attemptDir, payload, io));
  };

  async function createWorkspace(
    attemptDir: string,
    payload: work.WorkspacePayload,
    io: ActivityIo,
  ): Promise<work.WorkspaceResult> {
    const started = performance.now();
    const repository = await repositoryAt(io, payload.repository);
    const tree = join(attemptDir, 'tree');
    // Remove whatever a crashed try left, so that the same payload always gives the same clean
    // workspace.
    await removeAttempt(attemptDir, options.places);
    mkdirSync(attemptDir, { recursive: true });
    writeFileSync(join(attemptDir, ATTEMPT_NUMBER_FILE), String(payload.fence));
    const earlierTree =
      payload.from === null ? null : await earlierChange(payload, payload.from, io, options.places);
    const checkoutRequest = {
      into: tree,
      tree: earlierTree ?? payload.base,
      head: payload.base,
      config: CLONE_CONFIG,
    };
    // Reuse a checkout that the run has finished with, if there is one. `inTree` has the git
    // options for the checkout, and `index` the bytes of its git index.
    const { inTree, index } = await checkOutPooled(io, repository, checkoutRequest);
    saveExcludeRules(
      attemptDir,
      tree,
      (await excludeRules(io, repository)) + (payload.excludes ?? ''),
    );
    if (earlierTree !== null) {
      // Keep the earlier change as uncommitted edits, with HEAD and the index at the base.
      await gitOk(io, ['read-tree', '--reset', payload.base], inTree);
      writeFileSync(earlierIndexPath(attemptDir), index);
    }
    writeFileSync(
      baseIndexPath(attemptDir, payload.base),
      earlierTree === null ? index : readFileSync(join(tree, '.git', 'index')),
    );
    if (options.prepare !== undefined) {
      await options.prepare(payload, tree, io);
      // Record what the installation created, so that it is not taken for the agent's work.
      const prepared = listUntracked(tree, parseIndex(index, repository.objectFormat)!);
      if (prepared.length > 0) writeFileSync(join(attemptDir, 'prepared'), prepared.join('\0'));
    }
    return {
      path: tree,
      applied: earlierTree !== null,
      ms: Math.round(performance.now() - started),
    };
  }

  /**
   * Returns the tree of `payload.base` with the change of `from` applied, or null if they conflict.
   */
  async function earlierChange(
    payload: work.WorkspacePayload,
    from: string,
    io: ActivityIo,
    places: Places,
  ): Promise<string | null> {
    const repository = await repositoryAt(io, payload.repository);
    const runtime = runtimeDirectory(runtimeGitPath(places, payload.run), repository);
    const gitOptions = { cwd: runtime, gitDir: runtime, objects: repository.objects };
    const change = await readCommit(io, from, gitOptions);
    const parent = change.parents[0];
    if (parent === undefined) return null;
    const merged = await mergeTrees(io, gitOptions, {
      base: parent,
      onto: payload.base,
      change: from,
    });
    return merged.ok ? merged.tree : null;
  }
}

/**
 * Creates the activity that removes a workspace, unless a later attempt already owns the directory.
 */
export function discardActivity(options: {
  readonly places: Places;
}): ActivityFunction<work.DiscardPayload, null> {
  return async (payload) => {
    const attemptDir = taskDirectory(options.places, payload.run, payload.follows ?? payload.task);
    await serialized(attemptDir, async () => {
      if (readAttemptNumber(attemptDir) <= payload.fence) {
        await removeAttempt(attemptDir, options.places);
      }
    });
    await removeTree(attemptDirectory(options.places, payload.run, payload.task, payload.fence));
    return null;
  };
}

function removeAttempt(attemptDir: string, places: Places): Promise<void> {
  releaseCheckout(join(attemptDir, 'tree'));
  return removeInBackground(attemptDir, places.trash);
}

/**
 * Returns the fencing token of the attempt that the directory was created for, or 0 if it is not
 * recorded.
 */
export function readAttemptNumber(attemptDir: string): number {
  try {
    return Number(readFileSync(join(attemptDir, ATTEMPT_NUMBER_FILE), 'utf8')) || 0;
  } catch {
    return 0;
  }
}

const queues = new Map<string, Promise<unknown>>();

/**
 * Serializes operations on one directory, because discarding an attempt can overlap with starting
 * the next.
 */
async function serialized<T>(directory: string, step: () => Promise<T>): Promise<T> {
  const operation = (queues.get(directory) ?? Promise.resolve()).then(step, step);
  queues.set(directory, operation);
  try {
    return await operation;
  } finally {
    if (queues.get(directory) === operation) queues.delete(directory);
  }
}

/**
 * Lists the files in `tree` that are not in `entries`, including ignored ones. An untracked folder
 * that belongs to a tool is listed once, ending in `/`, so that what the agent installs there later
 * is no part of its change either.
 */
function listUntracked(tree: string, entries: readonly Entry[]): readonly string[] {
  const known = new Set(['.git', ...entries.map(({ path }) => path)]);
  const folders = ancestorFolders(entries);
  const found: string[] = [];
  const visit = (folder: string): void => {
    for (const entry of readdirSync(join(tree, folder), { withFileTypes: true })) {
      const path = `${folder}${entry.name}`;
      if (known.has(path) || path.includes('\uFFFD')) continue;
      if (!entry.isDirectory()) found.push(path);
      else if (folders.has(`${path}/`) || !belongsToTool(tree, path)) visit(`${path}/`);
      else found.push(`${path}/`);
    }
  };
  visit('');
  return found;
}

function belongsToTool(tree: string, folder: string): boolean {
  try {
    return (
      isByProduct(folder) || readdirSync(join(tree, folder)).some((name) => TOOL_MARKERS.has(name))
    );
  } catch {
    return true; // nothing can be collected from an unreadable folder
  }
}
