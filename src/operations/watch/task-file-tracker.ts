/**
 * A tracker for `skein watch` that presents the open tasks of a task file or folder as tickets. The file is only read; the list
 * of merged tasks is kept in the state directory.
 */
import { appendFile, mkdir, readFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import type { work } from '../../core/contracts/index.ts';
import { sha256Hex } from '../../core/kernel/index.ts';
import { ForgeError, type Ticket, type Tracker } from '../../features/forges/index.ts';
import { readTasks, type TaskOrigin } from '../../features/run/index.ts';
import type { TaskTicket } from './observation.ts';
import { TaskTicketIds } from './task-ticket-ids.ts';

/**
 * The author name of these tickets. It is trusted, because only someone with write access can change the file. The space in the
 * name keeps it distinct from any account on a forge such as GitHub.
 */
export const FILE_AUTHOR = 'task file';
/** Matches the errors of `readTasks` that only mean that there are no tasks. */
const NO_TASKS = /the file (?:is empty|contains no task|has no task)|no Markdown file in the folder/;

/** `doneFile` has the ids of the merged tasks, one per line. */
export function taskFileTracker(path: string, doneFile: string): Tracker {
  let latest: Promise<ReadonlyMap<string, Ticket>> | null = null;
  const ticketIds = new TaskTicketIds(`${doneFile}.ids.json`);
  const load = async (): Promise<ReadonlyMap<string, Ticket>> => {
    const origins = new Map<string, TaskOrigin>();
    const onOrigin = origins.set.bind(origins);
    const read = await readTasks({ cwd: dirname(path), tasksFile: path, messages: [], hasStableIds: true, onOrigin });
    if (!read.ok && !(read.problem.details.length === 1 && NO_TASKS.test(read.problem.details[0]!)))
      throw new ForgeError('unavailable', [read.problem.what, ...read.problem.details].join(': '));
    const done = new Set((await readFile(doneFile, 'utf8').catch(orEmpty)).split('\n'));
    const open = read.ok ? (await ticketIds.assign(read.value.list, origins, done)).filter(({ id }) => !done.has(id)) : [];
    const ids = new Set(open.map(({ id }) => id));
    return new Map(open.map((task) => [task.id, taskToTicket(task, path, ids)]));
  };
  const reload = async (): Promise<ReadonlyMap<string, Ticket>> => {
    const tickets = await load();
    latest = Promise.resolve(tickets);
    return tickets;
  };
  return {
    versions: async () => new Map([...(await reload())].map(([id, ticket]) => [id, sha256Hex(JSON.stringify(ticket))])),
    read: async (id) => (await (latest ?? reload())).get(id) ?? null,
    comment: async () => {}, // a file has no comments; the status is in the log of `skein watch`
    complete: async (id) => {
      await mkdir(dirname(doneFile), { recursive: true });
      await appendFile(doneFile, `\n${id}\n`, { flush: true });
      latest = null;
    },
  };
}

function taskToTicket(task: work.TaskSpec, url: string, open: ReadonlySet<string>): TaskTicket {
  const { id, title, text, needs, claims, checks, agent, allow, capabilities, directory, mends } = task;
  const given = Object.entries({ claims, checks, agent, allow, capabilities, directory, mends });
  return {
    id,
    title,
    text,
    url,
    authors: [FILE_AUTHOR],
    labelledBy: FILE_AUTHOR,
    isActive: true,
    blockers: needs.filter((other) => open.has(other)),
    comments: [],
    reference: '',
    attributes: Object.fromEntries(given.filter(([, value]) => value != null && value.length > 0)),
  };
}

function orEmpty(error: NodeJS.ErrnoException): string {
  if (error.code === 'ENOENT') return '';
  throw error;
}
