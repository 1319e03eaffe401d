/**
 * The routes for reviewing a task of a fleet's coding agent, on whichever node it runs. A reply or
 * an approval is sent to the fleet as a message.
 */
import type { Static } from 'typebox';
import {
  evidenceLines,
  objectionSections,
} from '../../../../features/runs/verdict/evidence-display.ts';
import { diffMarks } from '../../../shared/diff-marks.ts';
import { fleetTaskLabel } from '../../../shared/task-evidence.ts';
import { labelText } from '../../../../features/runs/contracts/completion.ts';
import { Type } from '../../../../core/protocol/index.ts';
import {
  buildContinuationMessage,
  type FoundTask,
  requireFleet,
} from '../../../../operations/index.ts';
import type { ApiContext } from '../../context.ts';
import { ApiError, notFound } from '../../errors.ts';
import { sendMessage } from '../../fleet-requests.ts';
import { type Route, route } from '../../route.ts';
import { fleetTaskReader } from './fleet-tasks-data.ts';
import {
  Diff,
  DIFF_QUERY,
  Files,
  FilesQuery,
  pageOfDiff,
  pageOfFiles,
} from '../runs/review-diffs.ts';
import { formatReply, Reply } from '../runs/review-replies.ts';
import { allDigests } from '../runs/runs-data.ts';
import { fleetTaskPlace } from '../runs/runs-places.ts';
import {
  Count,
  FleetTaskName,
  LABELLED,
  orNull,
  Place,
  Reasons,
  Text,
  Ticket,
  Objection,
} from '../runs/runs-schemas.ts';

const PATH = '/fleets/:fleet/coding-agents/:agent/tasks/:task';
const Commit = Type.String({ pattern: '^[0-9a-f]{40,64}$' });
const TaskParams = Type.Object(FleetTaskName.properties);
const ChangeParams = Type.Object({ ...TaskParams.properties, change: Commit });
const Sent = Type.Object(
  { id: Type.String({ description: 'The message that continues the task' }) },
  { title: 'TaskContinuation' },
);

const FleetTask = Type.Object(
  {
    title: Text,
    text: Text,
    state: Type.String({ description: 'working, needs-input, held, landed or not-done' }),
    message: Type.String({
      description: "The question, why the task is not done, or the agent's last message",
    }),
    completion: Type.String({ description: 'What shows that the finished work is complete' }),
    standing: Type.String({ description: 'The same as people read it, starting with the label' }),
    evidence: Type.Array(Text, {
      description: 'What was measured about the held change, or else about the finished work',
    }),
    objection: Objection,
    ...LABELLED,
    place: orNull(Place),
    needsReview: Reasons,
    change: orNull(
      Type.String({ description: 'The commit of its latest change. Null while the agent works' }),
    ),
    branch: orNull(Text),
    cost: Type.Integer({ ...Count, description: 'In millionths of a USD' }),
    messages: Type.Array(Type.Object({ by: Text, text: Text })),
    correlation: orNull(Type.String({ description: 'Of its latest call' })),
    local: orNull(
      Type.Object(
        { run: Text, task: Text },
        { description: "Its run, if that is in this server's repository" },
      ),
    ),
    ticket: orNull(Ticket),
    pullRequest: orNull(Text),
  },
  { title: 'FleetTask' },
);

