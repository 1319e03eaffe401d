/**
 * `skein cancel TASK`: finds the live run that has a coding task, and cancels the task as
 * `skein task cancel` does.
 */
import { shellWord } from '../../../core/kernel/shell-quote.ts';
import { ProblemError } from '../../../platform/problem.ts';
import type { Parsed } from '../../shared/flags.ts';
import type { Reply, Surface } from '../../shared/surface.ts';

const NOT_LIVE = ['finished', 'stopped', 'interrupted', 'unreadable'];

export async function cancelTask(
  task: string,
  run: string | null,
  flags: Parsed,
  surface: Surface,
): Promise<Reply> {
  const { taskCommand } = await import('../run/commands/task.ts');
  return taskCommand(
    { ...flags, words: ['cancel', task], text: (name) => (name === 'run' ? run : null) },
    surface,
  );
}

/**
 * Returns null if no live run has the task. Cancelling is final, so it refuses to choose among
 * several.
 */
export async function cancelLiveTask(
  task: string,
  flags: Parsed,
  surface: Surface,
): Promise<Reply | null> {
  const runs = await surface.openRuns(surface.cwd);
  if (!runs.ok) return null;
  const live = (await runs.value.list()).filter(({ phase }) => !NOT_LIVE.includes(phase));
  const readings = await Promise.all(live.map(({ run }) => runs.value.read(run)));
  const owners = readings.flatMap((read) =>
    read.ok && read.value.view.tasks.some(({ spec }) => spec.id === task)
      ? [read.value.view.run.spec.run]
      : [],
  );
  if (owners.length > 1) {
    throw new ProblemError({
      kind: 'usage',
      what: `the runs ${owners.join(', ')} each have a task ${task}`,
      next: `skein cancel ${shellWord(task)} --run N`,
    });
  }
  return owners.length === 0 ? null : cancelTask(task, owners[0]!, flags, surface);
}
