/**
 * Keeps the decisions of a task that a person has reverted on the run's branch from being passed on
 * as fact.
 */
import type { work } from '../../contracts/index.ts';
import { ActivityError, direct } from '../../../../runtime/embedded/index.ts';
import { withoutDecisions } from '../../core/results.ts';
import { ChangeHistory } from '../../history/reputation/reverts.ts';
import { git, repositoryAt } from '../../workspace/io/repository/git.ts';
import { readLog } from '../../workspace/io/repository/landing.ts';

/**
 * Returns the payload with the results marked that are reverted in the attempt's commit, and
 * without their decisions.
 */
export async function withRevertsMarked(
  payload: work.AgentPayload,
  signal: AbortSignal,
): Promise<work.AgentPayload> {
  const { dependencies, commits, repository } = payload;
  if (dependencies === undefined || commits === undefined) return payload;
  const { results } = dependencies;
  const io = { exec: direct, signal };
  const history = new ChangeHistory([], (args) => git(io, args, { cwd: repository, asUser: true }));
  const reverted = new Set<string>();
  try {
    const range = [
      '--date-order',
      '--grep=This reverts commit ',
      commits.attempt,
      `^${commits.run}`,
    ];
    const reverts = await readLog(io, await repositoryAt(io, repository), range);
    await Promise.all(
      results.map(({ commit, title }) =>
        history.add({ commit, authored: '0', message: title }, new Map([[commit, true]])),
      ),
    );
    for (const commit of reverts) {
      for (const [readyCommit, isApplied] of await history.add(commit)) {
        if (isApplied) reverted.delete(readyCommit);
        else reverted.add(readyCommit);
      }
    }
  } catch (error) {
    if (!(error instanceof ActivityError) || signal.aborted) throw error;
    // Without the history it is unknown which decisions still hold, so they are only counted.
    return {
      ...payload,
      dependencies: { ...dependencies, results: results.map(withoutDecisions) },
    };
  }
  const marked = results.map((result) =>
    reverted.has(result.commit)
      ? { ...withoutDecisions(result), isReverted: true as const }
      : result,
  );
  return { ...payload, dependencies: { ...dependencies, results: marked } };
}
