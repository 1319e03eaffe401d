/**
 * Compares two runs, or the agents of one run, for `skein compare`. Each run or agent is one *side*
 * of the comparison. Two runs are compared only on the tasks that they have in common, and any
 * difference in their tasks, base commit, checks or attempt limit is reported. Does no I/O.
 */
import { plural } from '../../../core/kernel/plural.ts';
import { estimateFlag } from '../../../core/kernel/cost-estimate.ts';
import { isRejected } from '../../shared/attempt-text.ts';
import type { Comparison, RunSummary } from '../../shared/schema.ts';
import { type Cell, clean, costAmount, type Style, table, wrap } from '../../shared/terminal.ts';
import { formatDuration } from '../../../core/kernel/duration.ts';
import { READY } from '../../../features/runs/contracts/stored-names.ts';

type Task = RunSummary['tasks'][number];
type Attempt = Task['attempts'][number];
/**
 * The figures of one side, for one task or in total.
 * - `saidDone` counts the changes that agents submitted as done.
 * - `refused` counts the attempts that were rejected or failed.
 * - `outscored` counts the valid changes that lost to a better change by a rival agent.
 */
type Figures = Comparison['totals'][number];

const NAMED_MAX = 8; // task ids to list; the rest are counted
const SIDES_ACROSS = 4; // with more sides than this, the table by task is too wide and is left out

/** The outcomes of an attempt whose agent exited normally and submitted a change. */
const SUBMITTED_OUTCOMES: ReadonlySet<Attempt['outcome']> = new Set([
  READY,
  'outscored',
  'candidate',
  'sent-back',
  'refused',
  'conflict',
  'held',
]);

export function compareRuns(a: RunSummary, b: RunSummary): Comparison {
  const inB = new Map(b.tasks.map((task) => [task.id, task]));
  const common = a.tasks.filter((task) => inB.get(task.id)?.title === task.title);
  const onlyA = a.tasks.filter((task) => !common.includes(task)).map((task) => task.id);
  const both = new Set(common.map((task) => task.id));
  const onlyB = b.tasks.filter((task) => !both.has(task.id)).map((task) => task.id);
  const differences: string[] = [];
  if (a.base.tree !== b.base.tree) {
    differences.push(
      `run ${a.run} started from ${a.base.commit.slice(0, 9)}, run ${b.run} from ${b.base.commit.slice(0, 9)}`,
    );
  }
  for (const [run, only] of [
    [a.run, onlyA],
    [b.run, onlyB],
  ] as const) {
    if (only.length > 0) differences.push(`only run ${run} had ${formatTaskIds(only)}`);
  }
  const checks = ({ checks: list }: RunSummary): string =>
    JSON.stringify(list.map((check) => check.command).toSorted());
  if (checks(a) !== checks(b)) differences.push('the runs used different checks');
  if (a.limits.attemptsMax !== b.limits.attemptsMax) {
    differences.push(
      `the attempt limit was ${a.limits.attemptsMax} in run ${a.run}, ${b.limits.attemptsMax} in run ${b.run}`,
    );
  }
  const rows = common.map((task) => ({
    id: task.id,
    title: task.title,
    sides: [computeFigures([task], () => true), computeFigures([inB.get(task.id)!], () => true)],
  }));
  const sides = [a, b].map((run) => ({ run: run.run, agent: null, label: runLabel(run) }));
  return buildComparison(sides, differences, rows);
}

/**
 * Compares the agents of one run by their own attempts. Each agent's totals cover only the tasks
 * that it attempted.
 */
