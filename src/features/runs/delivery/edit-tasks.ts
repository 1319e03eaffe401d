/**
 * Implements `skein task add` and `skein task cancel`. It sends the request to a live run, and
 * reports the result from the run's committed state.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { work } from '../contracts/index.ts';
import { nextStep } from '../../../platform/next-step.ts';
import { refuse } from '../../../platform/problem.ts';
import type { Outcome } from '../../../platform/types.ts';
import { REQUEST_BYTES_MAX } from '../../../runtime/embedded/control/server.ts';
import {
  ADDED_PENDING_MAX,
  addedTaskCapacity,
  whyNotAdded,
  whyNotCancelled,
} from '../tasks/core/task-edits.ts';
import { taskFromFields } from '../tasks/core/task-file.ts';
import { sortByDependencies } from '../tasks/core/task-order.ts';
import { readTasks } from '../tasks/read-tasks.ts';
import type { AddedTasks, AddTaskOptions, NewTask, RunView, TaskEditOptions } from '../types.ts';
import type { ReviewSite } from './review-run.ts';
import {
  resolvePersonName,
  sendSigned,
  type SignedCommand,
  wellFormed,
} from './signed-commands.ts';

const TASK_BYTES_MAX = REQUEST_BYTES_MAX - 1024; // leaves space for the rest of the request
const POLL_MS = 200;
/**
 * The pause between successive requests. Too high a rate of commands triggers an automatic halt,
 * and this stays well below it.
 */
const PACE_MS = 3000;
const TRIES_MAX = 50; // a host that has just opened its store may not be listening yet

/**
 * Access to one run. `read()` returns its committed state (`view`), and whether a process has it
 * open (`live`).
 */
type Site = Omit<ReviewSite, 'open'>;
type Edited = Promise<Outcome<work.TaskRecord>>;

export async function addTask(
  site: Site,
  run: string,
  task: NewTask,
  options: AddTaskOptions,
): Edited {
  const by = await resolvePersonName(site.repository, options.by);
  const { title, text, needs, files: claims, capabilities } = task;
  for (;;) {
    const before = await site.read();
    if (!before.ok) return before;
    const ids = before.value.view.tasks.map(({ spec }) => spec.id);

    const parsed = taskFromFields(
      { id: task.id, title, text, needs, claims, capabilities },
      ids,
      before.value.view.run.spec.directory,
    );
    if (!parsed.ok) {
      const details = parsed.problems.map(({ what, todo }, i) =>
        i === 0 ? todo : `${what}; ${todo}`,
      );
      return refuse({
        kind: 'usage',
        what: `the task was not added: ${parsed.problems[0]!.what}`,
        details,
        next: 'correct it and add it again',
      });
    }

    const spec = parsed.tasks[0]!;
    // Keep the given id, which the parser would rename if it is taken.
    const request = toAddTaskRequest(run, by, { ...spec, id: task.id || spec.id });
    const tooLarge = whyTooLarge(request);
    if (tooLarge !== null) {
      return refuse({
        kind: 'usage',
        what: `the task ${tooLarge}`,
        next: 'shorten it, or point to a file',
      });
    }
    if (ids.includes(request.task)) {
      return refuse({
        kind: 'refused',
        what: `run ${run} already has a task ${request.task}`,
        ...nextStep('show-run', run),
      });
    }

    const added = await enqueue(site, [request], options);
    if (added.ok) return { ok: true, value: added.value[0]! };

    const after = await site.read();
    if (!after.ok) return added;
    const existing = after.value.view.tasks.find((record) => record.spec.id === request.task);
    if (existing === undefined) return added;
    if (matchesRequest(request, existing)) return { ok: true, value: existing };
    if (task.id) return added;
    // The id was derived by the parser, and another caller took it in the meantime. Loop to derive
    // a new one.
  }
}

export async function addTasks(
  site: Site,
  run: string,
  file: string,
  options: AddTaskOptions,
): Promise<Outcome<AddedTasks>> {
  const before = await site.read();
  if (!before.ok) return before;
  const ids = new Set(before.value.view.tasks.map(({ spec }) => spec.id));
  const { directory } = before.value.view.run.spec;

  const { readAs = [], columns = {}, statuses = {} } = options;
  const source = { cwd: process.cwd(), tasksFile: file, messages: [], readAs, columns, statuses };
  const read = await readTasks(source, [...ids], directory);
  if (!read.ok) return read;

  const by = await resolvePersonName(site.repository, options.by);
  const { specs, notes } = withFreeIds(
    sortByDependencies(read.value.list),
    before.value.view.tasks,
  );
  const requests = specs.map((spec) => toAddTaskRequest(run, by, spec));
  const problems = specs.flatMap((spec, i) => {
    const why = whyNotAddable(spec, directory) ?? whyTooLarge(requests[i]!);
    return why === null ? [] : [`task ${spec.id} ${why}`];
  });
  if (problems.length > 0) {
    return refuse({
      kind: 'usage',
      what: `no task was added: ${problems[0]}`,
      details: problems.slice(1),
      next: 'correct the file, or give it to a new run',
    });
  }

  const added = await enqueue(site, requests, options);
  if (!added.ok) return added;
  const skipped = specs.map(({ id }) => id).filter((id) => ids.has(id));
  return {
    ok: true,
    value: { tasks: added.value, skipped, notes: [...read.value.notes, ...notes] },
  };
}

