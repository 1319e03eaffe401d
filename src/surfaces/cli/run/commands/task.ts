/** `skein task`: adds a task or a file of tasks to a live run, or cancels a task. */
import { chosenRun } from '../../../../operations/run-names.ts';
import { readingsOf } from '../../config/config.ts';
import { resolve } from 'node:path';
import { shellWord } from '../../../../core/kernel/shell-quote.ts';
import { type Parsed, usage } from '../../../shared/flags.ts';
import { taskOf } from '../../../shared/summary.ts';
import { emit, type ExitCode, fail, type Surface, wantsJson } from '../../../shared/surface.ts';
import { clean, plural } from '../../../shared/terminal.ts';

export async function verb(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  const misuse = misuseOf(flags);
  if (misuse !== null) return fail(surface, json, usage(misuse, 'skein task --help').problem);
  const here = await surface.openFleet(surface.cwd);
  if (!here.ok) return fail(surface, json, here.problem);
  const chosen = await chosenRun(here.value, flags.text('run') ?? undefined);
  if (!chosen.ok) return fail(surface, json, chosen.problem);
  const run = chosen.value;
  const [action, word = ''] = flags.words;
  const [file, id, wait] = [flags.text('from'), flags.text('id'), flags.on('wait')];
  if (file !== null) {
    const readAs = readingsOf(flags);
    if (!readAs.ok) return fail(surface, json, readAs.problem);
    const added = await here.value.addTasks(run, file === '-' ? file : resolve(surface.cwd, file), {
      wait,
      readAs: readAs.value,
    });
    if (!added.ok) return fail(surface, json, added.problem);
    const { tasks, skipped, notes } = added.value;
    emit(
      surface,
      json,
      { schema: 'skein.tasks-added.v1', run, tasks: tasks.map((task) => taskOf(run, task)), skipped, notes },
      () => [
        `added ${plural(tasks.length - skipped.length, 'task')} to run ${run}${skipped.length === 0 ? '' : `; it already had ${skipped.length}`}`,
        ...notes.map((note) => `note: ${clean(note)}`),
        `next:  skein status ${run}`,
      ],
    );
    return 0;
  }
  const lists = { needs: flags.all('needs'), files: flags.all('files'), capabilities: flags.all('capability') };
  const done = await (action === 'cancel'
    ? here.value.cancelTask(run, word)
    : here.value.addTask(
        run,
        { title: word, text: flags.text('text') ?? '', ...lists, ...(id === null ? {} : { id }) },
        { wait },
      ));
  if (!done.ok) return fail(surface, json, done.problem);
  const task = taskOf(run, done.value);
  emit(surface, json, { schema: 'skein.task.v1', run, action, task }, () =>
    action === 'cancel'
      ? [`cancelled ${clean(task.id)} of run ${run}`]
      : [`added ${task.id} to run ${run}`, `next:  skein logs ${run} ${shellWord(task.id)} --follow`],
  );
  return 0;
}

function misuseOf(flags: Parsed): string | null {
  const [action, word] = flags.words;
  const hasFile = flags.text('from') !== null;
  if ((action !== 'add' && action !== 'cancel') || (word === undefined && !hasFile))
    return 'skein task needs "add TITLE", "add --from FILE" or "cancel TASK"';
  const describesTask =
    flags.text('text') !== null ||
    flags.text('id') !== null ||
    ['needs', 'files', 'capability'].some((name) => flags.all(name).length > 0);
  if (action === 'cancel' && (describesTask || hasFile || flags.on('wait')))
    return '--text, --id, --needs, --files, --capability, --from and --wait apply only to add';
  return hasFile && (describesTask || word !== undefined)
    ? '--from takes the tasks from the file, so it cannot be combined with a title, --text, --id, --needs, --files or --capability'
    : null;
}
