/**
 * The routes that change a run of coding agents. They add, cancel and reply to a task, approve or
 * reject a held change, and land the run. *Landing a run* brings its commits to the user's
 * checked-out branch.
 *
 * Replying, approving, rejecting and landing may have to open the run and execute its checks, so
 * they run as CLI commands in child processes. In this file, `view` has the records of one run.
 */
import { randomUUID } from 'node:crypto';
import type { Static } from 'typebox';
import type { work } from '../../../../features/runs/contracts/index.ts';
import { READY, RUNNABLE } from '../../../../features/runs/contracts/stored-names.ts';
import { Type } from '../../../../core/protocol/index.ts';
import { taskLabel } from '../../../shared/task-evidence.ts';
import type { ApiContext } from '../../context.ts';
import { runDetached } from '../../detached-commands.ts';
import { ApiError, unwrap } from '../../errors.ts';
import { type Route, route } from '../../route.ts';
import { TASKS } from '../inbox/inbox.ts';
import { formatReply, RunReply } from './review-replies.ts';
import { UPLOAD_BYTES_MAX, withUploadedImages } from './uploaded-images.ts';
import {
  deliveryReader,
  findRun,
  findTask,
  RUN_PARAMS,
  TASK_PARAMS,
  displayedTaskState,
} from './runs-data.ts';
import { readPlaces } from './runs-places.ts';
import { Count, LABELLED, orNull, Place, Text, Texts, Verdicts } from './runs-schemas.ts';

const closed = { additionalProperties: false } as const;
const TaskState = Type.Object({ id: Text, state: Text, detail: Text }, { title: 'TaskState' });
export const Edited = Type.Object({ run: Text, task: TaskState }, { title: 'EditedTask' });
/**
 * The fields that describe a landing: `branch` moves `from` one commit `to` another, and `how`
 * names the method.
 */
const OnlyTask = Type.Optional(
  Type.String({ description: 'Only this task, with its follow-ups and the tasks that it needs' }),
);
const LeftOut = Type.Object(
  {
    task: Text,
    title: Text,
    reason: Type.Enum([
      'dismissed',
      'correction-pending',
      'not-corrected',
      'needs-left-out',
      'unfinished',
    ]),
    detail: Type.String({ description: 'The reason in words' }),
  },
  { title: 'LeftOutTask' },
);
const LANDING = {
  branch: Text,
  how: Text,
  from: Text,
  to: Text,
  tasks: Texts,
  leftOut: Type.Array(LeftOut),
  notes: Texts,
};
const Landed = Type.Object({ ...LANDING, verdicts: Verdicts }, { title: 'LandedRun' });

function decisionRoute(decision: 'approve' | 'reject', summary: string): Route {
  return route({
    id: `${decision}Change`,
    method: 'POST',
    path: `/runs/:run/tasks/:task/${decision}`,
    summary,
    role: 'approver',
    params: Type.Object(TASK_PARAMS),
    body: Type.Object(
      {
        change: Type.String({
          pattern: '^[0-9a-f]{40,64}$',
          description: 'The commit that was reviewed. Fails if the task holds another',
        }),
        comment: Type.Optional(
          Type.String({ maxLength: 8000, description: 'A rejection needs one' }),
        ),
      },
      closed,
    ),
    response: Type.Object({ ...Edited.properties, decision: Text, next: Texts }),
    async handle({ context, person, params, body }) {
      const { task: held } = await findTask(context, params);
      const { run } = params;
      const message = (body.comment ?? '').trim() === '' ? [] : [`--message=${body.comment}`];
      const args = [
        decision,
        '--local',
        `--change=${body.change}`,
        ...message,
        '--',
        run,
        params.task,
      ];
      if (decision === 'reject') {
        // If the run has ended, the command resumes it, as for a reply.
        return runDetached(context, {
          person,
          args,
          effect: () => findRejection(context, run, held, body.comment ?? ''),
        });
      }
      const { tasks, next } = await context.command<{
        tasks: Static<typeof TaskState>[];
        next: string[];
      }>(person, args);
      const { id, state, detail } = tasks[0]!;
      return { run, decision, task: { id, state, detail }, next };
    },
  });
}

