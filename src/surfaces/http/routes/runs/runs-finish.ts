/**
 * The routes that finish a task in other ways than landing it: a pull request, a dismissal, and
 * another candidate.
 */
import { randomUUID } from 'node:crypto';
import { Type } from '../../../../core/protocol/index.ts';
import type { TaskPullRequest } from '../../../../features/runs/index.ts';
import { runDetached } from '../../detached-commands.ts';
import { ApiError } from '../../errors.ts';
import { type Route, route } from '../../route.ts';
import { TASKS } from '../inbox/inbox.ts';
import { Edited, findRepliedTask } from './runs-actions.ts';
import { findTask, TASK_PARAMS } from './runs-data.ts';
import { Count, Text } from './runs-schemas.ts';

export const FINISH_ROUTES: readonly Route[] = [
  route({
    id: 'publishTask',
    method: 'POST',
    path: '/runs/:run/tasks/:task/pull-request',
    summary: 'Open or update the pull request of a ready task, like `skein pr`',
    role: 'approver',
    params: Type.Object(TASK_PARAMS),
    response: Type.Object({ url: Text }, { title: 'PublishedTask' }),
    async handle({ context, person, params }) {
      await findTask(context, params);
      const published = await context.command<TaskPullRequest>(person, [
        'pr',
        '--',
        params.run,
        params.task,
      ]);
      if (published.published) return { url: published.url };
      const { why, problem, commands } = published;
      const details =
        commands.length === 0
          ? []
          : ['To open it yourself, run this in the repository:', ...commands];
      throw new ApiError(
        409,
        'refused',
        `no pull request was opened: ${why}`,
        problem ?? { details },
      );
    },
  }),
  route({
    id: 'dismissTask',
    method: 'POST',
    path: '/runs/:run/tasks/:task/dismiss',
    summary: 'Set aside a task that is ready, is held, has failed or asks a question',
    role: 'operator',
    params: Type.Object(TASK_PARAMS),
    response: Edited,
    async handle({ context, person, params }) {
      const { run, task } = params;
      const { state, detail } = (await findTask(context, params)).task;
      await TASKS.change(context, () =>
        context.command(person, ['task', `--run=${run}`, '--', 'dismiss', task]),
      );
      return { run, task: { id: task, state, detail } };
    },
  }),
  route({
    id: 'pickAttempt',
    method: 'POST',
    path: '/runs/:run/tasks/:task/attempts/:attempt/pick',
    summary:
      "Replace the task's change with that of another attempt. Answers with the task in which the work continues",
    role: 'approver',
    params: Type.Object({ ...TASK_PARAMS, attempt: Count }),
    response: Edited,
    async handle({ context, person, params }) {
      const { run, task, attempt } = params;
      await findTask(context, params);
      const id = randomUUID();
      const args = ['reply', `--attempt=${attempt}`, `--id=${id}`, '--', run, task];
      return runDetached(context, {
        person,
        args,
        effect: () => findRepliedTask(context, run, id),
      });
    },
  }),
];
