/** `skein task add` and `skein task cancel`: hands the request to a live run, and reports what its committed state then shows. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { work } from '../../../contracts/index.ts';
import { refuse } from '../../../platform/problem.ts';
import type { Outcome } from '../../../platform/types.ts';
import { REQUEST_BYTES_MAX } from '../../../runtime/embedded/control/server.ts';
import { whyNotAdded, whyNotCancelled } from '../core/task-edits.ts';
import { taskFromFields } from '../core/task-list/task-file.ts';
import type { NewTask, RunView, TaskEditOptions } from '../types.ts';
import type { ReviewSite } from './review-run.ts';
import { personOf, sendSigned, type SignedVerb, wellFormed } from './signed-commands.ts';

const TASK_BYTES_MAX = REQUEST_BYTES_MAX - 1024; // the rest of the request
const POLL_MS = 200;
const TRIES_MAX = 50; // a host that has just opened its store does not listen yet

type Site = Omit<ReviewSite, 'open'>;
type Edited = Promise<Outcome<work.TaskRecord>>;

export async function addTask(site: Site, run: string, task: NewTask, options: TaskEditOptions): Edited {
  const before = await site.read();
  if (!before.ok) return before;
  const ids = before.value.view.tasks.map(({ spec }) => spec.id);
  const fields = { id: task.id, title: task.title, text: task.text, needs: task.needs, claims: task.files };
  const parsed = taskFromFields(fields, ids);
  if (!parsed.ok) {
    const details = parsed.problems.map(({ what, todo }) => `${what}; ${todo}`);
    return refuse('usage', `the task was not added: ${parsed.problems[0]!.what}`, details, 'correct it and add it again');
  }
  const { id, title, text, needs, claims } = parsed.tasks[0]!;
  const request: work.AddTask = {
    run,
    task: task.id || id, // the parser would rename an id that is taken
    by: await personOf(site.repository, options.by),
    title: wellFormed(title),
    text: wellFormed(text),
    needs,
    claims: claims.map(wellFormed),
  };
  const bytes = Buffer.byteLength(JSON.stringify(request));
  if (bytes > TASK_BYTES_MAX)
    return refuse('usage', `the task has ${bytes} bytes; the limit is ${TASK_BYTES_MAX}`, [], 'shorten it, or point to a file');
  const contentOf = (one: Omit<work.AddTask, 'run' | 'task' | 'by'>): string =>
    JSON.stringify([one.title, one.text, one.needs, one.claims]);
  const isDone = ({ spec, addedBy }: work.TaskRecord): boolean =>
    addedBy === request.by && contentOf(spec) === contentOf(request);
  return edit(site, 'add-task', request, (view) => whyNotAdded(view.run, view.tasks, request), isDone);
}

/** Resolves once the cancellation is durable. The task's agent may take a moment longer to end. */
export async function cancelTask(site: Site, run: string, task: string, options: TaskEditOptions): Edited {
  const by = await personOf(site.repository, options.by);
  const whyNot = (view: RunView): string | null => {
    const found = view.tasks.find(({ spec }) => spec.id === task);
    return found === undefined ? `run ${run} has no task ${task}` : whyNotCancelled(view.run, found);
  };
  return edit(site, 'cancel-task', { run, task, by }, whyNot, ({ cancelledBy }) => cancelledBy === by);
}

async function edit(
  site: Site,
  verb: SignedVerb,
  request: work.CancelTask,
  whyNot: (view: RunView) => string | null,
  isDone: (task: work.TaskRecord) => boolean,
): Edited {
  const { run } = request;
  for (let tries = 0, failure = ''; ; tries++) {
    const read = await site.read();
    if (!read.ok) return read;
    const { view, live } = read.value;
    const task = view.tasks.find(({ spec }) => spec.id === request.task);
    if (tries > 0 && task !== undefined && isDone(task)) return { ok: true, value: task };
    const why = whyNot(view);
    if (why !== null) return refuse('refused', why, [], `skein status ${run}`);
    if (!live) return refuse('refused', `run ${run} was interrupted`, [], `skein resume ${run}`);
    if (failure !== '' || tries === TRIES_MAX)
      return refuse('refused', failure || `run ${run} did not take the request`, [], `skein status ${run}`);
    if (tries > 0) await sleep(POLL_MS);
    const reply = await sendSigned(site.places, verb, request);
    if (reply.kind === 'no-answer') failure = reply.detail;
    else if (reply.kind === 'answer' && !reply.answer.ok) failure = reply.answer.detail;
  }
}
