/**
 * Reconstructs the context that a run's agents receive besides their tasks, so that the user can
 * inspect it.
 */
import type { work } from '../../contracts/index.ts';
import { resolveContextSettings, parseModelArgv } from '../io/model/model-config.ts';
import { direct } from '../../../../runtime/embedded/index.ts';
import { readyTaskResult } from '../../core/index.ts';
import type { RunView } from '../../types.ts';
import { repositoryOverview } from './briefing.ts';
import { GitObjects } from './git-objects.ts';

export { decisionLines, resultLines } from '../io/results-text.ts';

/**
 * Returns the results of all ready tasks. If `task` is given, returns only the results of that
 * task's dependencies, followed by its own result.
 */
export function readyResults({ tasks }: RunView, task?: work.TaskSpec): work.TaskResult[] {
  const byId = new Map(tasks.map((each) => [each.spec.id, each]));
  const chosen =
    task === undefined ? tasks : [...task.needs, task.id].flatMap((id) => byId.get(id) ?? []);
  return [
    ...(task?.inherited?.results ?? []),
    ...chosen.flatMap((each) => readyTaskResult(each) ?? []),
  ];
}

/**
 * Returns the text that precedes every task in the prompts of Skein's built-in model agents: the
 * repository map and skills. Agents with the same map size share one entry. Returns null if the
 * run's base commit is no longer in the repository.
 */
export async function sharedPromptPrefixes(
  repository: string,
  { run: { spec } }: RunView,
): Promise<{ readonly agents: readonly string[]; readonly text: string }[] | null> {
  const sharing = spec.agents.flatMap(({ name, kind, argv }) => {
    const model = kind === 'model' ? parseModelArgv(argv) : null;
    return model !== null && resolveContextSettings(model).share
      ? [{ name, map: resolveContextSettings(model).map }]
      : [];
  });
  const objects = await GitObjects.open({ exec: direct }, repository);
  if (sharing.length > 0 && !(await objects.hasCommit(spec.base))) return null;
  return Promise.all(
    [...Map.groupBy(sharing, ({ map }) => map)].map(async ([map, agents]) => ({
      agents: agents.map(({ name }) => name),
      text: await repositoryOverview(objects, spec.base, map),
    })),
  );
}
