/**
 * The live terminal display of a run. `frame` renders the current state, and `Painter` redraws it
 * at the bottom of the terminal. *News* are lines that are printed once, above the frame, and stay
 * on screen. Normal progress is dim, so that rejections and conflicts stand out.
 *
 * Some stored names differ from the words shown: a task that is `open` was given up ("not done"),
 * and an attempt that is `refused` was rejected. A probe's `says` describes what it looks for, and
 * an attempt's `said` is the agent's last message.
 */
import { plural } from '../../../core/kernel/plural.ts';
import { shellWord } from '../../../core/kernel/shell-quote.ts';
import { violationText } from '../../../core/structures/plain-names.ts';
import { estimateFlag } from '../../../core/kernel/cost-estimate.ts';
import { skipNotes } from '../../../features/runs/contracts/completion.ts';
import type { RunNews, RunView } from '../../../features/runs/index.ts';
import { withRunningLanes } from '../../../features/runs/projection.ts';
import type { work } from '../../../features/runs/contracts/index.ts';
import { READY, RUNNABLE } from '../../../features/runs/contracts/stored-names.ts';
import { type Activity, activityText } from '../../shared/agent-activity.ts';
import {
  attemptCountText,
  attemptRole,
  isRejected,
  newlySentBack,
} from '../../shared/attempt-text.ts';
import {
  type Cell,
  clean,
  clip,
  clock,
  costAmount,
  money,
  type Style,
  symbol,
  table,
  wrap,
} from '../../shared/terminal.ts';
import { formatDuration, NO_TIME_LIMIT_MS } from '../../../core/kernel/duration.ts';
import { newAlerts } from './events.ts';
import {
  checkResultText,
  checkStatusText,
  concernsUser,
  hasCheckPassed,
  stateText,
} from '../../shared/summary-text.ts';
import { titleBeside } from '../../shared/titles.ts';
import { activeUsageLimits, usageLimitText } from '../../shared/usage-limits.ts';
import { combinedNotes, conflictText } from '../../shared/change-notes.ts';
import { wholeTasks } from '../../../features/runs/task-rounds.ts';
import { shownCostLimit } from '../../../features/runs/plan/cost-limits.ts';

export const ROWS_MAX = 12; // further tasks are only counted

const PAUSED_MAX = 3; // paused tasks usually share one reason

/** The progress of each probe (a search for work) by name, such as `12 of 30`. */
export type ProbeProgress = Map<string, string>;

/** What the agents are doing, shown on a line below their tasks. */
export interface Details {
  readonly of: (task: work.TaskRecord) => Activity | null;
  /**
   * The maximum number of lines for tasks and details together. A frame taller than the terminal
   * could not be erased.
   */
  readonly linesMax: number;
}

/**
 * Renders the headline, the running checks and probes, one row per active task, and a count of the
 * remaining tasks. A task is active from the preparation of its clone until it is ready. In the
 * state `vetting`, its change is being evaluated or reviewed.
 */
