/** Resolves the arguments `[run] [task...]` of `skein land` and `skein pr`. */
import type { Runs } from '../../../operations/repo/index.ts';
import { chosenRun, runNumber, completeTaskIds } from '../../../operations/run-names.ts';
import { unwrap } from '../../../platform/problem.ts';
import type { Parsed } from '../../shared/flags.ts';
import { namedTasks } from '../../shared/held-tasks.ts';
import type { Surface } from '../../shared/surface.ts';
import { askWhichTask } from './chosen-task.ts';

/** `ids` is empty for the whole run. */
export async function tasksToDeliver(
  runs: Runs,
  { words }: Parsed,
  surface: Surface,
): Promise<{
  readonly run: string;
  readonly ids: readonly string[];
  readonly isRunNamed: boolean;
}> {
  if (words.length === 0 || runNumber(words[0]!).ok) {
    const run = unwrap(await chosenRun(runs, words[0]));
    return {
      run,
      ids: unwrap(await completeTaskIds(runs, words[0], words.slice(1))),
      isRunNamed: words.length > 0,
    };
  }
  const { run, ids } = unwrap(
    await namedTasks(runs, words, { kinds: ['ready'], ask: askWhichTask(surface) }),
  );
  return { run, ids, isRunNamed: false };
}
