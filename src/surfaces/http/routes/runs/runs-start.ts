/**
 * The routes that plan, start and resume a run. They call `skein plan`, `skein run` and
 * `skein resume`, so halts, policy and budgets apply as on the command line. A start or resume is
 * answered only once the run has committed it.
 */
import { hash, randomUUID } from 'node:crypto';
import type { Static } from 'typebox';
import { Type } from '../../../../core/protocol/index.ts';
import { listTaskFiles } from '../../../../features/runs/tasks/task-file-candidates.ts';
import type { PlanDocument } from '../../../shared/schema.ts';
import type { ApiContext } from '../../context.ts';
import { runDetached } from '../../detached-commands.ts';
import { ApiError } from '../../errors.ts';
import { IDEMPOTENCY, idempotencyKeyHeader } from '../../fleet-requests.ts';
import { type Route, route } from '../../route.ts';
import {
  CHOICE,
  Choice,
  choiceArguments,
  costArguments,
  CostMax,
  offeredAgents,
  readConfiguration,
} from './runs-choices.ts';
import { allDigests, findRun, RUN_PARAMS } from './runs-data.ts';
import { Count, orNull, Text, Texts } from './runs-schemas.ts';
import { UPLOAD_BYTES_MAX, withUploadedImages } from './uploaded-images.ts';
import { isHalted } from './runs-halted.ts';

const FILES_MAX = 200;
const closed = { additionalProperties: false } as const;
const Usd = Type.Integer({ minimum: 0, description: 'In millionths of a USD' });
const Plan = Type.Object(
  {
    plan: Type.String({ description: 'Pass it to start the run' }),
    commit: Type.String({ description: 'The commit that the run starts from' }),
    tasks: Type.Array(Type.Object({ id: Text, title: Text, needs: Texts, allow: Texts })),
    commands: Type.Array(Type.Object({ what: Text, name: Text, command: Text }), {
      description: 'All that the run would execute',
    }),
    costMax: orNull(Usd),
    isDefaultLimit: Type.Boolean({
      description: 'The default limit counts only the costs that agents report or declare',
    }),
    attemptsMax: Type.Integer({ description: 'Failed attempts after which a task is given up' }),
    paidAttempts: Type.Object(
      { least: Count, most: Count },
      {
        description:
          'Of all tasks, if every attempt succeeds or fails. Reviews, conflicts and replies add to them',
      },
    ),
    refusal: orNull(Type.String({ description: 'Why this plan cannot be started' })),
    reproduce: Type.Boolean({ description: 'A separate attempt writes tests from each task' }),
    reviewer: Type.Boolean({ description: 'An agent reviews each change' }),
    candidates: Type.Integer({ description: 'Attempts that compete for each task' }),
    agentsAtOnce: Count,
    sandbox: Text,
    notes: Texts,
  },
  { title: 'RunPlan' },
);