export function frame(
  view: RunView,
  now: number,
  style: Style,
  rowsMax: number = ROWS_MAX,
  progress: ProbeProgress = new Map(),
  details: Details = { of: () => null, linesMax: 2 * rowsMax },
): string[] {
  const { run, tasks, probes } = view;
  const active = tasks
    .flatMap(withRunningLanes)
    .filter((task) =>
      ['preparing', 'working', 'taking', 'vetting', 'queued', 'landing'].includes(task.state),
    );
  const rows = active.map((task) => activeRow(task, now, style, run.spec.evidence?.candidates));
  const shown = rows.slice(0, Math.max(1, rowsMax));
  const lines = [
    headLine(view, now, style, run.phase === 'draining' ? 'finishing running tasks' : run.phase),
  ];
  if (run.phase === 'baseline' || (run.baseline === null && run.remeasure?.state === 'running')) {
    const names = run.spec.checks.map((check) => check.name).join(', ');
    const text = `  ${symbol(style, 'working')} running the baseline checks: ${clean(names) || 'no checks'}`;
    lines.push(style.paint('dim', clip(style, text, style.width)));
  }
  for (const probe of probes.filter((each) => each.state === 'running')) {
    const since = clock(now - (probe.startedAt ?? now));
    const progressText = progress.get(probe.spec.name);
    const text = `  ${symbol(style, 'working')} looking for ${clean(probe.spec.says)}  ${since}${progressText === undefined ? '' : `, ${progressText}`}`;
    lines.push(style.paint('dim', clip(style, text, style.width)));
  }
  for (const limit of activeUsageLimits(run, now)) {
    const text = `  ${symbol(style, 'waiting')} ${clean(usageLimitText(limit))}`;
    lines.push(style.paint('conflict', clip(style, text, style.width)));
  }
  let linesLeft = details.linesMax - shown.length - (lines.length - 1);
  const addDetail = (text: string): void => {
    if (linesLeft-- > 0) lines.push(style.paint('dim', clip(style, text, style.width)));
  };
  // `[2, 1, 4]` are the columns to narrow, in that order, if the table is too wide.
  for (const [index, line] of table(style, shown, [2, 1, 4]).entries()) {
    const activity = details.of(active[index]!);
    lines.push(line);
    if (activity !== null) addDetail(`     ${activityText(activity, style)}`);
  }
  for (const task of tasks.filter(isPaused).slice(0, PAUSED_MAX)) {
    addDetail(`  ${symbol(style, 'waiting')}  ${taskName(task)}  ${clean(task.detail)}`);
  }
  const more = rows.length - shown.length;
  const waiting = tasks.filter(
    (task) => task.state === 'waiting' || task.state === RUNNABLE,
  ).length;
  const counts = [
    more > 0 ? `${more} more running` : '',
    waiting > 0 ? `${waiting} waiting` : '',
  ].filter((text) => text !== '');
  if (counts.length > 0) {
    lines.push(style.paint('dim', `  ${symbol(style, 'waiting')} ${counts.join(', ')}`));
  }
  return lines;
}

/** A follow-up goes by the id of the task that it continues. */
function taskName({ spec, follows }: work.TaskRecord): string {
  return clean(follows ?? spec.id);
}

/** Whether the task waits to continue, as after a rate limit. Its `detail` gives the reason. */
function isPaused({ state, detail, attempts }: work.TaskRecord): boolean {
  return state === RUNNABLE && detail !== '' && attempts.at(-1)?.outcome === 'interrupted';
}

/** The run's phase, task counts, time and cost in one line. */
export function headLine(view: RunView, now: number, style: Style, label: string): string {
  const { run } = view;
  const tasks = wholeTasks(view.tasks);
  const limit =
    run.spec.limits.wallTime === NO_TIME_LIMIT_MS
      ? ''
      : ` of ${clock(run.deadline - run.startedAt)}`;
  const time = `${clock((run.endedAt ?? now) - run.startedAt)}${limit}`;
  const known = costAmount(run.spent, estimateFlag(Object.values(run.used ?? {})));
  const spent = run.unknownCosts > 0 ? `cost unknown (${known} known)` : known;
  const costMax = shownCostLimit(run.spec.limits);
  const cost = costMax === null ? spent : `${spent} of ${money(costMax)}`;
  const open = tasks.filter((task) => task.state === 'open').length;
  const parts = [`run ${run.spec.run}`, label];
  if (tasks.length > 0) {
    parts.push(`${tasks.filter((task) => task.state === READY).length}/${tasks.length} done`);
  }
  const held = tasks.filter((task) => task.state === 'held').length;
  if (held > 0) parts.push(`${held} to review`);
  const asking = tasks.filter((task) => task.state === 'needs-input').length;
  if (asking > 0) parts.push(`${asking} to answer`);
  if (open > 0) parts.push(`${open} not done`);
  parts.push(time);
  if (tasks.length > 0) parts.push(cost);
  const text = clip(style, parts.join(style.width < 70 ? ' ' : '  '), style.width);
  const name = `run ${run.spec.run}`.length;
  return style.paint('strong', text.slice(0, name)) + text.slice(name);
}

