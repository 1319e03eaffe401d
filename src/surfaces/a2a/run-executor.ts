/**
 * Executes Agent2Agent (A2A) tasks one at a time, each as a `skein run` in a child process. `Calls`
 * starts such `skein` commands. A `Call` is one of them, and its `document` is the command's JSON
 * output.
 *
 *   submitted ──▶ working (began) ──▶ working (run 12) ──▶ completed | failed | canceled
 *
 * Every status is stored before it is sent to the client, so unfinished tasks survive a restart or
 * a crash, in order. A task's stored metadata decides how it recovers:
 * - With a `run` number, the server waits for that run or resumes it.
 * - With only `began`, a child process was started, but its run is unknown. The server looks for
 *   that run while the child is alive.
 * - With neither, the task is queued again.
 */
import { execFile } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import type { Message, Part, Task } from '@a2a-js/sdk';
import type {
  AgentExecutionEvent,
  AgentExecutor,
  DefaultExecutionEventBusManager,
  ExecutionEventBus,
  RequestContext,
  TaskStore,
} from '@a2a-js/sdk/server';
import { parseJson } from '../../core/kernel/parse-json.ts';
import { exitText } from '../../core/structures/plain-names.ts';
import { isAlive, type SurfaceRecords, type ProcessIdentity } from '../../platform/index.ts';
import { type Call, type Calls, encodeTasks } from '../shared/calls.ts';
import type { RunSummary } from '../shared/schema.ts';

const WAITING_MAX = 100;
const PATCH_BYTES_MAX = 8 * 1024 * 1024;
const RETENTION_MS = 7 * 24 * 60 * 60 * 1000; // how long a finished task can still be queried
const POLL_MS = 1000;

export type Sdk = typeof import('@a2a-js/sdk') & typeof import('@a2a-js/sdk/server');

/** A durable task store for the SDK's request handler. */
export class DurableTaskStore implements TaskStore {
  readonly #records: SurfaceRecords;
  readonly #sdk: Sdk;
  readonly #memory: TaskStore;
  readonly #written = new Map<string, string>();

  constructor(records: SurfaceRecords, sdk: Sdk) {
    this.#records = records;
    this.#sdk = sdk;
    // The callback names a task's owner. All tasks get the same one, so any client with the token
    // sees them all.
    this.#memory = new sdk.InMemoryTaskStore(() => '');
  }

  /**
   * Loads the stored tasks, deletes the expired ones, and returns the unfinished ones in order of
   * arrival (`metadata.came`).
   */
  async unfinished(): Promise<readonly Task[]> {
    const unfinishedTasks: Task[] = [];
    // `before` has the records that were already stored when this process opened them.
    for (const [key, value] of this.#records.before) {
      const task = this.#sdk.Task.fromJSON(value);
      const at = Date.parse(task.status?.timestamp ?? '');
      if (this.#isFinished(task) && !(at > Date.now() - RETENTION_MS)) {
        await this.#records.put(key, null);
      } else {
        await this.#memory.save(task, new this.#sdk.ServerCallContext());
      }
      if (!this.#isFinished(task)) unfinishedTasks.push(task);
    }
    const arrivalKey = ({ metadata }: Task): string => String(metadata?.['came']);
    return unfinishedTasks.toSorted((a, b) => (arrivalKey(a) < arrivalKey(b) ? -1 : 1));
  }

  #isFinished({ status }: Task): boolean {
    const { TaskState } = this.#sdk;
    return (
      status?.state !== TaskState.TASK_STATE_SUBMITTED &&
      status?.state !== TaskState.TASK_STATE_WORKING
    );
  }

