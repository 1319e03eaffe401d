/**
 * Finds the commit against which a follow-up and the earlier work on its task are judged together.
 */
import type { work } from '../contracts/index.ts';
import type { ActivityIo, Places } from '../../../runtime/embedded/index.ts';
import { runtimeGit } from '../workspace/io/repository/compose.ts';
import { gitOk } from '../workspace/io/repository/git.ts';

export interface TaskBase {
  readonly commit: string;
  /**
   * Whether the change since `commit` also has work that is not the task's, such as that of the
   * run's other tasks.
   */
  readonly isShared: boolean;
}

/**
 * Returns the base on which the task began, or the newest one that was merged since. Null unless a
 * follow-up is to be measured.
 */
export async function findTaskBase(
  places: Places,
  payload: work.CheckPayload,
  io: ActivityIo,
): Promise<TaskBase | null> {
  const earlier = payload.evidence?.earlier;
  if (earlier === undefined) return null;

  const options = await runtimeGit(io, places, payload);
  const lines = async (...args: string[]): Promise<string[]> =>
    (await gitOk(io, args, options)).split('\n').filter((line) => line !== '');
  const tasksIn = async (...range: string[]): Promise<string[]> =>
    (await lines('log', '--format=%B', ...range)).flatMap(
      (line) => /^Skein-Task: (.+) \d+$/.exec(line)?.[1] ?? [],
    );
  const isOwn = (id: string): boolean =>
    id === earlier.task || id.replace(/\.\d+$/, '') === earlier.task;

  const first = earlier.base ?? (await gitOk(io, ['rev-parse', `${earlier.commit}^`], options));
  const since = ['--ancestry-path', `${earlier.commit}..${payload.commit}`];
  const rows = (await lines('rev-list', '--parents', ...since)).map((row) => row.split(' '));
  const withWork = new Set([earlier.commit, ...rows.map(([commit]) => commit)]);
  const merged = rows.flat().filter((commit) => !withWork.has(commit));
  const [newest = first, ...others] = await lines('merge-base', '--independent', first, ...merged);
  // A merged commit that has a copy of the work, as after a cherry-pick, is no base.
  if (others.length > 0 || (await tasksIn(`${first}..${newest}`)).some(isOwn)) {
    return { commit: first, isShared: true };
  }
  return { commit: newest, isShared: !(await tasksIn(...since)).every(isOwn) };
}
