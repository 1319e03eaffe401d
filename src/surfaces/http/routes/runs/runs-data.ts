/**
 * Reads the runs of the served git repository for the routes about runs.
 * A `RunSnapshot` has all the records of one run (`view`), and says whether a process is running it
 * (`live`).
 */
import { taskDetailText } from '../../../../core/structures/plain-names.ts';
import { estimateFlag } from '../../../../core/kernel/cost-estimate.ts';
import type { Static } from 'typebox';
import type { work } from '../../../../features/runs/contracts/index.ts';
import { READY } from '../../../../features/runs/contracts/stored-names.ts';
import { Deliveries } from '../../../../features/runs/delivery/deliveries.ts';
import { runCost } from '../../../../features/runs/projection.ts';
import {
  type Runs,
  listTasks,
  RunReader,
  type RunSnapshot,
  type TaskList,
  type WaitingTask,
} from '../../../../operations/repo/index.ts';
import type { Outcome } from '../../../../platform/index.ts';
import { completionText, labelText } from '../../../../features/runs/contracts/completion.ts';
import { Type } from '../../../../core/protocol/index.ts';
import { attemptRole } from '../../../shared/attempt-text.ts';
import { iso } from '../../../shared/iso-time.ts';
import { evidenceStepText } from '../../../shared/summary-text.ts';
import { type Labelled, taskLabel } from '../../../shared/task-evidence.ts';
import type { ApiContext } from '../../context.ts';
import { notFound, unwrap } from '../../errors.ts';
import type { HeldChange, RunRow } from './runs-schemas.ts';
import { runProgress, type RunProgress } from '../../../../features/runs/delivery/dismissals.ts';
import { currentRound, groupRounds, rejectionNote } from '../../../../features/runs/task-rounds.ts';
import { conflictText } from '../../../shared/change-notes.ts';

export const RUN_PARAMS = { run: Type.String({ pattern: '^[1-9][0-9]{0,8}$' }) };
export const TASK_PARAMS = { ...RUN_PARAMS, task: Type.String() };

/** A summary of one run, with what the run list and the board show. */
export interface RunDigest {
  /** The run's row in the list of runs. */
  readonly row: Omit<Static<typeof RunRow>, 'landedOn' | 'onlyOnRunBranch' | 'grouped'>;
  /** The commit that the run started from, and that of each ready task. */
  readonly commits?: { readonly base: string; readonly tasks: ReadonlyMap<string, string> };
  readonly progress?: RunProgress;
  /** Set if the run carries out a fleet's coding task: the id by which the fleet knows the run. */
  readonly runId?: RunSnapshot['runId'];
  /** The idempotency key and the plan of its start, if it had a key. */
  readonly request?: work.RunSpec['request'];
  readonly tasks: readonly (Record<'id' | 'title' | 'state' | 'detail' | 'agent' | 'note', string> &
    Labelled & {
      /** Whether the task only merges other commits into the run's branch. */
      readonly isMerge: boolean;
      /** Whether it is the round whose state is that of the whole task. */
      readonly isCurrent: boolean;
      /**
       * Set for a follow-up task, which is created by a reply to a ready task. It is the id of the
       * original task.
       */
      readonly follows: string | undefined;
      /**
       * When the last attempt ended, or when it started if it has not ended. Without attempts, when
       * the run started. In epoch milliseconds.
       */
      readonly at: number;
    })[];
}

/** The shared reader of the repository's runs, or null outside a git repository. */
export async function runReader(context: ApiContext): Promise<RunReader<RunDigest> | null> {
  const runs = await context.repository();
  return runs && context.shared('runs', () => new RunReader(runs.repository, buildDigest));
}

/** The summaries of all runs, newest first. Empty outside a git repository. */
export async function allDigests(context: ApiContext): Promise<RunDigest[]> {
  const reader = await runReader(context);
  return reader === null ? [] : reader.digests(await reader.numbers());
}

/**
 * The tasks that need a person: those of all runs, or of `only` one. Empty outside a git
 * repository.
 */
export async function taskList(context: ApiContext, only?: string): Promise<TaskList> {
  const runs = await context.repository();
  if (runs === null) {
    return { waiting: [], working: [], dismissed: [], landed: new Map(), unreadable: [] };
  }
  return context.isSnapshot === true
    ? context.shared(`tasks ${only}`, () => listTasks(runs, only))
    : listTasks(runs, only);
}

export function heldChange(waiting: WaitingTask): HeldChange {
  const { run, task, title, agent, attempt, change, reasons, label, unchecked, filesTotal, since } =
    waiting;
  return {
    run,
    task,
    title,
    agent,
    attempt,
    change: change!,
    reasons: [...reasons],
    label,
    unchecked,
    filesTotal,
    since: iso(since),
  };
}

/**
 * The shared reader of *deliveries*, which say where a run's changes went: into pull requests, or
 * onto the checked-out branch. Call it only in a git repository.
 */
export function deliveryReader(context: ApiContext): Promise<Deliveries> {
  return context.shared(
    'deliveries',
    async () => new Deliveries((await context.repository())!.repository),
  );
}

