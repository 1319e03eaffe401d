/** Commits and screens the change of `skein check` with the activity that takes an agent's work. */
import type { work } from '../contracts/index.ts';
import { diffTrees, runtimeGit, workspaceActivity } from '../workspace/io/index.ts';
import { type CheckSite, commitOn, TASK } from './check-runs.ts';
import type { Snapshot } from './private-repository.ts';

const PATHS_NAMED = 5;

/**
 * Applies the change to a workspace at the base, and collects it like an agent's, so that the same
 * paths, secrets and lines are refused. `taken` is null if the change is empty.
 */
export async function takeChange(
  site: CheckSite,
  { tree, nested }: Snapshot,
): Promise<{ readonly taken: work.TakeResult | null; readonly notes: readonly string[] }> {
  const { table, io, places, run, task, spec } = site;
  const { repository, base, checks, sandbox } = spec;
  const gitOptions = await runtimeGit(io, places, { run, repository });
  const attempt = { run, repository, task: TASK, fence: 1, base };
  const from = (await commitOn(site, base, tree)).commit;
  // Nothing runs in this workspace, so it needs no dependencies.
  const { path: workspace } = await workspaceActivity({ places })(
    { ...attempt, from, setup: null, sandbox },
    io,
  );
  const taken = (await table['work.take']({ ...attempt, workspace, spec: task, checks }, io))!;
  await table['work.discard']({ run, task: TASK, fence: 1 }, io);
  if (taken.violations.some(({ rule }) => rule !== 'empty-change')) return { taken, notes: [] };
  const altered =
    taken.tree === tree
      ? []
      : (await diffTrees(io, gitOptions, taken.tree, tree)).files.map(({ path }) => path);
  return {
    taken: taken.tree === spec.baseTree ? null : taken,
    notes: leftOutNotes([...nested, ...altered]),
  };
}

export function leftOutNotes(paths: readonly string[]): string[] {
  const more = paths.length > PATHS_NAMED ? ` and ${paths.length - PATHS_NAMED} more` : '';
  const what =
    'not checked as given, because they are nested repositories or git converts their content';
  return paths.length === 0 ? [] : [`${what}: ${paths.slice(0, PATHS_NAMED).join(', ')}${more}`];
}