/**
 * The response to a rejection, once the run has recorded it. `held` is the task before the request.
 */
async function findRejection(
  context: ApiContext,
  run: string,
  held: work.TaskRecord,
  comment: string,
) {
  const { view, live, task } = await findTask(context, { run, task: held.spec.id });
  const attempt = task.attempts.find(
    ({ fence: attemptNumber }) =>
      held.state === 'held' && attemptNumber === held.attempts.at(-1)?.fence,
  );
  const isRejected = attempt?.violations.some(
    ({ rule, detail }) =>
      rule === 'rejected-in-review' && comment.toWellFormed().startsWith(detail),
  );
  if (isRejected !== true) return undefined;

  const isWaiting = task.state === RUNNABLE && (!live || view.run.phase === 'draining');
  const next = [`skein ${isWaiting ? 'resume' : 'status'} ${run}`];
  return {
    run,
    decision: 'reject',
    task: { id: task.spec.id, state: task.state, detail: task.detail },
    next,
  };
}

/** The task that has received the reply with this id, or undefined if none has yet. */
export async function findRepliedTask(
  context: ApiContext,
  run: string,
  id: string,
): Promise<Static<typeof Edited> | undefined> {
  const { tasks } = (await findRun(context, run)).view;
  const found = tasks.findLast(({ messages = [] }) =>
    messages.some((message) => message.id === id),
  );
  return found && { run, task: { id: found.spec.id, state: found.state, detail: found.detail } };
}

