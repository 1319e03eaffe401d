/**
 * Finds the changes of earlier runs that a task had to repair, which lowers their authors'
 * reputation. It asks git which commit last touched the files that the task rewrote.
 */
import { git, type GitIo, type GitResult } from '../../workspace/io/repository/git.ts';
import type { AttemptHistory } from './history.ts';
import { ChangeHistory, type ReadyChange } from './reverts.ts';

/**
 * Returns the attempts with their confirmed repairs. A landing's `suspected` field lists files that
 * the task rewrote. If the last commit to each file is one of the ready `changes`, the ids of
 * those changes are added as `repaired`. Throws `ActivityError` if git cannot run.
 */
export async function withRepairs<A extends AttemptHistory>(
  io: GitIo,
  top: string,
  attempts: readonly A[],
  changes: readonly ReadyChange[],
): Promise<readonly A[]> {
  const runGit = (args: readonly string[]): Promise<GitResult> =>
    git(io, args, { cwd: top, asUser: true });
  const history = new ChangeHistory(changes, runGit);
  const lastChange = async (base: string, path: string): Promise<string | null> => {
    const { out } = await runGit([
      '--literal-pathspecs',
      'log',
      '-1',
      '--no-show-signature',
      '--format=%H %at %B',
      base,
      '--',
      path,
    ]);
    const [, commit, authored = '', message = ''] = /^(\w+) (\d+) (.*)$/s.exec(out) ?? [];
    const [only, another] =
      commit === undefined ? [] : await history.add({ commit, authored, message });
    // `history.add` returns pairs of a change's id and whether the commit applies it (true) or
    // reverts it. Require exactly one applied change, because a squash of several does not show
    // which of them wrote the file.
    return only?.[1] === true && another === undefined ? only[0] : null;
  };
  const resolved = [...attempts];
  for (const [i, attempt] of attempts.entries()) {
    if (attempt.landing?.suspected === undefined || changes.length === 0) continue;
    const { base, paths, ids } = attempt.landing.suspected;
    const causingIds = new Set<string | null>(ids);
    for (const path of paths) {
      if (!causingIds.has(null)) causingIds.add(await lastChange(base, path));
    }
    if (!causingIds.has(null)) {
      resolved[i] = { ...attempt, landing: { ...attempt.landing, repaired: [...causingIds] } };
    }
  }
  return resolved;
}
