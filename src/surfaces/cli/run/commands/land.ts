/**
 * `skein land`: checks a run's changes again on top of the current HEAD, and moves the checked-out
 * branch. No other command moves that branch.
 */
import { plural } from '../../../../core/kernel/plural.ts';
import { shellWord } from '../../../../core/kernel/shell-quote.ts';
import { listTasks } from '../../../../operations/repo/open.ts';
import { ProblemError, unwrap } from '../../../../platform/problem.ts';
import type { Parsed } from '../../../shared/flags.ts';
import { tasksToDeliver } from '../delivered-tasks.ts';
import { verdictRow } from '../report.ts';
import { failOnExit } from '../continuing.ts';
import { conflictResolutionOptions } from '../resolve-options.ts';
import { verdictDocument } from '../../../shared/summary.ts';
import type { Reply, Surface } from '../../../shared/surface.ts';
import { clean, table, wrap } from '../../../shared/terminal.ts';

export async function landCommand(flags: Parsed, surface: Surface): Promise<Reply> {
  const runs = unwrap(await surface.openRuns(surface.cwd));
  const { run, ids, isRunNamed } = await tasksToDeliver(runs, flags, surface);
  const dryRun = flags.on('dry-run');
  const expectedPlan = flags.text('plan');
  const message = flags.text('message');
  const by = surface.env['SKEIN_ON_BEHALF_OF'] ?? '';
  // Without arguments it takes the newest run, which is not all that is ready.
  const { waiting } = flags.words.length === 0 ? await listTasks(runs) : { waiting: [] };
  const elsewhere = waiting.filter((one) => one.kind === 'ready' && one.run !== run);
  const others = elsewhere.map(({ task }) => task);
  const landed = await runs.land(run, ids, {
    ...(await conflictResolutionOptions(flags, surface, runs.repository)),
    withNeeds: flags.on('with-needs') || !isRunNamed,
    hooks: !flags.on('no-verify'),
    ...(message === null ? {} : { message }),
    ...(dryRun ? { dryRun } : {}),
    ...(expectedPlan === null ? {} : { plan: expectedPlan }),
    ...(by === '' ? {} : { by }),
  });
  if (
    !landed.ok &&
    elsewhere[0] !== undefined &&
    !waiting.some((one) => one.kind === 'ready' && one.run === run)
  ) {
    const details = [
      ...landed.problem.details,
      ...elsewhere.map((one) => `ready in run ${one.run}: ${one.task}`),
    ];
    throw new ProblemError({
      ...landed.problem,
      details,
      next: `skein land ${shellWord(elsewhere[0].task)}`,
    });
  }
  const {
    branch,
    how,
    from,
    to,
    tasks,
    leftOut,
    verdicts,
    notes = [],
    plan,
    combined,
  } = unwrap(landed);
  const read = await runs.read(run);
  const withheld = leftOut.filter(({ reason }) => reason !== 'unfinished');
  const unfinished = leftOut.length - withheld.length;
  const exactIds = ids.length === 0 ? [] : [...new Set([...ids, ...tasks])];
  const document = {
    schema: 'skein.land.v1',
    run,
    branch,
    how,
    from,
    to,
    tasks,
    leftOut,
    verdicts: verdicts.map(verdictDocument),
    notes,
    ...(combined && { combined }),
    ...(elsewhere.length > 0 && {
      readyElsewhere: elsewhere.map((one) => ({ run: one.run, task: one.task })),
    }),
    ...(dryRun ? { dryRun, plan: plan ?? null } : {}),
  };
  return {
    document,
    exit: read.ok && !dryRun ? await failOnExit(read.value.view, flags, surface) : 0,
    text: (style) => {
      const name = branch.replace('refs/heads/', '');
      const move =
        how === 'already there'
          ? `already contains these changes, at ${to.slice(0, 9)}`
          : `${from.slice(0, 9)}..${to.slice(0, 9)} (${how})`;
      const last = dryRun
        ? `nothing has moved; to land exactly ${tasks.join(', ')}: skein land ${[run, ...exactIds.map(shellWord)].join(' ')} --plan ${plan}`
        : `to undo: ${undoCommand(name, from)}`;
      return [
        `${style.paint('strong', name)}  ${move}  ${style.paint('dim', plural(tasks.length, 'task'))}`,
        ...(how === 'already there' || dryRun
          ? []
          : wrap(style, `landed: ${clean(tasks.join(', '))}`, 2)),
        ...table(
          style,
          verdicts.map((verdict) => verdictRow(verdictDocument(verdict), '', style)),
          [2],
        ),
        ...notes.map((note) => clean(note)),
        ...withheld.flatMap(({ task, detail }) =>
          wrap(style, clean(`left out ${task}: ${detail}`), 0),
        ),
        ...(unfinished === 0
          ? []
          : [`not included: ${plural(unfinished, 'unfinished task')}; see skein status ${run}`]),
        ...(others.length === 0
          ? []
          : wrap(
              style,
              `still ready, of other runs: ${clean(others.join(', '))}; skein land TASK`,
              0,
            )),
        ...(how === 'already there' ? [] : ['', last]),
      ];
    },
  };
}

/**
 * The git command that undoes a landing. Unlike `git reset --keep`, it keeps staged changes and
 * overwrites no ignored file.
 */
export function undoCommand(branch: string, commit: string): string {
  return `git switch --no-overwrite-ignore -C ${shellWord(branch)} ${commit.slice(0, 12)}`;
}
