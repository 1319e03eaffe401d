/**
 * The little that lists of runs and of tasks need to know about one run. It is cached once the run
 * has ended.
 */
import { reachedCostLimits } from '../../features/runs/budget/limit-text.ts';
import type { work } from '../../features/runs/contracts/index.ts';
import { READY } from '../../features/runs/contracts/stored-names.ts';
import { taskDetailText } from '../../core/structures/plain-names.ts';
import { readCaller } from '../../features/runs/caller.ts';
import { readRunLedger } from '../../features/runs/delivery/deliveries.ts';
import { dismissedTasks, originalId } from '../../features/runs/delivery/dismissals.ts';
import type { FinishedWork } from '../../features/runs/delivery/ready-tasks.ts';
import { runCost } from '../../features/runs/projection.ts';
import type { RunRow, RunView } from '../../features/runs/types.ts';
import {
  type Labelled,
  taskContent,
  taskLabel,
} from '../../features/runs/verdict/evidence-display.ts';
import type { Places } from '../../runtime/embedded/index.ts';
import {
  countTasks,
  currentRound,
  groupRounds,
  lastCommittedRound,
  rejectionNote,
} from '../../features/runs/task-rounds.ts';
import { readChangeSizes } from '../../features/runs/history/task-change.ts';

/**
 * What a task needs: an answer (`question`), a review (`change`), another try (`failed`), or to be
 * landed (`ready`). A task that is `working` needs nobody, and neither does one that is
 * `dismissed`, or `closed` because it was cancelled.
 */
export type TaskKind =
  | 'question'
  | 'change'
  | 'failed'
  | 'ready'
  | 'working'
  | 'dismissed'
  | 'closed';

/** A task together with its follow-ups. */
export interface TaskOutline extends Labelled {
  readonly kind: TaskKind;
  readonly run: string;
  /** The id that commands take: that of the newest follow-up, unless the work is finished. */
  readonly task: string;
  readonly original: string;
  /** The id of its newest round, apart from finished merges and cancelled follow-ups. */
  readonly latest: string;
  /** Set if that round only resolves a conflict with another branch. */
  readonly isMerge?: true;
  readonly identity: string | null;
  readonly title: string;
  readonly state: work.TaskState;
  readonly agent: string;
  readonly attempt: number;
  /** The question, the reasons for review, or why the task has failed. */
  readonly detail: string;
  readonly reasons: readonly work.ReviewReason[];
  /** The commit that a decision names. */
  readonly change: string | null;
  readonly filesTotal: number;
  readonly since: number;
  /** For the run of a fleet's coding task, the id by which the fleet knows it. */
  readonly runId?: string;
  /** If a cost limit has stopped its run, the flags that raise that limit. */
  readonly raise?: string;
}

export interface RunOutline {
  readonly row: RunRow;
  readonly tasks: readonly TaskOutline[];
  readonly finished: FinishedWork;
}

export async function outlineRun(
  { repository, places }: { readonly repository: string; readonly places: Places },
  view: RunView,
  { version, isLive }: { readonly version: string; readonly isLive: boolean },
): Promise<RunOutline> {
  const { spec, phase, reason, startedAt, landed } = view.run;
  const { run } = spec;
  const row: RunRow = {
    run,
    phase: phase === 'finished' || phase === 'stopped' || isLive ? phase : 'interrupted',
    reason,
    startedAt,
    tasks: view.tasks.length,
    landed,
    ...(view.tasks.some(({ follows }) => follows !== undefined) && {
      grouped: countTasks(view.tasks),
    }),
    branch: `skein/${run}`,
    cost: runCost(view),
  };
  const dismissed = await dismissedTasks(repository, view);
  const runId = readCaller(places, run)?.id;
  const byId = new Map(view.tasks.map((task) => [task.spec.id, task]));
  const sizes = await readChangeSizes(repository, view);
  const raise =
    reason === 'budget' ? reachedCostLimits(spec, view.run.spent, view.tasks).flags : '';
  const tasks = [...groupRounds(view.tasks)].map(([id, rounds]): TaskOutline => {
    const task = currentRound(rounds);
    const kind = dismissed.has(id) ? 'dismissed' : kindOf(task, isLive, byId);
    const {
      agent = '',
      fence: attemptNumber = 0,
      change = null,
      endedAt,
      startedAt: began = startedAt,
    } = task.attempts.at(-1) ?? {};
    return {
      kind,
      run,
      task: kind === 'ready' ? id : task.spec.id,
      original: id,
      latest: (task.state === READY ? lastCommittedRound(rounds) : task).spec.id,
      ...(task.merge !== undefined && { isMerge: true }),
      identity: byId.get(id)!.spec.identity ?? null,
      title: rounds[0]!.spec.title,
      state: task.state,
      agent,
      attempt: attemptNumber,
      detail: detailOf(task, kind, view),
      reasons: task.needsReview ?? [],
      change,
      filesTotal: (sizes.get(task.spec.id) ?? taskContent(task))?.filesTotal ?? 0,
      since: endedAt ?? began,
      ...taskLabel(task),
      ...(runId === undefined ? {} : { runId }),
      ...(raise === '' ? {} : { raise }),
    };
  });
  const done = view.tasks.filter(({ state }) => state === READY);
  const contents = done.map((task) => taskContent(task));
  const knowsPaths = contents.every(
    (content) => content !== null && content.files.length === content.filesTotal,
  );
  const finished: FinishedWork = {
    run,
    version,
    startedAt,
    base: spec.base,
    baseBranch: spec.baseBranch ?? null,
    hasPullRequests: (await readRunLedger(repository, run, startedAt)).urls.size > 0,
    tasks: done.map((task) => ({
      id: task.spec.id,
      original: originalId(task),
      commit: task.commit!,
      isMerge: task.merge !== undefined,
    })),
    paths: knowsPaths
      ? contents.flatMap((content) => content!.files.map(({ path }) => path))
      : null,
  };
  return { row, tasks, finished };
}

function kindOf(
  task: work.TaskRecord,
  isLive: boolean,
  all: ReadonlyMap<string, work.TaskRecord>,
): TaskKind {
  const { state, spec, cancelledBy } = task;
  if (cancelledBy !== undefined) return 'closed';
  if (state === READY) return 'ready';
  if (state === 'held') return 'change';
  if (state === 'needs-input') return 'question';
  // Nobody asked for a task that a goal has found.
  if (state === 'open' || state === 'failed') return spec.given ? 'failed' : 'closed';
  if (isLive || spec.needs.some((id) => all.get(id)?.state !== READY)) return 'working';
  return spec.given ? 'failed' : 'closed';
}

function detailOf(task: work.TaskRecord, kind: TaskKind, { run }: RunView): string {
  if (kind === 'question') return task.messages!.at(-1)!.text;
  if (kind === 'change') {
    return (task.needsReview ?? []).map((reason) => `${reason.kind}: ${reason.detail}`).join('\n');
  }
  if (kind !== 'failed') return '';
  if (task.state === 'open' || task.state === 'failed') return taskDetailText(task.detail);
  const stopped = ['its run stopped before it was finished', run.detail]
    .filter((part) => part !== '')
    .join(': ');
  const why = run.endedAt === null ? 'the process of its run died' : stopped;
  return [rejectionNote(task), why].filter((part) => part !== '').join('; ');
}
