/** Renders one run for `skein status`, with its tasks, agents and cost. */
import { plural } from '../../../core/kernel/plural.ts';
import { taskDetailText } from '../../../core/structures/plain-names.ts';
import type { work } from '../../../features/runs/contracts/index.ts';
import { type Activity, activityText } from '../../shared/agent-activity.ts';
import { attemptRole, byNumber, isRejected } from '../../shared/attempt-text.ts';
import { headLine } from './progress.ts';
import { nextPart, sectionTitle } from './report.ts';
import type { RunStatus } from '../../shared/reading.ts';
import {
  concernsUser,
  costText,
  continueCommands,
  outcomeText,
  stateText,
} from '../../shared/summary-text.ts';
import { attemptCost, formatHalt } from '../../shared/summary.ts';
import { iso } from '../../shared/iso-time.ts';
import { usageLimitText } from '../../shared/usage-limits.ts';
import {
  bytes,
  type Cell,
  clean,
  clock,
  costAmount,
  money,
  type Style,
  symbol,
  table,
  wrap,
} from '../../shared/terminal.ts';
import { formatDuration } from '../../../core/kernel/duration.ts';
import { labelText } from '../../../features/runs/contracts/completion.ts';
import { titleBeside } from '../../shared/titles.ts';
import { countTasks, wholeTasks } from '../../../features/runs/task-rounds.ts';
import { deliveredTasks, wholeTaskDocuments } from '../../shared/whole-tasks.ts';
import { collapsedLines, groupTasks } from '../../shared/collapsed-tasks.ts';
import { conflictText } from '../../shared/change-notes.ts';
import { READY, RUNNABLE } from '../../../features/runs/contracts/stored-names.ts';

/** The name of the symbol to show for each task state. */
const STATE_SYMBOLS = {
  waiting: 'waiting',
  [RUNNABLE]: 'waiting',
  preparing: 'working',
  working: 'working',
  taking: 'working',
  vetting: 'working',
  queued: 'queued',
  landing: 'queued',
  [READY]: 'success',
  open: 'open',
  failed: 'open',
  blocked: 'blocked',
  held: 'conflict',
  'needs-input': 'conflict',
} as const satisfies Record<work.TaskState, string>;

type KnownTasks = Partial<Record<'landed' | 'listed', ReadonlySet<string> | undefined>> & {
  readonly listsAll?: boolean;
};

const NEEDS_PERSON: ReadonlySet<work.TaskState> = new Set([
  'open',
  'failed',
  'held',
  'needs-input',
]);
const AGENTS_SHOWN = 50;
const TASKS_SHOWN = 200; // without --all

/**
 * The cost of an attempt, if it is known. A running attempt with a budget shows the amount that is
 * reserved for it.
 */
function formatAttemptCost(task: work.TaskRecord, attempt: work.AttemptRecord): string {
  const cost = attemptCost(task, attempt);
  if (cost !== null) return costAmount(cost, attempt);
  const { outcome, budget = null } = attempt;
  return outcome === 'running' && budget !== null ? `up to ${money(budget)}` : '';
}

/**
 * Renders a run in sections: tasks, agents, processes, alerts, cost, usage by agent, and disk.
 * Empty ones are left out.
 *
 * `reading.state` is `live` if the run's process answered, and `stored` if the run was read from
 * disk. `agents` says what each working agent is doing now. An attempt is shown as `task#number`.
 * The array passed to `table` lists the columns to narrow if it is too wide. `landed` has the tasks
 * that are on the user's branch, and `listed` those whose question or failure has been shown
 * already. Many finished tasks are collapsed, unless `listsAll` is set.
 */
