/** The checks of a run that began in a repository without any: those of the first change that brings tests and a way to run them. */
import type { work } from '../../../../core/contracts/index.ts';
import type { ActivityIo } from '../../../../runtime/embedded/activity.ts';
import { readTree } from '../../adapters/repository/read-tree.ts';
import type { Checks } from './checker.ts';
import { checksOfTree } from './redetect.ts';

/** Empty if the tree before the change had such checks too: then the user has switched them off. */
export async function firstChecks(checks: Checks, payload: work.CheckPayload, io: ActivityIo): Promise<work.CheckSpec[]> {
  const { repository, single } = payload;
  if (single?.altersChecks !== true) return [];
  const detected = async (tree: string): Promise<work.CheckSpec[]> => {
    const read = await readTree(io, repository, tree);
    const hasTests = read.treeFiles.some((path) => /(?:test|spec)[^]*\.(?!md$)\w+$|\.rs$/i.test(path));
    return hasTests ? checksOfTree([], read, repository, checks.env) : [];
  };
  const found = await detected(payload.tree);
  return found.length > 0 && (await detected(single.parent)).length === 0 ? found : [];
}