  readonly save: TaskStore['save'] = async (task, context) => {
    const value = this.#sdk.Task.toJSON(task) as Parameters<SurfaceRecords['put']>[1];
    const written = JSON.stringify(value);
    // Skips an unchanged task. Each listener to a task saves every event, so the same state arrives
    // several times.
    if (this.#written.get(task.id) !== written) await this.#records.put(task.id, value);
    this.#written.set(task.id, written);
    await this.#memory.save(task, context);
  };

  readonly load: TaskStore['load'] = (id, context) => this.#memory.load(id, context);
  readonly list: TaskStore['list'] = (asked, context) => this.#memory.list(asked, context);
}

export interface RunExecutorOptions {
  readonly sdk: Sdk;
  readonly calls: Calls;
  /** The command-line flags of every run, which set its agents and limits. */
  readonly flags: readonly string[];
  readonly tasks: DurableTaskStore;
  readonly buses: DefaultExecutionEventBusManager;
}

/** The SDK's executor, which queues tasks and runs them. */
export class RunExecutor implements AgentExecutor {
  readonly #options: RunExecutorOptions;
  /** The running task and the queued ones, by id. */
  readonly #tasks = new Map<
    string,
    { readonly done: Promise<void>; readonly cancel: AbortController }
  >();
  #queueTail: Promise<unknown> = Promise.resolve();
  #isEnding = false;

  constructor(options: RunExecutorOptions) {
    this.#options = options;
  }

