/**
 * The routes that read the runs of coding agents and their tasks.
 *
 * In this file, `view` has the records of one run. `places` says where a run's changes went: into
 * pull requests, or onto the user's checked-out branch.
 */
import { runCredit } from '../../../../features/runs/history/reputation/credit.ts';
import { runCost, runningUsage, withRunningLanes } from '../../../../features/runs/projection.ts';
import type { Static, TObject } from 'typebox';
import type { work } from '../../../../features/runs/contracts/index.ts';
import { originalId } from '../../../../features/runs/delivery/dismissals.ts';
import type { RunView } from '../../../../features/runs/index.ts';
import type { RunSnapshot } from '../../../../operations/repo/index.ts';
import { Type } from '../../../../core/protocol/index.ts';
import type { RunSummary } from '../../../shared/schema.ts';
import { formatHalt, summarise } from '../../../shared/summary.ts';
import { activeUsageLimits, usageLimitText } from '../../../shared/usage-limits.ts';
import { concernsUser, continueSteps, type RunStep } from '../../../shared/summary-text.ts';
import { Page, PAGE, paginate } from '../../pagination.ts';
import { type Route, route } from '../../route.ts';
import { BOARD_ROUTES, countColumns, displayedState, taskColumns } from './board.ts';
import { FLEET_TASK_ROUTES } from '../fleets/fleet-tasks.ts';
import { RUN_ACTION_ROUTES } from './runs-actions.ts';
import { ATTEMPT_ROUTES } from './runs-attempts.ts';
import { PICTURE_ROUTES } from './runs-pictures.ts';
import {
  heldChange,
  taskList,
  findRun,
  isInterrupted,
  RUN_PARAMS,
  TASK_PARAMS,
  runReader,
  displayedTaskState,
} from './runs-data.ts';
import { FINISH_ROUTES } from './runs-finish.ts';
import { readPlaces, type RunPlaces } from './runs-places.ts';
import { RUN_START_ROUTES } from './runs-start.ts';
import { Count, HeldChange, Run, RunRow, Task, TaskRow, Text, GROUPED } from './runs-schemas.ts';
import { wholeTasks } from '../../../../features/runs/task-rounds.ts';
import { describeTask, taskRow } from './runs-task.ts';
import { runHaltScopes } from '../../../../features/runs/delivery/recheck.ts';
import { findShortfall } from '../../../../features/runs/plan/cost-shortfall.ts';
import { HALTED_RUN_ROUTES, isHalted } from './runs-halted.ts';

/** A graph with more tasks than this is sent without their titles. */
const TITLES_MAX = 240;
const FILTER = {
  ...GROUPED,
  state: Type.Optional(Text),
  search: Type.Optional(Type.String({ description: 'Part of an id or title' })),
  around: Type.Optional(
    Type.String({ description: 'Only this task, those that it needs and those that need it' }),
  ),
};

