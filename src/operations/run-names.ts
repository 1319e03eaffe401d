/** Resolves a name that the user typed to a run number or a task's id. */
import { nextStep } from '../platform/next-step.ts';
import type { Outcome } from '../platform/index.ts';
import { refuse } from '../platform/problem.ts';
import { shellWord } from '../core/kernel/shell-quote.ts';
import type { Runs, TaskKind, TaskOutline } from './repo/index.ts';

const MATCHES_SHOWN = 20;

/** Parses a run name. `12`, `run/12` and `skein/12` are the same run. */
export function runNumber(name: string): Outcome<string> {
  const number = /^(?:run\/|skein\/|refs\/heads\/skein\/)?([1-9][0-9]{0,8})$/.exec(name)?.[1];
  if (number !== undefined) return { ok: true, value: number };
  return refuse({
    kind: 'usage',
    what: `"${name}" is not a run number, such as 12`,
    ...nextStep('list-runs'),
  });
}

/** The run that was named, else the newest. */
export async function chosenRun(
  runs: Runs,
  name: string | null | undefined,
): Promise<Outcome<string>> {
  if (name !== undefined && name !== null) return runNumber(name);
  const newest = (await runs.list())[0];
  if (newest !== undefined) return { ok: true, value: newest.run };
  return refuse({ kind: 'missing', what: 'this repository has no run yet', next: 'skein run' });
}

/**
 * Reads `run` or, if it has no record, the newest earlier run that has one. Null if there is none.
 * This is for directories with a fleet, which starts and removes runs at any moment. Damaged
 * records remain an error.
 */
export async function readRunOrEarlier<T>(
  runs: Runs,
  run: string,
  read: (run: string) => Promise<Outcome<T>>,
): Promise<Outcome<{ readonly run: string; readonly value: T } | null>> {
  let result = await read(run);
  // A store that is created or deleted during the read looks damaged.
  if (!result.ok && result.problem.kind === 'missing') result = await read(run);
  if (result.ok) return { ok: true, value: { run, value: result.value } };
  if (result.problem.kind === 'missing') return result;
  const earlier = (await runs.list()).find((row) => Number(row.run) < Number(run));
  return earlier === undefined
    ? { ok: true, value: null }
    : readRunOrEarlier(runs, earlier.run, read);
}

/**
 * The newest run that has the task, or null. The search ends at a run that may have the task that
 * was meant: with null if it has no record yet, and with the cause if its records cannot be read.
 */
export async function newestRunWithTask(runs: Runs, task: string): Promise<Outcome<string | null>> {
  for (const { run } of await runs.list()) {
    const read = await runs.read(run);
    if (!read.ok) {
      const { kind, what, details, next } = read.problem;
      if (kind !== 'missing') break;
      return refuse({ kind, what: `cannot search for the task ${task}: ${what}`, details, next });
    }
    if (read.value.view.tasks.some(({ spec }) => spec.id === task)) return { ok: true, value: run };
  }
  return { ok: true, value: null };
}

/**
 * Completes each word that begins exactly one task id: of the named run, or else of all runs. Fails
 * for one that begins several. A whole id of any run is never taken for a prefix, and neither is a
 * number. Other words stay as they are.
 */
export async function completeTaskIds(
  runs: Runs,
  runName: string | null | undefined,
  words: readonly string[],
): Promise<Outcome<string[]>> {
  if (words.length === 0) return { ok: true, value: [] };
  const run = runName == null ? null : runNumber(runName);
  if (run?.ok === false) return run;
  const byRun = await (await import('./repo/open.ts')).listTaskIds(runs);
  const all = new Set([...byRun.values()].flat());
  const searched = run === null ? [...all] : (byRun.get(run.value) ?? []);

  const ids: string[] = [];
  for (const word of words) {
    const isWhole = /^\d*$/.test(word) || all.has(word) || all.has(word.replace(/\.\d+$/, ''));
    const matches = isWhole ? [] : searched.filter((id) => id.startsWith(word));
    if (matches.length > 1) {
      return refuse({
        kind: 'usage',
        what: `${matches.length} task ids begin with ${word}`,
        details: matches.slice(0, MATCHES_SHOWN),
        next: 'type more of the id',
      });
    }
    ids.push(matches[0] ?? word);
  }
  return { ok: true, value: ids };
}

/** How a command finds the task that it was given without a run. */
export interface TaskSearch {
  /** The tasks that the command can act on. Default: all that need a person or are in progress. */
  readonly kinds?: readonly TaskKind[];
  /**
   * Asks a person which of several tasks is meant. Resolves with null if there is nobody to ask.
   */
  readonly ask?: (fitting: readonly TaskOutline[]) => Promise<TaskOutline | null>;
}

/**
 * The run that was named, else the one in which the task fits `search`, else the newest that has
 * the task, else the newest.
 */
export async function chosenRunForTask(
  runs: Runs,
  name: string | null | undefined,
  task: string | undefined,
  { kinds, ask }: TaskSearch = {},
): Promise<Outcome<string>> {
  if (name != null || task === undefined) return chosenRun(runs, name);
  const { waiting, working } = await (await import('./repo/open.ts')).listTasks(runs);
  const fitting = [...waiting, ...working]
    .filter(
      (one) => (one.task === task || one.original === task) && (kinds?.includes(one.kind) ?? true),
    )
    .toSorted((a, b) => Number(b.run) - Number(a.run));
  if (fitting.length === 0) {
    const newest = await newestRunWithTask(runs, task);
    return newest.ok ? chosenRun(runs, newest.value) : newest;
  }
  const chosen = fitting.length === 1 ? fitting[0]! : ((await ask?.(fitting)) ?? null);
  if (chosen !== null) return { ok: true, value: chosen.run };
  const next = `put the run's number before the task, such as: ${fitting[0]!.run} ${shellWord(task)}`;
  return refuse({
    kind: 'usage',
    what: `which task ${task} do you mean? ${fitting.length} runs have one`,
    details: fitting.map(describeFit),
    next,
  });
}

/** What a task needs, as people read it. */
export const KIND_NAMES: Readonly<Record<TaskKind, string>> = {
  question: 'needs input',
  change: 'needs review',
  failed: 'not done',
  ready: 'ready',
  working: 'in progress',
  dismissed: 'dismissed',
  closed: 'closed',
};

export function describeFit({ run, kind, title, agent }: TaskOutline): string {
  return `run ${run}: ${title} (${[KIND_NAMES[kind], agent].filter((part) => part !== '').join(', ')})`;
}
