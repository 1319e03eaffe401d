/**
 * The one list of tasks that need a person, over all runs. `skein status`, `skein review`, the
 * inbox and MCP show it.
 */
import { errorMessage } from '../../core/kernel/errors.ts';
import { readCaller } from '../../features/runs/caller.ts';
import { ReadyTasks, type TaskProgress } from '../../features/runs/delivery/ready-tasks.ts';
import type { RunOutline, TaskOutline } from './run-outline.ts';
import { readOutline, type Site, storedRunNumbers } from './run-records.ts';

/** The kinds that need a person, most urgent first. */
const WAITING_KINDS = ['question', 'change', 'failed', 'ready'] as const;
export type WaitingTask = TaskOutline & { readonly kind: (typeof WAITING_KINDS)[number] };

export interface TaskList {
  /** By urgency, and then newest run first. */
  readonly waiting: readonly WaitingTask[];
  readonly working: readonly TaskOutline[];
  readonly dismissed: readonly TaskOutline[];
  /** By run, the finished tasks that are on the user's branch. */
  readonly landed: ReadonlyMap<string, ReadonlySet<string>>;
  /** One line for each run that is left out, with the cause. */
  readonly unreadable: readonly string[];
}

/** With `only`, it reads no other run. */
export async function readTaskList(site: Site, only?: string): Promise<TaskList> {
  const readyTasks = new ReadyTasks(site.repository, site.places);
  const runs: { readonly outline: RunOutline; readonly progress: TaskProgress }[] = [];
  const unreadable: string[] = [];
  for (const run of (await storedRunNumbers(site)).filter((one) => one === (only ?? one))) {
    if (readCaller(site.places, run)?.isReleased === true) continue;
    const outline = await readOutline(site, run);
    // A run without a record is starting, or never did.
    if (!outline.ok && outline.problem.kind === 'missing') unreadable.push(outline.problem.what);
    if (!outline.ok) continue;
    const isOfFleet = outline.value.tasks[0]?.runId !== undefined;
    const { finished } = outline.value;
    const progress = await readyTasks
      .read(isOfFleet ? { ...finished, tasks: [] } : finished)
      .catch((error: unknown) => {
        unreadable.push(`the branch of run ${run} cannot be read: ${errorMessage(error)}`);
        return { ready: [], landed: [] };
      });
    runs.push({ outline: outline.value, progress });
  }
  const landed = new Map(
    runs.map(({ outline, progress }) => [outline.row.run, new Set(progress.landed)]),
  );
  const all = runs.flatMap(({ outline }) => outline.tasks);
  const newestRunOf = new Map(all.toReversed().map((task) => [sameTaskKey(task), task.run]));
  const landedIn = new Map(
    all.flatMap((task) =>
      landed.get(task.run)!.has(task.original) ? [[task.identity, task.run]] : [],
    ),
  );
  const ready = new Set(
    runs.flatMap(({ outline: { finished }, progress }) => {
      const ids = new Set(progress.ready);
      // A merge has no work of its own, and often never reaches the user's branch.
      return finished.tasks.flatMap(({ id, original, isMerge }) =>
        ids.has(id) && isMerge !== true ? `${finished.run} ${original}` : [],
      );
    }),
  );
  const isWaiting = (task: TaskOutline): boolean => {
    const { kind, run, original, identity, runId } = task;
    // Another run has done the same task of the same list, and that result has landed.
    if (identity !== null && (landedIn.get(identity) ?? run) !== run) return false;
    // The task has landed without this resolution.
    if (task.isMerge && landed.get(run)!.has(original) && !ready.has(`${run} ${original}`)) {
      return false;
    }
    // A fleet tells its own caller about a failure, and delivers the result itself.
    if (kind === 'failed') return runId === undefined && newestRunOf.get(sameTaskKey(task)) === run;
    return kind !== 'ready' || ready.has(`${run} ${original}`);
  };
  return {
    waiting: WAITING_KINDS.flatMap((kind) =>
      all.filter((task): task is WaitingTask => task.kind === kind && isWaiting(task)),
    ),
    working: all.filter(({ kind }) => kind === 'working'),
    dismissed: all.filter(({ kind }) => kind === 'dismissed'),
    landed,
    unreadable,
  };
}

/** By run, the ids of its tasks without their follow-ups. */
export async function readTaskIds(site: Site): Promise<Map<string, string[]>> {
  const ids = new Map<string, string[]>();
  for (const run of await storedRunNumbers(site)) {
    const outline = await readOutline(site, run);
    if (outline.ok) {
      ids.set(
        run,
        outline.value.tasks.map(({ original }) => original),
      );
    }
  }
  return ids;
}

/** A failure is settled once the same task has been given again. */
function sameTaskKey({ original, title }: TaskOutline): string {
  return `${original} ${title}`;
}