export const RUN_ROUTES: readonly Route[] = [
  route({
    id: 'listRuns',
    method: 'GET',
    path: '/runs',
    summary: 'List the runs, newest first',
    role: 'viewer',
    query: Type.Object(PAGE),
    response: Page(RunRow),
    live: 1000,
    async handle({ context, query }) {
      const reader = await runReader(context);
      const { items, next } = paginate((await reader?.numbers()) ?? [], query, (run) => [
        -Number(run),
      ]);
      const rows: Static<typeof RunRow>[] = [];
      for (const digest of (await reader?.digests(items)) ?? []) {
        rows.push({ ...digest.row, ...(await readPlaces(context, digest)).counts });
      }
      return { items: rows, next };
    },
  }),
  route({
    id: 'listHeldChanges',
    method: 'GET',
    path: '/held-changes',
    summary: 'List the changes of all runs that need review',
    role: 'viewer',
    query: Type.Object(PAGE),
    response: Page(HeldChange),
    live: 1000,
    handle: async ({ context, query }) =>
      paginate(
        (await taskList(context)).waiting.filter(({ kind }) => kind === 'change').map(heldChange),
        query,
        ({ run, task }) => [-Number(run), task],
      ),
  }),
  route({
    id: 'getRun',
    method: 'GET',
    path: '/runs/:run',
    summary: 'Get the state, cost and next step of a run',
    role: 'viewer',
    params: Type.Object(RUN_PARAMS),
    response: Run,
    live: 500,
    async handle({ context, params }) {
      const found = await findRun(context, params.run);
      const { fleet: runs } = found;
      const halts = await runs.halts();
      const places = await readPlaces(context, params.run);
      const summary = summarise(found.view, {
        versions: context.surface.versions,
        now: found.asOf,
        failOnOpen: false,
        agentsFound: [],
        notes: [],
        interrupted: isInterrupted(found),
        halts: halts.ok ? halts.value : [],
        dismissed: places.dismissed,
      });
      const columnOf = await taskColumns(context, params.run);
      const columns = wholeTasks(found.view.tasks).map((task) =>
        columnOf(
          params.run,
          originalId(task),
          displayedState(summary.phase, displayedTaskState(task)),
        ),
      );
      return {
        ...toRunResponse(found, summary, places, await isHalted(runs, runHaltScopes(found.view))),
        columns: countColumns(columns),
      };
    },
  }),
  route({
    id: 'listTasks',
    method: 'GET',
    path: '/runs/:run/tasks',
    summary: 'List the tasks of a run, each after those that it needs',
    role: 'viewer',
    params: Type.Object(RUN_PARAMS),
    query: Type.Object({ ...PAGE, ...FILTER }),
    response: Type.Object({ ...Page(TaskRow).properties, total: Count }),
    live: 500,
    async handle({ context, params, query }) {
      const matching = filterTasks((await findRun(context, params.run)).view.tasks, query);
      const { items, next } = paginate(matching, query, ({ order }) => [order]);
      const places = await readPlaces(context, params.run);
      return {
        items: items.map((task) => taskRow(task, places, query.grouped)),
        next,
        total: matching.length,
      };
    },
  }),
  route({
    id: 'getTaskGraph',
    method: 'GET',
    path: '/runs/:run/graph',
    summary: 'Get the state and dependencies of all tasks of a run at once',
    role: 'viewer',
    params: Type.Object(RUN_PARAMS),
    query: Type.Object(FILTER),
    response: Type.Object({
      items: Type.Array(
        Type.Object({
          id: Text,
          title: Type.Optional(Type.String({ description: `Left out above ${TITLES_MAX} tasks` })),
          state: Text,
          isDismissed: Type.Optional(Type.Literal(true)),
          needs: Type.Array(Count, { description: 'Positions in `items`' }),
        }),
      ),
    }),
    live: 1000,
    async handle({ context, params, query }) {
      const tasks = filterTasks((await findRun(context, params.run)).view.tasks, query);
      const positions = new Map(tasks.map(({ spec }, at) => [spec.id, at]));
      const places = await readPlaces(context, params.run);
      const isDismissed = (id: string): boolean =>
        places.dismissed.has(id) && places.placeOf(id)?.kind !== 'user-branch';
      const items = tasks.map((task) => ({
        id: task.spec.id,
        ...(tasks.length > TITLES_MAX ? {} : { title: task.spec.title }),
        state: displayedTaskState(task),
        ...(isDismissed(task.spec.id) && { isDismissed: true as const }),
        needs: task.spec.needs.flatMap((id) => positions.get(id) ?? []),
      }));
      return { items };
    },
  }),
  route({
    id: 'getTask',
    method: 'GET',
    path: '/runs/:run/tasks/:task',
    summary: 'Get a task with its attempts and their verdicts',
    role: 'viewer',
    params: Type.Object(TASK_PARAMS),
    query: Type.Object(GROUPED),
    response: Task,
    live: 500,
    handle: ({ context, params, query }) => describeTask(context, params, query.grouped === true),
  }),
  ...BOARD_ROUTES,
  ...FLEET_TASK_ROUTES,
  ...ATTEMPT_ROUTES,
  ...PICTURE_ROUTES,
  ...RUN_ACTION_ROUTES,
  ...FINISH_ROUTES,
  ...RUN_START_ROUTES,
  ...HALTED_RUN_ROUTES,
];

function filterTasks(
  records: readonly work.TaskRecord[],
  { state, search = '', around, grouped }: Static<TObject<typeof FILTER>>,
): work.TaskRecord[] {
  const tasks = grouped === true ? wholeTasks(records) : records;
  const neighbours = new Set([
    around,
    ...(tasks.find(({ spec }) => spec.id === around)?.spec.needs ?? []),
  ]);
  return tasks
    .filter((task) => state === undefined || displayedTaskState(task) === state)
    .filter(
      ({ spec }) => around === undefined || neighbours.has(spec.id) || spec.needs.includes(around),
    )
    .filter(({ spec }) => `${spec.id} ${spec.title}`.toLowerCase().includes(search.toLowerCase()));
}

