/**
 * Deletes a run's branch and refs from the user's repository, including the ref that claims its
 * number. Git's own gc later removes the objects.
 */
import { ActivityError } from '../../../../../runtime/embedded/activity.ts';
import { git, type GitIo, repositoryAt } from './git.ts';
import { baseRef, runBranchRef } from './names.ts';
import { workingTreesOnBranch, deleteRefs, readRef } from './refs.ts';

/** Rejects with `ActivityError` when the branch is checked out somewhere. */
export async function removeRun(io: GitIo, top: string, run: string): Promise<void> {
  const repository = await repositoryAt(io, top);
  const branch = runBranchRef(run);
  const elsewhere = await workingTreesOnBranch(io, repository, branch);
  if (elsewhere.length > 0) {
    throw new ActivityError(
      `${branch} is checked out in ${elsewhere.join(', ')}: switch to another branch there first`,
      {
        retryable: false,
      },
    );
  }
  const inside = { cwd: repository.commonDir, gitDir: repository.commonDir };
  const listed = await git(
    io,
    ['for-each-ref', '--format=%(refname)', branch, `refs/skein/${run}/`, baseRef(run)],
    inside,
  );
  const refs = listed.out.split('\n').filter((ref) => ref !== '');
  if (refs.length > 0) await deleteRefs(io, repository, refs);
}

/**
 * Replaces a run's branch by a ref that keeps its commits but is no branch. A branch that is
 * checked out stays.
 */
export async function hideRunBranch(io: GitIo, top: string, run: string): Promise<void> {
  const repository = await repositoryAt(io, top);
  const branch = runBranchRef(run);
  const tip = await readRef(io, repository, branch);
  if (tip === null || (await workingTreesOnBranch(io, repository, branch)).length > 0) return;
  await git(io, ['update-ref', `refs/skein/${run}/released.tip`, tip], {
    cwd: repository.commonDir,
    gitDir: repository.commonDir,
  });
  await deleteRefs(io, repository, [branch]);
}
