/**
 * The routes that start, show and stop the preview of a task. A preview lives in this server's
 * process, and ends with it.
 */
import type { Static } from 'typebox';
import { Type } from '../../../../core/protocol/index.ts';
import {
  previewTask,
  type Runs,
  type TaskPreview as Preview,
} from '../../../../operations/repo/index.ts';
import type { ApiContext } from '../../context.ts';
import { type Route, route } from '../../route.ts';
import { findTask, TASK_PARAMS } from './runs-data.ts';
import { Text } from './runs-schemas.ts';

const LOG_CHARS_MAX = 64 * 1024;
const ENDED_MAX = 32;

const TaskPreview = Type.Object(
  {
    state: Type.Enum(['none', 'starting', 'ready', 'stopped', 'idle', 'halted', 'failed']),
    url: Type.Union([Text, Type.Null()], {
      description: "Set while it is ready. It works only on the server's machine",
    }),
    commit: Text,
    command: Text,
    detail: Type.String({
      description: "Why it ended, or that it is not the task's current change",
    }),
    log: Type.String({ description: `The last ${LOG_CHARS_MAX} characters of its output` }),
    isLogCut: Type.Boolean(),
  },
  { title: 'TaskPreview' },
);
type Status = Static<typeof TaskPreview>;
type Names = Readonly<Record<'run' | 'task', string>>;

const NONE: Status = {
  state: 'none',
  url: null,
  commit: '',
  command: '',
  detail: '',
  log: '',
  isLogCut: false,
};
const SENT_BACK =
  'This is the change from before the last reply or rejection. The preview restarts with the next one.';
// The URL lets its holder use the application, so even reading needs the role.
const COMMON = {
  role: 'operator',
  params: Type.Object(TASK_PARAMS),
  response: TaskPreview,
} as const;

export const PREVIEW_ROUTES: readonly Route[] = [
  route({
    ...COMMON,
    id: 'getPreview',
    method: 'GET',
    path: '/runs/:run/tasks/:task/preview',
    summary: "The state, URL and log of a task's preview on this server",
    live: 500,
    handle: async ({ context, params }) =>
      (await previewsFor(context, params)).previews.status(params),
  }),
  route({
    ...COMMON,
    id: 'startPreview',
    method: 'POST',
    path: '/runs/:run/tasks/:task/preview',
    summary:
      "Start the application with a task's change, like `skein open --serve`, unless it is running",
    statuses: [202],
    async handle({ context, params }) {
      const { previews, runs } = await previewsFor(context, params);
      await previews.start(runs, params);
      return previews.status(params);
    },
  }),
  route({
    ...COMMON,
    id: 'stopPreview',
    method: 'POST',
    path: '/runs/:run/tasks/:task/preview/stop',
    summary: "Stop a task's preview",
    async handle({ context, params }) {
      const { previews } = await previewsFor(context, params);
      await previews.stop(params);
      return previews.status(params);
    },
  }),
];

async function previewsFor(
  context: ApiContext,
  names: Names,
): Promise<{ readonly previews: Previews; readonly runs: Runs }> {
  const { fleet: runs } = await findTask(context, names);
  return { runs, previews: await context.shared('previews', () => new Previews()) };
}

const keyOf = ({ run, task }: Names): string => `${run}/${task}`;

class Previews {
  readonly #running = new Map<string, Promise<Preview>>();
  /** Those of the running previews and of the last that ended, oldest first. */
  readonly #statuses = new Map<string, Status>();

  async status(names: Names): Promise<Status> {
    const key = keyOf(names);
    // A page may show a new change before the preview's own check has found it.
    const standing = this.#statuses.has(key)
      ? await (await this.#running.get(key)?.catch(() => undefined))?.refresh()
      : undefined;
    const status = this.#statuses.get(key) ?? NONE;
    if (standing === 'replaced' && this.#running.has(key)) {
      return { ...status, state: 'starting', url: null, commit: '' };
    }
    return standing === 'sent-back' && status.detail === ''
      ? { ...status, detail: SENT_BACK }
      : status;
  }

  async start(runs: Runs, names: Names): Promise<void> {
    const key = keyOf(names);
    if (!this.#running.has(key)) this.#running.set(key, this.#launch(runs, names));
    await this.#running.get(key);
  }

  stop(names: Names): Promise<void> {
    return stopAndWait(this.#running.get(keyOf(names)));
  }

  async close(): Promise<void> {
    await Promise.all([...this.#running.values()].map(stopAndWait));
  }

  async #launch(runs: Runs, names: Names): Promise<Preview> {
    const key = keyOf(names);
    const status: Status = { ...NONE, state: 'starting' };
    const log = (text: string): void => {
      status.isLogCut ||= status.log.length + text.length > LOG_CHARS_MAX;
      status.log = (status.log + text).slice(-LOG_CHARS_MAX);
    };
    const preview = await previewTask(runs, names.run, names.task, {
      log,
      onStart({ commit, command, url }) {
        Object.assign(status, { state: 'starting', url: null, commit, command });
        void url.then(
          (address) => address !== null && Object.assign(status, { state: 'ready', url: address }),
        );
      },
    }).catch((error: unknown) => {
      this.#running.delete(key);
      throw error;
    });

    this.#statuses.delete(key);
    const ended = [...this.#statuses.keys()].filter((other) => !this.#running.has(other));
    for (const old of ended.slice(0, -ENDED_MAX)) this.#statuses.delete(old);
    this.#statuses.set(key, status);

    void preview.ended.then(({ reason, detail }) => {
      this.#running.delete(key);
      return Object.assign(status, { state: reason, url: null, detail });
    });
    return preview;
  }
}

async function stopAndWait(starting: Promise<Preview> | undefined): Promise<void> {
  const preview = await starting?.catch(() => undefined);
  preview?.stop();
  await preview?.ended;
}