function activeRow(
  task: work.TaskRecord,
  now: number,
  style: Style,
  candidates: number | undefined,
): Cell[] {
  const attempt = task.attempts.at(-1);
  const queued = task.state === 'queued' || task.state === 'landing';
  // A wrapped row would break the redraw, so a narrow terminal gets fewer columns.
  const wide = style.width >= 80;
  const role =
    attempt !== undefined && attempt.role === undefined
      ? attemptRole(attempt, task.attempts, candidates)
      : '';
  const retry = role === '' && task.failures > 0 ? `attempt ${task.failures + 1}` : '';
  const conflict = task.conflicts > 0 && attempt?.outcome === 'running';
  return [
    conflict
      ? { text: symbol(style, 'conflict'), tone: 'conflict' }
      : { text: symbol(style, queued ? 'queued' : 'working'), tone: 'dim' },
    { text: taskName(task) },
    { text: titleBeside(task.follows ?? task.spec.id, task.spec.title), tone: 'dim' },
    {
      text: style.width < 60 ? '' : task.state === 'queued' ? 'checking' : stateText(task),
      tone: 'dim',
    },
    { text: wide ? clean(attempt?.agent ?? '') : '', tone: 'dim' },
    { text: wide ? role || retry : '', tone: retry === '' ? 'dim' : 'plain' },
    { text: attempt === undefined ? '' : clock(now - attempt.startedAt), tone: 'dim' },
  ];
}

/**
 * Renders a baseline verdict or a finding as soon as it is known. The status `green` means passed.
 */
export function newsLines(news: Exclude<RunNews, { kind: 'progress' }>, style: Style): string[] {
  if (news.kind === 'finding') {
    return [clip(style, `  ${symbol(style, 'between')} ${clean(news.finding.title)}`, style.width)];
  }
  const { verdict } = news;
  const hasPassed = hasCheckPassed(verdict);
  const time = formatDuration(verdict.durationMs);
  const counts = [
    verdict.passed > 0 ? `${verdict.passed} passed` : '',
    verdict.failed > 0 ? `${verdict.failed} failed` : '',
    verdict.skipped > 0 ? `${verdict.skipped} skipped` : '',
    verdict.findings > 0 ? plural(verdict.findings, 'finding') : '',
  ].filter((text) => text !== '');
  const resultText = [
    counts.length === 0 ? checkResultText(verdict) : counts.join(', '),
    ...(verdict.status === 'timed-out' && counts.length > 0 ? ['timed out'] : []),
    ...(hasPassed ? [time] : []),
  ].join(', ');
  const text = `${symbol(style, hasPassed ? 'success' : verdict.status === 'green' ? 'unavailable' : 'refused')} baseline: ${clean(verdict.check)}  ${resultText}`;
  const tone = hasPassed
    ? 'dim'
    : ['green', 'unavailable'].includes(verdict.status)
      ? 'plain'
      : 'alarm';
  return [style.paint(tone, clip(style, text, style.width)), ...causeLines(verdict.cause, style)];
}

/**
 * The cause is wrapped and never truncated, because it has the names of the failing tests and the
 * error.
 */
function causeLines(cause: string, style: Style): string[] {
  return cause === '' ? [] : wrap(style, clean(cause), 4);
}