export const RUN_START_ROUTES: readonly Route[] = [
  route({
    id: 'getRunOptions',
    method: 'GET',
    path: '/run-options',
    summary: 'List the agents, task files and cost limit that a new run can have',
    role: 'operator',
    response: Type.Object(
      {
        agents: Type.Array(
          Type.Object({
            name: Text,
            description: Text,
            isPreset: Type.Optional(
              Type.Literal(true, {
                description: 'Installed, but not in `skein.yaml`. Only for the local owner',
              }),
            ),
          }),
        ),
        files: Type.Array(Text, { description: `The first ${FILES_MAX}, the likeliest first` }),
        filesTotal: Count,
        costMax: Usd,
        costDayMax: orNull(Usd),
        isHalted: Type.Boolean({ description: 'Whether a halt keeps every run from starting' }),
        reproduce: Type.Boolean({
          description:
            'Whether to suggest a reproduction: true unless `skein.yaml` switches it off',
        }),
      },
      { title: 'RunOptions' },
    ),
    async handle({ context, person }) {
      const configuration = await readConfiguration(context);
      const agents = offeredAgents(context, person, configuration);
      const { repository, costMax, costDayMax, reproduce = true } = configuration;
      const files = await listTaskFiles(repository);
      const limits = {
        costMax,
        costDayMax,
        isHalted: await isHalted((await context.repository())!, []),
      };
      return {
        agents,
        files: files.slice(0, FILES_MAX),
        filesTotal: files.length,
        ...limits,
        reproduce,
      };
    },
  }),
  route({
    id: 'planRun',
    method: 'POST',
    path: '/run-plans',
    summary: 'Show the tasks, commands and limits of a new run, without starting it',
    role: 'operator',
    body: Choice,
    bodyBytesMax: UPLOAD_BYTES_MAX,
    response: Plan,
    async handle({ context, person, body }) {
      const { args, stdin } = await choiceArguments(context, person, body);
      const planned = await withUploadedImages(body.images, (attach) =>
        context.command<PlanDocument>(person, ['plan', ...attach, ...args], stdin),
      );
      if (planned.tasks.length === 0) {
        throw new ApiError(
          409,
          'refused',
          `${body.file ?? 'the text'} has no task that is still to do`,
          {
            details: planned.notes,
          },
        );
      }
      return toPlanResponse(planned);
    },
  }),
  route({
    id: 'startRun',
    method: 'POST',
    path: '/runs',
    summary: 'Start a planned run, which outlives the server. Fails if the plan has changed',
    role: 'operator',
    headers: Type.Object(IDEMPOTENCY),
    body: Type.Object({ ...CHOICE, plan: Type.String({ pattern: '^[0-9a-f]{16}$' }) }, closed),
    bodyBytesMax: UPLOAD_BYTES_MAX,
    response: Type.Object({ run: Text }, { title: 'StartedRun' }),
    statuses: [201],
    handle({ context, person, headers, body: { plan, ...choice } }) {
      const id = hash(
        'sha256',
        `${person.name}\n${idempotencyKeyHeader(headers) ?? randomUUID()}`,
      ).slice(0, 32);
      const effect = async (): Promise<{ run: string } | undefined> => {
        // The oldest, because a fork of the run has its key too.
        const found = (await allDigests(context)).findLast(({ request }) => request?.id === id);
        if (found === undefined || found.request!.plan === plan) {
          return found && { run: found.row.run };
        }
        throw new ApiError(
          409,
          'refused',
          `this idempotency key has started run ${found.row.run}, with another plan`,
        );
      };
      return shareWhilePending(context, `${id} ${plan}`, async () => {
        const earlier = await effect();
        if (earlier !== undefined) return earlier;
        const { args, stdin } = await choiceArguments(context, person, choice);
        return withUploadedImages(choice.images, (attach) =>
          runDetached(context, {
            person,
            args: ['run', `--plan=${plan}`, `--id=${id}`, ...attach, ...args],
            stdin,
            effect,
          }),
        );
      });
    },
  }),
  route({
    id: 'resumeRun',
    method: 'POST',
    path: '/runs/:run/resume',
    summary:
      'Start a new session of a run that has ended, which also retries the tasks that were given up',
    role: 'operator',
    params: Type.Object(RUN_PARAMS),
    body: Type.Object(
      {
        session: Type.Integer({
          description: 'From `resume` of the run. Fails if the run has been continued since',
        }),
        costMax: Type.Optional(CostMax),
      },
      closed,
    ),
    response: Type.Object({ run: Text, session: Count }, { title: 'ResumedRun' }),
    handle: ({ context, person, params: { run }, body: { session, costMax } }) =>
      shareWhilePending(context, `${run} ${session} ${costMax}`, async () => {
        const { view, runId } = await findRun(context, run);
        const { sittings: sessions } = view.run;
        if (runId !== undefined) {
          throw new ApiError(409, 'refused', `run ${run} belongs to a fleet`, {
            next: "Reply to the fleet's task instead.",
          });
        }
        if (sessions !== session) {
          throw new ApiError(409, 'refused', `run ${run} has been continued in the meantime`);
        }
        const flags =
          costMax === undefined
            ? []
            : [...costArguments(await readConfiguration(context), costMax), '--yes'];
        const effect = async (): Promise<{ run: string; session: number } | undefined> => {
          const { sittings: latest } = (await findRun(context, run)).view.run;
          return latest > session ? { run, session: latest } : undefined;
        };
        return runDetached(context, { person, args: ['resume', ...flags, '--', run], effect });
      }),
  }),
];

/** Gives a repeated request, such as a double click, the result of the one that is in progress. */
async function shareWhilePending<T>(
  context: ApiContext,
  key: string,
  work: () => Promise<T>,
): Promise<T> {
  const pending = await context.shared('pending starts', () => new Map<string, Promise<T>>());
  const result = pending.get(key) ?? work().finally(() => pending.delete(key));
  pending.set(key, result);
  return result;
}

function toPlanResponse(planned: PlanDocument): Static<typeof Plan> {
  const { limits, agentsAtOnce, sandbox, notes, evidence, refusal } = planned;
  return {
    plan: planned.id!,
    commit: planned.base.commit,
    tasks: planned.tasks.map(({ id, title, needs, allow = [] }) => ({
      id,
      title,
      needs,
      allow: [...new Set([...(planned.allow ?? []), ...allow])],
    })),
    commands: planned.commands.map(({ what, name, command }) => ({ what, name, command })),
    costMax: limits.costMax ?? limits.all?.cost ?? null,
    isDefaultLimit: limits.costMax === null,
    attemptsMax: limits.attemptsMax,
    paidAttempts: {
      least: planned.attemptsLeast ?? planned.tasks.length,
      most: planned.attemptsMost,
    },
    refusal: refusal?.what ?? null,
    reproduce: (evidence?.reproduce ?? false) !== false,
    reviewer: planned.reviewer !== undefined,
    candidates: evidence?.candidates ?? 1,
    agentsAtOnce,
    sandbox,
    notes: notes.filter((note) => note !== refusal?.what),
  };
}
