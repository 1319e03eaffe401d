/** Resolves a name that the user typed to a run number. */
import type { Outcome } from '../platform/index.ts';
import { refuse } from '../platform/problem.ts';
import type { Fleet } from './repo/index.ts';

/** Parses a run name. `12`, `run/12` and `skein/12` are the same run. */
export function runNumber(name: string): Outcome<string> {
  const number = /^(?:run\/|skein\/|refs\/heads\/skein\/)?([1-9][0-9]{0,8})$/.exec(name)?.[1];
  if (number !== undefined) return { ok: true, value: number };
  return refuse('usage', `"${name}" is not a run number, such as 12`, [], 'skein runs');
}

/** The run that was named, else the newest. */
export async function chosenRun(fleet: Fleet, name: string | null | undefined): Promise<Outcome<string>> {
  if (name !== undefined && name !== null) return runNumber(name);
  const newest = (await fleet.list())[0];
  if (newest !== undefined) return { ok: true, value: newest.run };
  return refuse('missing', 'this repository has no run yet', [], 'skein run');
}

/** The newest run that has the task, or null. The search ends at an unreadable run, which may have the task that was meant. */
export async function newestRunWithTask(runs: Fleet, task: string): Promise<string | null> {
  for (const { run } of await runs.list()) {
    // oxlint-disable-next-line no-await-in-loop -- only as far back as needed
    const read = await runs.read(run);
    if (!read.ok) return null;
    if (read.value.view.tasks.some(({ spec }) => spec.id === task)) return run;
  }
  return null;
}

/** The run that was named, else the newest that has the task, else the newest. */
export async function chosenRunForTask(
  runs: Fleet,
  name: string | null | undefined,
  task: string | undefined,
): Promise<Outcome<string>> {
  return chosenRun(runs, name ?? (task === undefined ? null : await newestRunWithTask(runs, task)));
}