export function compareAgents(run: RunSummary): Comparison {
  const attempts = run.tasks.flatMap((task) => task.attempts);
  const countReady = (name: string): number =>
    attempts.filter((attempt) => attempt.agent === name && attempt.outcome === READY).length;
  const names = [...new Set(attempts.map((attempt) => attempt.agent))].toSorted(
    (a, b) => countReady(b) - countReady(a) || (a < b ? -1 : 1),
  );
  const hasAttempted = (task: Task, name: string): boolean =>
    task.attempts.some((attempt) => attempt.agent === name);
  const rows = run.tasks.map((task) => ({
    id: task.id,
    title: task.title,
    sides: names.map((name) =>
      hasAttempted(task, name) ? computeFigures([task], (attempt) => attempt.agent === name) : null,
    ),
  }));
  const shared = run.tasks.filter((task) => names.every((name) => hasAttempted(task, name))).length;
  const differences =
    names.length > 1 && shared < run.tasks.length
      ? [
          `${shared} of ${plural(run.tasks.length, 'task')} were attempted by all ${names.length} agents, so the totals cover different tasks`,
        ]
      : [];
  const sides = names.map((name) => ({ run: run.run, agent: name, label: name }));
  return buildComparison(sides, differences, rows);
}

function buildComparison(
  sides: Comparison['sides'],
  differences: string[],
  tasks: Comparison['tasks'],
): Comparison {
  const totals = sides.map((_, at) => sum(tasks.flatMap((task) => task.sides[at] ?? [])));
  return {
    schema: 'skein.compare.v1',
    comparable: differences.length === 0,
    differences,
    sentence: summarySentence(sides, totals),
    sides,
    totals,
    tasks,
  };
}

function computeFigures(tasks: readonly Task[], isCounted: (attempt: Attempt) => boolean): Figures {
  const attempts = tasks.flatMap((task) => task.attempts.filter(isCounted));
  const count = (test: (attempt: Attempt) => boolean): number =>
    attempts.filter((each) => each.role === undefined && test(each)).length;
  const readyTasks = tasks.filter((task) =>
    task.attempts.some((each) => each.outcome === READY && isCounted(each)),
  );
  const known = attempts.flatMap((attempt) => (attempt.cost === 'unknown' ? [] : [attempt.cost]));
  const readyCount = count((attempt) => attempt.outcome === READY);
  return {
    tasks: tasks.length,
    landed: readyCount,
    attempts: count(() => true),
    refused: count(isRejected),
    saidDone: count((attempt) => SUBMITTED_OUTCOMES.has(attempt.outcome) && attempt.filesTotal > 0),
    verified: readyTasks.filter((task) => task.verified === true).length,
    confirmed: readyTasks.filter((task) => task.confirmed === true).length,
    outscored: count((attempt) => attempt.outcome === 'outscored'),
    workMs: attempts.reduce((total, attempt) => total + (attempt.durationMs ?? 0), 0),
    cost:
      known.length === attempts.length ? known.reduce((total, each) => total + each, 0) : 'unknown',
    ...estimateFlag(attempts),
  };
}

function sum(all: readonly Figures[]): Figures {
  const total = (key: Exclude<keyof Figures, 'cost' | 'isEstimate'>): number =>
    all.reduce((subtotal, each) => subtotal + each[key], 0);
  const costs = all.map((each) => each.cost);
  return {
    ...estimateFlag(all),
    tasks: total('tasks'),
    landed: total('landed'),
    attempts: total('attempts'),
    refused: total('refused'),
    saidDone: total('saidDone'),
    verified: total('verified'),
    confirmed: total('confirmed'),
    outscored: total('outscored'),
    workMs: total('workMs'),
    cost: costs.includes('unknown')
      ? 'unknown'
      : costs.reduce<number>((subtotal, each) => subtotal + (each as number), 0),
  };
}

function summarySentence(sides: Comparison['sides'], totals: readonly Figures[]): string {
  if (totals.every((each) => each.attempts === 0)) return 'There are no attempts to compare.';
  const each = sides.map(({ label }, i) => {
    const { landed: readyCount, tasks, saidDone, workMs, cost } = totals[i]!;
    const price =
      cost === 'unknown' ? 'an unknown cost' : `a cost of ${costAmount(cost, totals[i]!)}`;
    const finishedText = `${label} finished ${readyCount} of ${plural(tasks, 'task')}`;
    // With more than two sides, time and cost are left to the table.
    return sides.length > 2
      ? `${finishedText} and submitted ${plural(saidDone, 'change')}`
      : `${finishedText} in ${formatDuration(workMs)} of agent time at ${price}; it submitted ${plural(saidDone, 'change')}`;
  });
  return `${each.join(sides.length > 2 ? '; ' : '. ')}.`;
}