/** The events between two views of a run. They are printed once, above the redrawn frame. */
export function newsBetween(before: RunView | null, after: RunView, style: Style): string[] {
  const news: string[] = [];
  if ((before?.run.baseline ?? null) === null && after.run.baseline !== null) {
    for (const verdict of after.run.baseline.verdicts) {
      // Print only the failures that came from the cache. Any other verdict was already printed by
      // `newsLines` when its check ended.
      if (verdict.status === 'green' || !verdict.cached) continue;
      const text = `${symbol(style, 'unavailable')} baseline ${checkStatusText(verdict.status)}: ${clean(verdict.check)}`;
      news.push(clip(style, text, style.width), ...causeLines(verdict.cause, style));
    }
    news.push(...skipNotes(after.run.baseline.verdicts).flatMap((note) => causeLines(note, style)));
    // `unstable` lists the results that differed between two executions on the same tree.
    for (const name of after.run.baseline.unstable) {
      news.push(
        style.paint(
          'conflict',
          clip(
            style,
            `${symbol(style, 'conflict')} unstable at baseline: ${clean(name)}`,
            style.width,
          ),
        ),
      );
    }
  }
  for (const { state, rule, detail, runbook } of newAlerts(before?.run, after.run).filter(
    concernsUser,
  )) {
    const text =
      state === 'firing'
        ? `${symbol(style, 'open')} ${clean(detail)} (${runbook})`
        : `resolved: ${rule.replaceAll('-', ' ')}`;
    news.push(
      ...wrap(style, text, 0).map((line) =>
        style.paint(state === 'firing' ? 'alarm' : 'dim', line),
      ),
    );
  }
  const earlier = new Map((before?.tasks ?? []).map((task) => [task.spec.id, task]));
  for (const task of after.tasks) {
    const old = earlier.get(task.spec.id);
    if (old === task) continue;
    const name =
      `${taskName(task)} ${titleBeside(task.follows ?? task.spec.id, task.spec.title)}`.trim();
    const endedAttempts = new Set(
      (old?.attempts ?? [])
        .filter((attempt) => attempt.outcome !== 'running')
        .map((attempt) => attempt.fence),
    );
    for (const attempt of task.attempts) {
      if (endedAttempts.has(attempt.fence)) continue;
      if (attempt.role === 'reproduction') {
        news.push(...reproductionNews(task, attempt, style));
        continue;
      }
      const subject =
        `${taskName(task)} ${attemptRole(attempt, task.attempts, after.run.spec.evidence?.candidates)}`.trim();
      const first = attempt.violations[0];
      const because = first === undefined ? '' : `, ${clean(violationText(first))}`;
      if (attempt.outcome === 'refused') {
        news.push(
          style.paint(
            'alarm',
            clip(style, `${symbol(style, 'refused')} ${subject} rejected${because}`, style.width),
          ),
        );
      }
      if (attempt.outcome === 'agent-failed') {
        news.push(
          style.paint(
            'alarm',
            clip(
              style,
              `${symbol(style, 'refused')} ${subject}: ${clean(attempt.agent)} failed: ${clean(attempt.failure)}`,
              style.width,
            ),
          ),
        );
      }
      if (isRejected(attempt) && (attempt.said ?? '') !== '') {
        news.push(
          style.paint('dim', clip(style, `  agent output: ${clean(attempt.said!)}`, style.width)),
        );
      }
      if (attempt.outcome === 'conflict') {
        const text = `${symbol(style, 'conflict')} ${taskName(task)} has a ${clean(conflictText(attempt))}`;
        news.push(...wrap(style, text, 0).map((line) => style.paint('conflict', line)));
      }
      if (
        attempt.resolves !== undefined &&
        old?.attempts.some(({ fence: attemptNumber }) => attemptNumber === attempt.fence) !== true
      ) {
        news.push(
          clip(
            style,
            `${symbol(style, 'between')} ${taskName(task)}: ${clean(attempt.agent)} is resolving the conflict`,
            style.width,
          ),
        );
      }
    }
    for (const { reason } of newlySentBack(after.run, old, task)) {
      const text = `${symbol(style, 'between')} ${taskName(task)} was sent back${reason === '' ? '' : `: ${clean(reason)}`}`;
      news.push(clip(style, text, style.width));
    }
    if (task.state === READY && old?.state !== READY) {
      news.push(
        style.paint(
          'dim',
          clip(style, `${symbol(style, 'success')} ${name} is ready`, style.width),
        ),
        ...combinedNotes(task.combined).flatMap((note) => wrap(style, clean(note), 2)),
      );
    }
    if (task.state === 'held' && old?.state !== 'held') {
      const text = `${symbol(style, 'conflict')} ${taskName(task)} needs review: ${clean(task.detail)}`;
      news.push(style.paint('conflict', clip(style, text, style.width)));
    }
    if (task.state === 'needs-input' && old?.state !== 'needs-input') {
      const question = task.messages?.findLast(({ from }) => from === 'agent')?.text ?? task.detail;
      news.push(
        style.paint('conflict', `${symbol(style, 'conflict')} ${taskName(task)} needs input:`),
        ...question.split('\n').flatMap((line) => wrap(style, clean(line), 4)),
        `  answer in another terminal: skein reply ${after.run.spec.run} ${clean(shellWord(task.follows ?? task.spec.id))} -m TEXT`,
      );
    }
    if (task.state === 'open' && old?.state !== 'open') {
      const why =
        task.attempts.length === 0
          ? `: ${clean(task.detail)}`
          : ` after ${attemptCountText(task.attempts)}`;
      news.push(
        style.paint(
          'alarm',
          clip(style, `${symbol(style, 'open')} ${name} is not done${why}`, style.width),
        ),
      );
    }
  }
  return news;
}