function toRunResponse(
  { view, runId }: RunSnapshot,
  summary: RunSummary,
  places: RunPlaces,
  isRunHalted: boolean,
): Omit<Static<typeof Run>, 'columns'> {
  const { run, phase, reason, startedAt, endedAt, landed, cost, limits, halts } = summary;
  const states: Record<string, number> = {};
  for (const state of view.tasks.map(displayedTaskState)) states[state] = (states[state] ?? 0) + 1;
  const usages = [
    ...Object.values(view.run.used ?? {}),
    ...view.tasks.flatMap(withRunningLanes).flatMap((task) => runningUsage(view, task) ?? []),
  ];
  const steps = nextSteps(summary, places);
  // A fleet continues its own runs, and of the limits that can stop a run for good, a client can
  // raise only that of the cost.
  const mayResume = runId === undefined && steps.some(({ action }) => action === 'resume-run');
  return {
    run,
    phase,
    reason,
    status: summary.exit.why,
    branch: summary.branch.replace('refs/heads/', ''),
    startedAt,
    endedAt,
    agents: summary.agents.map(({ name }) => name),
    tasks: view.tasks.length,
    landed,
    states,
    cost: {
      ...runCost(view),
      // The budget that the user set, or else the default budget.
      limit: cost.cap ?? limits.all?.cost ?? null,
    },
    tokens: {
      used: usages.reduce((sum, { tokens }) => sum + tokens, 0),
      limit: limits.all?.tokens ?? null,
    },
    ...places.counts,
    pullRequests: [...places.pullRequests],
    baseline: summary.baseline?.verdicts ?? [],
    findings: summary.probes.flatMap(({ findings }) =>
      findings.map(({ kind, title, show }) => ({ kind, title, show })),
    ),
    notes: [...runNotes(summary), ...creditNotes(view)],
    alerts: [
      ...halts.map(formatHalt),
      ...activeUsageLimits(view.run, Date.now()).map(usageLimitText),
      ...summary.alerts
        .filter((alert) => alert.state === 'firing' && concernsUser(alert))
        .map(({ detail }) => detail),
    ],
    next: steps.map(({ command }) => command),
    steps,
    startedBy: view.run.spec.startedBy ?? null,
    isHalted: isRunHalted,
    resume: mayResume ? describeResume(view, summary, places, isRunHalted) : null,
  };
}

function describeResume(
  view: RunView,
  summary: RunSummary,
  places: RunPlaces,
  isRunHalted: boolean,
): Static<typeof Run>['resume'] {
  const { sittings: sessions, reason, held = [] } = view.run;
  const shortfall = findShortfall(view, places.dismissed);
  const costMin = shortfall?.limit.scope === 'run' ? shortfall.costMin : undefined;
  // `held` has the halted scopes of the agents that the remaining tasks were waiting for.
  const areAgentsHalted =
    reason === 'killed' && summary.halts.some(({ scope }) => held.includes(scope));
  return {
    session: sessions,
    needsCostMax: costMin !== undefined,
    ...(costMin !== undefined && { costMin }),
    ...((isRunHalted || areAgentsHalted) && { isHalted: true as const }),
  };
}

function creditNotes(view: RunView): string[] {
  const { items, shares } = runCredit(view);
  if (items === 0 || shares.length < 2) return [];
  const list = shares.map(({ agent, share }) => `${agent} ${Number(share.toFixed(1))}`).join(', ');
  return [`credit for ${items} fixed ${items === 1 ? 'item' : 'items'}: ${list}`];
}

function runNotes({ skipped = [], probes, baseline }: RunSummary): string[] {
  return [
    ...skipped.map(({ id, reason, branch, pullRequest }) =>
      reason === 'landed'
        ? `${id} was skipped: it has landed`
        : `${id} was skipped: it is ${reason === 'ready' ? 'ready on' : 'in'} ${pullRequest ?? branch}`,
    ),
    ...(baseline?.notes ?? []),
    ...probes.flatMap(({ says, state, detail, measures, notes, more }) => [
      ...(state === 'failed' || state === 'passed-over'
        ? [`the search for ${says} did not finish: ${detail}`]
        : []),
      ...(more > 0 ? [`the search for ${says} found ${more} more`] : []),
      ...measures.map(({ text }) => text),
      ...notes,
    ]),
  ];
}

/** What the user should do next. */
function nextSteps(summary: RunSummary, places: RunPlaces): RunStep[] {
  const { run, phase } = summary;
  if (phase === 'stopped' || phase === 'interrupted') return continueSteps(summary);
  const tasks = summary.tasks.filter(({ dismissed }) => !dismissed);
  const states = new Set(tasks.map(({ state }) => state));
  if (phase !== 'finished') {
    return states.has('held') ? [{ action: 'review', command: `skein review ${run}` }] : [];
  }

  const steps: RunStep[] = [];
  if (states.has('open')) steps.push({ action: 'resume-run', command: `skein resume ${run}` });
  const mayLand = tasks.some(({ id }) => places.placeOf(id)?.kind === 'run-branch');
  if (mayLand) steps.push({ action: 'land', command: `skein land ${run}` });
  return steps;
}
