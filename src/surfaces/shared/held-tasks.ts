/** Finds the tasks that await review, from the arguments of `skein review`, `approve` and `reject`. */
import type { Fleet } from '../../operations/repo/index.ts';
import { chosenRunForTask, newestRunWithTask, runNumber } from '../../operations/run-names.ts';
import type { Outcome } from '../../platform/index.ts';
import type { RunView } from '../../features/run/index.ts';
import type { work } from '../../core/contracts/index.ts';
import { shellWord } from '../../core/kernel/shell-quote.ts';
import { usage } from './flags.ts';
import { stateText } from './summary-text.ts';
import { hint } from './nearest.ts';

export interface HeldTasks {
  readonly run: string;
  readonly view: RunView;
  /** The tasks that the arguments name or, if they name none, all tasks of the run that are held for review. */
  readonly tasks: readonly work.TaskRecord[];
  /** Whether the arguments name any task. */
  readonly named: boolean;
}

/**
 * Resolves the arguments `[run] [task...]`. A leading number is the run, unless it is the only argument, no such run exists,
 * and a task has that id. The default is the newest run that has the first task.
 */
export async function heldTasks(runs: Fleet, words: readonly string[]): Promise<Outcome<HeldTasks>> {
  const first = runNumber(words[0] ?? '');
  const isRun =
    first.ok &&
    (words.length > 1 ||
      (await runs.list()).some((row) => row.run === first.value) ||
      (await newestRunWithTask(runs, words[0]!)) === null);
  const run = await chosenRunForTask(runs, isRun ? words[0] : undefined, words[0]);
  if (!run.ok) return run;
  const read = await runs.read(run.value);
  if (!read.ok) return read;
  const { view } = read.value;
  const ids = [...new Set(words.slice(isRun ? 1 : 0))];
  const all = view.tasks.map(({ spec }) => spec.id);
  const unknown = ids.find((id) => !all.includes(id));
  if (unknown !== undefined)
    return usage(`run ${run.value} has no task ${unknown}${hint(unknown, all)}`, `skein review ${run.value}`);
  const tasks = view.tasks.filter(({ spec, state }) => (ids.length === 0 ? state === 'held' : ids.includes(spec.id)));
  const other = tasks.find(({ state }) => state !== 'held');
  if (other === undefined) return { ok: true, value: { run: run.value, view, tasks, named: ids.length > 0 } };
  const what = `task ${other.spec.id} does not need review: it is ${stateText(other)}`;
  const details = [`to tell its agent something: skein reply ${run.value} ${shellWord(other.spec.id)} -m TEXT`];
  return { ok: false, problem: { kind: 'refused', what, details, next: `skein review ${run.value}` } };
}