export async function findRun(
  context: ApiContext,
  run: string,
): Promise<RunSnapshot & { readonly fleet: Runs }> {
  const runs = await context.repository();
  const reader = await runReader(context);
  const found = await reader?.read(run);
  if (runs === null || found === undefined) throw notFound(`there is no run ${run}`);
  if (!found.ok && found.problem.kind === 'usage') throw notFound(found.problem.what);
  return { ...unwrap(found), fleet: runs };
}

export async function findTask(
  context: ApiContext,
  { run, task: id }: { readonly run: string; readonly task: string },
): Promise<RunSnapshot & { readonly fleet: Runs; readonly task: work.TaskRecord }> {
  const found = await findRun(context, run);
  const task = found.view.tasks.find(({ spec }) => spec.id === id);
  if (task === undefined) throw notFound(`run ${run} has no task ${id}`);
  return { ...found, task };
}

/** A task's state for the API. A cancelled task is stored as `failed`, but shown as `cancelled`. */
export function displayedTaskState({
  state,
  cancelledBy,
}: work.TaskRecord): work.TaskState | 'cancelled' {
  return cancelledBy !== undefined && state === 'failed' ? 'cancelled' : state;
}

/** Whether the run's process died before the run ended. */
export function isInterrupted({ view, live }: RunSnapshot): boolean {
  return !live && view.run.endedAt === null;
}

/**
 * Summarizes a run. A run that could not be read gets an empty summary with the phase `unreadable`.
 */
function buildDigest(run: string, found: Outcome<RunSnapshot>): RunDigest {
  if (!found.ok) {
    const emptyRow = {
      title: '',
      startedAt: null,
      tasks: 0,
      landed: 0,
      held: 0,
      cost: 'unknown' as const,
    };
    return {
      row: { run, phase: 'unreadable', reason: found.problem.what, ...emptyRow },
      tasks: [],
    };
  }
  const { run: record, tasks } = found.value.view;
  const cost = runCost(found.value.view);
  const row = {
    run,
    phase: isInterrupted(found.value) ? 'interrupted' : record.phase,
    reason: record.reason,
    title: tasks[0]?.spec.title ?? '',
    startedAt: iso(record.startedAt),
    tasks: tasks.length,
    landed: record.landed,
    held: tasks.filter(({ state }) => state === 'held').length,
    cost: cost.unknownAttempts > 0 ? ('unknown' as const) : cost.spent,
    ...estimateFlag([cost]),
  };
  const readyIds = new Set(tasks.flatMap(({ spec, state }) => (state === READY ? spec.id : [])));
  const current = new Set([...groupRounds(tasks).values()].map(currentRound));
  const rows = tasks.map((task) => {
    const { spec, state, attempts, follows, messages, needsReview = [] } = task;
    const { agent = '', endedAt = null, startedAt = record.startedAt } = attempts.at(-1) ?? {};
    const reasons = needsReview.map(({ kind, detail }) => `${kind}: ${detail}`).join('\n');
    const needs = state === 'waiting' ? spec.needs.filter((id) => !readyIds.has(id)) : [];
    const waitOrDetail =
      needs.length > 0
        ? `waits for ${needs.join(', ')}`
        : taskDetailText(task.detail) || rejectionNote(task);
    // The detail depends on the task's state: the reasons for review if it is held, the agent's
    // question if it needs input, and its unfinished dependencies if it is waiting. Otherwise it is
    // the stored detail.
    const detail =
      state === 'held' ? reasons : state === 'needs-input' ? messages!.at(-1)!.text : waitOrDetail;
    const note =
      state === READY || found.value.live ? cardNote(task, record.spec.evidence?.candidates) : '';
    return {
      id: spec.id,
      title: spec.title,
      state: displayedTaskState(task),
      detail,
      note,
      agent,
      follows,
      isCurrent: current.has(task),
      isMerge: task.merge !== undefined,
      ...taskLabel(task),
      at: endedAt ?? startedAt,
    };
  });
  const commits = new Map(
    tasks.flatMap(({ spec, state, commit }) =>
      state === READY ? [[spec.id, commit!] as const] : [],
    ),
  );
  return {
    row,
    tasks: rows,
    commits: { base: record.spec.base, tasks: commits },
    progress: runProgress(found.value.view),
    runId: found.value.runId,
    request: record.spec.request,
  };
}

/**
 * The label of a ready task, or what a task in progress is doing for its evidence. `planned` is
 * the number of candidates.
 */
function cardNote(task: work.TaskRecord, planned: number | undefined): string {
  const { state, attempts, verdicts, verifiedBy = [], newTests, evidence } = task;
  if (state === READY) {
    return labelText(completionText(verdicts, verifiedBy, newTests, evidence), evidence);
  }
  const last = attempts.at(-1);
  const resolved = attempts.find(({ fence: attemptNumber }) => attemptNumber === last?.resolves);
  if (resolved !== undefined && last?.outcome === 'running') {
    return `resolving a ${conflictText(resolved)}`;
  }
  const candidate =
    last?.outcome === 'running' && last.isCandidate === true
      ? attemptRole(last, attempts, planned)
      : '';
  return [candidate, evidenceStepText(task)].filter((text) => text !== '').join(': ');
}