function runLabel(run: RunSummary): string {
  const names = [
    ...new Set(run.tasks.flatMap((task) => task.attempts.map((attempt) => attempt.agent))),
  ];
  return `run ${run.run}${names.length === 0 ? '' : ` (${names.slice(0, 3).join(', ')}${names.length > 3 ? ', ...' : ''})`}`;
}

function formatTaskIds(ids: readonly string[]): string {
  const shown = ids.slice(0, NAMED_MAX).join(', ');
  return `${plural(ids.length, 'task')}: ${shown}${ids.length > NAMED_MAX ? ` and ${ids.length - NAMED_MAX} more` : ''}`;
}

export function compareText(comparison: Comparison, style: Style): string[] {
  const { sides, totals, tasks, differences } = comparison;
  const lines = wrap(style, clean(comparison.sentence), 0);
  for (const difference of differences) {
    lines.push(
      ...wrap(style, style.paint('alarm', `not directly comparable: ${clean(difference)}`), 0),
    );
  }
  const hasOutscored = totals.some((each) => each.outscored > 0);
  const hasConfirmed = totals.some((each) => each.confirmed > 0);
  const dim = (text: string): Cell => ({ text, tone: 'dim' });
  const head = [
    '',
    'finished',
    'rejected',
    'attempts',
    'submitted',
    'verified',
    ...(hasConfirmed ? ['confirmed'] : []),
    hasOutscored ? 'outscored' : '',
    'time',
    'cost',
  ].map(dim);
  const rows = sides.map(({ label }, i): Cell[] => {
    const {
      landed: readyCount,
      refused,
      attempts,
      saidDone,
      verified,
      confirmed,
      outscored,
      workMs,
      cost,
    } = totals[i]!;
    // Highlight the "verified" cell of a side if some of its submitted changes neither won nor
    // lost to a rival.
    const verifiedTone: Cell['tone'] = readyCount + outscored < saidDone ? 'alarm' : 'plain';
    return [
      { text: clean(label), tone: 'strong' },
      { text: String(readyCount) },
      { text: String(refused) },
      { text: String(attempts) },
      { text: String(saidDone) },
      { text: String(verified), tone: verifiedTone },
      ...(hasConfirmed ? [{ text: String(confirmed) }] : []),
      { text: hasOutscored ? String(outscored) : '', tone: 'dim' },
      { text: formatDuration(workMs) },
      { text: cost === 'unknown' ? 'unknown' : costAmount(cost, totals[i]!) },
    ];
  });
  lines.push('', ...table(style, [head, ...rows], [0], 0));
  if (tasks.length === 0 || sides.length > SIDES_ACROSS) return lines;
  const taskRows = tasks.map(({ id, sides: each }): Cell[] => [
    { text: clean(id) },
    ...each.map(taskCell),
  ]);
  lines.push(
    '',
    ...table(
      style,
      [[dim('task'), ...sides.map(({ label }) => dim(clean(label)))], ...taskRows],
      [0, 1, 2],
      0,
    ),
  );
  return lines;
}

function taskCell(figure: Figures | null): Cell {
  if (figure === null || figure.attempts === 0) return { text: 'not attempted', tone: 'dim' };
  const { landed: readyCount, attempts, refused, saidDone, outscored, workMs, cost } = figure;
  if (attempts === 0 && workMs > 0) {
    return { text: `reproduction, ${formatDuration(workMs)}`, tone: 'dim' };
  }
  const what =
    readyCount > 0
      ? 'finished'
      : outscored > 0
        ? 'outscored'
        : refused > 0
          ? 'rejected'
          : saidDone > 0
            ? 'not finished'
            : 'no change';
  const price = cost === 'unknown' || cost === 0 ? '' : `, ${costAmount(cost, figure)}`;
  // A change that lost to a better one was not a failed try.
  const tries =
    attempts === 1 ? '' : outscored > 0 ? ` (${attempts} attempts)` : ` after ${attempts} attempts`;
  return {
    text: `${what}${tries}, ${formatDuration(workMs)}${price}`,
    tone: readyCount > 0 ? 'plain' : refused > 0 ? 'alarm' : 'dim',
  };
}