  async execute(
    { taskId, contextId, userMessage, task: known }: RequestContext,
    bus: ExecutionEventBus,
  ): Promise<void> {
    const { AgentEvent, TaskState } = this.#options.sdk;
    const publisher = new TaskPublisher(this.#options, { taskId, contextId }, bus);
    // The message is a follow-up to an existing task, which is not supported.
    if (known?.status !== undefined) {
      const statusText =
        'a task cannot be changed after it is submitted: cancel it, or send a new task';
      await publisher.status(known.status.state, statusText);
      // Waits for the existing task to end. If `execute` returned now, the SDK would consider that
      // task finished. It would disconnect the task's listeners, and a later cancellation would
      // mark the task as cancelled without calling `cancelTask`.
      return this.#tasks.get(taskId)?.done;
    }
    const timestamp = new Date().toISOString();
    const status = { state: TaskState.TASK_STATE_SUBMITTED, message: undefined, timestamp };
    const metadata = { came: `${timestamp} ${taskId}` };
    await publisher.publish(
      AgentEvent.task({
        id: taskId,
        contextId,
        status,
        artifacts: [],
        history: [userMessage],
        metadata,
      }),
    );
    const taskText = messageText(userMessage);
    if (taskText === '') {
      return publisher.status(
        TaskState.TASK_STATE_REJECTED,
        'the message has no text part: describe the task in plain text',
      );
    }
    if (
      userMessage.parts.some(({ content }) => content?.$case === 'url' || content?.$case === 'raw')
    ) {
      return publisher.status(
        TaskState.TASK_STATE_REJECTED,
        'file parts are not supported: send their content as text',
      );
    }
    if (this.#tasks.size >= WAITING_MAX) {
      return publisher.status(
        TaskState.TASK_STATE_REJECTED,
        `the queue is full (${WAITING_MAX} tasks): retry later`,
      );
    }
    await this.#enqueue(taskId, publisher, () => this.#start(taskId, taskText, publisher));
  }

  /** Continues the tasks that an earlier process accepted, and returns their number. */
  async restore(): Promise<number> {
    const { tasks, buses, sdk } = this.#options;
    const unfinishedTasks = await tasks.unfinished();
    for (const { id, contextId, history, metadata } of unfinishedTasks) {
      const context = new sdk.ServerCallContext();
      const bus = buses.createOrGetByTaskId(id, context);
      const publisher = new TaskPublisher(this.#options, { taskId: id, contextId }, bus);
      const taskText = messageText(history[0]!);
      const { began, run } = (metadata ?? {}) as {
        readonly began?: RunStart;
        readonly run?: string;
      };
      const begin = async (signal: AbortSignal): Promise<Call> => {
        signal.addEventListener('abort', () => stop(began?.by ?? null));
        const existingRun =
          run ?? (began === undefined ? null : await this.#findStartedRun(id, began, publisher));
        return existingRun === null
          ? this.#start(id, taskText, publisher)
          : this.#continueRun(existingRun, publisher);
      };
      // Report errors as the SDK's handler does for a task that it started.
      const failed = (error: Error): Promise<void> =>
        publisher.status(sdk.TaskState.TASK_STATE_FAILED, error.message);
      void this.#enqueue(id, publisher, begin)
        .catch(failed)
        .finally(() => {
          bus.finished();
          buses.cleanupByTaskId(id, context);
        });
    }
    return unfinishedTasks.length;
  }

  /** Stops starting tasks. Unfinished ones stay stored for the next process. */
  end(): void {
    this.#isEnding = true;
  }

  /**
   * Queues a task behind the others, and resolves when it has ended. Cancelling a queued task ends
   * it at once.
   */
  async #enqueue(
    id: string,
    publisher: TaskPublisher,
    begin: (signal: AbortSignal) => Promise<Call>,
  ): Promise<void> {
    const cancel = new AbortController();
    const { signal } = cancel;
    const done = Promise.race([this.#queueTail, once(signal, 'abort')]).then(async () => {
      if (!this.#isEnding && !signal.aborted) await this.#runTask(signal, publisher, begin);
      if (signal.aborted) await publisher.status(this.#options.sdk.TaskState.TASK_STATE_CANCELED);
    });
    this.#tasks.set(id, { done, cancel });
    this.#queueTail = this.#queueTail.then(() => done).catch(() => {});
    try {
      await done;
    } finally {
      this.#tasks.delete(id);
    }
  }

  /**
   * Starts or continues the task's run with `begin`, and waits for it. Then publishes the patch,
   * the summary and the final status.
   */
  async #runTask(
    signal: AbortSignal,
    publisher: TaskPublisher,
    begin: (signal: AbortSignal) => Promise<Call>,
  ): Promise<void> {
    const { AgentEvent, TaskState } = this.#options.sdk;
    const call = await begin(signal);
    signal.addEventListener('abort', call.stop);
    if (signal.aborted) call.stop();
    const document = parseJson(await call.document, null) as
      | RunSummary
      | { readonly schema: 'skein.problem.v1'; readonly what: string }
      | null;
    if (signal.aborted || this.#isEnding) return;
    if (document === null || document.schema !== 'skein.run-summary.v1') {
      return publisher.status(
        TaskState.TASK_STATE_FAILED,
        document === null ? 'the run exited without a result' : document.what,
      );
    }
    const diff = document.landed === 0 ? undefined : await readPatch(document);
    const patch =
      typeof diff === 'string' ? [text(diff, 'text/x-patch', `skein-${document.run}.patch`)] : [];
    const report: Part = {
      content: { $case: 'data', value: document },
      metadata: undefined,
      filename: '',
      mediaType: 'application/json',
    };
    const about = { name: `run ${document.run}`, description: exitText(document.exit.why) };
    const artifact = {
      artifactId: `run-${document.run}`,
      ...about,
      parts: [...patch, report],
      metadata: {},
      extensions: [],
    };
    await publisher.publish(
      AgentEvent.artifactUpdate({
        ...publisher.ids,
        artifact,
        append: false,
        lastChunk: true,
        metadata: {},
      }),
    );
    await publisher.status(
      document.landed > 0 ? TaskState.TASK_STATE_COMPLETED : TaskState.TASK_STATE_FAILED,
      diff === null
        ? `${outcomeText(document)}\n${omittedPatchText(document)}`
        : outcomeText(document),
    );
  }

  async #start(id: string, taskText: string, publisher: TaskPublisher): Promise<Call> {
    const { calls, flags } = this.#options;
    const at = new Date().toISOString();
    // The child waits for its task on stdin, and gets it only after the child's process identity is
    // stored. If the server crashes before that, no run starts. If it crashes afterwards,
    // `#findStartedRun` can find the run.
    const taskInput = async (by: ProcessIdentity | null): Promise<string> => {
      await publisher.working('', { began: { at, by } });
      return encodeTasks([taskText], [runTaskId(id)]);
    };
    return publisher.follow(calls.start(['run', '-', ...flags], publisher.onRunEvent, taskInput));
  }

  /**
   * Finds the run that was started for a task, if the server stopped before learning its number.
   * Returns null if none was started.
   */
  async #findStartedRun(
    id: string,
    { at, by }: RunStart,
    publisher: TaskPublisher,
  ): Promise<string | null> {
    for (let polls = 0; ; polls++) {
      // Checked first: the child may start its run and exit while the runs are read.
      const mayStillStart = by !== null && isAlive(by);
      const { runs = [] } = (await this.#runCommand(['runs'])) as {
        readonly runs?: readonly { run: string; startedAt: string }[];
      };
      for (const { run, startedAt } of runs) {
        if (startedAt < at) continue;
        const { tasks = [] } = (await this.#runCommand([
          'runs',
          'show',
          run,
        ])) as Partial<RunSummary>;
        if (tasks.some((task) => task.id === runTaskId(id))) return run;
      }
      if (!mayStillStart) return null;
      if (polls === 0) {
        await publisher.working('waiting for the run that was started before the server restarted');
      }
      await sleep(POLL_MS, undefined, { ref: false });
    }
  }