/** Resolves once the cancellation is durable. The task's agent may take a moment longer to end. */
export async function cancelTask(
  site: Site,
  run: string,
  id: string,
  options: TaskEditOptions,
): Edited {
  const by = await resolvePersonName(site.repository, options.by);
  let failure = '';
  for (let tries = 0; ; tries++) {
    const read = await site.read();
    if (!read.ok) return read;
    const { view, live } = read.value;
    const task = view.tasks.find(({ spec }) => spec.id === id);
    if (tries > 0 && task?.cancelledBy === by) return { ok: true, value: task };

    const why =
      task === undefined ? `run ${run} has no task ${id}` : whyNotCancelled(view.run, task);
    if (why !== null) return refuse({ kind: 'refused', what: why, ...nextStep('show-run', run) });
    if (!live) {
      return refuse({
        kind: 'refused',
        what: `run ${run} was interrupted`,
        ...nextStep('resume-run', run),
      });
    }
    if (failure !== '' || tries === TRIES_MAX) {
      return refuse({
        kind: 'refused',
        what: failure || `run ${run} did not take the request`,
        ...nextStep('show-run', run),
      });
    }

    if (tries > 0) await sleep(POLL_MS);
    failure = (await send(site, 'cancel-task', { run, task: id, by })) ?? '';
  }
}

/**
 * Sends the requests in order until the run's committed state has all of them. The run ignores an
 * id that it already has, so resending is safe.
 *
 * A run accepts only a limited number of unfinished added tasks. With `wait`, the requests are sent
 * as capacity becomes free. Without it, nothing is sent unless there is capacity for all of them.
 */
async function enqueue(
  site: Site,
  requests: readonly work.AddTask[],
  { wait = false }: AddTaskOptions,
): Promise<Outcome<work.TaskRecord[]>> {
  let tries = 0;
  let failure = '';
  let previousMissing = Infinity;
  let nextAt = 0;

  for (;;) {
    const read = await site.read();
    if (!read.ok) return read;
    const { view, live } = read.value;
    const { run } = view.run.spec;
    const records = new Map(view.tasks.map((task) => [task.spec.id, task]));
    const missing = requests.filter(
      (request) => !matchesRequest(request, records.get(request.task)),
    );
    const [first, ...others] = missing;
    if (first === undefined) {
      return { ok: true, value: requests.map(({ task }) => records.get(task)!) };
    }

    // Reset the retry count whenever the run has accepted more tasks.
    if (missing.length < previousMissing) {
      tries = 0;
      previousMissing = missing.length;
    }

    const progressNote = `${requests.length - missing.length} of ${requests.length} tasks are in the run; adding the file again skips them`;
    const refused = (what: string, next = nextStep('show-run', run)): Outcome<never> =>
      refuse({
        kind: 'refused',
        what,
        details: missing.length < requests.length ? [progressNote] : [],
        ...next,
      });
    const why = whyNotAdded(view.run, view.tasks, missing);
    if (why !== null) return refused(why);
    if (!live) return refused(`run ${run} was interrupted`, nextStep('resume-run', run));

    const capacity = addedTaskCapacity(view.tasks);
    if (capacity < missing.length && !wait) {
      return refused(describeFullQueue(view, capacity, missing.length), {
        next: 'add --wait to wait for room, or try again when tasks have ended',
        step: { action: 'try-again' },
      });
    }
    if (failure !== '' || tries === TRIES_MAX) {
      return refused(failure || `run ${run} did not take the request`);
    }

    if (capacity <= 0 || performance.now() < nextAt) {
      await sleep(capacity <= 0 ? PACE_MS : nextAt - performance.now());
      continue;
    }

    const combined = combineRequests(first, others.slice(0, capacity - 1));
    const answer = await send(site, 'add-task', combined);
    tries += 1;
    failure = answer ?? '';
    nextAt = performance.now() + (answer === '' ? PACE_MS : POLL_MS);
  }
}

