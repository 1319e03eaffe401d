/**
 * `skein task`: adds a task or a file of tasks to a live run, cancels a task, or dismisses tasks.
 */
import { plural } from '../../../../core/kernel/plural.ts';
import type { Runs } from '../../../../operations/repo/index.ts';
import { chosenRunForTask, runNumber, completeTaskIds } from '../../../../operations/run-names.ts';
import { namedTasks } from '../../../shared/held-tasks.ts';
import { askWhichTask } from '../chosen-task.ts';
import { parseReadingOptions } from '../../config/config.ts';
import { resolve } from 'node:path';
import { shellWord } from '../../../../core/kernel/shell-quote.ts';
import { ProblemError, unwrap } from '../../../../platform/problem.ts';
import type { Parsed } from '../../../shared/flags.ts';
import { taskDocument } from '../../../shared/summary.ts';
import type { Reply, Surface } from '../../../shared/surface.ts';
import { clean } from '../../../shared/terminal.ts';

export async function taskCommand(flags: Parsed, surface: Surface): Promise<Reply> {
  const misuse = findUsageError(flags);
  if (misuse !== null) {
    throw new ProblemError({ kind: 'usage', what: misuse, next: 'skein task --help' });
  }
  const runs = unwrap(await surface.openRuns(surface.cwd));
  const [action, word = ''] = flags.words;
  if (action === 'dismiss') return dismiss(runs, flags, surface);
  const [cancelled] = unwrap(
    await completeTaskIds(runs, flags.text('run'), action === 'cancel' ? [word] : []),
  );
  const run = unwrap(
    await chosenRunForTask(runs, flags.text('run'), cancelled, {
      kinds: ['working', 'question', 'change'],
      ask: askWhichTask(surface),
    }),
  );
  const file = flags.text('from');
  const id = flags.text('id');
  const wait = flags.on('wait');
  if (file !== null) {
    const reading = unwrap(parseReadingOptions(flags));
    const { tasks, skipped, notes } = unwrap(
      await runs.addTasks(run, file === '-' ? file : resolve(surface.cwd, file), {
        wait,
        ...reading,
      }),
    );
    return {
      document: {
        schema: 'skein.tasks-added.v1',
        run,
        tasks: tasks.map((task) => taskDocument(run, task)),
        skipped,
        notes,
      },
      text: () => [
        `added ${plural(tasks.length - skipped.length, 'task')} to run ${run}${skipped.length === 0 ? '' : `; it already had ${skipped.length}`}`,
        ...notes.map((note) => `note: ${clean(note)}`),
        `next:  skein status ${run}`,
      ],
    };
  }
  const lists = {
    needs: flags.all('needs'),
    files: flags.all('files'),
    capabilities: flags.all('capability'),
  };
  const done = unwrap(
    await (cancelled !== undefined
      ? runs.cancelTask(run, cancelled)
      : runs.addTask(
          run,
          { title: word, text: flags.text('text') ?? '', ...lists, ...(id === null ? {} : { id }) },
          { wait },
        )),
  );
  const task = taskDocument(run, done);
  return {
    document: { schema: 'skein.task.v1', run, action, task },
    text: () =>
      action === 'cancel'
        ? [`cancelled ${clean(task.id)} of run ${run}`]
        : [
            `added ${task.id} to run ${run}`,
            `next:  skein logs ${run} ${shellWord(task.id)} --follow`,
          ],
  };
}

/**
 * All tasks are found before any is dismissed. A leading number before further words names the run.
 */
async function dismiss(runs: Runs, flags: Parsed, surface: Surface): Promise<Reply> {
  const words = flags.words.slice(1);
  const isRunFirst = words.length > 1 && flags.text('run') === null && runNumber(words[0]!).ok;
  const found: { readonly run: string; readonly task: string }[] = [];
  const runName = isRunFirst ? words[0] : flags.text('run');
  for (const task of unwrap(
    await completeTaskIds(runs, runName, words.slice(isRunFirst ? 1 : 0)),
  )) {
    const search = {
      kinds: ['question', 'change', 'failed', 'ready'] as const,
      ask: askWhichTask(surface),
    };
    const run = unwrap(await chosenRunForTask(runs, runName, task, search));
    found.push({ run, task: unwrap(await namedTasks(runs, [run, task], {})).ids[0]! });
  }
  for (const { run, task } of found) {
    unwrap(await runs.dismissTask(run, task, { by: surface.env['SKEIN_ON_BEHALF_OF'] ?? '' }));
  }
  return {
    document: { schema: 'skein.tasks-dismissed.v1', dismissed: found },
    text: () => found.map(({ run, task }) => `dismissed ${clean(task)} of run ${run}`),
  };
}

function findUsageError(flags: Parsed): string | null {
  const [action, word] = flags.words;
  const hasFile = flags.text('from') !== null;
  if (!['add', 'cancel', 'dismiss'].includes(action ?? '') || (word === undefined && !hasFile)) {
    return 'skein task needs "add TITLE", "add --from FILE", "cancel TASK" or "dismiss TASK"';
  }
  if (action !== 'dismiss' && flags.words.length > 2) {
    return `skein task ${action} takes one ${action === 'add' ? 'title; put it in quotes' : 'task; name its run with --run'}`;
  }
  const describesTask =
    flags.text('text') !== null ||
    flags.text('id') !== null ||
    ['needs', 'files', 'capability'].some((name) => flags.all(name).length > 0);
  return hasFile && (describesTask || word !== undefined)
    ? '--from takes the tasks from the file, so it cannot be combined with a title, --text, --id, --needs, --files or --capability'
    : null;
}