export function statusText(
  { reading, summary }: RunStatus,
  now: number,
  style: Style,
  agents: readonly Activity[] = [],
  { landed = new Set(), listed = new Set(), listsAll = false }: KnownTasks = {},
): string[] {
  const view = { ...reading.view, tasks: wholeTasks(reading.view.tasks) };
  const documents = new Map(wholeTaskDocuments(summary.tasks).map((task) => [task.id, task]));
  const delivered = deliveredTasks(summary.tasks, landed);
  const groups = groupTasks([...documents.values()], delivered, listsAll);
  const uncollapsed = view.tasks.filter(({ spec }) => !groups.collapsed.has(spec.id));
  const shown = listsAll ? uncollapsed : uncollapsed.slice(0, TASKS_SHOWN);
  const { run } = view.run.spec;
  const listCommand = `skein status ${run} --all`;
  const at = reading.state === 'live' ? now : reading.asOf;
  const lines = [headLine(view, at, style, summary.phase)];
  if (reading.state === 'stored') {
    const hasEnded = summary.phase === 'finished' || summary.phase === 'stopped';
    const text = hasEnded
      ? `ended; as of ${iso(at)}`
      : `interrupted: its process died; as of ${iso(at)}`;
    lines.push(
      hasEnded
        ? style.paint('dim', `  ${text}`)
        : style.paint('alarm', `  ${symbol(style, 'open')} ${text}`),
    );
  }
  for (const halt of summary.halts) {
    lines.push(style.paint('alarm', `  ${symbol(style, 'open')} ${clean(formatHalt(halt))}`));
  }
  for (const limit of summary.usageLimits ?? []) {
    lines.push(
      style.paint('conflict', `  ${symbol(style, 'waiting')} ${clean(usageLimitText(limit))}`),
    );
  }
  if (reading.state === 'stored' && summary.phase !== 'finished') {
    lines.push(...nextPart(continueCommands(summary), style));
  }
  const tasks = shown.map((task): Cell[] => [
    {
      text: symbol(style, STATE_SYMBOLS[task.state]),
      tone:
        STATE_SYMBOLS[task.state] === 'conflict'
          ? 'conflict'
          : STATE_SYMBOLS[task.state] === 'open'
            ? 'alarm'
            : 'dim',
    },
    { text: clean(task.spec.id) },
    { text: titleBeside(task.spec.id, task.spec.title), tone: 'dim' },
    {
      text: delivered.has(task.spec.id)
        ? 'landed'
        : documents.get(task.spec.id)?.dismissed
          ? 'dismissed'
          : stateText(task),
      tone: NEEDS_PERSON.has(task.state) ? 'plain' : 'dim',
    },
    {
      text: NEEDS_PERSON.has(task.state)
        ? ''
        : clean(
            taskDetailText(task.detail) ||
              labelText(documents.get(task.spec.id)?.completion ?? '', task.evidence),
          ),
      tone: 'dim',
    },
  ]);
  const causeLines = ({ spec, state, detail }: work.TaskRecord): string[] =>
    NEEDS_PERSON.has(state) && !listed.has(spec.id) && detail !== ''
      ? wrap(style, clean(taskDetailText(detail)), 6)
      : [];
  const collapsed = (['landed', 'ready'] as const).filter((name) =>
    groups[name].some(({ id }) => groups.collapsed.has(id)),
  );
  if (view.tasks.length > 0) {
    lines.push(
      '',
      sectionTitle(style, 'tasks', `${countTasks(view.tasks).landed} of ${view.tasks.length} done`),
      ...table(style, tasks, [4, 2, 1]).flatMap((row, i) => [row, ...causeLines(shown[i]!)]),
      ...(uncollapsed.length > shown.length
        ? [style.paint('dim', `  and ${uncollapsed.length - shown.length} more: ${listCommand}`)]
        : []),
      ...collapsed.flatMap((name) => collapsedLines(groups[name], name, listCommand, style)),
    );
  }
  const activities = agents
    .toSorted((a, b) => Number(b.doing !== null) - Number(a.doing !== null))
    .slice(0, AGENTS_SHOWN)
    .map((activity): Cell[] => [
      { text: `${clean(activity.task)}#${activity.fence}` },
      { text: activityText(activity, style) },
    ]);
  if (agents.length > 0) {
    lines.push(
      '',
      sectionTitle(style, 'agents', `skein logs ${run} has the full transcripts`),
      ...table(style, activities, [1, 0]),
    );
  }
  if (agents.length > AGENTS_SHOWN) {
    lines.push(style.paint('dim', `  and ${agents.length - AGENTS_SHOWN} more: --json`));
  }
  if (reading.processes.length > 0) {
    lines.push('', sectionTitle(style, 'processes', String(reading.processes.length)));
  }
  const rows = reading.processes.map((process): Cell[] => [
    { text: clean(process.task) },
    { text: `pid ${process.pid}`, tone: 'dim' },
    { text: clean(process.command) },
    { text: process.memoryBytes === null ? '' : bytes(process.memoryBytes), tone: 'dim' },
    { text: clock(now - process.startedAt), tone: 'dim' },
  ]);
  lines.push(...table(style, rows, [2]));
  const firing = (view.run.alerts ?? []).filter(
    (alert) => alert.state === 'firing' && concernsUser(alert),
  );
  if (firing.length > 0) {
    lines.push(
      '',
      sectionTitle(
        style,
        reading.state === 'stored' ? 'alerts when it ended' : 'alerts',
        String(firing.length),
      ),
    );
  }
  for (const { detail, runbook } of firing) {
    lines.push(style.paint('alarm', `  ${clean(detail)}`), style.paint('dim', `  ${runbook}`));
  }
  const planned = view.run.spec.evidence?.candidates;
  const attemptRows = uncollapsed.flatMap((task) =>
    byNumber(task.attempts).map((attempt): Cell[] => [
      {
        text: `${clean(task.spec.id)}#${attempt.fence} ${attemptRole(attempt, task.attempts, planned)}`.trimEnd(),
      },
      { text: clean(attempt.agent), tone: 'dim' },
      // An attempt's outcome stays `running` while its change is queued or being checked. No agent
      // is working then, so the task's state is shown instead.
      {
        text:
          attempt.outcome === 'running' && (attempt.lane ?? task).state !== 'working'
            ? attempt.lane === undefined
              ? stateText(task)
              : 'waiting'
            : attempt.outcome === 'conflict'
              ? clean(conflictText(attempt))
              : outcomeText(
                  attempt.outcome,
                  attempt.role,
                  attempt.isCorrection,
                  attempt.isRevision,
                ),
        tone: isRejected(attempt) ? 'alarm' : 'dim',
      },
      { text: formatAttemptCost(task, attempt) },
      {
        text: formatDuration(
          attempt.durationMs ?? Math.max(0, (attempt.endedAt ?? at) - attempt.startedAt),
        ),
        tone: 'dim',
      },
      // The routing rule that chose this agent.
      ...(attempt.route === undefined ? [] : [{ text: attempt.route.rule, tone: 'dim' as const }]),
    ]),
  );
  const hasCost = summary.cost.spent > 0 || summary.cost.cap !== null;
  if (attemptRows.length > 0 || hasCost) {
    lines.push(
      '',
      hasCost
        ? sectionTitle(style, 'cost', costText(summary.cost))
        : sectionTitle(style, 'attempts', ''),
      ...table(style, attemptRows, [0, 2]),
    );
  }
  const reported = summary.used.filter(
    ({ cost, tokens }) => cost !== 'unknown' || tokens !== 'unknown',
  );
  const used = reported.map(({ agent, attempts, cost, tokens, cachedTokens, ...usage }): Cell[] => [
    { text: clean(agent) },
    { text: plural(attempts, 'attempt'), tone: 'dim' },
    { text: cost === 'unknown' ? '' : costAmount(cost, usage) },
    { text: tokens === 'unknown' ? '' : `${tokens} tokens`, tone: 'dim' },
    { text: cachedTokens === undefined ? '' : `${cachedTokens} of them cached`, tone: 'dim' },
  ]);
  if (used.length > 0) {
    lines.push('', sectionTitle(style, 'by agent', ''), ...table(style, used, [0]));
  }
  const { usedBytes, freeBytes } = reading.disk;
  if (reading.state === 'live' && (usedBytes ?? 0) > 0) {
    lines.push(
      '',
      sectionTitle(
        style,
        'disk',
        `private clones ${bytes(usedBytes)}${freeBytes === null ? '' : `, free ${bytes(freeBytes)}`}`,
      ),
    );
  }
  return lines;
}
