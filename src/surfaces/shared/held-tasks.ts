/**
 * Finds the tasks that the arguments of `skein review`, `approve`, `reject`, `land` and `pr` name.
 */
import type { Runs } from '../../operations/repo/index.ts';
import {
  chosenRun,
  chosenRunForTask,
  newestRunWithTask,
  runNumber,
  type TaskSearch,
  completeTaskIds,
} from '../../operations/run-names.ts';
import type { Outcome } from '../../platform/index.ts';
import type { RunView } from '../../features/runs/index.ts';
import { dismissedTasks, newestTasks } from '../../features/runs/delivery/dismissals.ts';
import type { work } from '../../features/runs/contracts/index.ts';
import { READY } from '../../features/runs/contracts/stored-names.ts';
import { shellWord } from '../../core/kernel/shell-quote.ts';
import { usage } from './flags.ts';
import { stateText } from './summary-text.ts';
import { hint } from './nearest.ts';

export interface NamedTasks {
  readonly run: string;
  readonly view: RunView;
  readonly ids: readonly string[];
  readonly isRunNamed: boolean;
}

export interface HeldTasks {
  readonly run: string;
  readonly view: RunView;
  /**
   * The tasks that the arguments name or, if they name none, all tasks of the run that are held for
   * review.
   */
  readonly tasks: readonly work.TaskRecord[];
  /** Whether the arguments name any task. */
  readonly named: boolean;
}

/**
 * Resolves the arguments `[run] [task...]`. A leading number is the run, unless it is the only
 * argument, no such run exists, and a task has that id. Without a run, the first task is searched
 * for. Without either, the run is the newest.
 */
export async function namedTasks(
  runs: Runs,
  words: readonly string[],
  search: TaskSearch,
): Promise<Outcome<NamedTasks>> {
  const first = runNumber(words[0] ?? '');
  const isRunNamed =
    first.ok &&
    (words.length > 1 ||
      (await runs.list()).some((row) => row.run === first.value) ||
      (await newestRunWithTask(runs, words[0]!).then(
        (found) => !found.ok || found.value === null,
      )));
  const completed = await completeTaskIds(
    runs,
    isRunNamed ? words[0] : null,
    words.slice(isRunNamed ? 1 : 0),
  );
  if (!completed.ok) return completed;
  const ids = [...new Set(completed.value)];
  const run = await (isRunNamed
    ? chosenRun(runs, words[0])
    : chosenRunForTask(runs, undefined, ids[0], search));
  if (!run.ok) return run;
  const read = await runs.read(run.value);
  if (!read.ok) return read;
  const { view } = read.value;
  const all = view.tasks.map(({ spec }) => spec.id);
  const unknown = ids.find((id) => !all.includes(id));
  if (unknown === undefined) return { ok: true, value: { run: run.value, view, ids, isRunNamed } };
  const elsewhere = isRunNamed ? null : await newestRunWithTask(runs, unknown);
  if (elsewhere?.ok === false) return elsewhere;
  if (elsewhere !== null && elsewhere.value !== null) {
    return usage(
      `the tasks ${ids[0]} and ${unknown} belong to different runs`,
      `give the command only ${ids.filter((id) => all.includes(id)).join(' ')}, and then repeat it with the rest`,
    );
  }
  return usage(
    `run ${run.value} has no task ${unknown}${hint(unknown, all)}`,
    isRunNamed ? `skein review ${run.value}` : 'skein review',
  );
}

/** The records of the named tasks. A held follow-up stands for the task that it continues. */
export function namedRecords({ view, ids }: NamedTasks): work.TaskRecord[] {
  const newest = newestTasks(view.tasks);
  const wanted = new Set(
    ids.map((id) => (newest.get(id)?.state === 'held' ? newest.get(id)!.spec.id : id)),
  );
  return view.tasks.filter(({ spec }) => wanted.has(spec.id));
}

export async function heldRecords({ repository }: Runs, view: RunView): Promise<work.TaskRecord[]> {
  const dismissed = await dismissedTasks(repository, view);
  return view.tasks.filter(({ spec, state }) => state === 'held' && !dismissed.has(spec.id));
}

export async function heldTasks(
  runs: Runs,
  words: readonly string[],
  ask?: TaskSearch['ask'],
): Promise<Outcome<HeldTasks>> {
  const found = await namedTasks(runs, words, { kinds: ['change'], ...(ask && { ask }) });
  if (!found.ok) return found;
  const { run, view, ids } = found.value;
  const tasks = ids.length === 0 ? await heldRecords(runs, view) : namedRecords(found.value);
  const other = tasks.find(({ state }) => state !== 'held');
  if (other === undefined) return { ok: true, value: { run, view, tasks, named: ids.length > 0 } };
  const what = `task ${other.spec.id} does not need review: it is ${other.state === READY ? 'finished' : stateText(other)}`;
  const details = [
    `to tell its agent something: skein reply ${run} ${shellWord(other.spec.id)} -m TEXT`,
  ];
  return { ok: false, problem: { kind: 'refused', what, details, next: `skein review ${run}` } };
}
