/**
 * Decides which tasks of a run are delivered. Landing, pull requests and the pushes of a fleet's
 * coding agent all ask `selectTasks`, so none of them delivers work that a person has dismissed or
 * sent back.
 */
import { nextStep } from '../../../platform/next-step.ts';
import { ProblemError } from '../../../platform/problem.ts';
import type { Problem } from '../../../platform/types.ts';
import { groupRounds } from '../task-rounds.ts';
import type { LeftOutTask, RunView } from '../types.ts';
import { originalId } from './dismissals.ts';
import { TaskGraph } from './task-graph.ts';
import { countReplies, findWithheldTasks, readRun } from './withheld-tasks.ts';
import { READY } from '../contracts/stored-names.ts';

export interface SelectionRequest {
  /** Empty for the whole run. Each task comes with its follow-ups. */
  readonly named: readonly string[];
  /** Adds the tasks that the named ones need. */
  readonly withNeeds?: boolean | undefined;
  /**
   * The tasks that a person wants although their correction has ended without a change. Default:
   * `named`.
   */
  readonly asIs?: readonly string[] | undefined;
  /** The revision that receives the tasks. What it has already holds up no other task. */
  readonly destination?: string | undefined;
}

export interface Selection {
  /**
   * The ids to deliver, including follow-ups, in the order of the run. A named id that is not ready
   * is passed on.
   */
  readonly tasks: readonly string[];
  /** For a request by name, only the named tasks and those that they need. */
  readonly leftOut: readonly LeftOutTask[];
  /** The tasks of `leftOut` that have commits on the run's branch. */
  readonly withheld: readonly LeftOutTask[];
  /** Whether the run's branch has nothing that must stay away from the destination. */
  readonly isBranchDeliverable: boolean;
  /** Whether a named task is withheld, or every ready task. */
  readonly isRefused: boolean;
  readonly notes: readonly string[];
}

export async function selectTasks(
  repository: string,
  view: RunView,
  request: SelectionRequest,
): Promise<Selection> {
  const { named, withNeeds = false, asIs = named, destination } = request;
  const graph = new TaskGraph(view);
  const { objections, hasUndelivered, takenAsIs } = await findWithheldTasks(
    repository,
    view,
    graph,
    { asIs: graph.originals(asIs), destination },
  );

  const isWholeRun = named.length === 0;
  const asked = isWholeRun ? new Set(graph.titles.keys()) : graph.originals(named);
  const related = graph.withNeeds(asked);
  const wanted = withNeeds ? related : asked;
  const ready = view.tasks.filter((task) => task.state === READY && wanted.has(originalId(task)));
  const kept = ready.flatMap((task) => (objections.has(originalId(task)) ? [] : task.spec.id));
  const readyIds = new Set(ready.map(originalId));
  const notReady = named.filter((id) => !readyIds.has(graph.original(id)));

  const withheld = [...graph.titles].flatMap(([task, title]) => {
    const objection = related.has(task) ? objections.get(task) : undefined;
    if (objection === undefined) return [];
    return { task, title, reason: objection.reason, detail: objection.detail };
  });
  const unfinished = isWholeRun ? unfinishedTasks(view) : [];
  const isAllWithheld = withheld.length > 0 && kept.length === 0;

  return {
    tasks: [...kept, ...notReady],
    leftOut: [...withheld, ...unfinished],
    withheld,
    isBranchDeliverable: !hasUndelivered,
    isRefused: isWholeRun ? isAllWithheld : withheld.some(({ task }) => asked.has(task)),
    notes: takenAsIs
      .filter((id) => kept.includes(id))
      .map((id) => `${id} is taken as it was before the last reply`),
  };
}

/** The error that names each withheld task with its reason. */
export function withheldError(
  { run }: RunView,
  { withheld }: Selection,
  what: string,
  advice: Pick<Problem, 'next' | 'step'> = nextStep('show-run', run.spec.run),
): ProblemError {
  const details = withheld.map(({ task, detail }) => `${task}: ${detail}`);
  return new ProblemError({ kind: 'refused', what, details, ...advice });
}

/**
 * Throws if a person has decided against one of the named tasks since `view` was read. Call it just
 * before a branch moves, because checks and hooks take minutes.
 */
export async function confirmSelection(
  repository: string,
  view: RunView,
  request: SelectionRequest,
): Promise<void> {
  const { run } = view.run.spec;
  const now = readRun(repository, run);
  if (now === null) {
    throw new ProblemError({
      kind: 'refused',
      what: `run ${run} was dropped meanwhile`,
      ...nextStep('list-runs'),
    });
  }

  const selection = await selectTasks(repository, now, request);
  if (selection.isRefused) {
    throw withheldError(
      now,
      selection,
      `a task of run ${run} was dismissed or sent back, and is not delivered`,
    );
  }

  // A quick correction is ready again by now, but is not among the commits that were checked.
  const rounds = groupRounds(now.tasks);
  for (const [id, before] of groupRounds(view.tasks)) {
    if (!selection.tasks.includes(id)) continue;
    const after = rounds.get(id)!;
    if (countReplies(after.at(-1)!) === countReplies(before.at(-1)!)) continue;
    throw new ProblemError({
      kind: 'refused',
      what: `task ${id} has received a reply meanwhile, so its earlier version is not delivered`,
      ...nextStep('show-run', run),
    });
  }
}

/** The ready tasks of earlier runs that these tasks were built on. */
export function carriedTasks({ run, tasks }: RunView, named: readonly string[]): string[] {
  const originals = new Set(tasks.filter(({ spec }) => named.includes(spec.id)).map(originalId));
  return (run.spec.skipped ?? []).flatMap(({ carried }) =>
    carried?.neededBy.some((id) => originals.has(id)) ? carried.tasks : [],
  );
}

/** The user's tasks that have no commit yet. */
function unfinishedTasks({ tasks }: RunView): LeftOutTask[] {
  return tasks
    .filter(({ spec, state, follows }) => spec.given && state !== READY && follows === undefined)
    .map(({ spec }) => ({
      task: spec.id,
      title: spec.title,
      reason: 'unfinished',
      detail: 'it is not finished',
    }));
}
