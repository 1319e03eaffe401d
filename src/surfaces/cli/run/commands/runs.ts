/**
 * `skein runs`: lists the runs of this repository, shows a run's summary or its unfinished tasks,
 * and removes runs.
 */
import { plural } from '../../../../core/kernel/plural.ts';
import type { Runs } from '../../../../operations/repo/index.ts';
import type { RunCost, RunRow } from '../../../../features/runs/index.ts';
import { listTasks } from '../../../../operations/repo/open.ts';
import { chosenRun } from '../../../../operations/run-names.ts';
import { ProblemError, unwrap } from '../../../../platform/problem.ts';
import { runsDocument } from '../../../shared/documents.ts';
import { type Parsed, usage } from '../../../shared/flags.ts';
import { hint } from '../../../shared/nearest.ts';
import { readRun } from '../../../shared/reading.ts';
import { openTasks, runReportLines } from '../report.ts';
import { stopReasonText } from '../../../shared/summary-text.ts';
import { iso } from '../../../shared/iso-time.ts';
import {
  emit,
  type ExitCode,
  type Reply,
  type Surface,
  wantsJson,
} from '../../../shared/surface.ts';
import { bytes, type Cell, costAmount, type Style, table } from '../../../shared/terminal.ts';
import { READY } from '../../../../features/runs/contracts/stored-names.ts';

const ACTIONS = ['list', 'show', 'open', 'drop', 'prune'];
const KEEP_RUNS = 20;
const KEEP_DAYS = 7;

export async function runsCommand(flags: Parsed, surface: Surface): Promise<ExitCode | Reply> {
  const json = wantsJson(surface, flags.on('json'));
  const action = flags.words[0] ?? 'list';
  if (!ACTIONS.includes(action)) {
    const unknownAction = usage(
      `skein runs has no subcommand "${action}"${hint(action, ACTIONS)}`,
      `skein runs [${ACTIONS.join('|')}]`,
    );
    throw new ProblemError(unknownAction.problem);
  }
  const runs = unwrap(await surface.openRuns(surface.cwd));
  if (action === 'list') return list(runs, json, surface);
  if (action === 'prune') return prune(runs, flags, json, surface);
  if (action === 'drop' && flags.words[1] === undefined) {
    throw new ProblemError({
      kind: 'usage',
      what: 'skein runs drop needs the number of the run to remove',
      next: 'skein runs drop 12',
    });
  }
  const run = unwrap(await chosenRun(runs, flags.words[1]));
  if (action === 'drop') {
    const dropped = unwrap(await runs.drop(run, { force: flags.on('force') }));
    const document = { schema: 'skein.removed.v1', removed: [run], dryRun: false };
    return { document, text: () => [`run ${run} removed, ${bytes(dropped.freedBytes)} freed`] };
  }
  const { summary } = unwrap(await readRun(runs, run, surface));
  if (action === 'show') {
    const delivered = json ? undefined : (await listTasks(runs, run)).landed.get(run);
    emit(surface, json, summary, (style) =>
      runReportLines(summary, style, new Set(), delivered, flags.on('all')),
    );
  } else {
    const tasks = summary.tasks.filter((task) => ![READY, 'blocked'].includes(task.state));
    emit(
      surface,
      json,
      { schema: 'skein.open-tasks.v1', run, report: summary.report, tasks },
      (style) => openTasks(summary, style),
    );
  }
  return 0;
}

async function list(runs: Runs, json: boolean, surface: Surface): Promise<ExitCode> {
  const rows = await runs.list();
  emit(surface, json, runsDocument(rows), (style) =>
    rows.length === 0 ? ['no runs yet; start one with skein run'] : listText(rows, style),
  );
  return 0;
}

export function listText(rows: readonly RunRow[], style: Style): string[] {
  const lines = table(
    style,
    rows.map((row): Cell[] => [
      { text: row.run, tone: 'strong' },
      {
        text: row.phase,
        tone: row.phase === 'interrupted' || row.phase === 'unreadable' ? 'alarm' : 'dim',
      },
      { text: row.reason === 'done' ? '' : stopReasonText(row.reason), tone: 'dim' },
      {
        text:
          row.tasks === 0
            ? 'no tasks'
            : `${(row.grouped ?? row).landed} of ${plural((row.grouped ?? row).tasks, 'task')} done`,
      },
      { text: row.cost === undefined ? '' : formatRunCost(row.cost) },
      {
        text: row.startedAt === 0 ? '' : iso(row.startedAt).slice(0, 16).replace('T', ' '),
        tone: 'dim',
      },
      { text: row.branch.replace('refs/heads/', ''), tone: 'dim' },
    ]),
    [2],
    0,
  );
  const interrupted = rows
    .filter((row) => row.phase === 'interrupted')
    .map((row) => `skein resume ${row.run}`);
  return interrupted.length === 0 ? lines : [...lines, '', ...interrupted];
}

function formatRunCost(cost: RunCost): string {
  if (cost.unknownAttempts === 0) return costAmount(cost.spent, cost);
  return cost.spent === 0 ? 'cost unknown' : `${costAmount(cost.spent, cost)} + unknown`;
}

async function prune(
  runs: Runs,
  flags: Parsed,
  json: boolean,
  surface: Surface,
): Promise<ExitCode> {
  const keep = flags.number('keep') ?? KEEP_RUNS;
  const days = flags.number('days') ?? KEEP_DAYS;
  const dryRun = flags.on('dry-run');
  const removed = await runs.prune({ keep, days, dryRun });
  const outcome = dryRun ? 'would be removed' : 'removed';
  const text =
    removed.length === 0
      ? `nothing to prune: the newest ${plural(keep, 'run')} and runs younger than ${plural(days, 'day')} are kept`
      : `${plural(removed.length, 'run')} ${outcome}: ${removed.join(', ')}`;
  emit(surface, json, { schema: 'skein.removed.v1', removed, dryRun }, () => [text]);
  return 0;
}
