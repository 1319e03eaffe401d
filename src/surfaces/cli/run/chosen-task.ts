/** Resolves the arguments `[run] task` of `skein open` and `skein reply`. */
import { shellWord } from '../../../core/kernel/shell-quote.ts';
import type { Runs } from '../../../operations/repo/index.ts';
import { chosenRunForTask, runNumber } from '../../../operations/run-names.ts';
import { failure, unwrap } from '../../../platform/problem.ts';
import type { Parsed } from '../../shared/flags.ts';
import type { Surface } from '../../shared/surface.ts';

export async function chosenTask(
  command: string,
  { words }: Parsed,
  surface: Surface,
): Promise<{ readonly runs: Runs; readonly run: string; readonly task: string }> {
  const task = words.at(-1);
  if (task === undefined) throw failure('usage', `skein ${command} needs the id of a task`, 'skein status');
  if (command === 'reply' && words.length === 2 && !runNumber(words[0]!).ok)
    throw failure(
      'usage',
      `"${words[0]}" is not a run number; the text of a reply goes after -m`,
      `skein reply ${shellWord(words[0]!)} -m ${shellWord(task)}`,
    );
  // A checkout made by `skein open` is a separate working tree. Inside it, use the main repository and default to the checkout's
  // run.
  const [, repository = surface.cwd, checkoutRun] = /^(.+)\/\.skein\/checkouts\/(\d+)\//.exec(surface.cwd) ?? [];
  const runs = unwrap(await surface.openFleet(repository));
  return { runs, run: unwrap(await chosenRunForTask(runs, words.at(-2) ?? checkoutRun, task)), task };
}