  /** Continues an existing run: waits while it is live, then reads its result or resumes it. */
  async #continueRun(run: string, publisher: TaskPublisher): Promise<Call> {
    const { calls, flags } = this.#options;
    // The server may have been restarted with another daily budget, which then replaces the run's.
    const resumeFlags = flags.filter(
      (flag) => flag.startsWith('--max-cost-day=') || flag === '--no-sandbox',
    );
    await publisher.working(`resuming run ${run}`, { run });
    for (;;) {
      const { state, summary } = (await this.#runCommand(['status', run])) as {
        state?: string;
        summary?: RunSummary;
      };
      if (state !== 'live') {
        const isOver =
          summary?.phase === 'finished' ||
          (summary?.phase === 'stopped' && !INTERRUPTED.has(summary.reason));
        return isOver
          ? calls.start(['runs', 'show', run])
          : calls.start(['resume', run, ...resumeFlags], publisher.onRunEvent);
      }
      await sleep(POLL_MS, undefined, { ref: false });
    }
  }

  async #runCommand(args: readonly string[]): Promise<object> {
    return parseJson(await this.#options.calls.start(args).document) ?? {};
  }

  readonly cancelTask = async (taskId: string): Promise<void> => {
    this.#tasks.get(taskId)?.cancel.abort();
  };
}

/** When a run was started for a task, and by which process. */
interface RunStart {
  readonly at: string;
  readonly by: ProcessIdentity | null;
}

/** Stops the process of a run that an earlier server started. */
function stop(by: ProcessIdentity | null): void {
  try {
    if (by !== null && isAlive(by)) process.kill(by.pid, 'SIGTERM');
  } catch {
    // The process has just exited.
  }
}

/**
 * Stop reasons that mean that a run was only interrupted. Such a run is resumed, instead of being
 * reported as the task's result.
 */
const INTERRUPTED: ReadonlySet<string> = new Set(['drained', 'killed']);

/**
 * Each A2A task becomes a run with a single task. Returns the id of that task, by which the run can
 * be found again.
 */
function runTaskId(id: string): string {
  return `a2a-${id.replace(/[^0-9A-Za-z]/g, '').slice(0, 12)}`;
}

/** Publishes the events of one task in order. Each is stored before it is sent to the listeners. */
class TaskPublisher {
  readonly ids: { readonly taskId: string; readonly contextId: string };
  readonly #sdk: Sdk;
  readonly #resultManager: { processEvent(event: AgentExecutionEvent): Promise<void> };
  readonly #bus: ExecutionEventBus;
  #lastPublish: Promise<void> = Promise.resolve();

  constructor(
    { sdk, tasks }: RunExecutorOptions,
    ids: TaskPublisher['ids'],
    bus: ExecutionEventBus,
  ) {
    this.ids = ids;
    this.#sdk = sdk;
    this.#resultManager = new sdk.ResultManager(tasks, new sdk.ServerCallContext());
    this.#bus = bus;
  }

