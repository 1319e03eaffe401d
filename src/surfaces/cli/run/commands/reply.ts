/**
 * `skein reply`: sends a message and the user's edits to a task's agent. If the run has ended, it
 * continues in this process.
 */
import { resolve } from 'node:path';
import { shellWord } from '../../../../core/kernel/shell-quote.ts';
import { unwrap } from '../../../../platform/problem.ts';
import type { Parsed } from '../../../shared/flags.ts';
import { taskDocument } from '../../../shared/summary.ts';
import { type ExitCode, type Reply, type Surface, wantsJson } from '../../../shared/surface.ts';
import { clean } from '../../../shared/terminal.ts';
import { type ChosenTask, chosenTask } from '../chosen-task.ts';
import { superviseRun, createRunDisplay } from '../supervise.ts';
import { dailyBudgetOptions } from '../../../../features/runs/config/request.ts';
import { continuedSettings, unrepeatedFlagNotes } from '../continuing.ts';

export async function replyCommand(flags: Parsed, surface: Surface): Promise<ExitCode | Reply> {
  return sendReply(await chosenTask('reply', flags, surface), flags, surface);
}

export async function sendReply(
  { runs, run, task: id }: ChosenTask,
  flags: Parsed,
  surface: Surface,
): Promise<ExitCode | Reply> {
  const settings = unwrap(await continuedSettings(flags, surface, runs.repository));
  const by = surface.env['SKEIN_ON_BEHALF_OF'] ?? '';
  const key = flags.text('id');
  const attempt = flags.number('attempt');
  const options = {
    ...(attempt === null ? {} : { attempt }),
    by,
    images: flags.all('attach').map((path) => resolve(surface.cwd, path)),
    edits: !flags.on('no-edits'),
    ...dailyBudgetOptions(settings),
    ...(key === null ? {} : { id: key }),
  };
  const { task, edited, resumed } = unwrap(
    await runs.reply(run, id, flags.text('message') ?? '', options),
  );
  if (resumed !== null) {
    const json = wantsJson(surface, flags.on('json'));
    const what = attempt === null ? 'your edits were' : `the change of attempt ${attempt} was`;
    const notes = edited ? [`${what} handed in for task ${task.follows ?? task.spec.id}`] : [];
    return superviseRun(resumed, createRunDisplay(surface, json), surface, {
      fleet: runs,
      json,
      failOnOpen: settings.failOnOpen,
      agentsFound: [],
      notes: [...notes, ...unrepeatedFlagNotes(resumed.view())],
    });
  }
  const isWorking = unwrap(await runs.read(run)).view.run.phase !== 'draining';
  const next = isWorking
    ? `skein logs ${run} ${shellWord(task.spec.id)} --follow`
    : `skein resume ${run}`;
  return {
    document: { schema: 'skein.reply.v1', run, task: taskDocument(run, task), edited, next },
    text: (style) => [
      clean(
        `task ${task.follows ?? task.spec.id} has your ${edited ? 'edits' : 'reply'}${isWorking ? '' : ', but the run is stopping'}`,
      ),
      `${style.paint('dim', 'next:')}  ${clean(next)}`,
    ],
  };
}
