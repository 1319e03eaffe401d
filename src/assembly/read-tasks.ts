/** The tasks of a run, from its task file and its `-m` messages. */
import { readFile } from 'node:fs/promises';
import { isAbsolute, relative, resolve } from 'node:path';
import { text as readAll } from 'node:stream/consumers';
import type { work } from '../contracts/index.ts';
import { refuse } from './problem.ts';
import type { Outcome, RunRequest } from './run.ts';

export interface Tasks {
  readonly list: readonly work.TaskSpec[];
  readonly notes: readonly string[];
}

export async function readTasks(request: RunRequest): Promise<Outcome<Tasks>> {
  const list: work.TaskSpec[] = [];
  const notes: string[] = [];
  if (request.tasksFile === null && request.messages.length === 0) return { ok: true, value: { list, notes } };
  const { parseTasks, tasksFromMessages } = await import('../work/task-file.ts');
  if (request.tasksFile !== null) {
    const isPiped = request.tasksFile === '-';
    const path = resolve(request.cwd, request.tasksFile);
    const shown = isPiped ? 'what was piped in' : isAbsolute(request.tasksFile) ? request.tasksFile : relative(request.cwd, path);
    let text: string;
    try {
      text = isPiped ? await readAll(process.stdin) : await readFile(path, 'utf8');
    } catch (error) {
      return refuse(
        'missing',
        (error as NodeJS.ErrnoException).code === 'ENOENT'
          ? `there is no task file ${path}`
          : `the task file ${shown} cannot be read: ${(error as Error).message}`,
        [],
        "name one that is there, or say the task in words: skein run -m 'fix the parser' --agent <agent>",
      );
    }
    const parsed = parseTasks(text, shown);
    if (!parsed.ok) {
      const details = parsed.problems.map(({ line, what, todo }) => `${shown}${line > 0 ? `:${line}` : ''}: ${what}; ${todo}`);
      return refuse('missing', `${shown} cannot be used as a task file`, details, `correct ${shown}; nothing was started`);
    }
    list.push(...parsed.tasks);
    notes.push(...parsed.notes);
  }
  if (request.messages.length > 0) {
    const parsed = tasksFromMessages(request.messages);
    if (!parsed.ok)
      return refuse('usage', parsed.problems.map(({ what }) => what).join('; '), [], "say what is to be done: -m 'fix #12'");
    const taken = new Set(list.map((task) => task.id));
    for (const task of parsed.tasks) {
      let id = task.id;
      for (let copy = 2; taken.has(id); copy++) id = `${task.id}-${copy}`;
      taken.add(id);
      list.push({ ...task, id });
    }
  }
  return { ok: true, value: { list, notes } };
}
