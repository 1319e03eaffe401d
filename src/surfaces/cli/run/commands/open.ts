/**
 * `skein open`: gives the user a checkout of a task's work, a preview of it, or a session in which
 * to edit it.
 */
import { shellWord } from '../../../../core/kernel/shell-quote.ts';
import { ProblemError, unwrap } from '../../../../platform/problem.ts';
import type { Parsed } from '../../../shared/flags.ts';
import type { ExitCode, Reply, Surface } from '../../../shared/surface.ts';
import { clean, wrap } from '../../../shared/terminal.ts';
import { chosenTask } from '../chosen-task.ts';

export async function openCommand(flags: Parsed, surface: Surface): Promise<ExitCode | Reply> {
  const isNew = flags.all('message').length > 0;
  if (flags.all('check').length > 0 && !isNew) {
    const what =
      '--check applies only to a new task, because an existing one keeps the checks of its run';
    throw new ProblemError({ kind: 'usage', what, next: 'leave out --check' });
  }
  if (isNew || flags.on('shell') || flags.all('agent').length > 0) {
    return (await import('../open-session.ts')).sessionCommand(flags, surface);
  }
  if (flags.on('serve')) return (await import('../serve-preview.ts')).servePreview(flags, surface);
  const { runs, run, task } = await chosenTask('open', flags, surface);
  const { path, hasEdits, setup = [], notes = [] } = unwrap(await runs.open(run, task));
  const next = `skein reply ${run} ${shellWord(task)}`;
  return {
    document: { schema: 'skein.checkout.v1', run, task, path, hasEdits, setup, notes, next },
    text: (style) => [
      clean(path),
      ...(hasEdits ? ['it has edits that are not handed in yet, so it was left as it is'] : []),
      ...notes.flatMap((note) => wrap(style, `note: ${clean(note)}`, 0)),
      ...(setup.length === 0
        ? []
        : [`before you run the program there: ${clean(setup.join(' && '))}`]),
      `${style.paint('dim', 'next:')}  edit the files there, then hand them in: ${clean(next)}`,
    ],
  };
}