export const FLEET_TASK_ROUTES: readonly Route[] = [
  route({
    id: 'getFleetTask',
    method: 'GET',
    path: PATH,
    summary: "Get a task of a fleet's coding agent, with its conversation",
    role: 'viewer',
    params: TaskParams,
    response: FleetTask,
    live: 1000,
    async handle({ context, params }) {
      // `work` is the task's summary, and `stored` is the full state that the coding agent keeps
      // for it.
      const { work, ticket, stored } = await findFleetTask(context, params);
      // Of the stored state:
      // - `call` is the latest request to the agent. Its `terms` have the task's text and branch.
      // - `earlier` is the conversation before the current run, and `recent` the conversation
      //   during it.
      // - `counted` is the usage that the fleet has charged, by run.
      const { call, change, verdict, earlier, recent, counted } = stored;
      const run = (await allDigests(context)).find(
        ({ runId, tasks }) => runId === work.runId && tasks.length > 0,
      );
      return {
        title: work.title,
        text: call?.terms.text ?? '',
        state: work.state,
        message: work.message,
        completion: verdict?.completion ?? '',
        standing: labelText(verdict?.completion ?? '', verdict?.evidence),
        evidence: verdict?.evidence === undefined ? [] : evidenceLines(verdict.evidence, 'full'),
        objection: objectionSections(verdict?.evidence?.reviewer),
        ...fleetTaskLabel(work),
        place: await fleetTaskPlace(context, work),
        needsReview: change?.reasons ?? [],
        change: change?.commit ?? null,
        branch: call?.terms.branch ?? null,
        cost: Math.round(Object.values(counted).reduce((sum, { cost }) => sum + cost, 0)),
        messages: [...earlier, ...recent].map(({ by, text }) => ({ by, text })),
        correlation: call?.correlation ?? null,
        local: run === undefined ? null : { run: run.row.run, task: run.tasks.at(-1)!.id },
        ticket: ticket && { id: ticket.id, url: ticket.card?.url ?? '' },
        pullRequest: ticket?.pull?.url ?? null,
      };
    },
  }),
  route({
    id: 'listFleetTaskFiles',
    method: 'GET',
    path: `${PATH}/changes/:change/files`,
    summary: "List the files of the task's latest change",
    role: 'viewer',
    params: ChangeParams,
    query: FilesQuery,
    response: Files,
    async handle({ context, params, query }) {
      const { files, reasons, marks } = await findChange(context, params);
      return pageOfFiles(params.change, files, reasons, query, marks);
    },
  }),
  route({
    id: 'getFleetTaskDiff',
    method: 'GET',
    path: `${PATH}/changes/:change/diff`,
    summary: 'Get the side-by-side diff of one file of that change',
    role: 'viewer',
    params: ChangeParams,
    query: Type.Object(DIFF_QUERY),
    response: Diff,
    async handle({ context, params, query }) {
      const { files, marks } = await findChange(context, params);
      const file = files.find(({ path }) => path === query.path);
      if (file === undefined) throw notFound(`${params.change} did not change ${query.path}`);
      return pageOfDiff(file, () => file.diff, query.cursor, marks);
    },
  }),
  route({
    id: 'replyToFleetTask',
    method: 'POST',
    path: `${PATH}/reply`,
    summary:
      "Send a message and line comments to the task's agent, under the fleet's budget, policy and halts",
    role: 'operator',
    params: TaskParams,
    body: Reply,
    response: Sent,
    statuses: [202],
    async handle({ context, person, params, body, signal }) {
      const message = buildContinuationMessage(await findFleetTask(context, params), {
        reply: { text: formatReply(body), by: person.name },
      });
      // A reply with an id gets an idempotency key, so that the client can safely repeat it.
      const key = body.id === undefined ? undefined : `reply ${params.task} ${body.id}`;
      return {
        id: (
          await sendMessage(
            await context.fleet(params.fleet),
            { ...message, person: person.name, key },
            signal,
          )
        ).id,
      };
    },
  }),
  route({
    id: 'approveFleetTask',
    method: 'POST',
    path: `${PATH}/approve`,
    summary: "Approve the task's held change. Fails if it holds another",
    role: 'approver',
    params: TaskParams,
    body: Type.Object({ change: Commit }, { additionalProperties: false }),
    response: Sent,
    statuses: [202],
    async handle({ context, person, params, body: { change }, signal }) {
      const found = await findFleetTask(context, params);
      if (found.stored.verdict?.heldChange !== change) {
        throw new ApiError(
          409,
          'changed',
          `task ${params.task} no longer holds the change that was reviewed`,
          {
            step: { action: 'try-again' },
          },
        );
      }
      const message = buildContinuationMessage(found, { approve: { change, by: person.name } });
      return {
        id: (
          await sendMessage(
            await context.fleet(params.fleet),
            { ...message, person: person.name },
            signal,
          )
        ).id,
      };
    },
  }),
];

async function findFleetTask(
  context: ApiContext,
  { fleet, agent, task }: Static<typeof TaskParams>,
): Promise<FoundTask> {
  const stored = await requireFleet(await context.deployments.forFleet(fleet), fleet);
  return (await fleetTaskReader(context, fleet)).find(fleet, stored, agent, task);
}

/**
 * The files of the task's latest change, and its reasons for review. Throws 404 if the path names
 * another commit, or if the fleet has not stored the files.
 */
async function findChange(context: ApiContext, params: Static<typeof ChangeParams>) {
  const { change, verdict } = (await findFleetTask(context, params)).stored;
  const short = params.change.slice(0, 12);
  if (change?.commit !== params.change) {
    throw notFound(`${short} is not the latest change of task ${params.task}`);
  }
  if (change.files === null) {
    throw notFound(
      `the fleet has not stored the ${change.filesTotal} files of ${short}: see git show ${short} where the task ran`,
    );
  }
  // In any other state, the latest change is a failed or unfinished one, which the evidence does
  // not describe.
  const marks = diffMarks(
    verdict?.heldChange === change.commit || verdict?.state === 'landed'
      ? verdict.evidence
      : undefined,
  );
  return { files: change.files, reasons: change.reasons, marks };
}
