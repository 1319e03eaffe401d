/**
 * Detects checks for a run that started in a repository without any. They come from the first
 * change that adds tests and a way to run them.
 */
import type { work } from '../../../contracts/index.ts';
import type { ActivityIo } from '../../../../../runtime/embedded/activity.ts';
import { readTree } from '../../../workspace/io/repository/read-tree.ts';
import type { Checks } from '../checker.ts';
import { redetectChecks } from './redetect.ts';

/**
 * Returns the checks that the candidate change introduces. It looks only if the candidate is a
 * `single` change that touches tests, checks or dependencies (`altersChecks`), or is being
 * delivered to another branch. Returns none if the tree before the change already had detectable
 * checks, since the user must then have disabled them.
 */
export async function firstChecks(
  checks: Checks,
  payload: work.CheckPayload,
  io: ActivityIo,
): Promise<work.CheckSpec[]> {
  const { repository, single, baseOnDemand } = payload;
  const before = single?.parent ?? baseOnDemand?.tree;
  if (before === undefined || single?.altersChecks === false) return [];
  const detected = async (tree: string): Promise<work.CheckSpec[]> => {
    const read = await readTree(io, repository, tree);
    const hasTests = read.treeFiles.some((path) =>
      /(?:test|spec)[^]*\.(?!md$)\w+$|\.rs$/i.test(path),
    );
    return hasTests ? redetectChecks([], read, repository, checks, io) : [];
  };
  const found = await detected(payload.tree);
  return found.length > 0 && (await detected(before)).length === 0 ? found : [];
}
