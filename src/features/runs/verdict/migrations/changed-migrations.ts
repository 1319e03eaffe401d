/** Finds the migrations of a change, and the tree whose database they must upgrade. */
import type { work } from '../../contracts/index.ts';
import { git } from '../../workspace/io/repository/git.ts';
import type { ChangedFile } from '../../checks/io/index.ts';
import { isMigration } from '../core/screening/file-roles.ts';
import type { TaskBase } from '../task-base.ts';
import type { TrialRuns } from '../trial-runs.ts';

export interface ChangedMigrations {
  readonly baseTree: string;
  /** Those that the change adds or edits, and that an upgrade should apply. */
  readonly files: readonly ChangedFile[];
  /** Whether a migration of `baseTree` is edited, renamed or deleted. */
  readonly rewritesBase: boolean;
  /** A reason for each such edit that no earlier round of the task has made. */
  readonly review: readonly work.ReviewReason[];
}

/** These undo a migration. Flyway's start with `U`. */
const ROLLBACK = /(^|[/._-])(down|undo|rollback)\.sql$|(^|\/)u\d[\d._]*__[^/]+$/i;

/**
 * Returns null if the change has none. A batch has none, because a change with a migration is
 * checked alone.
 */
export async function findChangedMigrations(
  runs: TrialRuns,
  task: TaskBase | null,
): Promise<ChangedMigrations | null> {
  const { single, parent, baseOnDemand, evidence, tree } = runs.accepted.payload;
  const commit = single?.parent ?? parent;
  if (commit === undefined && baseOnDemand === undefined) return null;

  const trees = await runs.trees();
  const between = async (from: string, to: string): Promise<ChangedFile[]> =>
    (await trees.changes(from, to)).filter(
      ({ path, before, after }) => isMigration(path) && before?.sha !== after?.sha,
    );
  const parentTree = commit === undefined ? baseOnDemand!.tree : await trees.readTreeId(commit);
  const changed = await between(parentTree, tree);
  const edits = changed.filter(({ before }) => before !== null);
  if (task === null) return describe(parentTree, changed, edits);

  // A follow-up may rewrite what its own task added, unless the user has that and may have applied
  // it.
  const taskTree = await trees.readTreeId(task.commit);
  const earlier = await between(
    taskTree,
    task.isShared ? await trees.readTreeId(evidence!.earlier!.commit) : parentTree,
  );
  const added = earlier.filter(
    ({ path, before }) => before === null && edits.some((edit) => edit.path === path),
  );
  const landed = await pathsInHead(runs, added);
  const foreign = edits.filter(
    ({ path }) => landed.includes(path) || !added.some((file) => file.path === path),
  );

  const isWholeTask = landed.length === 0 && (!task.isShared || added.length > 0);
  return isWholeTask
    ? describe(taskTree, await between(taskTree, tree), foreign)
    : describe(parentTree, changed, foreign);
}

function describe(
  baseTree: string,
  changed: readonly ChangedFile[],
  edits: readonly ChangedFile[],
): ChangedMigrations | null {
  if (changed.length === 0 && edits.length === 0) return null;
  const review = edits.map(({ path, after }): work.ReviewReason => ({
    kind: 'edited-migration',
    detail: `${path} is ${after === null ? 'deleted or renamed' : 'edited'}, but existing databases have already applied it`,
  }));
  const upward = changed.filter(({ path }) => !ROLLBACK.test(path));
  const rewritesBase = upward.some(({ before }) => before !== null);
  return { baseTree, files: upward.filter(({ after }) => after !== null), rewritesBase, review };
}

async function pathsInHead(
  { io, accepted }: TrialRuns,
  files: readonly ChangedFile[],
): Promise<string[]> {
  if (files.length === 0) return [];
  const args = ['ls-tree', '-z', '--name-only', 'HEAD', '--', ...files.map(({ path }) => path)];
  const { out } = await git(io, args, { cwd: accepted.payload.repository, asUser: true });
  return out.split('\0').filter((path) => path !== '');
}