export const RUN_ACTION_ROUTES: readonly Route[] = [
  decisionRoute(
    'approve',
    'Approve a held change. It is checked again, and is ready if the state is `landed`',
  ),
  decisionRoute(
    'reject',
    "Reject a held change, and start the task's next attempt with the comment. A run that has ended continues",
  ),
  route({
    id: 'addTask',
    method: 'POST',
    path: '/runs/:run/tasks',
    summary: "Add a task to a live run. It uses the run's agents, checks and limits",
    role: 'operator',
    params: Type.Object(RUN_PARAMS),
    body: Type.Object(
      {
        title: Text,
        text: Type.Optional(Text),
        needs: Type.Optional(
          Type.Array(Text, { description: 'Ids of tasks that must be ready first' }),
        ),
        files: Type.Optional(
          Type.Array(Text, {
            description: 'Globs of the paths that it may change. They waive no review',
          }),
        ),
        capabilities: Type.Optional(
          Type.Array(Text, { description: 'What the task requires of its agent' }),
        ),
      },
      closed,
    ),
    response: Edited,
    statuses: [201],
    async handle({ context, person, params: { run }, body }) {
      const { fleet: runs } = await findRun(context, run);
      const added = await runs.addTask(run, body, { by: person.name });
      if (!added.ok && added.problem.kind === 'usage') {
        throw new ApiError(422, 'invalid-request', added.problem.what, added.problem);
      }
      const { spec, state, detail } = unwrap(added);
      return { run, task: { id: spec.id, state, detail } };
    },
  }),
  route({
    id: 'replyToTask',
    method: 'POST',
    path: '/runs/:run/tasks/:task/reply',
    summary:
      "Send a message and line comments to a task's agent. A run that has ended continues under its own limits",
    role: 'operator',
    params: Type.Object(TASK_PARAMS),
    body: RunReply,
    bodyBytesMax: UPLOAD_BYTES_MAX,
    response: Edited,
    async handle({ context, person, params, body }) {
      const text = formatReply(body);
      const message = text === '' ? [] : [`--message=${text}`];
      const id = body.id ?? randomUUID();
      const { run, task } = params;
      await findTask(context, params);
      // If the run has ended, the command resumes it, and does not exit until the run ends again.
      return withUploadedImages(body.images, (attach) =>
        runDetached(context, {
          person,
          args: ['reply', '--no-edits', `--id=${id}`, ...message, ...attach, '--', run, task],
          effect: () => findRepliedTask(context, run, id),
        }),
      );
    },
  }),
  route({
    id: 'cancelTask',
    method: 'POST',
    path: '/runs/:run/tasks/:task/cancel',
    summary: 'Cancel one task of a live run for good',
    role: 'operator',
    params: Type.Object(TASK_PARAMS),
    response: Edited,
    async handle({ context, person, params }) {
      const { fleet: runs } = await findTask(context, params);
      const task = unwrap(await runs.cancelTask(params.run, params.task, { by: person.name }));
      return {
        run: params.run,
        task: { id: params.task, state: displayedTaskState(task), detail: task.detail },
      };
    },
  }),
  route({
    id: 'planLanding',
    method: 'GET',
    path: '/runs/:run/landing',
    summary: 'Show what landing the run would do to the branch that is checked out',
    role: 'viewer',
    params: Type.Object(RUN_PARAMS),
    query: Type.Object({
      task: OnlyTask,
      resolve: Type.Optional(
        Type.Boolean({
          description: "Plan for the tasks' agents to resolve conflicts, instead of refusing them",
        }),
      ),
    }),
    response: Type.Object(
      {
        ...LANDING,
        plan: orNull(
          Type.String({
            description: 'Pass it to land. Null if the branch has these changes already',
          }),
        ),
        unfinished: Count,
        conflicts: Type.Optional(
          Type.Array(Text, {
            description:
              'Set if landing this plan may start an agent. It has the first known conflict',
          }),
        ),
        changes: Type.Array(
          Type.Object({
            task: Text,
            follows: Type.Optional(Text),
            title: Text,
            ...LABELLED,
            place: orNull(Place),
          }),
          {
            description: 'The evidence for each of `tasks`',
          },
        ),
      },
      { title: 'LandingPlan' },
    ),
    async handle({ context, params: { run }, query }) {
      const { task: only } = query;
      const { fleet: runs } = await (only === undefined
        ? findRun(context, run)
        : findTask(context, { run, task: only }));
      const options = { dryRun: true, withNeeds: true, plansResolution: query.resolve === true };
      const {
        branch,
        how,
        from,
        to,
        tasks,
        leftOut,
        notes = [],
        plan = null,
        conflicts,
      } = unwrap(await runs.land(run, only === undefined ? [] : [only], options));
      // Read the run and its branch after the plan, which may include a commit that is only a
      // moment old.
      const { view } = await findRun(context, run);
      (await deliveryReader(context)).refresh();
      const places = await readPlaces(context, run);
      const records = new Map(view.tasks.map((task) => [task.spec.id, task]));
      const changes = tasks.map((task) => {
        const record = records.get(task);
        const { label, unchecked } =
          record?.state === READY ? taskLabel(record) : { label: null, unchecked: [] };
        return {
          task,
          ...(record?.follows && { follows: record.follows }),
          title: record?.spec.title ?? task,
          label: label ?? 'unverified',
          unchecked,
          place: places.placeOf(task),
        };
      });
      const unfinished = leftOut.filter(({ reason }) => reason === 'unfinished').length;
      return {
        branch,
        how,
        from,
        to,
        tasks,
        leftOut,
        notes,
        plan,
        unfinished,
        changes,
        ...(conflicts && { conflicts }),
      };
    },
  }),
  route({
    id: 'landRun',
    method: 'POST',
    path: '/runs/:run/land',
    summary: 'Check the planned commits again and move the branch. Fails if the plan has changed',
    role: 'approver',
    params: Type.Object(RUN_PARAMS),
    body: Type.Object({ plan: Type.String({ pattern: '^[0-9a-f]{16}$' }), task: OnlyTask }, closed),
    response: Landed,
    async handle({ context, person, params: { run }, body }) {
      const { plan, task } = body;
      await (task === undefined ? findRun(context, run) : findTask(context, { run, task }));
      const args = [
        'land',
        `--plan=${plan}`,
        '--with-needs',
        '--',
        run,
        ...(task === undefined ? [] : [task]),
      ];
      const landed = await TASKS.change(context, () =>
        context.command<Static<typeof Landed>>(person, args),
      );
      // The checked-out branch has moved, so the cached state of what has reached it is stale.
      (await deliveryReader(context)).refresh();
      const { branch, how, from, to, tasks, leftOut, notes, verdicts } = landed;
      return { branch, how, from, to, tasks, leftOut, notes, verdicts };
    },
  }),
];