  publish(event: AgentExecutionEvent): Promise<void> {
    this.#lastPublish = this.#lastPublish.then(async () => {
      await this.#resultManager.processEvent(event);
      this.#bus.publish(event);
    });
    return this.#lastPublish;
  }

  status(
    state: number,
    statusText = '',
    metadata: Readonly<Record<string, unknown>> = {},
  ): Promise<void> {
    const { AgentEvent, Role } = this.#sdk;
    const parts = {
      messageId: randomUUID(),
      role: Role.ROLE_AGENT,
      parts: [text(statusText)],
      ...this.ids,
    };
    const message =
      statusText === ''
        ? undefined
        : { ...parts, extensions: [], metadata: {}, referenceTaskIds: [] };
    const status = { state, message, timestamp: new Date().toISOString() };
    return this.publish(AgentEvent.statusUpdate({ ...this.ids, status, metadata }));
  }

  working(statusText: string, metadata?: Readonly<Record<string, unknown>>): Promise<void> {
    return this.status(this.#sdk.TaskState.TASK_STATE_WORKING, statusText, metadata);
  }

  /** Turns the progress events of the run into status updates. */
  readonly onRunEvent = (_line: string, event: object | null): void => {
    const statusText = event === null ? '' : formatProgress(event as RunEvent);
    if (statusText !== '') void this.working(statusText);
  };

  /** Stores the run's number as soon as it is known. */
  follow(call: Call): Call {
    void call.run.then((run) => this.working('', { run }));
    return call;
  }
}

type RunEvent = { readonly type: string } & Readonly<
  Record<'task' | 'agent' | 'outcome' | 'commit', string>
>;

/** The status text for a run event that matters to a waiting client, or '' for any other. */
function formatProgress({ type, agent, outcome, commit }: RunEvent): string {
  if (type === 'attempt-started') return `${agent} started an attempt`;
  if (type === 'attempt-ended') {
    return `attempt by ${agent} ended: ${outcome === 'refused' ? 'rejected' : outcome}`;
  }
  return type === 'landed' ? `ready as ${commit}` : '';
}

/**
 * The final status text. The client cannot run Skein's commands, so a question or a held change is
 * explained in full.
 */
function outcomeText({ run, tasks, exit }: RunSummary): string {
  const asking = tasks.find(({ state }) => state === 'needs-input');
  if (asking !== undefined) {
    return `The agent made no change, and asks:\n${asking.lastMessage}\nSend the task again with the answer, or ${asking.next}`;
  }
  const held = tasks.find(({ state }) => state === 'held');
  if (held === undefined) return exitText(exit.why);
  return [
    'The change is not ready, because it needs review:',
    ...(held.needsReview ?? []).map(({ kind, detail }) => `- ${kind}: ${detail}`),
    `It is kept in run ${run}. Only a person with access to the repository can approve it (skein review ${run}). Sending the task again starts a new run.`,
  ].join('\n');
}

/** The text parts, followed by the data parts as JSON. Empty if there is no text. */
function messageText({ parts }: Message): string {
  const words = parts.flatMap(({ content }) => (content?.$case === 'text' ? content.value : []));
  const data = parts.flatMap(({ content }) =>
    content?.$case === 'data' ? JSON.stringify(content.value) : [],
  );
  const task = words.join('\n').trim();
  return task === '' ? '' : [task, ...data].join('\n\n');
}

function text(value: string, mediaType = 'text/plain', filename = ''): Part {
  return { content: { $case: 'text', value }, metadata: undefined, filename, mediaType };
}

function omittedPatchText({ base, tip }: RunSummary): string {
  const command = `git diff --binary ${base.commit} ${tip.commit}`;
  return `The patch is not attached, because it exceeds ${PATCH_BYTES_MAX / 2 ** 20} MiB. In the repository, run: ${command}`;
}

/** Resolves with null if the patch is too large. */
async function readPatch({ repository, base, tip }: RunSummary): Promise<string | null> {
  const range = ['diff', '--binary', '--no-ext-diff', '--no-textconv', base.commit, tip.commit];
  try {
    return (
      await promisify(execFile)('git', range, { cwd: repository, maxBuffer: PATCH_BYTES_MAX })
    ).stdout;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ERR_CHILD_PROCESS_STDIO_MAXBUFFER') return null;
    throw error;
  }
}
