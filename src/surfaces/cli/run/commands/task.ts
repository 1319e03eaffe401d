/** `skein task`: adds a task to a live run, or cancels one. */
import { shellWord } from '../../../../kernel/shell-quote.ts';
import { type Parsed, usage } from '../../../shared/flags.ts';
import { taskOf } from '../../../shared/summary.ts';
import { chosenRun, emit, type ExitCode, fail, type Surface, wantsJson } from '../../../shared/surface.ts';
import { clean } from '../../../shared/terminal.ts';

export async function verb(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  const [action, word] = flags.words;
  if ((action !== 'add' && action !== 'cancel') || word === undefined)
    return fail(surface, json, usage('skein task needs "add TITLE" or "cancel TASK"', 'skein task --help').problem);
  const [text, id, needs, files] = [flags.text('text'), flags.text('id'), flags.all('needs'), flags.all('files')];
  if (action === 'cancel' && (text !== null || id !== null || needs.length + files.length > 0))
    return fail(surface, json, usage('--text, --id, --needs and --files apply only to add', 'skein task --help').problem);
  const here = await surface.openFleet(surface.cwd);
  if (!here.ok) return fail(surface, json, here.problem);
  const chosen = await chosenRun(here.value, flags.text('run') ?? undefined);
  if (!chosen.ok) return fail(surface, json, chosen.problem);
  const run = chosen.value;
  const done = await (action === 'cancel'
    ? here.value.cancelTask(run, word)
    : here.value.addTask(run, { title: word, text: text ?? '', needs, files, ...(id === null ? {} : { id }) }));
  if (!done.ok) return fail(surface, json, done.problem);
  const task = taskOf(run, done.value);
  emit(surface, json, { schema: 'skein.task.v1', run, action, task }, () =>
    action === 'cancel'
      ? [`cancelled ${clean(task.id)} of run ${run}`]
      : [`added ${task.id} to run ${run}`, `next:  skein logs ${run} ${shellWord(task.id)} --follow`],
  );
  return 0;
}