/** Combines as many requests as fit into one, starting with the first. */
function combineRequests(first: work.AddTask, others: readonly work.AddTask[]): work.AddTask {
  const more: NonNullable<work.AddTask['more']> = [];
  let bytes = jsonByteLength(first);
  for (const { run: _run, by: _by, ...next } of others.slice(0, work.ADDED_AT_ONCE_MAX - 1)) {
    bytes += jsonByteLength(next) + 1;
    if (bytes > TASK_BYTES_MAX) break;
    more.push(next);
  }
  return more.length === 0 ? first : { ...first, more };
}

function jsonByteLength(value: object): number {
  return Buffer.byteLength(JSON.stringify(value));
}

/**
 * Sends one command. Returns '' if the run has handled it, null if no host is listening, and
 * otherwise the error message.
 */
async function send(
  site: Site,
  command: SignedCommand,
  request: work.CancelTask,
): Promise<string | null> {
  const reply = await sendSigned(site.places, command, request);
  if (reply.kind === 'no-answer') return reply.detail;
  if (reply.kind !== 'answer') return null;
  return reply.answer.ok ? '' : reply.answer.detail;
}

/**
 * Renames a task if the run already has a task with the same id but a different title. A task with
 * the same id and title keeps its id, so adding the same file twice gives the same ids.
 */
function withFreeIds(
  tasks: readonly work.TaskSpec[],
  records: readonly work.TaskRecord[],
): { specs: work.TaskSpec[]; notes: string[] } {
  const titles = new Map(records.map(({ spec }) => [spec.id.toLowerCase(), spec.title]));
  const idsInFile = new Set(tasks.map(({ id }) => id.toLowerCase()));
  const renamed = new Map<string, string>();

  const specs = tasks.map((task) => {
    const isUsedByOtherTask = (id: string): boolean =>
      titles.has(id.toLowerCase()) && titles.get(id.toLowerCase()) !== wellFormed(task.title);
    const needs = task.needs.map((need) => renamed.get(need) ?? need);
    if (!isUsedByOtherTask(task.id)) return { ...task, needs };

    let n = 2;
    while (isUsedByOtherTask(`${task.id}-${n}`) || idsInFile.has(`${task.id}-${n}`.toLowerCase())) {
      n += 1;
    }
    renamed.set(task.id, `${task.id}-${n}`);
    return { ...task, id: `${task.id}-${n}`, needs };
  });
  return {
    specs,
    notes: [...renamed].map(
      ([from, to]) => `the run has another task ${from}, so this one is ${to}`,
    ),
  };
}

function toAddTaskRequest(
  run: string,
  by: string,
  { id, title, text, needs, claims, capabilities, plan }: work.TaskSpec,
): work.AddTask {
  const request: work.AddTask = {
    run,
    task: id,
    by,
    title: wellFormed(title),
    text: wellFormed(text),
    needs,
    claims: claims.map(wellFormed),
  };
  if (capabilities !== undefined) request.capabilities = capabilities;
  if (plan !== undefined) request.plan = wellFormed(plan);
  return request;
}

function matchesRequest(request: work.AddTask, record: work.TaskRecord | undefined): boolean {
  const serializeContent = ({
    title,
    text,
    needs,
    claims,
    capabilities,
  }: Omit<work.AddTask, 'run' | 'task' | 'by'>): string =>
    JSON.stringify([title, text, needs, claims, capabilities]);
  return (
    record?.addedBy === request.by && serializeContent(record.spec) === serializeContent(request)
  );
}

/**
 * Returns why a task cannot be added, or null. The user approved only the run's original plan, so
 * an added task may not bring its own check commands, agent, directory or exemptions from review
 * (`allow`). Nor may it name a check to repair (`mends`), or be anything but user-written
 * (`given`).
 */
function whyNotAddable(
  { checks, agent, allow, mends, given, directory }: work.TaskSpec,
  runDirectory: string | undefined,
): string | null {
  const has = {
    checks: checks.length > 0,
    agent: agent !== null,
    allow: allow !== undefined,
    repairs: mends !== null,
    given: !given,
    directory: directory !== runDirectory,
  };
  const names = Object.entries(has).flatMap(([name, isSet]) => (isSet ? [name] : []));
  if (names.length === 0) return null;
  return `has ${names.join(' and ')}, which a task of a live run cannot set`;
}

function whyTooLarge(request: work.AddTask): string | null {
  const bytes = jsonByteLength(request);
  if (bytes <= TASK_BYTES_MAX) return null;
  return `has ${Math.ceil(bytes / 1000)} kB; the limit is ${Math.floor(TASK_BYTES_MAX / 1000)} kB`;
}

function describeFullQueue({ run }: RunView, capacity: number, wanted: number): string {
  const pending = `run ${run.spec.run} has ${ADDED_PENDING_MAX - capacity} added tasks that have not ended`;
  if (capacity <= 0) return `${pending}, which is the limit`;
  return `${pending}; ${wanted} more would exceed the limit of ${ADDED_PENDING_MAX}`;
}
