/**
 * Extends `work.baseline` for a follow-up that merges another commit into the run's branch, or puts
 * a change on that commit.
 */
import type { work } from '../../contracts/index.ts';
import type { Places } from '../../../../runtime/embedded/index.ts';
import { buildCommit, readCommit, writeCommit } from '../../workspace/io/repository/commits.ts';
import { runtimeGit } from '../../workspace/io/repository/compose.ts';
import { type GitIo, repositoryAt } from '../../workspace/io/repository/git.ts';
import { mergeBase, type ObjectOptions } from '../../workspace/io/repository/merge-commits.ts';
import { changeRef } from '../../workspace/io/repository/names.ts';
import { keepRef } from '../../workspace/io/repository/refs.ts';
import { resolveConflicts } from '../../workspace/io/repository/resolve-conflicts.ts';
import type { WorkTable } from '../../activity-options.ts';
import { FILES_IN_RECORD } from '../../core/actor/bounds.ts';
import { isProse } from '../core/combinations.ts';
import { applyChange } from './apply-change.ts';
import { markConflicts } from './marked-workspace.ts';
import { areVerified, describeChanges, findChangingTasks } from './other-changes.ts';

type Merge = NonNullable<work.BaselinePayload['merge']>;

/**
 * Also runs the baseline checks on the other commit alone. Failures that it already has are then
 * not blamed on the task.
 */
export function mergingBaseline(
  places: Places,
  baseline: WorkTable['work.baseline'],
): WorkTable['work.baseline'] {
  return async ({ merge, ...payload }, io) => {
    if (merge === undefined) return baseline(payload, io);
    const options = await runtimeGit(io, places, payload);
    const started = await (merge.pick === undefined
      ? startMerge(io, options, payload.commit, merge)
      : startPick(io, options, merge.pick, merge));
    await keepRef(
      io,
      await repositoryAt(io, payload.repository),
      changeRef(payload.run, merge.task, merge.fence),
      started.start,
    );
    const { tree } = await readCommit(io, merge.commit, options);
    return { ...(await baseline({ ...payload, commit: merge.commit, tree }, io)), merge: started };
  };
}

/**
 * Writes two commits: `base` is the merge with every conflict resolved in favour of the incoming
 * commit, and its child `start` has the conflict markers. The same arguments always give the same
 * commits.
 */
async function startMerge(
  io: GitIo,
  options: ObjectOptions,
  onto: string,
  merge: Merge,
): Promise<work.MergeStart> {
  const { commit, attributes, combines = 'none' } = merge;
  const fork = (await mergeBase(io, options, onto, commit))!;
  const sides = { base: fork, onto, change: commit };
  const { tree, conflicts, combined } = await applyChange(io, options, {
    ...sides,
    isMerge: true,
    attributes,
    combines,
  });

  // If both sides have a commit of the same task, as after a squash, their insertions are versions
  // of the same lines.
  const tasksIn = (to: string): Promise<(string | null)[]> =>
    findChangingTasks(io, options, { from: fork, to, paths: combined });
  const own = await tasksIn(onto);
  if ((await tasksIn(commit)).some((task) => task !== null && own.includes(task))) {
    return startMerge(io, options, onto, { ...merge, combines: 'none' });
  }

  const paths = combined.filter((path) => !isProse(path));
  const isVerified = (to: string): Promise<boolean> =>
    areVerified(io, options, { from: fork, to, paths });
  if (
    paths.length > 0 &&
    !(conflicts.length === 0 && (await isVerified(onto)) && (await isVerified(commit)))
  ) {
    return startMerge(io, options, onto, { ...merge, combines: 'prose' });
  }

  const theirs =
    conflicts.length === 0
      ? null
      : await resolveConflicts(io, options, { ...sides, tree, conflicts }, 'theirs');
  const { time } = await readCommit(io, onto, options);
  const write = (
    files: string,
    [parent, second]: readonly string[],
    message: string,
  ): Promise<string> =>
    writeCommit(
      options.objects,
      buildCommit({ tree: files, parent: parent!, merged: second, message, author: 'Skein', time }),
    );
  const base = await write(
    theirs ?? tree,
    [onto, commit],
    `Merge ${commit}, taking its side of any conflict\n`,
  );
  return {
    onto,
    base,
    start: await write(tree, [base], 'Mark the conflicts\n'),
    ...listConflicts(conflicts),
    combines,
    others: await describeChanges(io, options, { from: fork, to: commit, paths: conflicts }),
    ...(combined.length > 0 && {
      combined: { files: [...new Set([...paths, ...combined])].slice(0, FILES_IN_RECORD), fork },
    }),
  };
}

async function startPick(
  io: GitIo,
  options: ObjectOptions,
  change: string,
  { commit, attributes = commit }: Merge,
): Promise<work.MergeStart> {
  const { base, conflicts } = await markConflicts(
    io,
    options,
    { attributes, rejected: change },
    change,
    commit,
  );
  return {
    onto: commit,
    base: commit,
    start: change,
    pickedFrom: base,
    ...listConflicts(conflicts),
  };
}

function listConflicts(
  conflicts: readonly string[],
): Pick<work.MergeStart, 'conflicts' | 'conflictsTotal'> {
  return { conflicts: conflicts.slice(0, FILES_IN_RECORD), conflictsTotal: conflicts.length };
}
