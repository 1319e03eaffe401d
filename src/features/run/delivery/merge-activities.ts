/**
 * Extends the activities `work.baseline` (initial checks) and `work.take` (collecting the agent's change) for a task that merges
 * another commit into the run's branch. In a merge, `ours` is the run's side and `theirs` is the incoming commit.
 */
import type { work } from '../../../core/contracts/index.ts';
import type { Places } from '../../../runtime/embedded/index.ts';
import type { WorkTable } from '../activity-options.ts';
import { readCommit } from '../../../shared/workspace/repository/commits.ts';
import { runtimeGit } from '../../../shared/workspace/repository/compose.ts';
import { git, repositoryAt } from '../../../shared/workspace/repository/git.ts';
import { mergeCommits, startMerge } from '../../../shared/workspace/repository/merge-commits.ts';
import { changeRef } from '../../../shared/workspace/repository/names.ts';
import { keepRef } from '../../../shared/workspace/repository/refs.ts';
import { listTreeFiles } from '../../../shared/workspace/repository/trees.ts';
import { ONLY_COMMENTS } from '../verdict/core/completion.ts';
import { boundedReasons } from '../verdict/core/review.ts';
import { ConflictedText, type Side } from '../verdict/core/screening/resolutions.ts';

const MARKER_VIOLATIONS_MAX = 20;
const UNCHANGED: work.Violation = { rule: 'empty-change', detail: 'the merge is as git left it: no file was edited' };

/**
 * Performs the git merge, and runs the baseline checks on the incoming commit alone. Failures that this commit already has are
 * then not blamed on the task.
 */
export function mergingBaseline(places: Places, baseline: WorkTable['work.baseline']): WorkTable['work.baseline'] {
  return async ({ merge, ...payload }, io) => {
    if (merge === undefined) return baseline(payload, io);
    const options = await runtimeGit(io, places, payload);
    const started = await startMerge(io, options, payload.commit, merge.commit);
    await keepRef(io, await repositoryAt(io, payload.repository), changeRef(payload.run, merge.task, merge.fence), started.start);
    const { tree } = await readCommit(io, merge.commit, options);
    return { ...(await baseline({ ...payload, commit: merge.commit, tree }, io)), merge: started };
  };
}

/**
 * Inspects how the agent resolved the merge, by comparing its files with git's own merge result. A resolution that leaves
 * conflict markers is rejected. One that discards one side's changes, or deletes a conflicting file, is held for review.
 */
export function resolutionTake(places: Places, take: WorkTable['work.take']): WorkTable['work.take'] {
  return async (payload, io) => {
    const { merge, spec } = payload;
    if (merge === undefined) return take(payload, io);
    const options = await runtimeGit(io, places, payload);
    const labels = { ours: merge.onto, theirs: merge.commit };
    const merged = await mergeCommits(io, options, labels.ours, labels.theirs);
    const conflicts = new Set(merged.ok ? [] : merged.conflicts);
    // Let the task change the conflicting files too. Claims are globs, so escape the paths. An empty list of claims already
    // allows any path.
    const conflictClaims = spec.claims.length === 0 ? [] : [...conflicts].map((path) => path.replaceAll(/[^\w/.-]/gu, '\\$&'));
    const taken = await take({ ...payload, spec: { ...spec, claims: [...spec.claims, ...conflictClaims] } }, io);
    if (taken === null) return null;

    const filesAt = async (commit: string): Promise<Map<string, string>> =>
      listTreeFiles(io, options, (await readCommit(io, commit, options)).tree);
    const sides = { ours: await filesAt(labels.ours), theirs: await filesAt(labels.theirs) };
    const before = await listTreeFiles(io, options, merged.tree);
    const after = await listTreeFiles(io, options, taken.tree);
    // Returns '' for a missing file or a submodule, which has no blob.
    const readBlobText = async (blobId?: string): Promise<string> =>
      blobId ? (await git(io, ['cat-file', 'blob', blobId], options)).out : '';
    const markerViolations: work.Violation[] = [];
    const discardReasons: work.ReviewReason[] = [];
    for (const path of new Set([...conflicts, ...before.keys(), ...after.keys()])) {
      const blobId = after.get(path);
      const isConflict = conflicts.has(path);
      if (!isConflict && blobId === before.get(path)) continue;
      const text = new ConflictedText(isConflict ? await readBlobText(before.get(path)) : '', labels);
      const result = await readBlobText(blobId);
      if (text.hasMarkers(result)) markerViolations.push({ rule: 'conflict-markers', detail: path });
      // Whether the whole file is identical to one side's version, so that the other side's changes are lost. If that is merely
      // the result of choosing this side in every conflict, `onlySide` decides instead.
      const takesWholeSide = (side: Side): boolean =>
        blobId === sides[side].get(path) &&
        sides.ours.get(path) !== sides.theirs.get(path) &&
        !(text.hasConflicts && text.isResolvedAs(result, side));
      const side = (['ours', 'theirs'] as const).find(takesWholeSide) ?? text.onlySide(result);
      const [kept, lost] = side === 'ours' ? ['the run', merge.commit.slice(0, 9)] : [merge.commit.slice(0, 9), 'the run'];
      if (side !== null)
        discardReasons.push({
          kind: 'incomplete',
          detail: `${path}: the merge keeps the version of ${kept} and drops that of ${lost}`,
        });
      else if (text.hasConflicts && blobId === undefined)
        discardReasons.push({ kind: 'incomplete', detail: `${path}: the merge deletes it` });
    }
    // If the agent edited nothing, that is an empty change. The exception is a conflict without markers, as in a binary or
    // deleted file, where leaving the file as it is can be a valid resolution.
    if (taken.tree === merged.tree && (merged.ok || markerViolations.length > 0))
      return { ...taken, files: [], filesTotal: 0, violations: [UNCHANGED], review: [] };
    const violations = [
      ...markerViolations.slice(0, MARKER_VIOLATIONS_MAX),
      ...taken.violations.filter(({ rule }) => rule !== 'empty-change'),
    ];
    // Drop the review reason "only comments changed".
    const review = (taken.review ?? []).filter(({ detail }) => !detail.startsWith(ONLY_COMMENTS));
    return { ...taken, violations, review: [...boundedReasons(discardReasons), ...review] };
  };
}
