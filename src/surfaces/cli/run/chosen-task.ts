/**
 * Resolves the task that a command was given. If several runs have one that fits, a person at a
 * terminal is asked.
 */
import { shellWord } from '../../../core/kernel/shell-quote.ts';
import type { Runs } from '../../../operations/repo/index.ts';
import {
  chosenRunForTask,
  describeFit,
  runNumber,
  type TaskSearch,
  completeTaskIds,
} from '../../../operations/run-names.ts';
import { ProblemError, unwrap } from '../../../platform/problem.ts';
import type { Parsed } from '../../shared/flags.ts';
import type { Surface } from '../../shared/surface.ts';
import { clean } from '../../shared/terminal.ts';

export function askWhichTask(surface: Surface): NonNullable<TaskSearch['ask']> {
  return async (fitting) => {
    if (!surface.stdout.isTTY) return null;
    const choices = fitting.map((one, at) => `  ${at + 1}) ${clean(describeFit(one))}\n`).join('');
    const answer = await surface.ask(`${choices}Which task do you mean? [1-${fitting.length}] `);
    return fitting[Number(answer) - 1] ?? null;
  };
}

/**
 * For a command that only reads: puts the run that a person chooses before a lone task id. A script
 * gets the newest run.
 */
export async function withChosenRun(flags: Parsed, surface: Surface): Promise<Parsed> {
  const [task, ...rest] = flags.words;
  if (!surface.stdout.isTTY || task === undefined || rest.length > 0 || runNumber(task).ok) {
    return flags;
  }
  const runs =
    (flags.text('home') ?? flags.text('run')) === null ? await surface.openRuns(surface.cwd) : null;
  if (runs?.ok !== true) return flags;
  let words = flags.words;
  const ask: TaskSearch['ask'] = async (fitting) => {
    const chosen = await askWhichTask(surface)(fitting);
    if (chosen !== null) words = [chosen.run, task];
    return chosen;
  };
  await chosenRunForTask(runs.value, undefined, task, { ask });
  return { ...flags, words };
}

export interface ChosenTask {
  readonly runs: Runs;
  readonly run: string;
  readonly task: string;
}

/** Resolves the arguments `[run] task` of `skein open` and `skein reply`. */
export async function chosenTask(
  command: string,
  { words }: Parsed,
  surface: Surface,
): Promise<ChosenTask> {
  const task = words.at(-1);
  if (task === undefined) {
    throw new ProblemError({
      kind: 'usage',
      what: `skein ${command} needs the id of a task`,
      next: 'skein status',
    });
  }
  if (command === 'reply' && words.length === 2 && !runNumber(words[0]!).ok) {
    throw new ProblemError({
      kind: 'usage',
      what: `"${words[0]}" is not a run number; the text of a reply goes after -m`,
      next: `skein reply ${shellWord(words[0]!)} -m ${shellWord(task)}`,
    });
  }
  // A checkout made by `skein open` is a separate working tree. Inside it, use the main repository
  // and default to the checkout's run.
  const [, repository = surface.cwd, checkoutRun] =
    /^(.+)\/\.skein\/checkouts\/(\d+)\//.exec(surface.cwd) ?? [];
  const runs = unwrap(await surface.openRuns(repository));
  const runName = words.at(-2) ?? checkoutRun;
  const [id = task] = unwrap(await completeTaskIds(runs, runName, [task]));
  return {
    runs,
    run: unwrap(await chosenRunForTask(runs, runName, id, { ask: askWhichTask(surface) })),
    task: id,
  };
}