/** Says how a reproduction attempt ended. One that is not usable does not fail its task. */
function reproductionNews(
  { spec, reproduction }: work.TaskRecord,
  attempt: work.AttemptRecord,
  style: Style,
): string[] {
  const { agent, outcome, violations, failure } = attempt;
  const cause =
    outcome === 'nothing' && reproduction !== undefined && 'missing' in reproduction
      ? reproduction.missing
      : (violations[0]?.detail ?? failure);
  if (!['reproduced', 'refused', 'agent-failed', 'nothing'].includes(outcome)) return [];
  const first =
    outcome === 'reproduced'
      ? `${agent} wrote a reproduction`
      : `no usable reproduction from ${agent}: ${cause}`;
  const changed = attempt.isRevision ? 'revised' : 'corrected';
  const what =
    attempt.isCorrection || attempt.isRevision
      ? `${agent} ${outcome === 'reproduced' ? changed : 'kept'} the reproduction`
      : first;
  return [
    style.paint(
      'dim',
      clip(style, `${symbol(style, 'between')} ${clean(`${spec.id}: ${what}`)}`, style.width),
    ),
  ];
}

/**
 * Keeps a block of lines at the bottom of a terminal, and prints permanent lines above it. It
 * erases only its own lines, so scrolling or resizing damages at most one frame.
 */
export class Painter {
  readonly #write: (text: string) => void;
  /** The number of lines in the block that is on screen, and (below) their text. */
  #paintedLines = 0;
  #paintedText = '';

  constructor(write: (text: string) => void) {
    this.#write = write;
  }

  /** Prints `news` permanently, and replaces the block with `lines`. */
  paint(news: readonly string[], lines: readonly string[]): void {
    const text = lines.join('\n');
    if (news.length === 0 && text === this.#paintedText) return;
    this.#write(`${this.#erase()}${[...news, ...lines].map((line) => `${line}\n`).join('')}`);
    this.#paintedLines = lines.length;
    this.#paintedText = text;
  }

  clear(): void {
    this.#write(this.#erase());
    this.#paintedLines = 0;
    this.#paintedText = '';
  }

  /**
   * The escape sequence that moves the cursor up to the start of the block and clears everything
   * below. It returns to the first column, because the terminal echoes what the user types, such as
   * `^C`.
   */
  #erase(): string {
    return this.#paintedLines === 0 ? '' : `\r\u001b[${this.#paintedLines}A\u001b[0J`;
  }
}
